"""Whatever one command writes for a random scenario, the next command reads."""

import json
import pickle
import random
import re
import sys
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import msgspec
import pytest

from swimnomad import Cluster, Simulation
from swimnomad.base.user_code import code_permission
from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.results.result import Result, result_of
from swimnomad.scenario.results.topics import NOTABLE_OUTAGE
from swimnomad.scenario.run import run_file, run_scenario
from swimnomad.scripting.arguments import StepSpec
from swimnomad.scripting.session import ExpectationFailed
from tests.cli.cli_support import CommandLine
from tests.properties.schema_scenarios import random_draft

UNTIMED = {"wall_seconds": 0}


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))  # Importing an app extends it.
    return CommandLine(capsys, monkeypatch)


@pytest.mark.seeds(12)
def test_commands_read_each_others_output(swimnomad, seed):
    check_commands(swimnomad, random_draft(seed, is_cheap=True).document)


@pytest.mark.parametrize("network", [{"loss": "100%"}, {"latency": "20s"}])
def test_commands_agree_that_a_cluster_cannot_become_ready(swimnomad, network):
    cluster = {"nodes": 2, "raft": True, "start": "ready"}
    check_commands(swimnomad, {"cluster": cluster, "network": network, "steps": [{"event": "a"}]})


def check_commands(swimnomad, document):
    Path("case.yaml").write_text(json.dumps(document))
    outcome = swimnomad(
        "run", "case.yaml", "--allow-commands", "--report", "out", "--logs", "logs", "--json", "-"
    )
    assert outcome.status in (0, 1), (document, outcome.err)
    if "the cluster was not ready" in outcome.err:
        with pytest.raises(OperationError) as raised:
            run_file("case.yaml", allow_commands=True)
        assert outcome.status == 1
        assert str(raised.value) in outcome.err
        # Only loss or latency may be the cause, so the same file must run without them.
        network = document["network"]
        healthy = {key: network[key] for key in network if key not in ("loss", "latency")}
        assert healthy != network, (document, outcome.err)
        check_commands(swimnomad, document | {"network": healthy})
        return
    result = run_file("case.yaml", allow_commands=True)
    assert outcome.json() | UNTIMED == json.loads(result.to_json()) | UNTIMED
    check_plain_data(result)
    check_summary(result)
    check_outage_reasons(result)
    check_replay(swimnomad)
    assert swimnomad("report", "out/record.jsonl", "-o", "page.html").status == 0
    check_diagnosis(swimnomad)
    check_saved_simulation(document)


def check_plain_data(result):
    fields = msgspec.structs.asdict(result)
    assert type(fields["journal_sha256"]) is str
    assert Result(**fields) == pickle.loads(pickle.dumps(result)) == result
    assert result_of(json.loads(result.to_json())) == result


def check_summary(result):
    text = " ".join(result.summary).lower()

    def says(pattern):
        return re.search(pattern, text) is not None

    assert says("did not converge|had not converged") == (result.convergence_s is None), text
    assert says(r"no (live )?node was marked failed|only across the partition") == (
        result.flaps == 0
    ), text
    assert not (says(r"no node was marked failed[.;]") and result.detection.count), text
    assert not (says("no peer detected") and result.detection.count), text
    assert not (says("no leader was elected") and result.leader_changes), text
    assert not (says("took over from") and not result.leader_changes), text
    assert not (says("still listed as failed|as dead") and not result.failed_members), text
    assert not (says("were refuted|refuted the suspicion") and not result.close_calls), text


def check_outage_reasons(result):
    text = " ".join(result.summary).lower()
    if re.search("(?<!knew )no leader for", text) or "no leader was elected" in text:
        assert ", because " in text or "Outage cause" in result.facts, text
    for outage in result.write_outages:
        if outage.outage_s >= NOTABLE_OUTAGE:
            assert outage.reason, text
            assert outage.reason.lower() in text


@pytest.mark.seeds(12)
def test_harmless_fault_changes_no_time_or_reason(seed):
    rng = random.Random(seed)
    target = rng.choice(["client-1", "node-2", "leader", "[node-1, node-2]"])
    fault = rng.choice(["kill: {target", "pause: {target", "partition: {side"])
    cause = f"{{at: 20s, {fault}: {target}, for: 50s}}}}"
    # Clients send no UDP packets, so this has no effect.
    block = "block: {target: clients, transport: udp, for: 1s}"
    harmless = f"{{at: {rng.randint(21, 60)}s, {block}}}"
    cluster = "cluster: {product: nomad, nodes: 3, clients: 3}\nduration: 90s\n"
    alone, both = (
        run_scenario(load_text(f"{cluster}steps: [{steps}]"), seed, NO_JOURNAL)
        for steps in (cause, f"{cause}, {harmless}")
    )
    check_outage_reasons(both)
    assert both.headline == alone.headline
    assert both.facts.get("Outage cause") == alone.facts.get("Outage cause")


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_udp_fault_on_clients_does_not_change_the_run(seed):
    cluster = "cluster: {product: nomad, nodes: 3, clients: 3}\nduration: 90s\n"
    pause = "{at: 20s, pause: {target: leader, for: 60s}}"
    # The fault outlasts the interval between the clients' keepalives.
    block = "{at: 21s, block: {target: clients, transport: udp, for: 40s}}"
    alone, both = (
        run_scenario(load_text(f"{cluster}steps: [{steps}]"), seed, NO_JOURNAL)
        for steps in (pause, f"{pause}, {block}")
    )
    assert alone.flap_episodes
    assert both.flap_episodes == alone.flap_episodes
    assert both.convergence_s == alone.convergence_s


def check_replay(swimnomad):
    journal = next(Path("out").glob("journal*"))
    lines = map(json.loads, journal.read_text().splitlines())
    boots = {line["node"]: line["recipe"] for line in lines if line.get("fault") == "boot"}
    assert boots
    for node in boots:
        outcome = swimnomad("replay", str(journal), "--node", node)
        assert outcome.status == 0, outcome


def check_diagnosis(swimnomad):
    outcome = swimnomad("diagnose", "logs", "--save-scenario", "incident.yaml", "--json", "-")
    assert outcome.status == 0, outcome
    if Path("incident.yaml").exists():
        outcome = swimnomad("run", "incident.yaml")
        assert outcome.status in (0, 1), outcome


@dataclass(frozen=True, kw_only=True)
class WrittenStep(StepSpec):
    """A step in any form that a file allows."""

    written: dict

    @property
    def entry(self):
        return self.written


def check_saved_simulation(document):
    given = {key: value for key, value in document["cluster"].items() if value not in (None, {})}
    cluster = {key.replace("-", "_"): value for key, value in given.items()}
    # A file gets servers if its steps need them, but a script has no steps when it starts.
    with code_permission(is_allowed=True):
        loaded = load_text(json.dumps(document)).cluster
    if loaded.raft and not {"raft", "servers"} & cluster.keys():
        cluster |= {"servers": loaded.servers} if loaded.servers else {"raft": True}
    sim = Simulation(
        network=document["network"], skip_idle=document.get("skip-idle", False), **cluster
    )
    for step in document["steps"]:
        with suppress(UsageError, ExpectationFailed):
            # The public methods take the same mapping as keyword arguments.
            sim._step(WrittenStep("", {}, {}, written=step))
        with suppress(ExpectationFailed):
            sim.run("3s")
    sim.save("simulation.yaml")
    live, saved = sim.result(), run_file("simulation.yaml", allow_commands=True)
    for field in ("cluster_seconds", "detection", "flap_episodes", "messages", "bytes", "passed"):
        assert getattr(saved, field) == getattr(live, field), field


def test_script_reports_the_cause_of_a_brief_handover():
    with Cluster(3, raft=True) as cluster:
        cluster.transfer_leadership("follower")
        cluster.run("5s")
        cluster.recover()
        result = cluster.result()
    assert "there was no leader for" in result.headline.lower()
    assert result.facts["Outage cause"] == "the servers were still electing a leader"
    assert "transferred leadership to" in result.summary[-1]
    assert "undid all faults" in result.summary[-1]

"""`tune` on a rollout: the search on made-up outages, and the command on the simulator."""

import json
import shlex
from functools import cache

import pytest
import yaml
from msgspec.structs import replace

from swimnomad.base.output_kinds import TUNE_JSON, TUNE_PAGE
from swimnomad.base.seals import is_output
from swimnomad.clusters.state.namespace import (
    HelmRelease,
    JoinService,
    NamespaceFacts,
    PodFacts,
    UpdatePolicy,
    WorkloadFacts,
)
from swimnomad.errors import OperationError
from swimnomad.scenario.files.like import RolledWorkload
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps.rollout import rollout_of
from swimnomad.tools.batch.many import Answer
from swimnomad.tools.tune.rollout_advice import advise
from swimnomad.tools.tune.rollout_changes import WorkloadChanges
from swimnomad.tools.tune.rollout_search import FEW_RUNS, RUNS, RolloutSearch
from tests.cli.cli_support import CommandLine
from tests.figures import with_fields

CLUSTER = "cluster: {nodes: 3, servers: 3, product: consul}\n"
ELECTION_MAX = 15
NAMESPACE = NamespaceFacts(context="test", name="demo", time=1.0, pods=(), workloads=())
WORKLOAD = WorkloadFacts(resource="statefulset/consul", container="agent", gossip_port=8301)
SERVERS = replace(WORKLOAD, is_server=True, updates=UpdatePolicy(is_parallel=True))
LOCAL_URL = "http://127.0.0.1:8500"


@cache
def template():
    return run_scenario(load_text(f"{CLUSTER}steps: [rollout: node-1]"), options=NO_JOURNAL)


class OutageEngine:
    """Gives each run the outage that `formula(rollout, overrides)` returns."""

    shares_files = True

    def __init__(self, formula):
        self._formula = formula

    def run(self, _work, jobs):
        for number, job in enumerate(jobs):
            seconds = self._formula(rollout_of(job.scenario), job.scenario.cluster.overrides)
            figures = {"write_outage_s": seconds, "write_outage_total_s": seconds}
            result = with_fields(template(), lost_quorum=seconds > ELECTION_MAX, **figures)
            yield number, Answer(result, ())


def tune(formula, rollout="pause: 10s", *, workload=WORKLOAD, time_limit=1e6, **facts):
    scenario = load_text(f"{CLUSTER}steps: [rollout: {{{rollout}}}]")
    pods = tuple(PodFacts(name=f"consul-{n}", workload=workload.resource) for n in range(3))
    facts = {"has_min_ready": True, "stop_delay": 0.0, "local_url": LOCAL_URL, **facts}
    rolled = RolledWorkload(replace(NAMESPACE, pods=pods), workload, **facts)
    changes = WorkloadChanges(rolled, scenario.cluster.definition)
    options = {"seed": 1, "time_limit": time_limit, "levers": changes.levers(scenario.cluster)}
    choice = RolloutSearch(scenario, OutageEngine(formula), **options).run()
    return advise(scenario, choice, changes)


def from_chart(chart, image="hashicorp/consul"):
    release = HelmRelease(name="c", namespace="demo", chart=chart, image=image, component="server")
    return replace(SERVERS, release=release)


def safe_if(condition):
    return lambda step, _: 10 if condition(step) else 60


def patched_spec(advice):
    (command,) = advice.commands
    *words, patch = shlex.split(command)
    assert " ".join(words) == "kubectl --context=test -n demo patch statefulset/consul"
    return json.loads(patch.removeprefix("--patch="))["spec"]


def test_safe_pause_between_unsafe_ones_is_not_recommended():
    advice = tune(lambda step, _: 10 if step.pause == 30 or step.pause >= 90 else 60)
    assert patched_spec(advice) == {"minReadySeconds": 90}
    assert (advice.is_safe, advice.configuration) == (True, "")


def test_sleep_in_the_prestop_hook_counts_towards_the_pause():
    advice = tune(lambda step, _: 10 if step.pause >= 90 else 60, stop_delay=5.0)
    assert patched_spec(advice) == {"minReadySeconds": 85}


def test_readiness_is_delayed_where_min_ready_seconds_is_ignored():
    advice = tune(lambda step, _: 10 if step.ready_after >= 60 else 60, "", has_min_ready=False)
    probe = {"initialDelaySeconds": 60, "tcpSocket": {"port": 8301}}
    containers = patched_spec(advice)["template"]["spec"]["containers"]
    assert containers == [{"name": "agent", "readinessProbe": probe}]


def test_graceful_leave_comes_with_a_pause_for_the_rollout_that_enables_it():
    def formula(step, _):
        if step.how == "leave":
            return 1
        return 10 if step.pause >= 90 else 60

    advice = tune(formula)
    assert advice.configuration == "leave_on_terminate = true\n"
    assert "a pause of 90 s" in " ".join(advice.notes)
    assert patched_spec(advice) == {"minReadySeconds": 90}


def test_short_grace_period_is_extended_for_a_leave():
    advice = tune(lambda step, _: 1 if step.grace >= 30 else 60, "how: leave, grace: 2s")
    assert patched_spec(advice) == {"template": {"spec": {"terminationGracePeriodSeconds": 30}}}


def test_gossip_setting_is_changed_only_if_no_procedure_is_safe():
    def formula(safe_pause):
        return lambda step, new: 10 if "suspicion_mult" in new or step.pause >= safe_pause else 60

    assert tune(formula(240)).configuration == ""
    assert "suspicion_mult = 2" in tune(formula(1000)).configuration


@pytest.mark.parametrize(("needed", "ending"), [("leader", LOCAL_URL), ("voter", "# is a voter")])
def test_weakest_safe_probe_is_preferred_to_a_pause(needed, ending):
    formula = safe_if(lambda step: step.ready in (needed, "voter") or step.pause >= 60)
    advice = tune(formula, workload=SERVERS, is_named_after_pod=True)
    (container,) = patched_spec(advice)["template"]["spec"]["containers"]
    probe = container["readinessProbe"]
    assert (probe["exec"]["command"][-1].endswith(ending), probe["httpGet"]) == (True, None)


def test_candidate_is_dropped_once_it_is_unsafe_or_cannot_win():
    formula = safe_if(lambda step: step.ready == "leader" or step.pause >= 60)
    advice = tune(formula, workload=SERVERS)
    paused = [one for one in advice.candidates if one.procedure.pause_s in (45, 60)][:2]
    assert [(one.runs, one.cannot_win) for one in paused] == [(1, False), (FEW_RUNS, True)]
    assert (advice.current.runs, advice.recommended.runs) == (RUNS, RUNS)
    assert advice.conclusion[0].startswith(
        "As it is, the rollout was unsafe in all 20 runs. The quorum was lost in all 20 runs."
    )


def test_pause_with_a_much_shorter_outage_beats_a_probe():
    def formula(step, _):
        return 2 if step.pause >= 60 else 10 if step.ready == "leader" else 60

    assert patched_spec(tune(formula, workload=SERVERS)) == {"minReadySeconds": 60}


@pytest.mark.parametrize(
    "workload",
    [
        replace(SERVERS, updates=UpdatePolicy()),
        replace(SERVERS, join_services=(JoinService(name="s", exists=True, hides_unready=True),)),
        from_chart("consul-helm"),
        from_chart("our-own"),
    ],
    ids=["ordered", "hidden-until-ready", "official-chart", "unknown-chart"],
)
def test_probe_is_not_advised_if_it_blocks_a_start_or_would_be_undone(workload):
    advice = tune(
        safe_if(lambda step: step.ready != "running" or step.pause >= 60), workload=workload
    )
    assert patched_spec(advice) == {"minReadySeconds": 60}


def test_chart_with_a_fixed_probe_is_rolled_out_by_hand_on_old_kubernetes():
    formula = safe_if(lambda step: step.ready == "voter" or step.ready_after >= 60)
    advice = tune(formula, "ready: leader", workload=from_chart("consul-helm"), has_min_ready=False)
    assert patched_spec(advice)["updateStrategy"]["type"] == "OnDelete"
    gates = [shlex.split(line)[6] for line in advice.rollout_commands if "--safe-to-stop" in line]
    assert gates == ["consul-2", "consul-1", "consul-0"]
    option, link_check = shlex.split(advice.rollout_commands[0])[7:9]
    assert option == "--link-check"
    assert link_check.startswith("kubectl ")
    assert link_check.endswith(" {node} -- nc -z -w 3 {host} {port}")
    assert "RollingUpdate" not in advice.rollout_commands[-1]


def test_only_the_rollout_that_enables_the_leave_is_done_by_hand():
    def formula(step, _):
        if step.how == "leave":
            return 1
        return 10 if step.ready == "voter" else 60

    advice = tune(formula, workload=from_chart("consul-helm"), has_min_ready=False)
    hold, upgrade = advice.commands
    assert ("OnDelete" in hold, "leave_on_terminate" in upgrade) == (True, True)
    assert "RollingUpdate" in advice.rollout_commands[-1]


@pytest.mark.parametrize("has_extra_config", [False, True])
def test_leave_is_a_value_of_the_official_chart_and_comes_with_min_quorum(has_extra_config):
    formula = safe_if(lambda step: step.how == "leave")
    advice = tune(formula, workload=from_chart("consul-helm"), has_extra_config=has_extra_config)
    text = advice.values["server.extraConfig"]
    assert json.loads(text) == {"autopilot": {"min_quorum": 2}, "leave_on_terminate": True}
    assert yaml.safe_load(advice.values_text) == {"server": {"extraConfig": text}}
    # The flag would replace the user's own settings.
    flags = [shlex.split(command)[-2:] for command in advice.commands]
    assert flags == ([] if has_extra_config else [["--set-literal", f"server.extraConfig={text}"]])


def test_probe_is_a_value_of_bitnamis_chart():
    workload = from_chart("consul", "bitnami/consul")
    advice = tune(safe_if(lambda step: step.ready == "leader"), workload=workload)
    assert "list-peers" in advice.values["customReadinessProbe"]["exec"]["command"]
    (command,) = advice.commands
    assert "--set-json 'customReadinessProbe=" in command


def test_safe_rollout_is_kept():
    advice = tune(lambda *_: 10)
    assert advice.conclusion[0].startswith("Keep the rollout as it is")
    assert (advice.commands, advice.configuration) == ((), "")


def test_nothing_is_recommended_if_nothing_is_safe():
    advice = tune(lambda *_: 60)
    assert "No procedure was found that is safe in every run." in advice.conclusion
    assert (advice.is_safe, advice.commands, advice.configuration) == (False, (), "")


def test_search_without_time_has_no_result():
    with pytest.raises(OperationError, match="before any result"):
        tune(lambda *_: 60, time_limit=-1)


@pytest.mark.long
def test_saved_scenarios_show_the_shorter_outage(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("swimnomad.tools.tune.rollout_search.RUNS", 4)
    (tmp_path / "hasty.yaml").write_text(f"{CLUSTER}steps: [rollout: {{downtime: 8s}}]")
    outputs = ("--save", "saved", "--report", "out", "--json", "out.json", "--jobs", "1")
    outcome = CommandLine(capsys, monkeypatch)("tune", "--scenario", "hasty.yaml", *outputs)
    assert outcome.status == 0, outcome
    assert "leave_on_terminate = true" in outcome.out
    assert "leave_on_terminate = true" in (tmp_path / "out/report.html").read_text()
    assert is_output(tmp_path / "out/report.html", TUNE_PAGE)
    assert is_output(tmp_path / "out.json", TUNE_JSON)
    current, recommended = (
        run_scenario(load_scenario(tmp_path / f"saved/{name}.yaml")).write_outage_s
        for name in ("current", "recommended")
    )
    assert recommended < current / 2


@pytest.mark.slow
@pytest.mark.parametrize("product", ["swarm", "weaviate"])
def test_rollout_is_unknown_if_the_products_own_gossip_is_not_simulated(
    capsys, monkeypatch, tmp_path, product
):
    path, answer = tmp_path / "one-by-one.yaml", tmp_path / "answer.json"
    path.write_text(
        f"cluster: {{nodes: 3, product: {product}, start: converged}}\n"
        "steps: [rollout: {batch: 1, how: leave}]"
    )
    command = CommandLine(capsys, monkeypatch)
    outcome = command("tune", "--scenario", str(path), "--jobs=1", "--json", str(answer))
    assert (outcome.status, json.loads(answer.read_text())["safe"]) == (1, None)
    assert outcome.out.startswith("As it is, the safety of the rollout is unknown in all 20 runs")
    seeds = command("run", str(path), "--seeds=1..2", "--jobs=1")
    assert seeds.out.startswith("The safety of the rollout is unknown in both runs")


@pytest.mark.parametrize("product", ["loki", "mimir"])
@pytest.mark.parametrize(
    ("cluster", "batch", "is_safe"),
    [("", 1, True), ("", 2, False), (", ring: 0", 1, None)],
)
def test_rollout_of_a_hash_ring_is_judged_by_its_quorum(
    capsys, monkeypatch, tmp_path, product, cluster, batch, is_safe
):
    """All runs pass their checks and have no flap, so only the ring tells them apart."""
    monkeypatch.setattr("swimnomad.tools.tune.rollout_search.RUNS", 2)
    monkeypatch.setattr("swimnomad.tools.tune.rollout_search.PAUSES", ())
    path, answer = tmp_path / "ring.yaml", tmp_path / "answer.json"
    path.write_text(
        f"cluster: {{nodes: 4, product: {product}, start: converged{cluster},"
        " overrides: {unregister_on_shutdown: false}}\n"
        f"steps: [rollout: {{batch: {batch}, how: leave, pause: 10s}}]"
    )
    command = CommandLine(capsys, monkeypatch)
    status = command("tune", "--scenario", str(path), "--jobs=1", "--json", str(answer)).status
    advice = json.loads(answer.read_text())
    assert (advice["safe"], status) == (is_safe, 0 if is_safe else 1)
    current = advice["current"]
    assert (current["failed_runs"], current["flaps_per_run"]) == (0, 0)
    assert current["unsafe_runs"] == (2 if is_safe is False else 0)
    outage = current["median_outage_s"]
    assert (None if outage is None else outage == 0) is is_safe

"""`--like` on HTTP addresses. `tests/kubernetes` covers what it reads from a workload."""

import csv
import json

import pytest

from swimnomad.clusters.docker import engine
from swimnomad.errors import UsageError
from swimnomad.scenario.backends.attach.like import read_likeness
from tests.cli.cli_support import CommandLine
from tests.clusters.fake_apis import consul_cluster, member, serving

pytestmark = pytest.mark.live
AUTOPILOT = {"CleanupDeadServers": True, "MinQuorum": 3, "ServerStabilizationTime": "10s"}
CONFIG = {"GossipLANSuspicionMult": 7, "ConsulRaftElectionTimeout": "1s", "LeaveOnTerm": True}


@pytest.fixture
def apis():
    replies = consul_cluster(member("web", "127.63.0.9"), member("old", "127.63.0.8", status=3))
    for paths in replies.values():
        paths["/v1/agent/self"]["DebugConfig"] |= CONFIG
        paths["/v1/operator/autopilot/configuration"] = AUTOPILOT
    with serving(replies) as apis:
        yield apis
    assert {method for _, method, _, _ in apis.requests} <= {"GET"}


@pytest.fixture
def cli(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    return CommandLine(capsys, monkeypatch)


def test_members_version_and_settings_come_from_the_api(apis):
    like = read_likeness(apis.url("n2"))
    assert list(like.cluster.node_places) == ["n1", "n2", "n3", "web"]
    assert list(like.cluster.server_names) == ["n1", "n2", "n3"]
    assert (like.cluster.product, like.cluster.version) == ("consul", "1.7.3")
    assert like.cluster.overrides == {"suspicion_mult": 7, "raft_multiplier": 1, "min_quorum": 3}
    assert (like.rollout.how, like.rollout.address) == ("leave", "same")


def test_result_says_what_was_read_and_assumed(apis, cli, tmp_path):
    outputs = ("--json", "result.json", "--report", "out", "--journal", "journal")
    outcome = cli("run", "rollout", "--like", apis.url("n1"), *outputs)
    assert outcome.status == 0, outcome
    notes = " ".join(json.loads((tmp_path / "result.json").read_text())["notes"])
    for text in (notes, " ".join(outcome.out.split()), (tmp_path / "out/record.jsonl").read_text()):
        assert "4 members (n1, n2, n3 and web), of which 3 are servers" in text
        assert "that they keep their addresses and data" in text
    assert cli("replay", "journal", "--node", "n1").status == 0


def test_numbered_nodes_of_a_scenario_get_the_real_names(apis, cli, tmp_path):
    (tmp_path / "crash.yaml").write_text("steps: [{at: 20s, kill: node-4}]")
    outcome = cli("run", "crash.yaml", "--like", apis.url("n1"), "--json", "-")
    assert "web" in json.loads(outcome.out)["headline"]


def test_copy_of_a_healthy_cluster_starts_with_a_leader(apis, cli, tmp_path):
    (tmp_path / "crash.yaml").write_text("{steps: [kill: n3], expect: [{leader: , within: 30s}]}")
    for scenario in ("crash.yaml", "kill-one"):
        outcome = cli("run", scenario, "--like", apis.url("n1"))
        assert outcome.status == 0, outcome
        assert "no leader was elected" not in outcome.out.lower()


def test_sweep_varies_the_rollout_that_was_read(apis, cli, tmp_path):
    options = ("--set", "steps[0].rollout.how=kill,leave", "--seeds", "1..1", "--jobs", "1")
    outcome = cli("sweep", "rollout", "--like", apis.url("n1"), *options, "--csv", "runs.csv")
    assert outcome.status == 0, outcome
    killed, left = csv.DictReader((tmp_path / "runs.csv").read_text().splitlines())
    assert killed["write_outage_s"] != left["write_outage_s"]
    assert "3 are servers" in " ".join(outcome.err.split())


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        (("run", "kill-one", "--on", "live"), "requires the sim or model backend"),
        (("run", "kill-one", "--attach", "local"), "--like"),
        (("lab", "--nodes", "3"), "cannot be combined"),
        (("tune",), "requires --scenario"),
    ],
)
def test_conflicting_option_is_rejected_before_any_request(apis, cli, arguments, problem):
    outcome = cli(*arguments, "--like", apis.url("n1"))
    assert (outcome.status, apis.requests) == (2, [])
    assert problem in outcome.err


@pytest.fixture
def engine_calls(monkeypatch):
    """Replace the Docker engine with one that is always down, and record each use of it."""
    calls = []

    def refuse(**options):
        calls.append(options)
        raise UsageError("the engine is down")

    monkeypatch.setattr(engine, "engine_address", refuse)
    monkeypatch.setattr(engine, "check_engine", refuse)
    return calls


@pytest.mark.parametrize("option", ["--like", "--attach"])
@pytest.mark.parametrize(
    "text",
    [
        "global: {name: consul}\nserver: {replicas: 3}",
        "services: {ui: {enabled: true}}\nreplicaCount: 3",
        'server {\n  enabled = true\n  retry_join = ["a: b"]\n}',
        "- services",
        "[a]: b",
        "",
        "\0",
    ],
)
def test_file_that_is_no_compose_file_is_refused_before_docker(
    cli, tmp_path, engine_calls, option, text
):
    (tmp_path / "values.yaml").write_text(text)
    outcome = cli("run", "drill", option, "values.yaml")
    assert (outcome.status, engine_calls) == (2, [])
    assert "values.yaml is not a Compose file" in outcome.err
    assert "cluster.config" in outcome.err


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("compose.yaml", "x-base: &base {image: consul}\nservices: {a: {<<: *base}}"),
        ("compose.yaml", "include: [other.yaml]"),
        ("override.yaml", "volumes: !reset {}"),
        ("consul", "an executable that has the name of the project"),
    ],
)
def test_compose_file_or_project_name_is_looked_up(cli, tmp_path, engine_calls, name, text):
    (tmp_path / name).write_text(text)
    assert "the engine is down" in cli("run", "rollout", "--like", name).err


def test_scenario_with_zones_is_rejected(apis, cli, tmp_path):
    (tmp_path / "zones.yaml").write_text("cluster: {zones: {a: 2, b: 2}}\nsteps: [kill: a]")
    outcome = cli("run", "zones.yaml", "--like", apis.url("n1"))
    assert outcome.status == 2
    assert "cluster.zones" in outcome.err

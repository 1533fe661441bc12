"""`cluster up FILE`, and the flags that stand for its keys."""

import json

import httpx
import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.tools.served.description import describe, parse_description
from tests.cli.cli_support import CommandLine
from tests.cli.test_attach_local import cluster_at, cluster_status, run  # noqa: F401 - a fixture
from tests.tools.served.api.test_cluster_up import get

# ruff: noqa: F811 - that fixture


@pytest.fixture
def write(tmp_path):
    def write(text):
        (path := tmp_path / "cluster.yaml").write_text(text, encoding="utf-8")
        return path

    return write


def test_flags_replace_the_keys_of_the_file(write):
    path = write("cluster: {product: nomad, nodes: 3, overrides: {min_quorum: 3}}")
    cluster = describe(path, {"nodes": 7}, "sim").cluster
    assert (cluster.nodes, cluster.raft, cluster.profile) == (7, True, "wan")
    assert [cluster.agent_values[key] for key in ("raft_protocol", "min_quorum")] == [3, 3]
    assert not describe(write("cluster: {raft: false}"), {}, "sim").cluster.raft


@pytest.mark.parametrize("on", ["sim", "live"])
def test_servers_and_clients_need_no_nodes(write, on):
    path = write("cluster: {product: nomad, servers: 3, clients: 2}")
    assert describe(path, {}, on).cluster.all_places == load_scenario(path).cluster.all_places


def test_links_take_the_short_names_of_nodes(write):
    links = "links: [{from: c1, to: s1, latency: 50ms}]"
    path = write(f"cluster: {{product: nomad, nodes: 3, clients: 2}}\nnetwork: {{{links}}}")
    network = describe(path, {}, "sim").network
    assert network == load_scenario(path).network
    assert (network.links[0].source, network.links[0].target) == (("client-1",), ("node-1",))


def test_raft_protocol_is_kept_without_raft(write):
    path = write("cluster: {product: nomad, raft: false, raft-protocol: 2}")
    assert describe(path, {}, "sim").cluster.agent_values["raft_protocol"] == 2


def test_zone_keeps_its_clients_if_a_node_has_its_name(write):
    path = write("cluster: {zones: {a: [a, b]}, clients: 1}")
    assert load_scenario(path).cluster.zones == {"a": ("a", "b", "client-1")}


@pytest.mark.parametrize("name", ["a\x85", "a\u2028", "a\n", "a\r", "\ufeff", "null", "4"])
def test_simulator_gets_the_names_of_the_file(write, name):
    scenario = describe(write(json.dumps({"cluster": {"nodes": [name]}})), {}, "sim")
    assert parse_description(to_yaml(scenario)).cluster.nodes == (name,)


def test_zero_servers_are_refused(write):
    with pytest.raises(ConfigError, match="expected 1 to 5 of the nodes, got 0"):
        load_scenario(write("cluster: {servers: 0}"))


def test_clients_are_nomads_without_a_product(write):
    cluster = describe(write("cluster: {nodes: 3, clients: 2}"), {}, "live").cluster
    assert (cluster.nodes, cluster.clients) == (3, 2)


@pytest.mark.parametrize(
    ("keys", "error"),
    [
        ("clients: 2\n  clients: 4", ":3: cluster.clients: duplicate key"),
        ("clients:\n  - web\n  - web", ":4: cluster.clients[1]: duplicate node name 'web'"),
        ("nodes: [a, a]\n  clients: 1", ":2: cluster.nodes[1]: duplicate node name 'a'"),
        ("clients: [node-1]", ":2: cluster.clients[0]: 'node-1' conflicts with a generated"),
        ("nodes: [client-1]\n  clients: 1", ":2: cluster.nodes[0]: 'client-1' conflicts with"),
        ("nodes: 1\n  clients: [a/b]", ":3: cluster.clients[0]: expected a name"),
        ('nodes: ["a\\0"]', ":2: cluster.nodes[0]: expected a name"),
        ('nodes: ["a\\ud800"]', ":2: cluster.nodes[0]: expected a name"),
        (f"nodes: [{'w' * 1020}]", ":2: cluster.nodes[0]: expected at most 1024 bytes"),
    ],
    ids=lambda text: text[:40],
)
def test_run_and_cluster_up_refuse_with_the_same_line(write, keys, error):
    path = write(f"cluster:\n  {keys}")
    for load in (load_scenario, lambda path: describe(path, {}, "live")):
        with pytest.raises(ConfigError) as raised:
            load(path)
        assert error in str(raised.value)
        assert "\n" not in str(raised.value)


@pytest.mark.parametrize(
    ("name", "on", "error"),
    [
        ("w" * 256, "live", "at most 255 bytes, got 256"),
        ("é" * 126, "sim", "at most 251 bytes, got 252"),
        ("..", "live", "reserved"),
        ("../up", "live", "a name that a directory can have"),
        ("spec.json", "live", "reserved"),
        ("outside", "sim", "reserved"),
    ],
    ids=lambda text: text[:20],
)
def test_name_that_a_local_cluster_cannot_use_is_refused_with_its_line(write, name, on, error):
    with pytest.raises(ConfigError, match=rf"cluster.yaml:4: cluster.nodes\[1\]: .*{error}"):
        describe(write(f"cluster:\n  nodes:\n  - a\n  - {name}"), {}, on)


def test_real_agents_may_have_names_that_steps_could_not_select(write):
    names = ("web.example.com", "web 2", "leader")
    path = write(f"cluster: {{nodes: [{', '.join(names)}]}}")
    assert describe(path, {}, "live").cluster.nodes == names


@pytest.mark.parametrize(
    ("text", "flags", "reason"),
    [
        ("network: {latency: 5ms}", "", "network: requires --on sim"),
        ("cluster: {product: serf}", "", "serf requires --on sim"),
        ("cluster: {overrides: {raft_trailing_logs: 3}}", "", "not supported on live"),
        ("cluster: {product: consul, raft: true}", "--on sim", "only gossip"),
        ("cluster: {servers: 3}", "--on sim", "cannot mix"),
        ("cluster: {program: serf}", "", "only swimnomad's agents"),
        ("cluster: {zones: {a: 1}}", "-n 3", "--nodes cannot be combined"),
        ("cluster: {product: consul, clients: 1}", "--on sim", "only Nomad's clients"),
        ("cluster: {nodes: 251}", "", ":1: cluster: expected 1 to 250 nodes, got 251; for more"),
        ("cluster: {nodez: 3}", "", "cluster.yaml:1"),
        ("cluster: {nodes: 3}", "--on sim --fake-jobs", "--fake-jobs requires --on live"),
    ],
)
@pytest.mark.live
def test_what_a_backend_cannot_do_is_refused(cluster_at, write, text, flags, reason):
    assert reason in run("cluster", "up", write(text), *flags.split(), status=2)


@pytest.mark.live
@pytest.mark.long
@pytest.mark.parametrize(("on", "base"), [("sim", "127.66.1.1"), ("live", "127.66.2.1")])
def test_regions_product_and_overrides(cluster_at, write, on, base):
    keys = "product: nomad, regions: {east: 3, west: 1}, encrypt: true, overrides: {min_quorum: 3}"
    with cluster_at(base, write(f"cluster: {{{keys}}}"), "--on", on) as url:
        assert cluster_status()["datacenters"]["west"] == ["west-1"]
        assert len(get(f"{url}/v1/status/peers?region=west").json()) == 1
        autopilot = get(f"{url}/v1/operator/autopilot/configuration").json()
        assert (autopilot["CleanupDeadServers"], autopilot["MinQuorum"]) == (True, 3)
        assert get(f"{url}/v1/agent/self").json()["stats"]["serf"]["encrypted"] == "true"
        assert "east-2" in run("cluster", "restart", "s2")
        run("cluster", "add")
        assert cluster_status()["datacenters"]["east"][-1] == "node-5"
        assert "west-1" in run("cluster", "kill", "leader west")


@pytest.mark.live
@pytest.mark.long
def test_zones_and_network(cluster_at, write):
    links = "links: [{between: [a, b], latency: 40ms}]"
    path = write(f"cluster: {{zones: {{a: 1, b: 1}}, clients: 2}}\nnetwork: {{{links}}}")
    with cluster_at("127.66.3.1", path, "--on", "sim") as url:
        assert get(f"{url}/v1/nodes").elapsed.total_seconds() > 0.07
        assert "b-1" in run("cluster", "kill", "b-*")


@pytest.mark.live
@pytest.mark.long
def test_fake_jobs_and_uptime_on_real_agents(cluster_at):
    task = {"Name": "web", "Driver": "exec"}
    job = {"ID": "web", "Datacenters": ["dc1"], "TaskGroups": [{"Name": "web", "Tasks": [task]}]}
    with cluster_at("127.66.4.1", "-n", "1", "--clients", "1", "--fake-jobs") as url:
        httpx.put(f"{url}/v1/jobs", json={"Job": job}, trust_env=False).raise_for_status()
        assert "client_uptime" in get("http://127.66.4.2:4646/v1/metrics?format=prometheus").text


@pytest.mark.live
@pytest.mark.slow
def test_escape_code_in_a_name_stays_text(cluster_at, write, capsys, monkeypatch):
    swimnomad = CommandLine(capsys, monkeypatch)
    with cluster_at("127.66.5.1", write(r'cluster: {nodes: ["a\ec", b, c]}'), "--on", "sim"):
        for verb in ("kill", "restart", "pause", "resume", "partition", "logs"):
            outcome = swimnomad("cluster", verb, "a\x1bc", "b")
            assert "a\\x1bc" in outcome.out, outcome
            assert "\x1b" not in outcome.out + outcome.err

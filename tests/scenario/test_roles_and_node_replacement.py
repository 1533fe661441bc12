"""Servers and clients, a product's Raft settings, and steps that change or replace nodes."""

import statistics
from pathlib import Path

import pytest

from swimnomad.errors import ConfigError
from swimnomad.products.catalog import PRODUCTS, product_named
from swimnomad.products.launch import NodeSetup
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.real_programs import as_configured, launch_changes
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario

SCENARIOS = Path(__file__).resolve().parents[2] / "scenarios"
OTHER_KEY = "AAAAAAAAAAAAAAAAAAAAAA=="
LEADER_KILL = """
steps: [{after: leader, heal: }, {after: 20s, kill: leader, id: crash}]
expect: [{leader: , within: 2m, of: crash}]
"""


def run(text, seed=1):
    return run_scenario(load_text(text), seed, NO_JOURNAL)


def median_failover(cluster):
    text = f"cluster: {{nodes: 3, raft: true, {cluster}}}{LEADER_KILL}"
    return statistics.median(run(text, seed).leaderless_s for seed in range(15))


@pytest.mark.parametrize(
    ("cluster", "low", "high"),
    [
        ("product: consul, version: 1.7.3", 10.7, 17.7),  # Range measured in six Consul 1.7.3 runs.
        ("product: nomad", 1.6, 2.4),  # Median of six runs on Nomad 1.11.3: 2 s.
        ("product: consul, version: 1.7.3, overrides: {raft_multiplier: 1}", 2.1, 3.6),
        ("product: consul", 8.5, 12),  # Real Nomad with these timings: about 10 s.
        ("profile: lan", 1.0, 1.6),
    ],
)
@pytest.mark.slow
def test_failover_time_depends_on_product_raft_settings(cluster, low, high):
    assert low <= median_failover(cluster) <= high


@pytest.mark.parametrize(("cleanup", "failed"), [("", 0), (", cleanup: false", 1)])
def test_consul_removes_dead_servers_by_default(cleanup, failed):
    cluster = f"cluster: {{nodes: 3, product: consul, raft: true{cleanup}}}"
    result = run(f"{cluster}\nsteps: [{{after: leader, kill: node-1}}]\nduration: 70s")
    assert result.failed_members == failed
    assert result.settings == ({"cleanup_dead_servers": "false"} if cleanup else {})


def test_result_lists_changed_settings_but_omits_the_key():
    overrides = f"{{suspicion_mult: 4, encrypt_verify_incoming: false, encrypt: {OTHER_KEY}}}"
    result = run(f"cluster: {{product: consul, overrides: {overrides}}}\nduration: 1s")
    assert result.settings == {"encrypt_verify_incoming": "false", "encrypt": "true"}
    assert "default settings" not in result.notes[0]


@pytest.mark.parametrize("program", ["consul", "nomad", "serf", "alertmanager"])
def test_real_program_gets_its_own_timings_without_a_profile(program):
    scenario = load_text(f"cluster: {{program: {program}}}\nduration: 1s", "hosts")
    cluster = as_configured(scenario).cluster
    assert (cluster.profile, cluster.overrides) == (product_named(program).profile, {})


@pytest.mark.parametrize("product", [one for one in PRODUCTS if one.launcher and one.logs])
def test_launchers_do_not_change_timing_or_cleanup_settings(product, tmp_path):
    node = NodeSetup(
        **{"name": "a", "host": "10.0.0.1", "seeds": ("10.0.0.2:1",), "profile": product.profile},
        **{"directory": tmp_path, "data": tmp_path, "gossip": "", "key": "", "region": ""},
        servers=3,
        may_leave=False,
        journal=None,
    )
    launch = product.launcher.launch(node)
    text = " ".join([*launch.arguments, *launch.files.values()]).replace(str(tmp_path), "")
    for word in ("multiplier", "autopilot", "interval", "schedulers", '_terminate": true'):
        assert word not in text


def test_nomad_leave_on_terminate_is_listed_only_with_a_leave_step():
    start = "cluster: {program: nomad, raft: true}\nsteps:\n  - "
    assert "leave_on_terminate" in launch_changes(load_text(f"{start}leave: node-1", "hosts"))
    assert "leave_on_terminate" not in launch_changes(load_text(f"{start}kill: node-1", "hosts"))


@pytest.mark.parametrize(
    ("cluster", "servers", "nodes"),
    [
        ("zones: {a: 102, b: 102, c: 101}, servers: 5", "a-1 a-2 b-1 b-2 c-1", 305),
        ("zones: {a: 1, b: 4}, servers: 3", "a-1 b-1 b-2", 5),
        ("regions: {eu: 3, us: 3}, servers: 1", "eu-1 us-1", 6),
        ("nodes: [s-1, s-2, web], servers: s-*", "s-1 s-2", 3),
        ("zones: {a: [s1, s2], b: [s3]}, raft: true, servers: 3, clients: 300", "s1 s2 s3", 303),
        ("servers: 3, clients: 2", "node-1 node-2 node-3", 5),
    ],
)
def test_server_selection_is_correct_and_round_trips(cluster, servers, nodes):
    scenario = load_text(f"cluster: {{product: consul, {cluster}}}\nduration: 1s")
    assert scenario.cluster.server_names == tuple(servers.split())
    assert len(scenario.cluster.node_regions) == nodes
    assert load_text(to_yaml(scenario)).cluster == scenario.cluster


def test_clients_gossip_but_are_not_raft_peers():
    result = run("""
cluster: {nodes: 7, servers: 3, product: consul}
steps:
  - {after: leader, start: late}
  - {start: {target: voter, server: true}}
  - {after: 30s, kill: clients, id: crash}
expect:
  - {status: {of: clients, as: failed, seen-by: servers}, within: 1m, of: crash}
  - peers
  - {invariants: , always: true}
""")
    assert result.passed, result.checks
    assert (result.failed_members, result.leader_changes) == (5, 0)


@pytest.mark.parametrize(("how", "failed"), [("leave", False), ("kill", True)])
def test_replace_gives_each_node_a_new_name(how, failed):
    result = run(f"""
cluster: {{nodes: 3, product: consul, start: converged}}
steps:
  - repeat:
      times: 2
      steps: [rolling: {{wait: 20s, steps: [replace: {{target: each, how: {how}}}]}}]
expect: [{{status: {{of: node-*-r2, as: alive}}, within: 1m}}, {{converged: , within: 1m}}]
""")
    assert result.passed, result.checks
    assert bool(result.failed_members) == failed


def test_replacement_inherits_zone_partition_and_role():
    result = run("""
cluster: {zones: {b: 3, a: 2}, servers: 3, profile: lan, cleanup: true}
steps:
  - {after: leader, replace: b-1}
  - {after: 30s, partition: a, id: cut}
  - {after: 1s, replace: {target: b-3, overlap: 5s}}
expect:
  - {status: {of: a, as: [failed, left, none], seen-by: b-3-r1}, at: 60s}
  - {leader: {seen-by: [b-1-r1, b-2]}, at: 60s}
  - {status: {of: b-3, as: left, seen-by: b-2}, at: 60s}
""")
    assert result.passed, result.checks


@pytest.mark.parametrize(
    ("setting", "is_reachable"),
    [
        (f"encrypt: {OTHER_KEY}", False),
        ("encrypt: false", False),
        ("advertise_addr: 172.17.0.2", False),
        ("probe_interval: 2s", True),
    ],
)
def test_restart_applies_and_keeps_a_setting(setting, is_reachable):
    result = run(f"""
cluster: {{nodes: 3, product: consul, encrypt: true, start: converged}}
steps:
  - {{leave: node-3}}
  - {{restart: {{target: node-3, data: empty, overrides: {{{setting}}}}}}}
  - {{after: 1s, kill: node-3}}
  - {{restart: node-3}}
expect: [{{status: {{of: node-3, as: alive, seen-by: node-1}}, at: 28s}}, {{flaps: 0, at: 28s}}]
""")
    assert result.passed == is_reachable, result.checks


def test_replacement_gets_the_rotated_key():
    text = "steps: [key-rotate, replace: node-2]\nexpect: [{converged: , within: 30s}]"
    assert run(f"cluster: {{encrypt: true, start: converged}}\n{text}").passed


@pytest.mark.parametrize(
    "name",
    [
        *("zone-with-servers", "slow-leader-disk", "encryption-rollout", "mimir-rollout"),
        *("clients-cut-off", "client-dies-in-failover"),
    ],
)
def test_operator_scenarios_have_at_most_15_lines(name):
    lines = (SCENARIOS / f"{name}.yaml").read_text().splitlines()
    assert len([line for line in lines if not line.startswith("#")]) <= 15


@pytest.mark.parametrize(
    ("text", "on", "message"),
    [
        ("cluster: {product: nomad, servers: 3}", "sim", "the clients of Nomad do not gossip"),
        ("cluster: {program: nomad, servers: 3}", "hosts", "the clients of Nomad do not gossip"),
        ("cluster: {servers: 3}", "live", "are not supported on live; use sim"),
        ("cluster: {servers: 6}", "sim", "expected 1 to 5 of the nodes, got 6"),
        ("cluster: {servers: db-*}", "sim", "'db-*' matches no node"),
        ("cluster: {nodes: 305, raft: true}", "sim", "use `servers`"),
        ("cluster: {overrides: {raft_multiplier: 11}}", "sim", "expected 1 to 10, got 11"),
        ("cluster: {overrides: {encrypt: hunter2}}", "sim", "a key of 16, 24 or 32 bytes"),
        ("cluster: {overrides: {advertise_addr: 10.0.0.1}}", "sim", "belongs to a single node"),
        ("steps: [kill: servers]", "sim", "the cluster has no servers"),
        ("steps: [repeat: {times: 2, steps: [start: new]}]", "sim", "replace for a new name"),
        ("steps: [restart: {target: node-1, encrypt: true}]", "live", "not supported on live"),
        (
            "cluster: {product: consul}\nsteps: [start: {target: a, overrides: {buddy: true}}]",
            "sim",
            "Consul has no setting 'buddy'",
        ),
    ],
)
def test_invalid_scenario_error_suggests_a_fix(text, on, message):
    with pytest.raises(ConfigError) as raised:
        load_text(f"{text}\nduration: 1s", on)
    assert message in str(raised.value)

"""A run without `duration` ends when its cluster is at rest: neither earlier nor much later."""

import pytest

from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.sim.rest import LONG_WAIT, Part
from tests.scenario.gossip.runs import converged, run, scenario_text

BACKENDS = ["sim", "model"]
THIRTY = converged(30, "memberlist")
KILL = "kill: node-1"
LISTED_AS_FAILED = "status: {of: node-1, as: failed}"


def outcomes(result):
    return [check.outcome for check in result.checks]


@pytest.mark.parametrize("on", BACKENDS)
def test_lone_node_is_waited_for_until_it_has_probed_every_member(on):
    check = "status: {of: node-4, as: alive, seen-by: node-1}"
    partitioned = run(THIRTY, "partition: {side: node-1}", expect=[check], on=on)
    assert outcomes(partitioned) == ["failed"]
    assert run(THIRTY, "kill: random 29", expect=["converged: true"], on=on).passed


@pytest.mark.parametrize("seed", range(1, 6))
@pytest.mark.parametrize(("nodes", "product"), [(7, "nomad"), (12, "consul")])
def test_bound_holds_for_a_lone_node(nodes, product, seed):
    kill, check = f"kill: random {nodes - 1}", "converged: true, within: bound"
    assert run(converged(nodes, product), kill, expect=[check], seed=seed).passed


def test_fixed_suspicion_timeout_is_waited_for():
    cluster = "nodes: 6, profile: lan, start: converged, overrides: {suspicion_min_fixed: 400s}"
    assert outcomes(run(cluster, "at: 2s, pause: node-1", expect=["flaps: 0"])) == ["failed"]


@pytest.mark.parametrize("on", BACKENDS)
def test_cpu_limit_of_a_group_is_observed(on):
    cluster = converged(5, "consul", "groups: {small: {nodes: 1, cpu: 0.1%}}")
    result = run(cluster, expect=["false-positives: 0", "flaps: 10000"], on=on)
    assert outcomes(result) == ["failed", "passed"]
    assert result.checks[1].measured.endswith(" with a CPU limit")


@pytest.mark.parametrize("on", BACKENDS)
def test_ring_whose_heartbeats_are_too_rare_fails_without_a_step(on):
    cluster = "product: mimir, nodes: 4, overrides: {heartbeat_period: 2m}"
    result = run(cluster, expect=["unhealthy-entries: 0", "ring-quorum: writes"], on=on)
    assert outcomes(result) == ["failed", "failed"]


def test_load_includes_a_rejoin():
    cluster = converged(4, "memberlist", "state: 100kB, rejoin: 5m")
    assert outcomes(run(cluster, expect=["load: {bytes-per-second: 13500}"])) == ["failed"]


def test_ring_that_stays_split_after_a_partition_fails():
    partition = "at: 5s, partition: {side: node-4, for: 70s}"
    result = run(converged(4, "tempo"), partition, expect=["unhealthy-entries: 0"], seed=1499)
    assert outcomes(result) == ["failed"]


@pytest.mark.parametrize("seconds", [None, 82])
def test_duration_beyond_the_rest_of_a_ring_keeps_its_pass(seconds):
    cluster, checks = converged(4, "tempo", "ring: 3"), ["unhealthy-entries: 0"]
    stalls = "at: 5s, stall: {for: 25s}", "at: 50s, stall: {for: 2s}"
    assert run(cluster, *stalls, seconds=seconds, expect=checks, seed=1466).passed


def test_pool_that_is_split_for_good_is_at_rest():
    steps = "at: 5s, leave: s2", "after: 1m, restart: {target: s2, join: false}"
    assert run(converged(4), *steps, seconds=180, expect=["status: {of: s2, as: left}"]).passed


def test_members_are_not_waited_for_if_reaping_is_off():
    cluster = "nodes: 4, start: converged, overrides: {reap_interval: 0s, reconnect_timeout: 1m}"
    (check,) = run(cluster, KILL, seconds=300, expect=[LISTED_AS_FAILED]).checks
    assert check.passed
    assert "observed for" not in check.measured


@pytest.mark.parametrize("on", BACKENDS)
def test_reaping_is_waited_for_or_named(on):
    def check_with(timeout):
        cluster = converged(4, "consul", f"overrides: {{reconnect_timeout: {timeout}}}")
        return run(cluster, KILL, expect=[LISTED_AS_FAILED], on=on).checks[0]

    assert check_with("2m").outcome == "failed"
    late = check_with("11m")
    assert late.passed
    assert late.measured.endswith("without waiting longer for failed members to be reaped")


def test_long_wait_for_a_reconnect_is_skipped():
    cluster = converged(4, "serf", "overrides: {reconnect_interval: 24h}")
    checks = ["false-positives: 0", "converged: true"]
    result = run(cluster, "partition: {side: node-1, for: 2m}", expect=checks)
    assert result.passed
    assert result.skipped.seconds > 0.99 * result.cluster_seconds > 3600


def test_part_that_does_not_report_its_rest_is_waited_for_and_named(monkeypatch):
    class Cache(Part):
        pass

    def add_parts(self, cluster):
        usual(self, cluster)
        self.parts.append(Cache())

    usual = SimBackend._add_parts
    monkeypatch.setattr(SimBackend, "_add_parts", add_parts)
    result = run(converged(2), expect=["converged: true"])
    assert result.cluster_seconds >= LONG_WAIT
    assert result.checks[0].measured.endswith("for Cache, which does not report its rest")


@pytest.mark.parametrize("on", BACKENDS)
@pytest.mark.parametrize(
    "check", ["converged: true", "agree: true", "status: {of: node-1, as: alive}"]
)
@pytest.mark.parametrize("timing", ["", ", always: true", ", at: 1m"])
def test_check_of_a_healthy_state_fails_while_no_node_is_running(check, timing, on):
    (result,) = run(converged(3), "at: 5s, kill: '*'", expect=[check + timing], on=on).checks
    assert result.outcome == "failed"
    assert result.measured.startswith("no node was running")


@pytest.mark.parametrize("on", BACKENDS)
@pytest.mark.parametrize("block", ["{}", "{target: [node-1, node-2], peers: [node-1, node-2]}"])
def test_block_with_nodes_on_both_of_its_sides_is_observed(block, on):
    (check,) = run(converged(4), f"block: {block}", expect=["flaps: 1000"], on=on).checks
    assert check.measured.endswith(" with a traffic block")


def test_errors_of_the_first_push_pull_are_waited_for():
    cluster = "nodes: 4, start: converged, overrides: {decompressed_bytes_max: 5}"
    assert outcomes(run(cluster, expect=["no-errors: true"])) == ["failed"]
    (early,) = run(converged(4), seconds=2, expect=["no-errors: true"]).checks
    assert early.measured == "no errors; observed for 2 s"


def test_drill_on_the_model_runs_without_raft():
    text = "cluster: {servers: 3, start: ready}\nsteps: [kill: node-1]\ndrill: true"
    result = run_scenario(load_text(text, "model"), 1, RunOptions(on="model", has_journal=False))
    assert result.passed


def test_violation_stays_failed_if_the_first_step_fails_later():
    step = "after: {status: {of: node-1, as: failed}}, timeout: 5s, kill: node-2"
    result = run("nodes: 4", step, expect=["queues: {broadcasts: 0}", LISTED_AS_FAILED])
    assert outcomes(result) == ["failed", "failed", "unknown"]


def test_failed_drill_without_steps_still_decides_its_checks():
    text = scenario_text(converged(2), seconds=60, expect=["converged: true"])
    result = run_scenario(load_text(f"{text}drill: true\nnetwork: {{latency: 30m}}"), 1)
    assert [(check.name, check.outcome) for check in result.checks] == [
        ("recovery", "failed"),
        ("converged", "failed"),
    ]


@pytest.mark.parametrize("on", BACKENDS)
def test_run_waits_until_the_announcements_of_joins_are_sent(on):
    for seed in range(1, 4):
        result = run("nodes: 30, product: memberlist, start: empty", seed=seed, on=on)
        assert result.queues.broadcasts.drained_s is not None


@pytest.mark.parametrize("on", BACKENDS)
@pytest.mark.parametrize("seed", range(1, 6))
def test_probe_that_outlasts_the_suspicion_of_its_target_is_waited_for(on, seed):
    """The probe still raises the local health score when it fails."""
    cluster, check = converged(2, "memberlist"), "health-score: {max: 0}"
    at_rest = run(cluster, "pause: node-2", expect=[check], on=on, seed=seed)
    longer = run(cluster, "pause: node-2", expect=[check], on=on, seed=seed, seconds=400)
    assert at_rest.checks[0].measured == longer.checks[0].measured


def test_run_does_not_wait_for_the_routine_writes_of_a_drill():
    cluster, check = "servers: 5, clients: 1, start: ready", "no-errors: {}, always: true"
    for tenths in range(200, 206):  # One of these ends while a write is in flight.
        text = scenario_text(cluster, "kill: client-1", seconds=tenths / 10, expect=[check])
        assert run_scenario(load_text(f"{text}drill: true\nnetwork: {{latency: 30ms}}"), 1).passed

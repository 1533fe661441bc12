"""A check passes only if the run gave its faults the time to fail it. Otherwise it is unknown."""

import json
import re

import pytest

from swimnomad import Simulation, checks
from swimnomad.errors import ConfigError
from swimnomad.scenario.expect import CHECKS
from tests.scenario.gossip.runs import converged, run

GOSSIP = "nodes: 5, profile: lan, start: converged"
RAFT = "nodes: 3, raft: true, start: ready"
CUT, KILL = "at: 1s, partition: node-1", "at: 1s, kill: node-1"
WRITE = "write: {rate: 10, for: 2s}"
WIPE = "after: 12s, restart: {target: '*', data: empty}"

LATE_FAILURES = [
    (GOSSIP, ["at: 1s, loss: {rate: 90%, transport: both}"], "false-positives: 0"),
    (converged(20, "consul"), ["at: 1s, stall: {for: 9s}"], "false-positives: 0"),
    (GOSSIP, [CUT], "converged: true"),
    (GOSSIP, [CUT], "agree: true"),
    (GOSSIP, ["at: 1s, corrupt: 50%"], "no-errors: true"),
    (GOSSIP, ["at: 1s, block: {target: node-1, direction: in}"], "health-score: 0"),
    (GOSSIP, ["at: 1s, kill: [node-2, node-3, node-4]"], "health-score: 0, always: true"),
    (GOSSIP, [KILL], "status: {of: '*', as: alive}, always: true"),
    (GOSSIP, ["at: 1s, pause: node-1"], "flaps: 0"),
    (converged(5, "loki"), ["at: 1s, pause: node-1"], "unhealthy-entries: 0"),
    (converged(5), ["at: 1s, prune: {target: node-4, by: node-1}"], "converged: true"),
    (GOSSIP, ["at: 1s, kill: [node-1, node-2, node-3]"], "queues: {broadcasts: 1}"),
    (RAFT, ["at: 1s, partition: [[node-1], [node-2], [node-3]]"], "leader: true"),
    (RAFT, ["at: 1s, kill: follower", "at: 2s, kill: follower"], "leader: true, always: true"),
    (RAFT, ["at: 1s, pause: leader"], "leader-changes: 0"),
    (RAFT, [CUT], "peers: true"),
    (
        "product: nomad, nodes: 3, clients: 2, start: ready",
        ["at: 1s, pause: client-1"],
        "clients-down: 0",
    ),
    (
        f"{RAFT}, cleanup: true",
        ["at: 1s, kill: node-3, id: crash", "after: {status: {of: node-3, as: failed}}, heal: "],
        "transitions: {of: node-3, as: [alive, failed]}, of: crash",
    ),
]
"""Checks that pass at the last step, and fail once it has had its effect."""
OTHER_FAILURES = [
    (GOSSIP, ["at: 1s, pause: {target: node-1, for: 1s}"], "detected: true, within: 30s"),
    (GOSSIP, [KILL], "dissemination: {of: node-1, as: failed, max: 1us}"),
    (GOSSIP, [CUT, "event: {name: news, target: node-2}"], "event-delivered: news"),
    (GOSSIP, [CUT, "query: {name: poll, target: node-2}"], "query-answered: poll"),
    (GOSSIP, [CUT, "broadcast: {target: node-2}"], "delivered: 100%, within: 5s"),
    (GOSSIP, ["broadcast: {rate: 100, size: 400B, for: 12s}"], "stable-queues: true"),
    (GOSSIP, [CUT, "leave: node-2"], "leaves-taken-for-crashes: 1%"),
    (converged(3, "loki"), ["at: 1s, kill: [node-1, node-2]"], "ring-quorum: true"),
    (GOSSIP, [], "load: {messages-per-second: 1}"),
    (converged(5), ["at: 1s, prune: {target: node-4, by: node-1}"], "invariants: true"),
    (RAFT, [WRITE, WIPE], "no-lost-writes: true"),
    (RAFT, ["write: {rate: 10, for: 25s}", WIPE], "linearizable: true"),
]


def name_of(case):
    return case.partition(":")[0] if isinstance(case, str) else ""


@pytest.mark.parametrize(("cluster", "steps", "check"), LATE_FAILURES + OTHER_FAILURES, ids=name_of)
def test_check_fails_in_a_file_without_duration(cluster, steps, check):
    assert [one.outcome for one in run(cluster, *steps, expect=[check]).checks] == ["failed"]


def test_every_check_has_such_a_file():
    covered = {name_of(check) for _, _, check in LATE_FAILURES + OTHER_FAILURES}
    assert covered == CHECKS.keys() - {"finished"}  # It is in `tests/apps/test_finished.py`.


@pytest.mark.parametrize(("cluster", "steps", "check"), LATE_FAILURES, ids=name_of)
def test_check_does_not_pass_if_duration_ends_the_run_at_the_fault(cluster, steps, check):
    (result,) = run(cluster, *steps, seconds=0.001, expect=[check]).checks
    assert not result.passed
    assert not result.unknown or result.measured.endswith("remove `duration`, or raise it")


def test_unknown_check_says_what_the_run_did_not_wait_for():
    result = run(GOSSIP, CUT, seconds=2, expect=["converged: true"])
    assert result.outcome == "unknown"
    assert result.checks[0].measured == (
        "membership stayed converged, but the run ended 1 s after its last step or fault, without"
        " waiting for unreachable members to be marked failed; remove `duration`, or raise it"
    )


@pytest.mark.parametrize(
    ("cluster", "step", "seconds", "check"),
    [
        (GOSSIP, "at: 1s, loss: {rate: 1%, for: 59s}", 60, "flaps: 0"),
        (GOSSIP, "at: 1s, pause: {target: node-1, for: 100ms, every: 5s}", 60, "flaps: 0"),
        (converged(20), CUT, 45, "false-positives: 0"),
        ("product: nomad, raft: true, start: ready", "at: 1s, kill: leader", 15, "leader: true"),
        (GOSSIP, "at: 1s, event: news", 1.5, "flaps: 0"),
    ],
)
def test_check_passes_if_its_fault_has_once_had_the_time_to_fail_it(cluster, step, seconds, check):
    assert run(cluster, step, seconds=seconds, expect=[check]).passed


@pytest.mark.parametrize("on", ["sim", "model"])
@pytest.mark.parametrize("step", [KILL, CUT, "at: 1s, pause: {target: node-1, for: 9s}"])
def test_length_of_a_run_does_not_depend_on_its_checks(step, on):
    choices = ([], ["converged: true"], ["flaps: 0"], ["false-positives: 0, always: true"])
    assert len({run(GOSSIP, step, expect=one, on=on).cluster_seconds for one in choices}) == 1


def test_run_ends_when_its_effects_are_over_rather_than_at_the_bound():
    result = run(GOSSIP, KILL)
    assert result.detection.max_s < result.cluster_seconds - 1 < result.detection.max_s + 6


def test_pass_under_a_fault_that_never_ends_says_for_how_long_it_was_observed():
    result = run(GOSSIP, "at: 1s, loss: 1%", expect=["flaps: 0"])
    assert result.passed
    assert result.checks[0].measured == "no flaps; observed for 89 s with packet loss"


def test_count_that_a_lasting_block_keeps_raising_is_unknown():
    cluster = f"{GOSSIP}, overrides: {{stream_pings: false, reconnect_interval: 10s}}"
    step, check = "at: 1s, block: {target: node-1, transport: udp}", "flaps: 1000"
    (result,) = run(cluster, step, expect=[check]).checks
    assert result.unknown
    assert result.measured.endswith("end the fault, or set `duration`")
    assert run(cluster, step, seconds=90, expect=[check]).passed


def test_result_of_a_script_is_unknown_until_its_fault_has_had_its_effect():
    sim = Simulation(5, start="converged")
    sim.kill("node-1")
    sim.expect(checks.false_positives(0), always=True)
    assert sim.result().outcome == "unknown"
    sim.run("30s")
    assert sim.result().passed


def test_worst_health_score_is_that_of_the_whole_run():
    step, check = "at: 1s, pause: {target: 'node-[2-5]', for: 8s}", "health-score: {}, always: true"
    (passed,) = run(GOSSIP, step, expect=[check.format(6)]).checks
    worst = int(re.fullmatch(r"the worst local health score was (\d)", passed.measured)[1])
    assert run(GOSSIP, step, expect=[check.format(worst)]).passed
    assert run(GOSSIP, step, expect=[check.format(worst - 1)]).outcome == "failed"


def test_health_score_is_refused_if_no_score_can_rise():
    with pytest.raises(ConfigError, match="cannot fail: with an `awareness_max_multiplier` of 1"):
        run("overrides: {awareness_max_multiplier: 1}", expect=["health-score: 2"])


@pytest.mark.parametrize(
    ("version", "again", "outcome"),
    [
        ("1.7.3", "force-leave", "unknown"),
        ("1.8.0", "force-leave", "unknown"),
        ("1.7.3", "prune", "passed"),
        ("1.7.5", "force-leave", "passed"),
        ("1.8.1", "force-leave", "passed"),
    ],
)
def test_queues_are_unknown_after_a_second_leave_on_a_version_with_that_bug(
    version, again, outcome
):
    result = run(
        converged(6, "consul", f"version: {json.dumps(version)}"),
        "at: 1s, kill: node-6",
        "after: {status: {of: node-6, as: failed}}, force-leave: {target: node-6, by: node-1}",
        f"after: 5s, {again}: {{target: node-6, by: node-2}}",
        expect=["queues: {intents: 100}"],
    )
    assert result.outcome == outcome
    assert ("the second leave of a member" in result.checks[0].measured) == result.unknown


def test_load_is_unknown_if_the_products_own_gossip_is_not_simulated():
    results = [
        run(converged(3, product), expect=[f"load: {{bytes-per-second: {limit}}}"])
        for product, limit in (("swarm", 10_000), ("swarm", 1), ("memberlist", 1000))
    ]
    assert [result.outcome for result in results] == ["unknown", "failed", "passed"]
    assert "also gossips" in results[0].checks[0].measured


def test_load_is_unknown_if_only_a_fault_has_kept_the_average_below_its_limit():
    step, check = "pause: {target: '*', for: 60s}", "load: {messages-per-second: 1.5}"
    (result,) = run(GOSSIP, step, expect=[check]).checks
    assert result.unknown
    assert "the rate was higher" in result.measured
    assert run(GOSSIP, step, seconds=600, expect=[check]).outcome == "failed"
    assert run(GOSSIP, step, expect=[f"{check}, at: 90s"]).passed


def test_run_without_duration_waits_for_a_background_step_and_its_effects():
    rounds = "steps: [{pause: {target: node-1, for: 100ms}}, {after: 20s, pause: node-2}]"
    step = f"repeat: {{times: 1, {rounds}}}, background: true"
    assert run(GOSSIP, step, expect=["flaps: 0"]).outcome == "failed"
    assert run(GOSSIP, step, seconds=10, expect=["flaps: 0"]).outcome == "unknown"


def test_run_ends_once_a_partitioned_nomad_client_is_marked_down():
    result = run("product: nomad, nodes: 3, clients: 2, start: ready", "partition: client-1")
    (down,) = result.client_down_periods
    assert down.start_s < result.cluster_seconds < down.start_s + 30

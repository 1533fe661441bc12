"""Each invariant can fail a file without `duration`. One that was never due is unknown."""

from contextlib import suppress

import pytest
from msgspec.structs import replace

from swimnomad.errors import UsageError
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.running.playing import Player
from swimnomad.sim.invariants import INVARIANTS
from swimnomad.tools.explore.schedules import INVARIANTS_HOLD
from swimnomad.tools.explore.search import schedule_of
from tests.protocol.raft import raft_sabotage as sabotage
from tests.scenario.gossip.runs import converged, run, scenario_text
from tests.sim.test_invariants import entry_of, serf_of, set_state
from tests.tools.explore.test_recovery import BASE, BROKEN, RUNS_TRIED, plant

CHECK = "invariants: true, always: true"
PRUNE = "at: 1s, prune: {target: node-4, by: node-1}"


def state(subject, value):
    return lambda cluster: set_state(cluster, "node-1", subject, value)


def incarnation(value):
    return lambda cluster: setattr(entry_of(cluster, "node-1", "node-2"), "incarnation", value)


def overfill_queue(cluster):
    serf = serf_of(cluster, "node-1")
    queue, limit = serf._context.queues.events, serf.swim.config.broadcasts_max
    queue.items_max = 2 * limit
    for number in range(limit + 1000):
        queue.queue(b"%d" % number)


def turn_back_clock(cluster):
    serf_of(cluster, "node-1")._context.clocks.member._time -= 1


def list_as_left(cluster):
    serf_of(cluster, "node-1")._context.table._left["node-2.global"] = None


def break_core(cluster):
    serf_of(cluster, "node-1").swim.table._rng = None


GOSSIP_BUGS = {
    "raises": {20: break_core},
    "incarnation": {20: incarnation(7), 22: incarnation(5)},
    "revival": {40: state("node-3", NodeState.ALIVE)},
    "worsening": {15: state("node-3", NodeState.SUSPECT), 16: state("node-3", NodeState.ALIVE)},
    "limits": {20: overfill_queue},
    "lamport": {20: turn_back_clock},
    "side-lists": {20: list_as_left},
    "false-death": {122: state("node-2", NodeState.DEAD)},
}
"""The damage to node-1 that violates each invariant, by its time. node-3 is killed at 15 s."""


def failed_invariants(run):
    outcomes = {check.name: check.outcome for check in run.checker.results()}
    found = {one.invariant for one in run.backend.invariants.violations}
    return found if outcomes.get("invariants") == "failed" else set()


@pytest.mark.parametrize("invariant", GOSSIP_BUGS)
def test_gossip_invariant_fails_a_file_without_duration(invariant):
    cluster = "nodes: 3, profile: lan, start: converged, overrides: {broadcasts_max: 64}"
    text = scenario_text(cluster, "at: 15s, kill: node-3", expect=[CHECK])
    run = simulated_run(load_text(text), 1, NO_JOURNAL)
    backend = run.backend
    for time, damage in GOSSIP_BUGS[invariant].items():
        backend.world.schedule.at(time, lambda damage=damage: damage(backend.cluster))
    backend.complete(Player(run).play())
    assert invariant in failed_invariants(run)


@pytest.mark.slow
@pytest.mark.parametrize("invariant", BROKEN)
def test_raft_invariant_fails_a_file_without_duration(monkeypatch, invariant):
    bug, first = BROKEN[invariant]
    plant(monkeypatch, bug)

    def failed_in(number):
        scenario = replace(schedule_of(BASE, 1, number), duration=0.0, expect=INVARIANTS_HOLD)
        run = simulated_run(scenario, number, NO_JOURNAL)
        with suppress(AssertionError, UsageError):  # A broken node may trip over its own state.
            run.backend.complete(Player(run).play())
        return set() if run.backend.excesses() else failed_invariants(run)

    assert any(invariant in failed_in(number) for number in range(first, RUNS_TRIED))


@pytest.mark.slow
def test_stale_read_fails_a_file_without_duration(monkeypatch):
    plant(monkeypatch, sabotage.reads_without_asking)
    # With a slow clock, the leader keeps its lease until after the next election.
    slow, cut = "skew: {target: leader, rate: 0.1, for: 8s}", "partition: {side: leader, for: 8s}"
    steps = "write: {rate: 50, for: 8s}", f"after: 1s, {cut}", slow
    text = scenario_text("nodes: 3, raft: true, start: ready", *steps, expect=[CHECK])
    assert "fresh-reads" in run_scenario(load_text(text), 1, NO_JOURNAL).checks[0].measured


@pytest.mark.parametrize(
    ("network", "steps"),
    [("", [PRUNE]), ("network: {loss: 0.001%}", [PRUNE]), ("", ["loss: 0.001%", PRUNE])],
)
def test_agreement_fails_a_file_without_duration_despite_negligible_loss(network, steps):
    text = scenario_text(converged(5), *steps, expect=[CHECK]) + network
    (check,) = run_scenario(load_text(text), 1, NO_JOURNAL).checks
    assert check.outcome == "failed"
    assert check.measured.startswith("agreement at ")


def test_every_invariant_has_such_a_file():
    assert {*GOSSIP_BUGS, *BROKEN, "fresh-reads", "agreement"} == set(INVARIANTS)


@pytest.mark.parametrize(
    ("step", "seconds", "never_due"),
    [
        (PRUNE, 200, "`agreement` was never due, which needs up to"),
        ("at: 1s, kill: node-1", 60, "`false-death` was never due, which needs up to"),
        ("at: 1s, loss: 50%", None, "`false-death` and `agreement` were never due, because"),
        ("at: 1s, pause: node-1", None, "`false-death` and `agreement` were never due, because"),
    ],
)
def test_invariant_that_was_never_due_is_unknown(step, seconds, never_due):
    (check,) = run(converged(5), step, seconds=seconds, expect=[CHECK]).checks
    assert check.unknown
    assert never_due in check.measured


def test_fault_of_a_node_that_has_died_does_not_keep_agreement_from_being_due():
    steps = "partition: node-5", "at: 1s, kill: node-5", "at: 2s, heal: ", PRUNE.replace("1s", "3s")
    (check,) = run(converged(5), *steps, expect=[CHECK]).checks
    assert check.measured.startswith("agreement at ")

"""Invariants detect violations, pass on healthy runs and do not affect the simulation."""

import copy
import random
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.base.names import Address, Stream
from swimnomad.errors import UsageError
from swimnomad.journal.writer import Journal
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.protocol.serf.bounds import MEAN_WAITS
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.inputs import ForceLeave, SerfInput
from swimnomad.protocol.serf.joins import SerfJoins
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.effects import Effect
from swimnomad.protocol.swim.inputs import Leave, Start
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.cluster import CoreFactory, GossipCore, NodeSpec, SimCluster, nomad_core
from swimnomad.sim.host import Host
from swimnomad.sim.host_faults import set_clock_rate, starve
from swimnomad.sim.invariants import VIOLATIONS_MAX, Invariants, Violation
from swimnomad.sim.network import Link
from swimnomad.sim.world import World

PROFILE = "local"
NODES = 3
BOUND = ScenarioCluster(profile=PROFILE).bound(NODES).total
GRACE = 10.0
"""A short grace period in seconds, for tests in which no node has to detect a failure."""


class PlainCore:
    """A Serf node with custom settings."""

    def __init__(self, config: SerfConfig, rng: random.Random) -> None:
        self.serf = SerfNode(config, rng)

    def handle(self, incoming: SerfInput, now: float) -> list[Effect]:
        return self.serf.handle(incoming, now)


class Raiser:
    """A core that raises at the first input after `is_armed` was set."""

    def __init__(self, core: GossipCore, error: Exception) -> None:
        self.serf = core.serf
        self._core = core
        self._error = error
        self.is_armed = False
        self.inputs = 0

    def handle(self, incoming: SerfInput, now: float) -> list[Effect]:
        self.inputs += 1
        if self.is_armed:
            raise self._error
        return self._core.handle(incoming, now)


def pool(
    make_core: CoreFactory = nomad_core, bound: float = BOUND, patience: float | None = None
) -> tuple[World, SimCluster, Invariants]:
    """Return three converged, monitored nodes that each handle five inputs per second.

    Idle nodes would not be checked during these short tests.
    """
    world = World(1, rests=False)
    invariants = Invariants(world, lambda nodes: bound, lambda nodes: patience or bound)
    cluster = SimCluster(world, make_core)
    cluster.build({"global": NODES}, PROFILE)
    world.run_for(3.0)
    assert invariants.violations == []
    return world, cluster, invariants


def serf_of(cluster: SimCluster, name: str) -> SerfNode:
    core = cluster.core(name)
    assert core is not None
    return core.serf


def entry_of(cluster: SimCluster, observer: str, subject: str) -> NodeEntry:
    entry = serf_of(cluster, observer).swim.table.get(f"{subject}.global")
    assert entry is not None
    return entry


def set_state(cluster: SimCluster, observer: str, subject: str, state: NodeState) -> None:
    entry = entry_of(cluster, observer, subject)
    serf_of(cluster, observer).swim.table.set_state(entry, state, cluster.world.now)


def only(invariants: Invariants) -> Violation:
    """Return the single violation; a second one would mean that two invariants overlap."""
    assert len(invariants.violations) == 1, [str(one) for one in invariants.violations]
    return invariants.violations[0]


# --- violations -----------------------------------------------------------------------------------


def test_decreasing_incarnation_is_reported_with_time_node_and_values() -> None:
    world, cluster, invariants = pool()
    entry_of(cluster, "node-1", "node-2").incarnation = 7
    world.run_for(0.3)
    entry_of(cluster, "node-1", "node-2").incarnation = 5
    before = world.now
    world.run_for(0.3)
    found = only(invariants)
    assert (found.invariant, found.node) == ("incarnation", "node-1")
    assert before < found.time <= world.now
    assert "incarnation 7" in found.expected
    assert "incarnation 5" in found.found
    assert "incarnation at node-1" in str(found)


def test_own_incarnation_is_also_checked() -> None:
    world, cluster, invariants = pool()
    serf_of(cluster, "node-1").swim.own.incarnation = 4
    world.run_for(0.3)
    serf_of(cluster, "node-1").swim.own.incarnation = 3
    world.run_for(0.3)
    assert only(invariants).invariant == "incarnation"


@pytest.mark.parametrize("gone", [NodeState.DEAD, NodeState.LEFT])
@pytest.mark.parametrize("back", [NodeState.ALIVE, NodeState.SUSPECT])
def test_member_revived_without_a_higher_incarnation_is_reported(
    gone: NodeState, back: NodeState
) -> None:
    world, cluster, invariants = pool()
    cluster.kill("node-3")
    set_state(cluster, "node-1", "node-3", gone)
    world.run_for(0.3)
    set_state(cluster, "node-1", "node-3", back)
    world.run_for(0.3)
    assert (only(invariants).invariant, only(invariants).node) == ("revival", "node-1")


def test_revival_with_lower_incarnation_is_reported_as_revival() -> None:
    world, cluster, invariants = pool()
    cluster.kill("node-3")
    entry_of(cluster, "node-1", "node-3").incarnation = 9
    set_state(cluster, "node-1", "node-3", NodeState.DEAD)
    world.run_for(0.3)
    entry_of(cluster, "node-1", "node-3").incarnation = 2
    set_state(cluster, "node-1", "node-3", NodeState.ALIVE)
    world.run_for(0.3)
    assert only(invariants).invariant == "revival"


def test_suspect_that_recovers_without_a_higher_incarnation_is_reported() -> None:
    world, cluster, invariants = pool()
    set_state(cluster, "node-1", "node-2", NodeState.SUSPECT)
    world.run_for(0.15)
    set_state(cluster, "node-1", "node-2", NodeState.ALIVE)
    world.run_for(0.15)
    assert only(invariants).invariant == "worsening"


def test_revival_with_higher_incarnation_is_allowed() -> None:
    world, cluster, invariants = pool()
    cluster.kill("node-3")
    set_state(cluster, "node-1", "node-3", NodeState.DEAD)
    world.run_for(0.3)
    entry_of(cluster, "node-1", "node-3").incarnation += 1
    set_state(cluster, "node-1", "node-3", NodeState.ALIVE)
    world.run_for(0.3)
    assert invariants.violations == []


def test_reaped_member_may_return_with_any_incarnation() -> None:
    world, cluster, invariants = pool()
    entry_of(cluster, "node-1", "node-3").incarnation = 9
    cluster.kill("node-3")
    set_state(cluster, "node-1", "node-3", NodeState.DEAD)
    world.run_for(0.3)
    serf_of(cluster, "node-1").swim.table.compact(world.now, -1.0)
    world.run_for(0.3)
    cluster.restart("node-3", same_data=False, new_address=False, join=["node-1"])
    world.run_for(5.0)
    assert entry_of(cluster, "node-1", "node-3").is_live
    assert invariants.violations == []


def test_decreasing_lamport_clock_is_reported() -> None:
    world, cluster, invariants = pool()
    clock = serf_of(cluster, "node-2")._context.clocks.member
    clock._time -= 1
    world.run_for(0.3)
    assert (only(invariants).invariant, only(invariants).node) == ("lamport", "node-2")


def test_live_member_in_failed_or_left_list_is_reported() -> None:
    world, cluster, invariants = pool()
    serf_of(cluster, "node-1")._context.table._left["node-2.global"] = None
    world.run_for(0.3)
    assert only(invariants).invariant == "side-lists"
    assert "node-2.global (alive)" in only(invariants).found


def test_member_in_both_failed_and_left_lists_is_reported() -> None:
    world, cluster, invariants = pool()
    cluster.kill("node-3")
    world.run_for(40.0)
    table = serf_of(cluster, "node-1")._context.table
    assert table.failed == ("node-3.global",)
    table._left["node-3.global"] = None
    world.run_for(0.3)
    assert only(invariants).invariant == "side-lists"


def test_failed_member_missing_from_failed_list_is_reported() -> None:
    world, cluster, invariants = pool()
    cluster.kill("node-3")
    world.run_for(40.0)
    del serf_of(cluster, "node-1")._context.table._failed["node-3.global"]
    world.run_for(0.3)
    assert only(invariants).invariant == "side-lists"


def test_queue_beyond_its_limit_is_reported() -> None:
    def small(spec: NodeSpec, rng: random.Random) -> GossipCore:
        swim = SwimConfig(name=spec.member_name, broadcasts_max=8, gossip_nodes=0)
        return PlainCore(SerfConfig(swim=swim), rng)

    world, cluster, invariants = pool(make_core=small)
    queue = serf_of(cluster, "node-1")._context.queues.events
    queue.items_max = 100  # Planted bug: the queue ignores its configured limit.
    for number in range(9):
        queue.queue(b"x" * (number + 1))
    world.run_for(1.5)
    assert invariants.violations[0].invariant == "limits"
    assert invariants.violations[0].expected == "at most 8 events in the broadcast queue"


def overfill_intents(serf: SerfNode) -> None:
    serf._context.membership.intents._limit = 100
    for number in range(9):
        serf._context.membership.on_join_intent(f"nobody-{number}", 1, 0.0)


def overfill_events(serf: SerfNode) -> None:
    serf._events.buffer._bytes_max = 1_000_000
    for number in range(9):
        serf._events.buffer.receive(number, "event", bytes(10), number)


def overfill_streams(serf: SerfNode) -> None:
    for number in range(9):
        peer, stream = Address("10.9.9.9", 1), Stream(inbound=True, number=number + 1000)
        serf.swim._streams._context.config = SwimConfig(name="node-1.global")
        serf.swim._streams.on_opened(stream, peer)


@pytest.mark.parametrize(
    ("overfill", "expected"),
    [
        (overfill_intents, "at most 8 buffered intents"),
        (overfill_events, "at most 64 bytes of buffered events"),
        (overfill_streams, "at most 8 inbound streams"),
    ],
)
def test_every_limit_is_checked(overfill: Callable[[SerfNode], None], expected: str) -> None:
    def small(spec: NodeSpec, rng: random.Random) -> GossipCore:
        swim = SwimConfig(name=spec.member_name, streams_max=8, inflight_push_pulls_max=8)
        return PlainCore(SerfConfig(swim=swim, intents_max=8, event_buffer_bytes_max=64), rng)

    world, cluster, invariants = pool(make_core=small)
    overfill(serf_of(cluster, "node-1"))
    world.run_for(1.5)
    assert invariants.violations[0].invariant == "limits"
    assert invariants.violations[0].expected == expected


def test_crashed_core_is_reported_and_gets_no_more_input() -> None:
    cores: list[Raiser] = []

    def make(spec: NodeSpec, rng: random.Random) -> GossipCore:
        cores.append(Raiser(nomad_core(spec, rng), ValueError("a bug")))
        return cores[-1]

    world, _cluster, invariants = pool(make_core=make)
    cores[1].is_armed = True
    world.run_for(5.0)
    assert (only(invariants).invariant, only(invariants).node) == ("raises", "node-2")
    assert "ValueError: a bug" in only(invariants).found
    inputs = cores[1].inputs
    world.run_for(1.0)
    assert cores[1].inputs == inputs


def test_usage_error_during_gossip_violates_the_raises_invariant() -> None:
    cores: list[Raiser] = []

    def make(spec: NodeSpec, rng: random.Random) -> GossipCore:
        cores.append(Raiser(nomad_core(spec, rng), UsageError("no")))
        return cores[-1]

    world, _cluster, invariants = pool(make_core=make)
    cores[0].is_armed = True
    world.run_for(5.0)
    assert only(invariants).invariant == "raises"


def test_rejected_command_is_not_a_violation() -> None:
    world, cluster, invariants = pool()
    host = cluster.host("node-1")
    with pytest.raises(UsageError, match="already started"):
        host.give(Start(host.address, 1))
    world.run_for(1.0)
    assert invariants.violations == []


def test_false_positive_without_fault_is_reported() -> None:
    world, cluster, invariants = pool(bound=GRACE)
    world.run_for(GRACE + 1.0)
    set_state(cluster, "node-1", "node-3", NodeState.DEAD)
    world.run_for(0.3)
    assert (only(invariants).invariant, only(invariants).node) == ("false-death", "node-1")
    assert "node-3" in only(invariants).expected


def pause(world: World, host: Host) -> None:
    host.pause()
    world.run_for(0.3)
    host.resume()


def lose_at_another(world: World, host: Host) -> None:
    """Make another node lose packets to and from this host."""
    world.set_fault("node-1", "lossy", LinkFault(hosts=(host.address.host,), loss=0.5))
    world.run_for(0.3)
    world.clear_faults("node-1")


def lose_everywhere(world: World, host: Host) -> None:
    world.set_fault("node-2", "lossy", LinkFault(loss=0.5, direction="in"))
    world.run_for(0.3)
    world.clear_faults("node-2")


def lossy_link(world: World, host: Host) -> None:
    world.network.default_link = Link(loss=0.5)
    world.run_for(0.3)
    world.network.default_link = Link()


def starve_another(world: World, host: Host) -> None:
    """Starve another node, so that it misses refutations from the members it suspects."""
    starve(world.hosts["node-1"], Latency("constant", 0.01))
    world.run_for(0.3)
    world.hosts["node-1"].feed()


def skew_another(world: World, host: Host) -> None:
    set_clock_rate(world.hosts["node-1"], 1.01)
    world.run_for(0.3)
    set_clock_rate(world.hosts["node-1"], 1.0)


FAULTS = [pause, lose_at_another, lose_everywhere, lossy_link, starve_another, skew_another]


@pytest.mark.parametrize("fault", FAULTS)
def test_affected_nodes_may_be_marked_failed_during_fault_and_grace_period(
    fault: Callable[[World, Host], None],
) -> None:
    world, cluster, invariants = pool(bound=GRACE)
    world.run_for(GRACE + 1.0)
    fault(world, cluster.host("node-3"))
    world.run_for(GRACE - 5.0)
    set_state(cluster, "node-1", "node-3", NodeState.DEAD)
    world.run_for(0.3)
    assert invariants.violations == []
    # After the grace period, the same event is a violation.
    world.run_for(10.0)
    set_state(cluster, "node-2", "node-3", NodeState.DEAD)
    world.run_for(0.3)
    assert "false-death" in [one.invariant for one in invariants.violations]


@pytest.mark.parametrize(
    ("seconds", "increase", "is_violation"),
    [(2 * GRACE, 0, False), (2 * GRACE, 1, True), (4 * GRACE, 0, True)],
    ids=["repeated", "new incarnation", "repeated after agreement is due"],
)
def test_death_during_a_fault_may_repeat_until_agreement_is_due(seconds, increase, is_violation):
    world, cluster, invariants = pool(bound=GRACE, patience=3 * GRACE)
    entry = copy.copy(entry_of(cluster, "node-1", "node-3"))
    invariants.disturb(["node-3"])
    invariants.on_death("node-1", entry)
    world.run_for(seconds)
    entry.incarnation += increase
    invariants.on_death("node-2", entry)
    assert [one.invariant for one in invariants.violations] == ["false-death"] * is_violation


def test_death_during_a_fault_is_forgotten_once_agreement_is_due():
    world, cluster, invariants = pool(bound=GRACE, patience=3 * GRACE)
    entry = copy.copy(entry_of(cluster, "node-1", "node-3"))
    invariants.on_death("node-1", entry)
    world.run_for(4 * GRACE)
    invariants.disturb(["node-3"])
    world.run_for(2 * GRACE)
    invariants.on_death("node-2", entry)
    assert only(invariants).invariant == "false-death"


def test_member_that_is_forgotten_and_added_again_in_one_step_is_no_revival():
    world, cluster, invariants = pool()
    table = serf_of(cluster, "node-1").swim.table
    alive = copy.copy(entry_of(cluster, "node-1", "node-3"))
    cluster.kill("node-3")
    world.run_for(BOUND / 4)
    assert entry_of(cluster, "node-1", "node-3").state is NodeState.DEAD
    assert table.compact(world.now, keep=0.0) == 1
    table.insert(alive)
    world.run_for(0.3)
    assert invariants.violations == []


def test_fault_between_two_nodes_does_not_exempt_a_third() -> None:
    world, cluster, invariants = pool(bound=GRACE)
    world.run_for(GRACE + 1.0)
    hosts = (cluster.host("node-2").address.host,)
    world.set_fault("node-1", "cut", LinkFault(hosts=hosts, blocked=True))
    world.run_for(0.3)
    set_state(cluster, "node-1", "node-3", NodeState.DEAD)
    world.run_for(0.3)
    assert only(invariants).invariant == "false-death"


def test_name_conflict_exempts_both_nodes_until_grace_period_ends() -> None:
    def of_one_name(spec: NodeSpec, rng: random.Random) -> GossipCore:
        name = "node-3" if spec.name == "twin" else spec.name
        return nomad_core(NodeSpec(name, profile=PROFILE), rng)

    world, cluster, invariants = pool(make_core=of_one_name, bound=GRACE)
    world.run_for(GRACE + 1.0)
    cluster.start(NodeSpec("twin", profile=PROFILE))
    set_state(cluster, "node-1", "node-3", NodeState.DEAD)
    world.run_for(0.3)
    cluster.kill("twin")
    set_state(cluster, "node-2", "node-3", NodeState.DEAD)
    world.run_for(5.0)
    assert invariants.violations == []


def test_pause_does_not_exempt_other_nodes() -> None:
    world, cluster, invariants = pool(bound=GRACE)
    world.run_for(GRACE + 1.0)
    pause(world, cluster.host("node-1"))
    set_state(cluster, "node-1", "node-3", NodeState.DEAD)
    world.run_for(0.3)
    assert only(invariants).invariant == "false-death"


def test_node_marked_as_disturbed_is_exempt() -> None:
    world, cluster, invariants = pool(bound=GRACE)
    world.run_for(GRACE + 1.0)
    invariants.disturb(["node-3"])
    set_state(cluster, "node-1", "node-3", NodeState.DEAD)
    world.run_for(0.3)
    assert invariants.violations == []


def test_missed_convergence_deadline_is_reported() -> None:
    world, cluster, invariants = pool(bound=GRACE)
    # Planted bug: Serf loses a member that SWIM still has.
    serf_of(cluster, "node-2")._context.table.erase("node-3.global")
    world.run_until(GRACE)
    assert invariants.violations == []
    world.run_for(2.0)
    assert (only(invariants).invariant, only(invariants).node) == ("agreement", "node-2")
    assert only(invariants).found == "node-2 sees node-3 as unknown"


def test_convergence_deadline_may_exceed_grace_period() -> None:
    world = World(1)
    invariants = Invariants(world, lambda nodes: 10.0, lambda nodes: 30.0)
    cluster = SimCluster(world, nomad_core)
    cluster.build({"global": NODES}, PROFILE)
    world.run_until(5.0)
    serf_of(cluster, "node-2")._context.table.erase("node-3.global")
    world.run_until(29.0)
    assert invariants.violations == []
    world.run_until(32.0)
    assert only(invariants).invariant == "agreement"
    assert "within 30.0 s" in only(invariants).expected


def test_dead_node_listed_as_alive_is_a_disagreement() -> None:
    _world, cluster, invariants = pool()
    cluster.kill("node-3")
    assert list(invariants.disagreements()) == [
        "node-1 sees node-3 as alive, but it is not running",
        "node-2 sees node-3 as alive, but it is not running",
    ]


def test_former_address_that_is_never_dropped_delays_agreement_only_for_a_limited_time():
    def keeps_dead_entries(spec, rng):
        swim = replace(gossip_settings(PROFILE), name=spec.member_name, gossip_to_the_dead_time=1e6)
        return PlainCore(SerfConfig(swim=swim), rng)

    world, cluster, invariants = pool(make_core=keeps_dead_entries)
    cluster.kill("node-3")
    cluster.restart("node-3", same_data=True, new_address=True, join=["node-1"])
    world.run_for(1.0)
    assert invariants.time_to_agreement == 2 * BOUND
    world.run_for(2 * BOUND - 2.0)
    assert invariants.violations == []
    world.run_for(2.0)
    assert only(invariants).invariant == "agreement"
    assert "node-1 sees node-3 as failed" in only(invariants).found


def test_restart_at_the_same_address_does_not_delay_agreement():
    world, cluster, invariants = pool()
    cluster.kill("node-3")
    cluster.restart("node-3", same_data=True, new_address=False, join=["node-1"])
    world.run_for(1.0)
    assert invariants.time_to_agreement == BOUND


def test_split_delays_agreement_in_proportion_to_the_mean_reconnect_time(monkeypatch):
    # No attempt ever picks the right member.
    monkeypatch.setattr(SerfJoins, "reconnect", lambda self, now: None)
    world, cluster, invariants = pool()
    assert invariants.time_to_agreement == BOUND
    cluster.kill("node-3")
    world.partition(["node-1"], ["node-2"])
    world.run_for(60.0)
    world.heal()
    # node-1 has two failed members, and the only link that is left is one of them.
    serf_of(cluster, "node-2")._context.table.erase("node-1.global")
    limit = MEAN_WAITS * 2 * serf_of(cluster, "node-1").config.reconnect_interval
    assert invariants.time_to_agreement == pytest.approx(limit + BOUND)
    world.run_for(limit + BOUND - 10.0)
    assert invariants.violations == []
    world.run_for(10.5)
    assert only(invariants).found.startswith("node-1 sees node-2 as failed")


def test_mutually_unreachable_nodes_need_not_agree() -> None:
    world, cluster, invariants = pool(bound=GRACE)
    cluster.start(NodeSpec("stranger", profile=PROFILE))
    world.run_for(GRACE + 2.0)
    assert serf_of(cluster, "stranger").swim.live_count == 1
    assert invariants.violations == []
    assert list(invariants.disagreements()) == []


def labelled_pool(labels: dict[str, str]) -> tuple[World, SimCluster, Invariants]:
    """Like `pool`, with a label per node that is looked up again on restart."""

    def make(spec: NodeSpec, rng: random.Random) -> GossipCore:
        label = labels.get(spec.name, "")
        swim = replace(gossip_settings(PROFILE), name=spec.member_name, label=label)
        return PlainCore(SerfConfig(swim=swim), rng)

    return pool(make_core=make)


def move_to_another_label() -> tuple[World, SimCluster, Invariants]:
    """Restart node-3 at the same address with a different label from its two peers."""
    labels: dict[str, str] = {}
    world, cluster, invariants = labelled_pool(labels)
    cluster.kill("node-3")
    labels["node-3"] = "blue"
    cluster.restart("node-3", same_data=True, new_address=False, join=[])
    return world, cluster, invariants


def test_differently_labelled_node_listed_as_alive_is_a_disagreement() -> None:
    _world, _cluster, invariants = move_to_another_label()
    assert list(invariants.disagreements()) == [
        "node-1 sees node-3 as alive, but it has a different label",
        "node-2 sees node-3 as alive, but it has a different label",
    ]


def test_disagreement_within_one_label_is_reported_in_mixed_pool() -> None:
    world, cluster, invariants = move_to_another_label()
    world.run_for(BOUND - 5.0)
    serf_of(cluster, "node-1")._context.table.erase("node-2.global")
    world.run_for(10.0)
    assert only(invariants).found == "node-1 sees node-2 as unknown"


def test_differently_labelled_nodes_need_not_agree_and_may_be_marked_failed() -> None:
    world, cluster, invariants = move_to_another_label()
    world.run_for(BOUND + 5.0)
    # The old peers still list node-3 as failed, although it is running at the same address.
    assert serf_of(cluster, "node-1")._context.table.failed == ("node-3.global",)
    assert serf_of(cluster, "node-3").swim.live_count == 1
    assert list(invariants.disagreements()) == []
    invariants.on_death("node-1", serf_of(cluster, "node-3").swim.table.get("node-3.global"))
    assert invariants.violations == []
    set_state(cluster, "node-1", "node-2", NodeState.DEAD)
    world.run_for(0.3)
    assert only(invariants).invariant == "false-death"


def test_excess_violations_are_discarded() -> None:
    _world, _cluster, invariants = pool()
    for _ in range(VIOLATIONS_MAX + 5):
        invariants.report("limits", "node-1", "less", "x" * 5000)
    assert len(invariants.violations) == VIOLATIONS_MAX
    assert len(invariants.violations[0].found) == 1000


# --- healthy runs ---------------------------------------------------------------------------------


def apply_all_faults(world: World, cluster: SimCluster) -> None:
    """Apply every type of fault, with time to recover after each."""
    cluster.kill("node-3")
    world.run_for(30.0)
    cluster.restart("node-3", same_data=True, new_address=True, join=["node-1"])
    world.run_for(20.0)
    world.partition(["node-1"], ["node-2", "node-3"])
    world.run_for(30.0)
    world.heal()
    world.run_for(20.0)
    cluster.host("node-2").pause()
    world.run_for(30.0)
    cluster.host("node-2").resume()
    world.run_for(20.0)
    cluster.command("node-3", Leave)
    world.run_for(10.0)
    cluster.stop("node-3")
    cluster.command("node-1", lambda operation: ForceLeave(operation, "node-3.global", True))
    cluster.start(NodeSpec("node-4", profile=PROFILE), join=["node-1"])
    world.run_for(10.0)
    world.set_fault("node-1", "weather", LinkFault(loss=0.3, duplicate=0.3, reorder=0.5))
    world.run_for(30.0)
    world.heal()
    world.run_for(BOUND + 40.0)


def test_correct_core_satisfies_all_invariants_and_checks_do_not_change_journal() -> None:
    def run(world: World) -> None:
        cluster = SimCluster(world)
        cluster.build({"global": NODES}, PROFILE)
        world.run_for(3.0)
        apply_all_faults(world, cluster)

    watched, plain = Journal(1), Journal(1)
    world = World(1, watched)
    invariants = Invariants(
        world, lambda nodes: ScenarioCluster(profile=PROFILE).bound(nodes).total
    )
    run(world)
    assert [str(one) for one in invariants.violations] == []
    assert list(invariants.disagreements()) == []
    run(World(1, plain))
    assert watched.sha256() == plain.sha256()

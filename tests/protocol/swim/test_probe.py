"""The probe cycle of one node."""

import pytest

from swimnomad.base.names import ip_of_host
from swimnomad.base.timers import TimerFired
from swimnomad.protocol.swim.effects import OpenStream
from swimnomad.protocol.swim.events import HealthChanged, InputDropped, NodeSuspected, PingCompleted
from swimnomad.protocol.swim.inputs import StreamEnded, StreamFailed
from swimnomad.protocol.swim.timers import (
    ProbeDeadline,
    ProbeTick,
    ProbeTimeout,
    StreamDeadline,
    SuspicionTimeout,
)
from swimnomad.protocol.wire.messages import (
    Ack,
    Alive,
    IndirectPing,
    Nack,
    NodeState,
    Ping,
    StreamMessage,
    Suspect,
    UserMessage,
)
from tests.helpers import Net
from tests.protocol.swim.swim_support import OWN, PEER, Hooks, Rig, alive, rig_with

NO_NACK = bytes((1, 3, 2, 0, 0, 0))
NO_STREAM_PING = bytes((1, 2, 2, 0, 0, 0))
OWN_IP = ip_of_host(OWN.host)


def probing(*others: str, **settings: object) -> tuple[Rig, Ping]:
    """Return a node that has just sent a probe's ping."""
    rig = rig_with(*(others or ("b",)), **settings)
    rig.fire(ProbeTick)
    (_, messages) = rig.sent()[0]
    ping = messages[0]
    assert isinstance(ping, Ping)
    return rig, ping


def test_first_ping_has_sequence_one_and_source_fields() -> None:
    rig, ping = probing()
    assert rig.sent_first() == [(PEER, Ping(1, "b", OWN_IP, OWN.port, "a"))]
    assert ping.sequence == 1


def test_ack_completes_the_round_and_reports_rtt_and_payload() -> None:
    """gossip-52: payload and RTT of a direct probe are reported with the right node."""
    rig, ping = probing()
    rig.now += 0.125
    rig.hear(Ack(ping.sequence, b"coordinate"))
    assert rig.events(PingCompleted) == [PingCompleted("b", 0.125, b"coordinate")]
    assert not rig.has_timer(ProbeTimeout)
    assert not rig.has_timer(ProbeDeadline)
    assert rig.hear(Ack(ping.sequence, b"again")) == []


def test_delegate_ack_payload_reaches_prober() -> None:
    """gossip-52: the prober's ping hook receives the ack payload and a positive RTT."""
    hooks = Hooks()
    hooks.ack = b"where I am"
    net = Net(latency=0.01)
    prober = net.add("n1")
    net.add("n2", delegate=hooks)
    net.join("n1", "n2")
    net.run_until(lambda: bool(prober.announced(PingCompleted)), 5.0)
    (completed,) = prober.announced(PingCompleted)
    assert (completed.node, completed.payload) == ("n2", b"where I am")
    assert completed.rtt == pytest.approx(0.02)


def test_unreachable_node_is_suspected_after_indirect_probes() -> None:
    """gossip-22: the node is suspect after one probe, including indirect pings."""
    rig, ping = probing(*"bcdef")
    target = ping.node
    rig.fire(ProbeTimeout)
    requests = rig.sent_first()
    assert len(requests) == 3
    asked = {to for to, _ in requests}
    assert len(asked) == 3
    for to, request in requests:
        assert to != rig.entry(target).address
        assert isinstance(request, IndirectPing)
        assert (request.sequence, request.node, request.wants_nack) == (1, target, True)
        assert request.target_ip == rig.entry(target).ip
        assert request.target_port == rig.entry(target).port
        assert (request.source_ip, request.source_port, request.source_node) == (
            OWN_IP,
            OWN.port,
            "a",
        )
    assert rig.entry(target).state is NodeState.ALIVE
    rig.fire(ProbeDeadline)
    assert rig.entry(target).state is NodeState.SUSPECT
    assert [event.accuser for event in rig.events(NodeSuspected)] == ["a"]
    assert Suspect(target, 1, "a") in rig.queued()
    assert rig.node.counters["probe.failed"] == 1


def test_indirect_ack_completes_probe_without_rtt() -> None:
    rig, ping = probing(*"bcde")
    rig.fire(ProbeTimeout)
    rig.hear(Ack(ping.sequence))
    assert rig.events(PingCompleted) == []
    assert not rig.has_timer(ProbeDeadline)
    assert not rig.has_timer(StreamDeadline)
    assert rig.entry(ping.node).state is NodeState.ALIVE


@pytest.mark.parametrize("state", [NodeState.SUSPECT, NodeState.DEAD, NodeState.LEFT])
def test_indirect_probes_use_alive_members_only(state: NodeState) -> None:
    rig, ping = probing("b", "c")
    helper = "c" if ping.node == "b" else "b"
    rig.node.table.set_state(rig.entry(helper), state, rig.now)
    rig.fire(ProbeTimeout)
    assert rig.sent() == []


# --- TCP fallback ping ----------------------------------------------------------------------------


def test_tcp_ping_alone_keeps_node_alive() -> None:
    """gossip-23: a node stays alive if only the stream ping gets through."""
    rig, ping = probing()
    rig.fire(ProbeTimeout)
    assert rig.dialed() == [(PEER, Ping(1, "b", OWN_IP, OWN.port, "a"))]
    assert rig.at_of(StreamDeadline) == rig.at_of(ProbeDeadline)
    rig.reply(rig.opened(), Ack(ping.sequence))
    assert rig.events(InputDropped) == []
    rig.fire(ProbeDeadline)
    assert rig.entry("b").state is NodeState.ALIVE
    assert rig.node.counters["stream_only_contact"] == 1
    assert rig.node.health_score == 0


def test_no_stream_ping_if_disabled() -> None:
    """gossip-23: no TCP fallback if stream pings are disabled."""
    rig, _ = probing(stream_pings=False)
    rig.fire(ProbeTimeout)
    assert rig.of(OpenStream) == []


def test_no_stream_ping_below_protocol_v3() -> None:
    """gossip-23: no TCP fallback if the target's PMax is below 3."""
    rig, _ = probing()
    rig.entry("b").versions = NO_STREAM_PING
    rig.fire(ProbeTimeout)
    assert rig.of(OpenStream) == []


@pytest.mark.parametrize("answer", [Ack(77), UserMessage(b"x"), Ping(1, "b")])
def test_wrong_tcp_ping_reply_fails_the_probe(answer: StreamMessage) -> None:
    """gossip-6: a reply with the wrong sequence number or type fails the probe."""
    rig, _ = probing()
    rig.fire(ProbeTimeout)
    rig.reply(rig.opened(), answer)
    rig.fire(ProbeDeadline)
    assert rig.entry("b").state is NodeState.SUSPECT


def test_refused_tcp_ping_fails_without_error() -> None:
    """gossip-6: a refused connection is a failed ping, not an error."""
    rig, _ = probing()
    rig.fire(ProbeTimeout)
    assert rig.feed(StreamFailed(rig.opened(), "connection refused"))[1:] == []
    rig.fire(ProbeDeadline)
    assert rig.entry("b").state is NodeState.SUSPECT
    assert rig.events(InputDropped) == []


def test_tcp_ping_closed_early_fails_the_probe() -> None:
    rig, _ = probing()
    rig.fire(ProbeTimeout)
    stream = rig.opened()
    rig.feed(StreamEnded(stream))
    assert rig.closed() == [stream]
    rig.fire(ProbeDeadline)
    assert rig.closed() == []
    assert rig.entry("b").state is NodeState.SUSPECT


def test_unanswered_tcp_ping_is_closed_at_probe_deadline() -> None:
    """gossip-6: the stream ping respects the deadline of its probe."""
    rig, _ = probing()
    rig.fire(ProbeTimeout)
    stream = rig.opened()
    rig.fire(ProbeDeadline)
    assert rig.closed() == [stream]
    assert rig.entry("b").state is NodeState.SUSPECT


# --- awareness ------------------------------------------------------------------------------------


def test_failed_probe_without_relays_adds_one_to_health_score() -> None:
    """gossip-28: if no nacks are expected, a failed probe adds 1 to the health score.

    A successful probe subtracts 1.
    """
    rig, _ = probing()
    rig.fire(ProbeDeadline)
    assert rig.events(HealthChanged) == [HealthChanged(1)]
    while not rig.sent():
        rig.fire(ProbeTick)
    (_, messages) = rig.sent()[0]
    ping = messages[0]
    assert isinstance(ping, Ping)
    rig.hear(Ack(ping.sequence))
    assert rig.events(HealthChanged) == [HealthChanged(0)]


@pytest.mark.parametrize(("nacks", "score"), [(3, 0), (2, 1), (0, 3), (5, 0)])
def test_each_missing_nack_adds_one_to_health_score(nacks: int, score: int) -> None:
    """gossip-28: each missing nack adds 1 to the health score."""
    rig, ping = probing(*"bcdef")
    rig.fire(ProbeTimeout)
    for _ in range(nacks):
        rig.hear(Nack(ping.sequence))
    rig.hear(Nack(999))
    rig.fire(ProbeDeadline)
    assert rig.node.health_score == score


def test_relays_without_nack_support_add_one_in_total() -> None:
    """gossip-28: if no relay supports nacks, a failed probe adds 1 to the health score."""
    rig, _ = probing(*"bcde")
    for entry in rig.node.table:
        if entry is not rig.own:
            entry.versions = NO_NACK
    rig.fire(ProbeTimeout)
    assert [r.wants_nack for _, r in rig.sent_first() if isinstance(r, IndirectPing)] == [False] * 3
    rig.fire(ProbeDeadline)
    assert rig.node.health_score == 1


def degraded(*others: str, **settings: object) -> Rig:
    """A node with health score 2."""
    rig = rig_with(*(others or ("b",)), **settings)
    rig.hear(Suspect("a", 1, "b"))
    rig.hear(Suspect("a", 2, "b"))
    rig.drain()
    assert rig.node.health_score == 2
    return rig


def test_degraded_node_waits_longer_before_suspecting() -> None:
    """gossip-28: a degraded node waits (score+1) intervals before suspecting."""
    rig = degraded()
    rig.fire(ProbeTick)
    assert rig.at_of(ProbeDeadline) == 3.0
    assert rig.at_of(ProbeTimeout) == 0.5
    assert rig.node.counters["degraded.probe"] == 1


def test_local_health_settings_control_probe_scaling() -> None:
    rig = degraded(lha_probe=False)
    rig.fire(ProbeTick)
    assert rig.at_of(ProbeDeadline) == 1.0
    rig = degraded(lha_probe_timeout=True)
    rig.fire(ProbeTick)
    assert rig.at_of(ProbeTimeout) == 1.5


def test_probe_timeout_beyond_interval_skips_indirect_pings() -> None:
    rig, _ = probing(*"bcd", probe_timeout=1.0)
    assert not rig.has_timer(ProbeTimeout)
    rig.fire(ProbeDeadline)
    assert rig.node.health_score == 1


# --- buddy system ---------------------------------------------------------------------------------


def test_ping_to_suspect_includes_the_suspect_message() -> None:
    """gossip-29: a ping to a suspect carries the suspicion, which the target refutes once."""
    rig = rig_with("b")
    rig.hear(Suspect("b", 1, "c"))
    rig.fire(ProbeTick)
    ping = Ping(1, "b", OWN_IP, OWN.port, "a")
    assert rig.sent() == [(PEER, [ping, Suspect("b", 1, "a")])]
    # Nothing else is piggybacked, and the datagram has a checksum.
    assert rig.effects[1].data[0] == 12  # type: ignore[union-attr]  # the datagram
    accused = Rig(name="b")
    accused.drain()
    accused.hear(ping, Suspect("b", 1, "a"))
    (refutation,) = accused.queued()
    assert isinstance(refutation, Alive)
    assert refutation.incarnation == 2


def test_buddy_system_can_be_disabled() -> None:
    rig = rig_with("b", buddy=False)
    rig.hear(Suspect("b", 1, "c"))
    rig.fire(ProbeTick)
    assert [m for _, messages in rig.sent() for m in messages] == [
        Ping(1, "b", OWN_IP, OWN.port, "a"),
        Suspect("b", 1, "c"),
    ]


# --- ticks and targets ----------------------------------------------------------------------------


def test_probe_in_progress_defers_one_missed_tick() -> None:
    rig = degraded("b", "c", "d")
    rig.fire(ProbeTick)
    for _ in range(2):
        rig.fire(ProbeTick)
        assert rig.sent() == []
    rig.fire(ProbeDeadline)
    # The deferred tick starts the next probe immediately.
    assert [type(m) for _, m in rig.sent_first()] == [Ping]
    rig.hear(Ack(2))
    assert rig.sent() == []


def test_late_tick_does_not_cause_a_burst() -> None:
    rig, ping = probing()
    rig.hear(Ack(ping.sequence))
    rig.now += 7.25
    rig.fire(ProbeTick)
    assert 0 < rig.at_of(ProbeTick) <= 1.0


def test_each_live_member_is_probed_once_per_pass() -> None:
    rig = rig_with(*"bcdefgh")
    rig.node.table.set_state(rig.entry("g"), NodeState.DEAD, rig.now)
    rig.node.table.set_state(rig.entry("h"), NodeState.LEFT, rig.now)
    for _ in range(3):
        probed = []
        for _ in range(5):
            rig.fire(ProbeTick)
            (_, ping) = rig.sent_first()[0]
            assert isinstance(ping, Ping)
            probed.append(ping.node)
            rig.hear(Ack(ping.sequence))
        assert sorted(probed) == list("bcdef")


def test_single_node_sends_no_probes() -> None:
    rig = Rig()
    rig.fire(ProbeTick)
    assert rig.sent() == []
    rig = Rig(round_robin=False)
    rig.fire(ProbeTick)
    assert rig.sent() == []


def test_random_target_selection_can_repeat_within_a_pass() -> None:
    rig = rig_with(*"bcdef", round_robin=False)
    probed = []
    for _ in range(30):
        rig.fire(ProbeTick)
        (_, ping) = rig.sent_first()[0]
        assert isinstance(ping, Ping)
        probed.append(ping.node)
        rig.hear(Ack(ping.sequence))
    assert set(probed) == set("bcdef")
    assert any(len(set(probed[i : i + 5])) < 5 for i in range(0, 30, 5))


def test_probe_index_wraparound_removes_only_long_dead_members() -> None:
    """gossip-39: compaction keeps recently dead or left entries and removes older ones."""
    for state in (NodeState.DEAD, NodeState.LEFT):
        rig = rig_with("b", "c", "d")
        rig.node.table.set_state(rig.entry("c"), state, rig.now)
        rig.now += 31.0
        rig.node.table.set_state(rig.entry("d"), state, rig.now)
        for _ in range(8):
            rig.fire(ProbeTick)
            rig.hear(*(Ack(n) for n in range(1, 10)))
        assert sorted(e.name for e in rig.node.table) == ["a", "b", "d"]
        assert "c" not in rig.node.table
        assert rig.node.counters["forgotten"] == 1


def test_target_that_refutes_during_probe_is_not_suspected() -> None:
    rig, _ = probing()
    rig.fire(ProbeTimeout)
    rig.hear(alive("b", 2))
    rig.fire(ProbeDeadline)
    assert rig.entry("b").state is NodeState.ALIVE
    assert not rig.has_timer(SuspicionTimeout)


def test_stale_probe_timers_are_ignored() -> None:
    rig, ping = probing()
    rig.hear(Ack(ping.sequence))
    assert rig.feed(TimerFired(ProbeTimeout(ping.sequence))) == []
    assert rig.feed(TimerFired(ProbeDeadline(ping.sequence))) == []
    assert rig.hear(Nack(ping.sequence)) == []


def test_probing_can_be_turned_off() -> None:
    assert not Rig(probe_interval=0.0).has_timer(ProbeTick)


def test_first_ticks_are_staggered() -> None:
    dues = {Rig(seed=str(n)).at_of(ProbeTick) for n in range(5)}
    assert len(dues) == 5
    assert all(0 <= due < 1.0 for due in dues)


def test_sequence_numbers_wrap_at_32_bits() -> None:
    rig = rig_with("b")
    rig.node._context.sequence = 0xFFFF_FFFF
    rig.fire(ProbeTick)
    assert rig.sent_first() == [(PEER, Ping(0, "b", OWN_IP, OWN.port, "a"))]

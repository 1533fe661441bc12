"""The state machine of a graceful leave."""

from swimnomad.protocol.serf.departures import (
    BroadcastWaits,
    ForceLeaveOut,
    LeaveIntentOut,
    LeavePhase,
    Leaving,
)


def test_leave_phases_run_in_order() -> None:
    leaving = Leaving(1)
    assert leaving.phase is LeavePhase.INTENT
    phases = [leaving.advance() for _ in range(3)]
    assert phases == [LeavePhase.GOSSIP, LeavePhase.PROPAGATION, LeavePhase.DONE]
    assert leaving.heard


def test_leave_records_a_broadcast_timeout() -> None:
    leaving = Leaving(1)
    leaving.advance(heard=False)
    leaving.advance(heard=True)
    assert not leaving.heard


def test_leave_ticket_closes_only_once() -> None:
    waits = BroadcastWaits()
    first, second = waits.open(LeaveIntentOut()), waits.open(ForceLeaveOut(9))
    assert first != second
    assert len(waits) == 2
    assert waits.close(second) == ForceLeaveOut(9)
    assert waits.close(second) is None
    assert len(waits) == 1

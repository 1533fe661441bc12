"""The order in which the messages of one packet are handled."""

from swimnomad.protocol.swim.effects import Emit, SendDatagram
from swimnomad.protocol.swim.events import NodeJoined, UserMessageReceived
from swimnomad.protocol.wire.messages import Ack, NodeState, Ping, Suspect, UserMessage
from tests.protocol.swim.swim_support import alive, host, rig_with


def test_alive_messages_come_first_and_each_group_is_handled_in_reverse():
    packet = (UserMessage(b"1"), alive("x", host=host(8)), UserMessage(b"2"), alive("y"))
    for _ in range(2):  # The second time, the messages come from the cache of decoded claims.
        rig = rig_with()
        rig.hear(*packet)
        events = [effect.event for effect in rig.of(Emit)]
        assert [type(event) for event in events] == [NodeJoined] * 2 + [UserMessageReceived] * 2
        assert [event.name for event in events[:2]] == ["y", "x"]
        assert [event.payload for event in events[2:]] == [b"2", b"1"]


def test_suspicion_applies_to_a_member_that_is_introduced_later_in_the_packet():
    rig = rig_with("b")
    rig.hear(Suspect("x", 1, "b"), alive("x", host=host(8)))
    assert rig.entry("x").state is NodeState.SUSPECT


def test_ping_is_answered_before_the_claims_in_its_packet():
    rig = rig_with("b")
    effects = rig.hear(Suspect("a", 1, "b"), Ping(7, "a"))
    assert isinstance(effects[0], SendDatagram)
    assert [messages for _, messages in rig.sent()] == [[Ack(7)]]
    assert rig.own.incarnation == 2

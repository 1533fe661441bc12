"""Events that an agent publishes in addition to gossip core events."""

import random

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.live.agent.agent import publish_leaders, publish_suspicions
from swimnomad.live.runtime.hub import EventHub
from swimnomad.nomad.gossip.gossip_view import describe_event
from swimnomad.protocol.raft.events import BecameLeader, LeaderChanged
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import DatagramReceived, Start
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Alive, Suspect

VERSIONS = bytes((1, 5, 2, 2, 5, 4))
PEER = Address("127.0.0.2", 4648)


def heard_by(hub: EventHub) -> list[Event]:
    heard: list[Event] = []
    hub.listen(heard.append)
    return heard


def test_suspicion_end_event_is_published() -> None:
    swim, hub, remarks = SwimNode(SwimConfig(name="a"), random.Random(1)), EventHub(), list[Value]()
    heard = heard_by(hub)
    publish_suspicions(swim, hub, remarks.append)
    swim.handle(Start(Address("127.0.0.1", 4648)), 0.0)
    ip = bytes((127, 0, 0, 2))
    for claim in (
        Alive("x", 1, ip, 4648, b"", VERSIONS),
        Suspect("x", 1, "y"),
        Alive("x", 2, ip, 4648, b"", VERSIONS),
    ):
        swim.handle(DatagramReceived(encode(claim), PEER), 1.0)
    (ended,) = heard
    told = describe_event(ended, "a")
    assert told is not None
    left = told.pop("left")
    assert isinstance(left, float)
    assert left > 0
    assert told == {
        "event": "suspicion-ended",
        "node": "x",
        "confirmations": 0,
        "outcome": "refuted",
    }
    assert len(remarks) == 1  # it is still logged


def test_leader_change_is_the_only_raft_event_published() -> None:
    raft, gossip = EventHub(), EventHub()
    heard = heard_by(gossip)
    publish_leaders(raft, gossip)
    for event in (BecameLeader(3), LeaderChanged("127.0.0.2:4647", 3), LeaderChanged(None, 3)):
        raft.publish(event)
    assert [describe_event(event, "a") for event in heard] == [
        {"event": "leader-changed", "node": "a", "leader": "127.0.0.2:4647", "term": 3},
        {"event": "leader-changed", "node": "a", "leader": None, "term": 3},
    ]

"""Remarks: diagnostic notifications that reach listeners without changing any effect."""

import random

import pytest

from swimnomad.base.names import Address
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.inputs import Start
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.remarks import (
    BroadcastsDropped,
    DirectPingTimedOut,
    PublicWithoutKey,
    Remark,
    StreamOnlyContact,
    SuspicionEnded,
)
from swimnomad.protocol.swim.timers import ProbeDeadline, ProbeTick, ProbeTimeout, SuspicionTimeout
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import Ack, Dead, PacketMessage, Suspect
from tests.protocol.swim.swim_support import PEER, alive, rig_with

KEY = bytes(16)


def test_member_reachable_only_over_tcp_is_reported() -> None:
    rig, remarks = rig_with("b"), list[Remark]()
    rig.node.set_remark_listener(remarks.append)
    rig.fire(ProbeTick)
    rig.fire(ProbeTimeout)
    rig.reply(rig.opened(), Ack(1))
    assert remarks == [DirectPingTimedOut("b")]  # the UDP ack may still arrive
    rig.fire(ProbeDeadline)
    assert remarks[1:] == [StreamOnlyContact("b", PEER)]


def test_member_reachable_over_udp_is_not_reported() -> None:
    rig, remarks = rig_with("b"), list[Remark]()
    rig.node.set_remark_listener(remarks.append)
    rig.fire(ProbeTick)
    rig.hear(Ack(1))
    assert remarks == []


@pytest.mark.parametrize(
    ("host", "key", "is_exposed"),
    [
        ("8.8.8.8", None, True),
        ("2606:4700::1", None, True),
        ("8.8.8.8", KEY, False),
        ("10.0.0.1", None, False),
        ("100.64.0.1", None, False),
        ("127.0.0.1", None, False),
        ("fd00::1", None, False),
        ("fe80::1", None, False),
    ],
)
def test_public_address_without_encryption_is_reported_once(
    host: str, key: bytes | None, is_exposed: bool
) -> None:
    keyring = Keyring([key], primary=key) if key else None
    node = SwimNode(SwimConfig(name="a"), random.Random(1), keyring=keyring)
    remarks: list[Remark] = []
    node.set_remark_listener(remarks.append)
    node.handle(Start(Address(host, 4648)), 0.0)
    assert remarks == [PublicWithoutKey(Address(host, 4648))] * is_exposed


def test_dropped_broadcasts_are_counted_and_reported_at_next_check() -> None:
    rig, remarks = rig_with(*"bcdef", broadcasts_max=2), list[Remark]()
    rig.node.set_remark_listener(remarks.append)
    dropped = rig.node.counters.get("queue.dropped", 0)
    rig.node.check_queue()
    rig.node.check_queue()
    assert remarks == [BroadcastsDropped(rig.node.counters["queue.dropped"] - dropped, 2)]


@pytest.mark.parametrize(
    ("claims", "outcome"),
    [
        ([alive("b", 2)], "refuted"),
        ([Dead("b", 1, "c")], "failed"),
        ([Dead("b", 1, "b")], "left"),
    ],
)
def test_ended_suspicion_reports_remaining_time(claims: list[PacketMessage], outcome: str) -> None:
    rig, remarks = rig_with("b", "c", "d", "e"), list[Remark]()
    rig.node.set_remark_listener(remarks.append)
    rig.hear(Suspect("b", 1, "c"))
    rig.hear(Suspect("b", 1, "d"))
    timeout = rig.at_of(SuspicionTimeout)
    rig.now += 1.5
    assert remarks == []
    rig.hear(*claims)
    (ended,) = remarks
    assert isinstance(ended, SuspicionEnded)
    assert (ended.node, ended.confirmations, ended.outcome) == ("b", 1, outcome)
    assert ended.left == pytest.approx(timeout - 1.5)
    assert ended.reserve <= ended.left


def test_expired_suspicion_reports_no_remaining_time() -> None:
    rig, remarks = rig_with("b", "c"), list[Remark]()
    rig.node.set_remark_listener(remarks.append)
    rig.hear(Suspect("b", 1, "c"))
    rig.fire(SuspicionTimeout)
    assert remarks == [SuspicionEnded("b", 0, 0.0, "failed")]

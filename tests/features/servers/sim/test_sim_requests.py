"""Requests between simulated servers have the same outcomes under faults as live ones."""

import random
from typing import Any

import pytest

from swimnomad.base.latency import Latency
from swimnomad.base.names import Address
from swimnomad.features.servers.sim.process_loop import ProcessLoop
from swimnomad.features.servers.sim.sessions import KEEPALIVE_INTERVAL, Sessions
from swimnomad.features.servers.sim.transport import Failed, RequestPort, Visitor
from swimnomad.nomad.api.status import StatusPeers
from swimnomad.protocol.raft.inputs import Failure
from swimnomad.protocol.raft.lanes import IO_TIMEOUT
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    PreVote,
    RequestVote,
    RequestVoteReply,
)
from swimnomad.sim.host import Host
from swimnomad.sim.network import Link
from swimnomad.sim.world import World
from tests.sim.sim_toys import Toy

HEARTBEAT = AppendEntries(1, "a")
VOTE = RequestVote(1, "a", 0, 0)


class End:
    """A process that answers requests or leaves them pending."""

    def __init__(self, world: World, host: Host) -> None:
        self.host = host
        host.boot(Toy())
        self.loop = ProcessLoop(host, world.schedule, lambda: self.port.close())
        self.port = RequestPort(host, self.loop, world.network, world.streams, self._serve)
        self.is_silent = False
        self.asked: list[tuple[object, Visitor]] = []
        self.told: list[Any] = []

    def _serve(self, request: object, visitor: Visitor) -> None:
        self.asked.append((request, visitor))
        if not self.is_silent:
            self.answer(len(self.asked) - 1)

    def answer(self, number: int) -> None:
        self.port.answer(self.asked[number][1], AppendEntriesReply(1, number, True))

    def ask(self, to: Address, request: Any = HEARTBEAT) -> None:
        self.port.ask(to, request, b"", self.told.append)


def two() -> tuple[World, End, End]:
    world = World(1)
    a, b = (End(world, world.add_host(name)) for name in "ab")
    return world, a, b


def failures(end: End) -> list[Failure]:
    assert all(isinstance(one, Failed) for one in end.told), end.told
    return [one.failure for one in end.told]


def test_responses_arrive_in_request_order() -> None:
    world, a, b = two()
    b.is_silent = True
    for _ in range(3):
        a.ask(b.port.address)
    world.run_for(0.1)
    b.answer(1)
    b.answer(2)
    world.run_for(0.1)
    assert not a.told
    b.answer(0)
    world.run_for(0.1)
    assert [reply.last_index for reply in a.told] == [0, 1, 2]


def test_dead_process_refuses_connection() -> None:
    world, a, b = two()
    b.host.kill()
    a.ask(b.port.address)
    world.run_for(0.1)
    assert failures(a) == [Failure.UNREACHABLE]


def test_dying_process_resets_pending_requests() -> None:
    world, a, b = two()
    b.is_silent = True
    a.ask(b.port.address)
    world.run_for(0.1)
    b.host.kill()
    world.run_for(0.1)
    assert failures(a) == [Failure.LOST]


def test_unresponsive_process_times_out_like_live_server() -> None:
    world, a, b = two()
    b.is_silent = True
    a.ask(b.port.address)
    world.run_for(IO_TIMEOUT - 0.1)
    assert not a.told
    world.run_for(0.2)
    assert failures(a) == [Failure.LOST]


def test_undelivered_request_is_a_definite_failure() -> None:
    world, a, b = two()
    world.partition(["a"], ["b"])
    a.ask(b.port.address)
    world.run_for(IO_TIMEOUT + 0.1)
    assert failures(a) == [Failure.UNREACHABLE]


@pytest.mark.parametrize(
    ("link", "is_lost"),
    [(Link(), False), (Link(loss=1.0), True), (Link(Latency("constant", IO_TIMEOUT)), True)],
    ids=["good", "lossy", "slow"],
)
def test_keepalive_fails_on_a_bad_link_without_a_fault(link, is_lost):
    world, a, b = two()
    lost = []
    sessions = Sessions(a.port, a.loop, random.Random(1), lost.append)
    sessions.ask(b.port.address, StatusPeers(), a.told.append)
    world.run_for(0.1)
    world.network.default_link = link
    world.run_for(KEEPALIVE_INTERVAL + IO_TIMEOUT)
    assert lost == [b.port.address] * is_lost


def test_paused_process_responds_after_resume() -> None:
    world, a, b = two()
    b.host.pause()
    a.ask(b.port.address)
    world.run_for(5.0)
    assert not a.told
    b.host.resume()
    world.run_for(0.1)
    assert [type(one) for one in a.told] == [AppendEntriesReply]


def test_vote_does_not_wait_behind_heartbeats() -> None:
    world, a, b = two()
    b.is_silent = True
    a.ask(b.port.address)
    world.run_for(0.1)
    a.ask(b.port.address, VOTE)
    world.run_for(0.1)
    b.port.answer(b.asked[1][1], RequestVoteReply(1, True))
    world.run_for(0.1)
    assert a.told == [RequestVoteReply(1, True)]


def test_peer_that_closes_on_pre_vote_and_exits_is_unreachable() -> None:
    world, a, b = two()
    b.is_silent = True
    a.ask(b.port.address, PreVote(1, "a", 0, 0))
    world.run_for(0.1)
    b.host.kill()
    world.run_for(0.1)
    assert failures(a) == [Failure.UNREACHABLE]


def test_pending_request_arrives_after_link_heals() -> None:
    world, a, b = two()
    a.ask(b.port.address)
    world.run_for(0.1)
    world.partition(["a"], ["b"])
    a.ask(b.port.address)
    world.run_for(1.0)
    world.heal()
    world.run_for(2.0)
    assert len(a.told) == 2

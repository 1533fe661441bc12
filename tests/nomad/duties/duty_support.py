"""A fake region for testing a server's duties."""

import random
from dataclasses import dataclass, field
from typing import Any

import msgspec

from swimnomad.base.names import Address
from swimnomad.base.timers import SetTimer, TimerFired
from swimnomad.nomad.api.status import PROGRAM, RAFT_FORMAT, ServerIdentity
from swimnomad.nomad.config.tags import Server, parse_server
from swimnomad.nomad.duties.copied import NOWHERE, CopySource
from swimnomad.nomad.duties.heartbeats import HeartbeatDeadlines
from swimnomad.nomad.duties.messages import (
    AskIdentity,
    ChangePeer,
    DutyEffect,
    DutyInput,
    DutyTimer,
    Finished,
    IdentityReported,
    LeadBegan,
    MemberChanged,
    Propose,
)
from swimnomad.nomad.duties.node import DutyNode
from swimnomad.nomad.interfaces.raft_api import RaftPeer, RaftStatus
from swimnomad.nomad.state.commands import encode_command
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.timings import HeartbeatSettings
from swimnomad.protocol.serf.events import Member, MemberEvent, Status

EPOCH = 1_700_000_000.0


def address(number: int) -> Address:
    return Address(f"10.0.0.{number}", 4647)


def member(number: int, status: Status = Status.ALIVE, /, **tags: str) -> Member:
    """Return the member s<number>.global, omitting empty tags."""
    own = {
        "role": "nomad",
        "region": "global",
        "dc": "dc1",
        "vsn": "1",
        "build": "1.0.4",
        "port": "4647",
        "raft_vsn": "2",
        "expect": "3",
        "id": f"id-{number}",
        **tags,
    }
    given = {key: value for key, value in own.items() if value}
    return Member(f"s{number}.global", bytes((10, 0, 0, number)), 4648, given, status, b"")


def identity(name: str, node_id: str, **fields: Any) -> ServerIdentity:
    """Return a swimnomad server's identity; the instance ID is derived from its name."""
    given = {"region": "global", "instance": f"process of {name}", **fields}
    return ServerIdentity(PROGRAM, RAFT_FORMAT, name, node_id=node_id, **given)


def peer(number: int, *, is_voter: bool = True, name: str = "") -> RaftPeer:
    return RaftPeer(name or str(address(number)), address(number), is_voter)


def addition(number: int) -> list[tuple[str, RaftPeer]]:
    """Return the changes that make a new server of Raft protocol 2 a voter."""
    return [("add", peer(number, is_voter=False)), ("add", peer(number))]


@dataclass
class FakeView:
    """A `ServerView` filled by the test; members may belong to any region."""

    is_upstream, updates_addresses, keeps_stats = False, True, True
    removes_dead_singly = True
    members: dict[str, Member] = field(default_factory=dict)
    peers: tuple[RaftPeer, ...] = ()
    raft: RaftStatus = field(default_factory=RaftStatus)
    state: StateStore = field(default_factory=StateStore)
    own_name: str = "s1.global"
    region: str = "global"
    gossip_keys: tuple[bytes, ...] = ()
    cluster_id: str = ""
    looks: int = 0
    """Number of scans of the member list."""

    @property
    def servers(self) -> dict[str, Server]:
        self.looks += 1
        found = map(parse_server, self.members.values())
        return {s.name: s for s in found if s is not None and s.region == self.region}

    def servers_of(self, region: str) -> tuple[Server, ...]:
        found = map(parse_server, self.members.values())
        return tuple(
            each
            for each in found
            if each is not None and each.region == region and each.status is Status.ALIVE
        )

    def put(self, *members: Member) -> None:
        """Add members, replacing those with the same name."""
        self.members |= {each.name: each for each in members}


@dataclass
class World:
    """One server's duties, with a driver that executes their effects immediately.

    Effects that wait for an external response are kept in `asked`.
    """

    view: FakeView
    node: DutyNode
    heartbeats: HeartbeatDeadlines
    now: float = 100.0
    timers: dict[DutyTimer, float] = field(default_factory=dict)
    effects: list[DutyEffect] = field(default_factory=list)
    changes_fail: str = ""
    changes_hang: bool = False
    answers: dict[Address, ServerIdentity | None] = field(default_factory=dict)
    mute: set[Address] = field(default_factory=set)
    """Addresses whose identity requests stay pending."""

    def feed(self, *inputs: DutyInput) -> list[DutyEffect]:
        """Feed inputs and return all resulting effects."""
        new: list[DutyEffect] = []
        todo = list(inputs)
        while todo:
            for effect in self.node.handle(todo.pop(0), self.now):
                new.append(effect)
                todo += self._carry_out(effect)
        self.effects += new
        return new

    def _carry_out(self, effect: DutyEffect) -> list[DutyInput]:
        view = self.view
        match effect:
            case SetTimer(timer, at):
                self.timers[timer] = at
            case Propose(number, command):
                view.state.apply(view.state.last_index + 1, encode_command(command))
                return [Finished(number)]
            case AskIdentity(_, to) if to in self.mute:
                return []
            case AskIdentity(number, to):
                found = self.resident(to)
                return [IdentityReported(number, found, "" if found else "connection refused")]
            case ChangePeer(number, action, changed):
                if self.changes_hang:
                    return []
                if self.changes_fail:
                    return [Finished(number, self.changes_fail)]
                rest = tuple(each for each in view.peers if each.id != changed.id)
                view.peers = rest if action == "remove" else (*rest, changed)
                return [Finished(number)]
            case _:
                pass
        return []

    def resident(self, at: Address) -> ServerIdentity | None:
        """Return the identity at an address, from `answers` or else from the member list."""
        if at in self.answers:
            return self.answers[at]
        for server in self.view.servers.values():
            if server.address == at and server.status is Status.ALIVE:
                return identity(server.name, server.id)
        return None

    def know(self, number: int) -> Member:
        """Add a server to the member list without an event."""
        self.view.put(member(number))
        return member(number)

    def announce(self, event: MemberEvent) -> list[DutyEffect]:
        """Deliver a gossip event."""
        self.view.put(event.member)
        return self.feed(MemberChanged(event))

    def pass_time(self, seconds: float) -> list[DutyEffect]:
        """Advance time, firing timers in order."""
        new: list[DutyEffect] = []
        end = self.now + seconds
        while due := [(at, timer.value) for timer, at in self.timers.items() if at <= end]:
            at, value = min(due)
            timer = DutyTimer(value)
            del self.timers[timer]
            self.now = max(self.now, at)
            new += self.feed(TimerFired(timer))
        self.now = end
        return new


def world(
    *members: Member,
    expect: int = 3,
    leads: bool = False,
    source: CopySource = NOWHERE,
    removes_unknown: bool = False,
    **view: Any,
) -> World:
    """Return s1's duties with the given members."""
    rng = random.Random("duties")
    heartbeats = HeartbeatDeadlines(HeartbeatSettings(), rng)
    found = FakeView(**view)
    found.put(*members)
    node = DutyNode(
        expect,
        found,
        heartbeats,
        rng,
        lambda: EPOCH + made.now,
        source=source,
        removes_unknown=removes_unknown,
    )
    made = World(found, node, heartbeats)
    if leads:
        found.raft = msgspec.structs.replace(
            found.raft, role="Leader", last_log_index=10, last_log_term=2
        )
        made.feed(LeadBegan())
    return made


def only[E](kind: type[E], effects: list[DutyEffect]) -> list[E]:
    """Return the effects of one type."""
    return [effect for effect in effects if isinstance(effect, kind)]

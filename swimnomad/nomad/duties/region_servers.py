"""What a server does about the others of its region.

It finds out who they are, begins a region with them, and while it leads keeps Raft's peers in step
with them. Which servers it has to know depends on its role:

    a leader                        everybody alive that is no peer yet
    a server without configuration  everybody alive: to begin with them, and to follow no stranger
    any other server                peers that came back elsewhere, since they may be needed to
                                    elect a leader; and unknown servers that send requests to Raft
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import NamedTuple

from swimnomad.base.names import Address
from swimnomad.nomad.api.status import NOMAD
from swimnomad.nomad.config.tags import Server, parse_server
from swimnomad.nomad.duties.admission import Admission
from swimnomad.nomad.duties.bootstrap import Bootstrapping
from swimnomad.nomad.duties.guest import Guest
from swimnomad.nomad.duties.messages import (
    DutyEffect,
    DutyTimer,
    IdentityReported,
    Log,
    MemberChanged,
    PeersReported,
)
from swimnomad.nomad.duties.original import Original
from swimnomad.nomad.duties.peer_changes import PeerChanges
from swimnomad.nomad.duties.view import (
    UUID_PROTOCOL,
    Moment,
    ServerView,
    alive,
    moved_peer,
    stands_for,
)
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.protocol.raft.servers import split_address
from swimnomad.protocol.serf.events import MemberJoined, MemberReaped, MemberUpdated, Status


class Introduced(NamedTuple):
    """Servers besides its peers that Raft may listen to, those it must not, and moved peers."""

    known: frozenset[Address] = frozenset()
    strangers: frozenset[Address] = frozenset()
    moved: Mapping[Address, Address] = MappingProxyType({})
    """Where peers are that are not where the configuration says, by that address."""


class RegionServers:
    """The servers of a region, as one of them deals with the others.

    Attributes:
        bootstrapping: Its attempts to begin a region.
    """

    def __init__(self, expect: int, view: ServerView, next_number: Callable[[], int]) -> None:
        self._view = moment = Moment(view)
        self._admission = Admission(moment, next_number)
        self._changes = PeerChanges(moment, self._admission, next_number)
        self.bootstrapping = Bootstrapping(expect, moment, self._admission, next_number)
        self._guest = Guest(moment, next_number)
        self._original = Original(moment, next_number)
        self._expected = expect
        self._leads = False
        self._warned_of_protocol = False
        self._effects: list[DutyEffect] = []

    @property
    def dropped(self) -> int:
        """Announcements of servers that found the queue full."""
        return self._changes.dropped

    def take_effects(self) -> list[DutyEffect]:
        """What is asked for since the last time."""
        effects = self._effects + self._admission.effects
        self._effects, self._admission.effects = [], []
        return effects

    def renew(self) -> None:
        """Gossip, Raft or the state may have changed since the last time."""
        self._view.renew()

    def introduced(self) -> Introduced:
        """What Raft may know of other servers than its peers.

        Before there is a configuration it listens to every server that brings one, unless gossip
        knows a server there that has not said who it is: the leader may be one that gossip has not
        reported yet, which can take until the next push/pull.
        """
        self.renew()
        recognised, view = self._admission.recognised, self._view
        if not view.peers:
            others = (each.address for each in view.servers.values() if each.name != view.own_name)
            return Introduced(strangers=frozenset(others) - recognised)
        if not recognised:
            return Introduced()
        known, moved = set(recognised), {}
        for server in view.servers.values():
            if server.address not in recognised or (peer := moved_peer(server, view)) is None:
                continue
            if self._admission.has_original(server, peer):
                # That may have voted already: a leader has to take the copy in.
                known.discard(server.address)
            else:
                moved[peer.address] = server.address
        return Introduced(frozenset(known), moved=moved)

    def heard(self) -> tuple[Server, ...]:
        """Servers that are alive and known to exist."""
        peers, recognised = self._view.peers, self._admission.recognised
        return tuple(
            server
            for server in alive(self._view.servers)
            if server.address in recognised or any(stands_for(peer, server) for peer in peers)
        )

    # --- inputs -------------------------------------------------------------------------------

    def start(self, now: float) -> None:
        """The server is up."""
        self._effects += self._original.start()
        for server in self._view.servers.values():
            self._check_protocol(server)
        if self.bootstrapping.expect:
            self._effects += self.bootstrapping.start(now)
        else:
            self._look_around(now)

    def on_member(self, incoming: MemberChanged, now: float) -> None:
        """Gossip has news of a member."""
        event = incoming.event
        server = parse_server(event.member)
        if server is None or server.region != self._view.region:
            return
        self._check_protocol(server)
        if isinstance(event, MemberUpdated) and self._is_known(server):
            return
        self._admission.note(server)
        self._effects += self._original.on_member(server)
        self._look_again(now)
        if self._leads:
            is_reaped = isinstance(event, MemberReaped)
            self._effects += self._changes.announce(server, now, is_reaped=is_reaped)
        elif isinstance(event, MemberJoined | MemberUpdated):
            self._look_around(now)

    def _check_protocol(self, other: Server) -> None:
        """Warn once if this server uses an older Raft protocol than another of its region."""
        is_newer = other.status is Status.ALIVE and other.raft_version >= UUID_PROTOCOL
        if self._warned_of_protocol or not is_newer:
            return
        own = self._view.servers.get(self._view.own_name)
        if own is not None and own.raft_version < UUID_PROTOCOL:
            self._warned_of_protocol = True
            text = (
                f"this server uses Raft protocol {own.raft_version}, but {other.name} uses "
                f"{other.raft_version}: /v1/operator/autopilot/health fails for the whole region "
                "until this server is restarted with --raft-protocol 3"
            )
            self._effects.append(Log("warn", text))

    def on_identity(self, report: IdentityReported, now: float) -> None:
        """A server said who it is, or nobody answered."""
        self._effects += self._original.on_identity(report, now)
        for server in self._admission.on_report(report, now):
            if report.identity == NOMAD:
                self._effects += self._guest.on_nomad_server(server)
            self._judge(server, now)
        if not self._leads:
            self._look_around(now)
        self._look_again(now)

    def on_refused(self, sender: str, now: float) -> None:
        """Raft refused a message from a server that it does not know."""
        self._effects += self._original.on_refused()
        address = split_address(sender)
        if address is None or address in self._admission.recognised:
            return
        for server in self._view.at(address):
            self._admission.admits(server, now)

    def on_peers(self, report: PeersReported, now: float) -> None:
        """Servers reported their peers."""
        self._follow_guest(self._guest.on_peers(report))
        self._effects += self.bootstrapping.on_peers(report, now)

    def on_foreign_region(self) -> None:
        """The region belongs to real Nomad servers."""
        self._follow_guest(self._guest.stand_aside())

    def _follow_guest(self, effects: list[DutyEffect]) -> None:
        self._effects += effects
        if self._guest.stands_aside:
            self.bootstrapping.expect = 0

    def _look_again(self, now: float) -> None:
        """As a guest: whose is the region by now?"""
        effects = self._guest.look_again(self._admission.recognised)
        if effects:
            self._effects += effects
            # A server that expects no others begins a region only where there is none.
            if self._expected > 1 or not alive(self._view.servers):
                self.bootstrapping.expect = self._expected
            self._look_around(now)

    def on_timer(self, timer: DutyTimer, now: float) -> None:
        """Servers that did not answer, or did not pass, get another chance where it matters."""
        if timer is DutyTimer.ASK_AGAIN:
            self._effects += self.bootstrapping.attempt(now)
            return
        if timer is DutyTimer.ORIGINAL:
            self._effects += self._original.on_timer()
            return
        for server in self._admission.due(now):
            if self._matters(server):
                self._judge(server, now)
        self._admission.arm(now)

    # --- leading ------------------------------------------------------------------------------

    def lead(self, now: float) -> None:
        """This server leads from now on."""
        self._leads = True
        self.bootstrapping.expect = 0
        self.sweep(now)

    def end_lead(self) -> None:
        """It leads no more."""
        self._leads = False
        self._changes.clear()

    def sweep(self, now: float) -> None:
        """Compare all of gossip with Raft's peers."""
        self._admission.tidy()
        self._effects += self._changes.sweep(now)

    def tidy(
        self, stale: tuple[RaftPeer, ...], promotable: tuple[RaftPeer, ...], now: float
    ) -> None:
        """Take out peers that gossip does not know, and give others their vote."""
        self._effects += self._changes.tidy(stale, promotable, now)

    def on_finished(self, number: int, error: str, now: float) -> bool:
        """A step is done or has failed; whether it was one of these."""
        if not self._changes.is_changing(number):
            return False
        self._effects += self._changes.on_changed(error, now)
        return True

    # --- who is who ---------------------------------------------------------------------------

    def _is_known(self, server: Server) -> bool:
        """Whether it takes part already, or may; a guest that comes back to the region does not."""
        return server.address in self._admission.recognised or any(
            stands_for(peer, server) for peer in self._view.peers
        )

    def _matters(self, server: Server) -> bool:
        """Whether this server has to know who another one is."""
        if self._leads or not self._view.peers:
            return server.name != self._view.own_name
        return moved_peer(server, self._view) is not None

    def _look_around(self, now: float) -> None:
        """Who else is there? Without a configuration: are they enough to begin?"""
        if self.bootstrapping.expect:
            self._effects += self.bootstrapping.start(now)
            if self.bootstrapping.expect:
                return
        for server in alive(self._view.servers):
            if server.address not in self._admission.recognised and self._matters(server):
                self._admission.admits(server, now)

    def _judge(self, server: Server, now: float) -> None:
        """Take a server in if it may be a peer; else it is asked, or named in the log."""
        if self._admission.admits(server, now) and self._leads:
            self._effects += self._changes.announce(server, now)

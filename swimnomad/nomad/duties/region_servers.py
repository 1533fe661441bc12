"""Management of the other servers in a region.

A server verifies their identities, bootstraps the region with them and, as leader, keeps Raft's
peers in sync with them. Which servers it verifies depends on its role:

- The leader verifies every live server that is not yet a peer.
- A server without a Raft configuration verifies every live server, to bootstrap with them and to
  avoid following a leader from another cluster.
- Any other server verifies peers that have moved, which may be needed to elect a leader, and
  unknown servers that send Raft requests.
"""

from collections.abc import Callable, Mapping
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
    IntroduceServers,
    Log,
    MemberChanged,
    PeersReported,
)
from swimnomad.nomad.duties.original import Original
from swimnomad.nomad.duties.peer_changes import PeerChanges
from swimnomad.nomad.duties.view import (
    Moment,
    ServerView,
    alive,
    moved_peer,
)
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.server_core.identity import (
    UUID_PROTOCOL,
    Relation,
    entry_at,
    relation,
)
from swimnomad.protocol.raft.servers import split_address
from swimnomad.protocol.serf.events import MemberJoined, MemberReaped, MemberUpdated, Status


class Introduced(NamedTuple):
    """The non-peer servers that Raft accepts or rejects, and peers whose address changed."""

    known: frozenset[Address] = frozenset()
    strangers: frozenset[Address] = frozenset()
    moved: Mapping[Address, Address] = frozendict()
    """The new address of each moved peer, keyed by its address in the Raft configuration."""


class RegionServers:
    """Manages the other servers in this server's region.

    Attributes:
        bootstrapping: The region's bootstrap state.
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
        """Number of member events dropped because the queue was full."""
        return self._changes.dropped

    def take_effects(self) -> list[DutyEffect]:
        """Return and clear the pending effects."""
        effects = self._effects + self._admission.effects
        self._effects, self._admission.effects = [], []
        return effects

    def renew(self) -> None:
        """Invalidate the cached view of gossip, Raft and the state store."""
        self._view.renew()

    def introduced(self) -> Introduced:
        """Return which non-peer servers Raft may accept messages from.

        Without a configuration, Raft accepts any server except those that are in the member list
        but unverified. The leader may not appear in the member list until the next push/pull.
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
                # The original may already have voted, so a leader must add the copy explicitly.
                known.discard(server.address)
            else:
                moved[peer.address] = server.address
        return Introduced(frozenset(known), moved=moved)

    def heard(self) -> tuple[Server, ...]:
        """Return the live servers that are verified or already peers."""
        peers, recognised = self._view.peers, self._admission.recognised
        return tuple(
            server
            for server in alive(self._view.servers)
            if server.address in recognised or any(relation(server, peer) for peer in peers)
        )

    # --- inputs -------------------------------------------------------------------------------

    def start(self, now: float) -> None:
        """Run the startup checks and start bootstrapping if it is enabled."""
        self._effects += self._original.start()
        for server in self._view.servers.values():
            self._check_protocol(server)
        if self.bootstrapping.expect:
            self._effects += self.bootstrapping.start(now)
        else:
            self._discover(now)

    def on_member(self, incoming: MemberChanged, now: float) -> None:
        """Handle a member event from gossip."""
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
            self._discover(now)

    def _check_protocol(self, other: Server) -> None:
        """Warn once if this server uses an older Raft protocol than another in its region."""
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
        """Handle the result of an identity check."""
        self._effects += self._original.on_identity(report, now)
        for server in self._admission.on_report(report, now):
            if report.identity == NOMAD:
                self._effects += self._guest.on_nomad_server(server)
            self._admit(server, now)
        if not self._leads:
            self._discover(now)
        self._look_again(now)

    def on_refused(self, sender: str, now: float) -> None:
        """Verify an unknown server whose message Raft rejected."""
        self._effects += self._original.on_refused()
        address = split_address(sender)
        if address is None or address in self._admission.recognised:
            return
        for server in self._view.at(address):
            self._admission.admits(server, now)

    def on_leader_missed(self, now: float) -> None:
        """Look for the other servers again. No event reports that a leaving one is alive again."""
        if not self._view.is_upstream:
            self._discover(now)
            self._effects.append(IntroduceServers())

    def on_peers(self, report: PeersReported, now: float) -> None:
        """Handle the responses to a peer query."""
        self._follow_guest(self._guest.on_peers(report))
        self._effects += self.bootstrapping.on_peers(report, now)

    def on_foreign_region(self) -> None:
        """Enter guest mode because the region belongs to real Nomad servers."""
        self._follow_guest(self._guest.stand_aside())

    def _follow_guest(self, effects: list[DutyEffect]) -> None:
        self._effects += effects
        if self._guest.stands_aside:
            self.bootstrapping.expect = 0

    def _look_again(self, now: float) -> None:
        """Leave guest mode if possible, and resume bootstrapping."""
        effects = self._guest.look_again(self._admission.recognised)
        if effects:
            self._effects += effects
            # A single server only bootstraps if the region has no other live servers.
            if self._expected > 1 or not alive(self._view.servers):
                self.bootstrapping.expect = self._expected
            self._discover(now)

    def on_timer(self, timer: DutyTimer, now: float) -> None:
        """Retry bootstrapping, deferred changes or the identity checks that are due."""
        if timer is DutyTimer.DEFERRED:
            self._effects += self._changes.retry(now)
            return
        if timer is DutyTimer.ASK_AGAIN:
            self._effects += self.bootstrapping.attempt(now)
            return
        if timer is DutyTimer.ORIGINAL:
            self._effects += self._original.on_timer()
            return
        for server in self._admission.due(now):
            if self._matters(server):
                self._admit(server, now)
        self._admission.arm(now)

    # --- leading ------------------------------------------------------------------------------

    def lead(self, now: float) -> None:
        """Start reconciling peers after becoming leader."""
        self._leads = True
        self.bootstrapping.expect = 0
        self.sweep(now)

    def end_lead(self) -> None:
        """Stop reconciling peers after losing leadership."""
        self._leads = False
        self._changes.clear()

    def sweep(self, now: float) -> None:
        """Reconcile Raft's peers with the whole member list."""
        self._admission.tidy()
        self._effects += self._changes.sweep(now)

    def tidy(
        self, stale: tuple[RaftPeer, ...], promotable: tuple[RaftPeer, ...], now: float
    ) -> None:
        """Remove stale peers and promote non-voters."""
        self._effects += self._changes.tidy(stale, promotable, now)

    def on_finished(self, number: int, error: str, now: float) -> bool:
        """Handle a finished operation; return whether it was a peer change."""
        if not self._changes.is_changing(number):
            return False
        self._effects += self._changes.on_changed(error, now)
        return True

    # --- identity checks ----------------------------------------------------------------------

    def _is_known(self, server: Server) -> bool:
        """Return whether a server is verified or a peer. A returning guest is neither."""
        entry = entry_at(server.address, self._view.peers)
        if entry and relation(server, entry) is not Relation.SAME and not self._view.is_upstream:
            return False  # After a quick restart, a new Raft ID shows only as a change of tags.
        return server.address in self._admission.recognised or any(
            relation(server, peer) for peer in self._view.peers
        )

    def _matters(self, server: Server) -> bool:
        """Return whether this server needs to verify `server`."""
        if self._leads or not self._view.peers:
            return server.name != self._view.own_name
        return moved_peer(server, self._view) is not None

    def _discover(self, now: float) -> None:
        """Try to bootstrap if necessary, and verify any unverified servers."""
        if self.bootstrapping.expect:
            self._effects += self.bootstrapping.start(now)
            if self.bootstrapping.expect:
                return
        for server in alive(self._view.servers):
            if server.address not in self._admission.recognised and self._matters(server):
                self._admission.admits(server, now)

    def _admit(self, server: Server, now: float) -> None:
        """Check a server's identity and, on the leader, queue it for reconciliation."""
        if self._admission.admits(server, now) and self._leads:
            self._effects += self._changes.announce(server, now)

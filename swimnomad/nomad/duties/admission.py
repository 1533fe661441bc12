"""Which servers Raft may deal with: those that answered over RPC and are of this cluster.

Gossip proves nothing: anybody can announce a server with a few datagrams. So each server that is to
become a peer, or that wants to be listened to, is asked who it is (`AskIdentity`):

    nobody answers                  it may come up yet, or never have existed
    it runs another program         a real Nomad server cannot read our log, nor we its
    it is of another cluster        or region, or not the one that gossip calls by its name
    another has its node ID         a copied disk; a server that is a peer already keeps the ID

A server that does not pass is named in the log, once for each reason, and is asked again after
pauses that grow. Until it passes it is evidence of nothing: it blocks no other server, and counts
in no majority.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from swimnomad.base.names import Address
from swimnomad.nomad.api.status import NOMAD, PROGRAM, RAFT_FORMAT, ServerIdentity
from swimnomad.nomad.config.tags import NO_ID, Server
from swimnomad.nomad.duties.messages import (
    AskIdentity,
    DutyEffect,
    DutyTimer,
    IdentityReported,
    IntroduceServers,
    Log,
    SetTimer,
)
from swimnomad.nomad.duties.view import Moment
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.protocol.serf.events import Status

FRESH_TIME: Final = 5.0
"""Seconds for which an answer is taken for what it says: a server may be replaced at any time."""
PAUSE: Final = 1.0
"""Seconds until a server that did not pass is asked again; doubles with each time."""
PAUSE_MAX: Final = 600.0
CLAIMANTS_MAX: Final = 8
"""Servers with one node ID that are asked for it, besides peers."""
ASKED_MAX: Final = 32
"""Servers asked at one time; the others wait for the next look at all."""


class _Answer(NamedTuple):
    """What came from an address: who is there, or why nobody is known to be."""

    at: float
    identity: ServerIdentity | None
    error: str


class _Refusal(NamedTuple):
    """A server that did not pass: when to ask again, and why it did not."""

    server: tuple[str, Address]
    tries: int
    at: float
    again_at: float
    reason: str


class Admission:
    """What one server knows of who the others are.

    Methods that ask for effects put them into `effects`.
    """

    def __init__(self, view: Moment, next_number: Callable[[], int]) -> None:
        self._view = view
        self._next_number = next_number
        self._answers: dict[Address, _Answer] = {}
        self._asked: dict[int, Address] = {}
        self._waiting: dict[str, None] = {}
        self._refusals: dict[str, _Refusal] = {}
        self._formerly: dict[str, Address] = {}
        self._recognised: dict[Address, str] = {}
        self.effects: list[DutyEffect] = []

    # --- what others may know ---------------------------------------------------------------------

    @property
    def recognised(self) -> frozenset[Address]:
        """Where servers of this cluster are, peers or not."""
        return frozenset(self._recognised)

    def is_waited_for(self, server: Server) -> bool:
        """Whether it was asked, and may still answer."""
        return server.name in self._waiting

    def is_refused(self, server: Server, now: float) -> bool:
        """Whether it did not pass a short while ago, and is still there."""
        refusal = self._refusals.get(server.name)
        return refusal is not None and now < refusal.again_at and server.status is Status.ALIVE

    def former_address(self, server: Server) -> Address | None:
        """Where a server of this name was a peer, if that was elsewhere."""
        former = self._formerly.get(server.name)
        return None if former == server.address else former

    def has_original(self, server: Server, peer: RaftPeer) -> bool:
        """Whether a peer with a server's ID was another member: then the server is a copy of it."""
        return any(
            peer.address in (other.address, self._formerly.get(other.name))
            for other in self._view.called(server.id)
            if other.name != server.name
        )

    # --- what happens -----------------------------------------------------------------------------

    def note(self, server: Server) -> None:
        """Gossip has news of a server: it may have become another one."""
        if any(peer.address == server.address for peer in self._view.peers):
            self._formerly[server.name] = server.address
        known = self._refusals.get(server.name)
        if known is not None and known.server != (server.id, server.address):
            del self._refusals[server.name]
        self._answers.pop(server.address, None)
        if server.status is not Status.ALIVE:
            self._forget(server.address)

    def tidy(self) -> None:
        """Forget the servers that gossip does not know any more."""
        servers = self._view.servers
        tables: tuple[dict[str, Any], ...] = (self._refusals, self._formerly, self._waiting)
        for table in tables:
            for name in [name for name in table if name not in servers]:
                del table[name]
        places = {server.address for server in servers.values()}
        for address in [each for each in self._recognised if each not in places]:
            self._forget(address)
        self._answers = {
            address: answer for address, answer in self._answers.items() if address in places
        }

    def _forget(self, address: Address) -> None:
        if self._recognised.pop(address, None) is not None:
            self._introduce()

    def _introduce(self) -> None:
        if IntroduceServers() not in self.effects:
            self.effects.append(IntroduceServers())

    def on_report(self, report: IdentityReported, now: float) -> tuple[Server, ...]:
        """Somebody answered, or nobody; those that may pass or fail by now."""
        address = self._asked.pop(report.number, None)
        if address is None:
            return ()
        self._answers[address] = _Answer(now, report.identity, report.error)
        waiting, self._waiting = self._waiting, {}
        servers = self._view.servers
        return tuple(servers[name] for name in waiting if name in servers)

    def due(self, now: float) -> tuple[Server, ...]:
        """Servers that are to be asked again."""
        servers = self._view.servers
        return tuple(
            servers[name]
            for name, refusal in self._refusals.items()
            if refusal.again_at <= now and name in servers
        )

    def arm(self, now: float) -> None:
        """See to it that the next of them is not forgotten."""
        later = [each.again_at for each in self._refusals.values() if each.again_at > now]
        if later:
            self.effects.append(SetTimer(DutyTimer.ADMISSION, min(later)))

    # --- judging ----------------------------------------------------------------------------------

    def admits(self, server: Server, now: float) -> bool:
        """Whether a server may be a peer. If that is not known, it is asked, and this says no."""
        if self.is_refused(server, now):
            return False
        claimants = self._claimants(server)
        refusal = self._refusals.get(server.name)
        # Ask again about whatever it was refused for.
        since = now - FRESH_TIME if refusal is None else max(now - FRESH_TIME, refusal.at)
        missing = [
            address
            for address in (server.address, *claimants)
            if (answer := self._answers.get(address)) is None or answer.at <= since
        ]
        if missing:
            self._ask(server, missing)
            return False
        reason = self._problem(server) or self._conflict(server, claimants)
        if reason:
            self._refuse(server, reason, now)
            return False
        self._refusals.pop(server.name, None)
        if self._recognised.get(server.address) != server.name:
            self._recognised[server.address] = server.name
            self._introduce()
        return True

    def _ask(self, server: Server, addresses: list[Address]) -> None:
        if len(self._asked) >= ASKED_MAX and server.name not in self._waiting:
            return
        self._waiting[server.name] = None
        for address in addresses:
            if address not in self._asked.values():
                number = self._next_number()
                self._asked[number] = address
                self.effects.append(AskIdentity(number, address))

    def _refuse(self, server: Server, reason: str, now: float) -> None:
        known = self._refusals.get(server.name)
        tries = 0 if known is None else known.tries + 1
        again_at = now + min(PAUSE * 2**tries, PAUSE_MAX)
        key = (server.id, server.address)
        self._refusals[server.name] = _Refusal(key, min(tries, 30), now, again_at, reason)
        self._forget(server.address)
        if known is None or known.reason != reason:
            text = f"skipping Raft peer: server={server.name} address={server.address}: {reason}"
            self.effects.append(Log("warn", text))
        self.arm(now)

    def _problem(self, server: Server) -> str:
        """Why what answered at its address is no server of this cluster; empty if it is one."""
        _, found, error = self._answers[server.address]
        if found is None:
            return f"it does not answer over RPC: {error}"
        if found.program == NOMAD.program:
            return (
                "it is a server of HashiCorp's Nomad, which cannot share a Raft log with this one"
            )
        if (found.program, found.raft_format) != (PROGRAM, RAFT_FORMAT):
            return (
                f"it writes Raft entries of {found.program}, format {found.raft_format}; "
                f"here it is {PROGRAM}, format {RAFT_FORMAT}"
            )
        for what, said, expected in (
            ("name", found.name, server.name),
            ("region", found.region, self._view.region),
            ("node ID", found.node_id, server.id),
            ("cluster ID", found.cluster_id, self._view.cluster_id),
        ):
            if said and expected and said != expected:
                return f"the server there has the {what} {said}, not {expected}"
        return ""

    # --- copied disks -----------------------------------------------------------------------------

    def _claimants(self, server: Server) -> dict[Address, str]:
        """Where others may be that go by its node ID; with their names, if gossip has one."""
        if server.id == NO_ID:
            return {}
        view = self._view
        servers = [other for peer in view.peers for other in view.at(peer.address)]
        found = {
            other.address: other.name
            for other in (*servers, *view.called(server.id)[:CLAIMANTS_MAX])
            if other.id == server.id
            and other.name != server.name
            and other.status in (Status.ALIVE, Status.FAILED)
        }
        for peer in view.peers:
            if peer.id == server.id:
                found.setdefault(peer.address, "")
        former = self._formerly.get(server.name)
        if former is not None:
            found.setdefault(former, "")
        found.pop(server.address, None)
        return found

    def _rank(self, name: str) -> tuple[bool, str]:
        """Which of several with one node ID keeps it: first one that was a peer where it was."""
        return name not in self._formerly, name

    def _conflict(self, server: Server, claimants: dict[Address, str]) -> str:
        """Whose node ID this server has a copy of; empty if it holds its ID alone."""
        own = self._answers[server.address].identity
        assert own is not None
        peers = {peer.address for peer in self._view.peers}
        for address, name in claimants.items():
            other = self._answers[address].identity
            is_peer = address in peers
            if other is None:
                # Gone, if only its old address is left. A peer may be away for a moment.
                if name and is_peer:
                    return (
                        f"it has the node ID of {name} ({address}), which does not answer; "
                        "it can take over once that server has left or was forced to"
                    )
                continue
            if other.node_id != server.id and (other.node_id or not name):
                continue  # somebody else has that address by now
            if other.instance and other.instance == own.instance:
                continue  # one process that was given another name or address
            if other.instance and not other.node_id:
                continue  # a copy that knows it is one
            if is_peer or (name and self._rank(name) < self._rank(server.name)):
                holder = f"{name or other.name} ({address})"
                return (
                    f"it has a copy of the node ID of {holder}: {server.id}; "
                    "stop the copy and delete the folder `server` in its data directory"
                )
        return ""

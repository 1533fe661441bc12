"""Identity checks that a server must pass before it can take part in Raft.

Gossip is not proof of identity: a few UDP packets are enough to announce a server. So every server
that is about to become a peer, or that sends Raft messages, is asked for its identity over RPC
(`AskIdentity`). It is rejected if:

- It does not respond. It may still be starting, or may not exist.
- It runs a different program. A real Nomad server's log is incompatible with ours.
- Its cluster, region or name differs from what gossip reports.
- Another server has its node ID, usually because of a copied disk. An existing peer keeps the ID.

A rejected server is logged once per reason and retried with exponential backoff. Until it passes,
it neither blocks other servers nor counts toward a quorum.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from swimnomad.base.names import Address
from swimnomad.base.timers import SetTimer
from swimnomad.nomad.api.status import NOMAD, PROGRAM, RAFT_FORMAT, ServerIdentity
from swimnomad.nomad.config.tags import NO_ID, Server
from swimnomad.nomad.duties.messages import (
    AskIdentity,
    DutyEffect,
    DutyTimer,
    IdentityReported,
    IntroduceServers,
    Log,
)
from swimnomad.nomad.duties.view import Moment
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.server_core.identity import are_copies, entry_at, former_entry
from swimnomad.protocol.raft.messages import LogId
from swimnomad.protocol.serf.events import Status

FRESH_TIME: Final = 5.0
"""TTL of an identity response in seconds, since a server can be replaced at any time."""
PAUSE: Final = 1.0
"""Initial delay in seconds before a rejected server is checked again. Doubles each time."""
PAUSE_MAX: Final = 600.0
CLAIMANTS_MAX: Final = 8
"""Maximum number of non-peer servers to check for the same node ID."""
ASKED_MAX: Final = 32
"""Maximum number of concurrent identity checks. Further servers wait for the next sweep."""


class _Answer(NamedTuple):
    """The result of an identity check: either an identity or an error."""

    at: float
    identity: ServerIdentity | None
    error: str


class _Refusal(NamedTuple):
    """A rejected server, with the reason and the time of the next check."""

    server: tuple[str, Address]
    tries: int
    at: float
    again_at: float
    reason: str


class Admission:
    """The results of this server's identity checks of other servers.

    Methods append their effects to `effects`.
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

    # --- queries ----------------------------------------------------------------------------------

    @property
    def recognised(self) -> frozenset[Address]:
        """Addresses of the verified servers of this cluster, whether or not they are peers."""
        return frozenset(self._recognised)

    def is_waited_for(self, server: Server) -> bool:
        """Return whether an identity check of this server is in progress."""
        return server.name in self._waiting

    def is_refused(self, server: Server, now: float) -> bool:
        """Return whether this server was rejected recently and is still alive."""
        refusal = self._refusals.get(server.name)
        return refusal is not None and now < refusal.again_at and server.status is Status.ALIVE

    def log_id(self, server: Server) -> LogId:
        """Return the log ID of a server that `admits` has just accepted, or 0 if it has none."""
        identity = self._answers[server.address].identity
        return identity.log_id if identity else 0

    def former_address(self, server: Server) -> Address | None:
        """Return the server's previous address as a peer, or None if it has not moved."""
        former = self._formerly.get(server.name)
        return None if former == server.address else former

    def has_original(self, server: Server, peer: RaftPeer) -> bool:
        """Return whether this server is a clone of an existing peer with the same ID."""
        return any(
            peer.address in (other.address, self._formerly.get(other.name))
            for other in self._view.called(server.id)
            if other.name != server.name
        )

    # --- inputs -----------------------------------------------------------------------------------

    def note(self, server: Server) -> None:
        """Handle a gossip update, which may mean that the server has been replaced."""
        if entry_at(server.address, self._view.peers):
            self._formerly[server.name] = server.address
        known = self._refusals.get(server.name)
        if known is not None and known.server != (server.id, server.address):
            del self._refusals[server.name]
        self._answers.pop(server.address, None)
        if server.status is not Status.ALIVE:
            self._forget_server(server)

    def tidy(self) -> None:
        """Drop the records of servers that are no longer in the member list."""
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

    def _forget_server(self, server: Server) -> None:
        # A stale member's address may belong to another server by now.
        if self._recognised.get(server.address) == server.name:
            self._forget(server.address)

    def _forget(self, address: Address) -> None:
        if self._recognised.pop(address, None) is not None:
            self._introduce()

    def _introduce(self) -> None:
        if IntroduceServers() not in self.effects:
            self.effects.append(IntroduceServers())

    def on_report(self, report: IdentityReported, now: float) -> tuple[Server, ...]:
        """Record the result of an identity check; return the servers to evaluate again."""
        address = self._asked.pop(report.number, None)
        if address is None:
            return ()
        self._answers[address] = _Answer(now, report.identity, report.error)
        waiting, self._waiting = self._waiting, {}
        servers = self._view.servers
        return tuple(servers[name] for name in waiting if name in servers)

    def due(self, now: float) -> tuple[Server, ...]:
        """Return the rejected servers that are due for another check."""
        servers = self._view.servers
        return tuple(
            servers[name]
            for name, refusal in self._refusals.items()
            if refusal.again_at <= now and name in servers
        )

    def arm(self, now: float) -> None:
        """Set the timer for the next retry."""
        later = [each.again_at for each in self._refusals.values() if each.again_at > now]
        if later:
            self.effects.append(SetTimer(DutyTimer.ADMISSION, min(later)))

    # --- admission --------------------------------------------------------------------------------

    def admits(self, server: Server, now: float) -> bool:
        """Return whether a server may be a peer. If unknown, start a check and return False."""
        if self.is_refused(server, now):
            return False
        claimants = self._claimants(server)
        refusal = self._refusals.get(server.name)
        # Ignore responses from before the last rejection.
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
        self._forget_server(server)
        if known is None or known.reason != reason:
            text = f"skipping Raft peer: server={server.name} address={server.address}: {reason}"
            self.effects.append(Log("warn", text))
        self.arm(now)

    def _problem(self, server: Server) -> str:
        """Return the reason for rejecting this server, or "" if it belongs to this cluster."""
        _, found, error = self._answers[server.address]
        if found is None:
            return f"it did not respond to RPC: {error}"
        if found.program == NOMAD.program:
            return "it is a real Nomad server, which cannot share a Raft log with swimnomad"
        if (found.program, found.raft_format) != (PROGRAM, RAFT_FORMAT):
            return (
                f"incompatible Raft log: expected {PROGRAM} format {RAFT_FORMAT}, "
                f"got {found.program} format {found.raft_format}"
            )
        for what, said, expected in (
            ("name", found.name, server.name),
            ("region", found.region, self._view.region),
            ("node ID", found.node_id, server.id),
            ("cluster ID", found.cluster_id, self._view.cluster_id),
        ):
            if said and expected and said != expected:
                return f"expected {what} {expected}, got {said}"
        return ""

    # --- copied disks -----------------------------------------------------------------------------

    def _claimants(self, server: Server) -> dict[Address, str]:
        """Return the address and name, if known, of each other server that may use this ID."""
        if server.id == NO_ID:
            return {}
        view = self._view
        servers = [other for peer in view.peers for other in view.at(peer.address)]
        found = {
            other.address: other.name
            for other in (*servers, *view.called(server.id)[:CLAIMANTS_MAX])
            if are_copies(server, other) and other.status in (Status.ALIVE, Status.FAILED)
        }
        if peer := former_entry(server, view.peers):
            found.setdefault(peer.address, "")
        former = self._formerly.get(server.name)
        if former is not None:
            found.setdefault(former, "")
        found.pop(server.address, None)
        return found

    def _rank(self, name: str) -> tuple[bool, str]:
        """Return the sort key for servers that share a node ID. Existing peers come first."""
        return name not in self._formerly, name

    def _conflict(self, server: Server, claimants: dict[Address, str]) -> str:
        """Return an error if this server duplicates another server's node ID, or else ""."""
        own = self._answers[server.address].identity
        assert own is not None
        peers = {peer.address for peer in self._view.peers}
        for address, name in claimants.items():
            other = self._answers[address].identity
            is_peer = address in peers
            if other is None:
                # An unnamed address is just stale, but a known peer may be down temporarily.
                if name and is_peer:
                    return (
                        f"it shares its node ID with {name} ({address}), which is unreachable; "
                        "it can take over once that server leaves or is removed with force-leave"
                    )
                continue
            if other.node_id != server.id and (other.node_id or not name):
                continue  # A different server has that address now.
            if other.instance and other.instance == own.instance:
                continue  # The same process under another name or address.
            if other.instance and not other.node_id:
                continue  # A copy that has already given up the ID.
            if is_peer or (name and self._rank(name) < self._rank(server.name)):
                holder = f"{name or other.name} ({address})"
                return (
                    f"it has the same node ID as {holder}: {server.id}; "
                    "stop the copy and delete `server` from its data directory"
                )
        return ""

"""Bootstrapping of a region's first Raft configuration.

A single server writes its configuration at startup. Otherwise each server waits until it has
discovered `bootstrap_expect` servers and asks them all for their Raft peers. If none has any, it
writes a configuration with those servers. With more servers than expected, these configurations can
differ. The first leader then replaces them all with its own.

Only servers that passed the identity check count (see `admission`). That check also reports their
log IDs, which let them vote before any leader has admitted them (see `raft.eligibility`). Pending
checks get a short grace period, so that all servers reach the same configuration but a server that
exists only in gossip cannot block bootstrapping.

Source: Nomad v1.0.4, nomad/serf.go, maybeBootstrap, which counts every server in the member list.
"""

from collections.abc import Callable, Mapping

from swimnomad.base.timers import SetTimer
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.duties.admission import Admission
from swimnomad.nomad.duties.messages import (
    IDENTITY_TIME,
    AskPeers,
    BootstrapRaft,
    DutyEffect,
    DutyTimer,
    Log,
    PeersReported,
)
from swimnomad.nomad.duties.view import Moment, peer_of, uses_uuids
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.server_core.identity import are_copies
from swimnomad.protocol.raft.messages import LogId
from swimnomad.protocol.serf.events import Status

PAUSE = 1.0
"""Initial delay in seconds before retrying a failed peer query. Doubles each time."""
PAUSE_MAX = 32.0
PATIENCE = 1.5 * IDENTITY_TIME
"""Seconds to wait for pending identity checks once enough servers are known."""


class Bootstrapping:
    """The state of a server's region bootstrap."""

    def __init__(
        self,
        expect: int,
        view: Moment,
        admission: Admission,
        next_number: Callable[[], int],
    ) -> None:
        self._view = view
        self._admission = admission
        self._next_number = next_number
        self.expect = expect
        """Number of servers to wait for, or 0 if bootstrapping is disabled or finished."""
        self._number = 0
        self._asking: dict[str, Server] = {}
        self._log_ids: list[LogId] = []
        """The log IDs of the other servers that are being asked."""
        self._tries = 0
        self._enough_since: float | None = None
        self._last_error = ""

    def start(self, now: float) -> list[DutyEffect]:
        """Start bootstrapping, unless the server already has Raft state."""
        if self._has_raft_state():
            self.expect = 0
        if self.expect == 1:
            own = self._view.servers.get(self._view.own_name)
            if own is not None:
                return self._bootstrap({own.name: own})
        return self.attempt(now)

    def attempt(self, now: float) -> list[DutyEffect]:
        """Try to bootstrap. Call this when a server joins or an identity check finishes."""
        if not self.expect or self._asking:
            return []
        if self._has_raft_state():
            self.expect = 0
            return []
        servers = self._heard(now)
        conflict = self._conflict(servers)
        if conflict:
            return self._log_once(conflict)
        voters = [server for server in servers.values() if not server.is_nonvoter]
        if self.expect == 1 or len(voters) < self.expect:
            self._enough_since = None
            return []
        if self._enough_since is None:
            self._enough_since = now
        until = self._enough_since + PATIENCE
        if now < until and any(map(self._admission.is_waited_for, self._view.servers.values())):
            return [SetTimer(DutyTimer.ASK_AGAIN, until)]
        self._asking = servers
        own = self._view.own_name
        self._log_ids = [self._admission.log_id(servers[one]) for one in servers if one != own]
        return self._ask()

    def _heard(self, now: float) -> dict[str, Server]:
        """Return this server and all live servers that passed the identity check."""
        own = self._view.own_name
        return {
            name: server
            for name, server in sorted(self._view.servers.items())
            if name == own
            or (server.status is Status.ALIVE and self._admission.admits(server, now))
        }

    def _conflict(self, servers: Mapping[str, Server]) -> str:
        own = servers.get(self._view.own_name)
        for server in servers.values():
            if own is not None and are_copies(own, server):
                # The other servers reject this one too; see `Admission`.
                return (
                    f"this server has the same node ID as {server.name} ({server.address}): "
                    f"{server.id}; stop it and delete `server` from its data directory"
                )
            if server.expect and server.expect != self.expect:
                return (
                    "peer has a conflicting expect value. "
                    f"All nodes should expect the same number: member={server.name}"
                )
            if server.is_bootstrap and self.expect != 1:
                return f"peer has bootstrap mode. Expect disabled: member={server.name}"
        return ""

    def _log_once(self, text: str) -> list[DutyEffect]:
        """Log an error unless it repeats the previous one."""
        if text == self._last_error:
            return []
        self._last_error = text
        return [Log("error", text)]

    def on_peers(self, report: PeersReported, now: float) -> list[DutyEffect]:
        """Bootstrap if all servers responded and none of them has Raft peers."""
        if report.number != self._number or not self._asking:
            return []
        for name, peers in report.answers.items():
            if peers:
                self.expect, self._asking = 0, {}
                text = "disabling bootstrap mode because existing Raft peers being reported by peer"
                return [Log("info", f"{text}: peer_name={name}")]
        unheard = [name for name in self._asking if report.answers.get(name) is None]
        if unheard:
            # Start over: servers may have left or joined in the meantime.
            self._asking = {}
            pause = min(PAUSE * 2 ** (self._tries - 1), PAUSE_MAX)
            text = f"failed to confirm peer status: peers={', '.join(unheard)}"
            return [Log("error", text), SetTimer(DutyTimer.ASK_AGAIN, now + pause)]
        return self._bootstrap(self._asking)

    def _ask(self) -> list[DutyEffect]:
        self._number = self._next_number()
        self._tries = min(self._tries + 1, 10)
        return [AskPeers(self._number, tuple(self._asking.values()))]

    def _bootstrap(self, servers: Mapping[str, Server]) -> list[DutyEffect]:
        by_uuid = uses_uuids(servers.values())
        peers: tuple[RaftPeer, ...] = tuple(
            peer_of(server, by_uuid=by_uuid, is_voter=not server.is_nonvoter)
            for server in servers.values()
        )
        self.expect, self._asking = 0, {}
        if self._has_raft_state():
            return []
        addresses = ",".join(str(peer.address) for peer in peers)
        log_ids = sorted((self._view.raft.log_id, *self._log_ids))
        return [
            Log("info", f"found expected number of peers, attempting to bootstrap: {addresses}"),
            BootstrapRaft(peers, tuple(log_ids) if all(log_ids) else ()),
        ]

    def _has_raft_state(self) -> bool:
        return self._view.raft.last_log_index > 0 or bool(self._view.peers)

"""How a region gets its first Raft configuration.

A single server writes its own at the start. Of several, each waits until it knows as many servers
as `bootstrap_expect` says and asks all of them whether they already know of peers. If none does, it
writes the configuration that they make up. That is the same on every server, so it does not
matter how many of them write it.

Only servers that have said who they are count (`admission`). The others get a moment to answer, so
that all servers arrive at the same configuration; a server that was only announced delays nobody
for longer.

Source: Nomad v1.0.4, nomad/serf.go, maybeBootstrap, which counts every server that gossip knows.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from swimnomad.nomad.config.tags import NO_ID, Server
from swimnomad.nomad.duties.admission import Admission
from swimnomad.nomad.duties.messages import (
    IDENTITY_TIME,
    AskPeers,
    BootstrapRaft,
    DutyEffect,
    DutyTimer,
    Log,
    PeersReported,
    SetTimer,
)
from swimnomad.nomad.duties.view import Moment, peer_of, uses_uuids
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.protocol.serf.events import Status

PAUSE = 1.0
"""Seconds after the first failure to hear of a server's peers; doubles with each."""
PAUSE_MAX = 32.0
PATIENCE = 1.5 * IDENTITY_TIME
"""Seconds that enough servers wait for others that may still say who they are."""


class Bootstrapping:
    """The attempts of one server, as long as it expects anything."""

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
        """How many servers are expected; 0: none (any more)."""
        self._number = 0
        self._asking: dict[str, Server] = {}
        self._tries = 0
        self._enough_since: float | None = None
        self._said = ""

    def start(self, now: float) -> list[DutyEffect]:
        """The server is up."""
        if self._has_raft_state():
            self.expect = 0
        if self.expect == 1:
            own = self._view.servers.get(self._view.own_name)
            if own is not None:
                return self._bootstrap({own.name: own})
        return self.attempt(now)

    def attempt(self, now: float) -> list[DutyEffect]:
        """There is another server, maybe, or somebody said who it is."""
        if not self.expect or self._asking:
            return []
        if self._has_raft_state():
            self.expect = 0
            return []
        servers = self._heard(now)
        conflict = self._conflict(servers)
        if conflict:
            return self._say(conflict)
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
        return self._ask()

    def _heard(self, now: float) -> dict[str, Server]:
        """This server, and those that are alive and said who they are."""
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
            if own is not None and own is not server and own.id == server.id != NO_ID:
                # The others do not count this one either: see `Admission`.
                return (
                    f"this server has a copy of the node ID of {server.name} ({server.address}): "
                    f"{server.id}; stop it and delete the folder `server` in its data directory"
                )
            if server.expect and server.expect != self.expect:
                return (
                    "peer has a conflicting expect value. "
                    f"All nodes should expect the same number: member={server.name}"
                )
            if server.is_bootstrap and self.expect != 1:
                return f"peer has bootstrap mode. Expect disabled: member={server.name}"
        return ""

    def _say(self, text: str) -> list[DutyEffect]:
        """Log an error, unless it was the last thing said."""
        if text == self._said:
            return []
        self._said = text
        return [Log("error", text)]

    def on_peers(self, report: PeersReported, now: float) -> list[DutyEffect]:
        """Servers reported their peers."""
        if report.number != self._number or not self._asking:
            return []
        for name, peers in report.answers.items():
            if peers:
                self.expect, self._asking = 0, {}
                text = "disabling bootstrap mode because existing Raft peers being reported by peer"
                return [Log("info", f"{text}: peer_name={name}")]
        unheard = [name for name in self._asking if report.answers.get(name) is None]
        if unheard:
            # Start again: servers that are gone no longer count, and others may have come.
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
        return [
            Log("info", f"found expected number of peers, attempting to bootstrap: {addresses}"),
            BootstrapRaft(peers),
        ]

    def _has_raft_state(self) -> bool:
        return self._view.raft.last_log_index > 0 or bool(self._view.peers)

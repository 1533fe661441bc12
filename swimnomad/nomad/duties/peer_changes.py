"""The queue of Raft configuration changes that keeps the peers in sync with gossip.

Changes are made one at a time, and each is decided from the current state when it reaches the
front. `reconcile` picks the change for a server, and `admission` decides whether it may be a peer.
"""

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from typing import Final

from swimnomad.base.timers import SetTimer
from swimnomad.nomad.config.tags import Server
from swimnomad.nomad.duties.admission import Admission
from swimnomad.nomad.duties.messages import ChangePeer, DutyEffect, DutyTimer, Log
from swimnomad.nomad.duties.reconcile import Step, must_wait, next_step, promotion
from swimnomad.nomad.duties.view import Moment
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.server_core.identity import Relation, relation
from swimnomad.protocol.serf.events import Status

QUEUE_MAX: Final = 32
"""Maximum number of queued member events. Any further servers wait for the next sweep."""
RETRY_DELAY: Final = 0.05
"""Initial delay in seconds before a deferred change is retried. Doubles each time."""
RETRY_DELAY_MAX: Final = 5.0


class PeerChanges:
    """The pending Raft configuration changes and the one in progress.

    Attributes:
        dropped: Number of member events dropped because the queue was full.
    """

    def __init__(self, view: Moment, admission: Admission, next_number: Callable[[], int]) -> None:
        self._view = view
        self._admission = admission
        self._next_number = next_number
        self._announced: dict[str, tuple[Server, bool]] = {}
        self._sweeping: deque[str] = deque()
        self._tidying: list[tuple[str, Callable[[RaftPeer], Step | None]]] = []
        """The peers that autopilot wants to change, each with the function that decides how."""
        self._deferred: dict[str, tuple[Server, bool]] = {}
        """Servers whose change is deferred because it would put the quorum at risk."""
        self._retry_delay = RETRY_DELAY
        self._changing: int | None = None
        self._again: tuple[Server, bool] | None = None
        self.dropped = 0

    def clear(self) -> None:
        """Discard all pending changes after losing leadership."""
        self._announced.clear()
        self._deferred.clear()
        self._sweeping.clear()
        self._tidying.clear()
        self._changing = self._again = None

    def announce(self, server: Server, now: float, *, is_reaped: bool = False) -> list[DutyEffect]:
        """Queue a server for reconciliation after a member event."""
        if server.name not in self._announced and len(self._announced) >= QUEUE_MAX:
            self.dropped += 1
            return []
        self._announced[server.name] = (server, is_reaped)
        return self._proceed(now)

    def sweep(self, now: float) -> list[DutyEffect]:
        """Queue all known servers for reconciliation."""
        self._sweeping = deque(sorted(self._view.servers))
        return self._proceed(now)

    def tidy(
        self, stale: Iterable[RaftPeer], promotable: Iterable[RaftPeer], now: float
    ) -> list[DutyEffect]:
        """Queue the removal of stale peers and the promotion of non-voters."""
        self._tidying = [(peer.id, self._stale_removal) for peer in stale]
        self._tidying += [(peer.id, promotion) for peer in promotable]
        return self.retry(now)

    def retry(self, now: float) -> list[DutyEffect]:
        """Queue the deferred changes again."""
        deferred, self._deferred = self._deferred, {}
        self._announced = {**deferred, **self._announced}
        self._retry_delay = min(2 * self._retry_delay, RETRY_DELAY_MAX)
        return self._proceed(now)

    def is_changing(self, number: int) -> bool:
        """Return whether `number` identifies the change in progress."""
        return number == self._changing

    def on_changed(self, error: str, now: float) -> list[DutyEffect]:
        """Handle the result of the current change and start the next one."""
        self._changing = None
        if not error:
            if not self._view.updates_addresses:  # With a new peer, it may remove its own entry.
                self._sweeping.append(self._view.own_name)
            return self._proceed(now)
        self._again = None
        return [Log("error", f"failed to change Raft configuration: {error}"), *self._proceed(now)]

    def _proceed(self, now: float) -> list[DutyEffect]:
        """Start the next change, unless one is in progress."""
        effects: list[DutyEffect] = []
        while self._changing is None:
            step = self._next_step(now)
            if step is None:
                break
            if isinstance(step, Log):
                effects.append(step)
                continue
            self._changing = self._next_number()
            effects += [step.log, ChangePeer(self._changing, step.action, step.peer)]
        if self._changing is not None or not (self._deferred or self._tidying):
            self._retry_delay = RETRY_DELAY
        elif not self._view.is_upstream:
            effects.append(SetTimer(DutyTimer.DEFERRED, now + self._retry_delay))
        return effects

    def _next_step(self, now: float) -> Step | Log | None:
        """Return the next change or log message, or None if there is nothing to do."""
        view, admission = self._view, self._admission
        servers = view.servers
        while (found := self._next_server(servers)) is not None:
            server, is_reaped = found
            if not is_reaped and admission.is_refused(server, now):
                continue
            former = None if view.is_upstream else admission.former_address(server)
            step = next_step(server, view, is_reaped=is_reaped, former=former)
            if step is None:
                continue
            is_gone = is_reaped or server.status is not Status.ALIVE
            if not is_gone and server.name != view.own_name and not admission.admits(server, now):
                continue  # It is queued again once it passes the identity check.
            if isinstance(step, Step) and (
                must_wait(step, view) or self._evicts(server, step, now)
            ):
                self._deferred[server.name] = found
                continue
            if isinstance(step, Step) and step.more:
                self._again = (server, is_reaped)
            return step
        return self._peer_step()

    def _evicts(self, server: Server, step: Step, now: float) -> bool:
        """Return whether a successor would displace a peer that has only moved, even the leader."""
        if self._view.is_upstream or relation(server, step.peer) is not Relation.SUCCESSOR:
            return False
        owners = (one for one in self._view.called(step.peer.id) if one.status is Status.ALIVE)
        return any(not self._admission.is_refused(owner, now) for owner in owners)

    def _next_server(self, servers: Mapping[str, Server]) -> tuple[Server, bool] | None:
        """Return the next server to reconcile, and whether it has been reaped."""
        if self._again is not None:
            (server, is_reaped), self._again = self._again, None
        elif self._announced:
            server, is_reaped = self._announced.pop(next(iter(self._announced)))
        else:
            while self._sweeping and self._sweeping[0] not in servers:
                self._sweeping.popleft()
            if not self._sweeping:
                return None
            return servers[self._sweeping.popleft()], False
        # Use the current record: the server may have rejoined since it was queued.
        current = servers.get(server.name)
        return (server, is_reaped) if current is None else (current, False)

    def _peer_step(self) -> Step | None:
        """Return the next autopilot change that still applies, and need not wait."""
        peers = {peer.id: peer for peer in self._view.peers}
        for peer_id, decide in list(self._tidying):
            step = decide(peers[peer_id]) if peer_id in peers else None
            is_early = step is not None and must_wait(step, self._view)
            if not is_early or self._view.is_upstream:
                self._tidying.remove((peer_id, decide))
            if step is not None and not is_early:
                return step
        return None

    def _stale_removal(self, peer: RaftPeer) -> Step | None:
        if self._view.servers_matching(peer):
            return None
        log = Log("info", f"removing stale peer: id={peer.id} address={peer.address}")
        return Step("remove", peer, log)

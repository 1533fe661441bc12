"""A simulated server that reacts to faults as Consul and Nomad do, above all to those of its disk.

swimnomad's own server holds every message behind a pending write, and exits if a write fails. In
hashicorp/raft, heartbeats are sent and answered outside the loop that writes. A leader with a
frozen disk therefore stays the leader, and commits nothing.

After each write, that loop picks at random between new proposals and finished commits. While
proposals keep arriving, a slow disk therefore delays acknowledgements by several writes.

With a full disk, a leader steps down and a follower rejects entries, but both keep running and
voting: BoltDB stores a term in a page that it has already allocated. Such a server can even win an
election, and then steps down again.

A leader stops replicating to a server as soon as it has sent the entry that removes it. That server
never learns that the entry was committed, and starts an election if it keeps running. Without
pre-vote, it then deposes the leader when it returns.

Nomad's peers do not follow a voter to a new address, but it can win an election from there. For
Consul that is left out, since the outages of real rollouts are longer than it would predict.

Source: hashicorp/raft v1.7.3, replication.go, heartbeat; raft.go, processHeartbeat, leaderLoop,
dispatchLogs, appendEntries, requestVote, startStopReplication.
"""

import random
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from swimnomad.base.values import Value
from swimnomad.errors import OperationError
from swimnomad.features.servers.sim.disk import NO_SPACE
from swimnomad.features.servers.sim.server import SimServer
from swimnomad.features.servers.sim.settings import server_id_of
from swimnomad.features.servers.sim.transport import Visitor
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.server_core.identity import Recipient
from swimnomad.nomad.server_core.operations import Then
from swimnomad.nomad.state.commands import Command
from swimnomad.protocol.raft.effects import Answer, Effect, Send
from swimnomad.protocol.raft.events import BecameLeader
from swimnomad.protocol.raft.inputs import (
    Failure,
    RaftInput,
    ReadIndex,
    RequestFailed,
    StandAside,
    TakePart,
)
from swimnomad.protocol.raft.lanes import Lane, lane_of
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    PreVote,
    Refusal,
    RequestVote,
)
from swimnomad.protocol.raft.servers import split_address
from swimnomad.protocol.raft.stats import State


class UpstreamServer(SimServer):
    """The Raft server of a product. Its core gets only inputs that any journal can replay."""

    def start(self) -> None:
        self._rng = random.Random(f"{self._world.seed}/{self._process_name}/loop")
        self._has_backlog = False
        """Whether a proposal has arrived during the current write."""
        self._held: list[Callable[[], None]] | None = None
        """The acknowledgements that wait for another write; None if they need not wait."""
        self._storage.on_written = self._pick_next
        self.port.needs_acks = True
        super().start()

    def _pick_next(self) -> None:
        has_backlog, self._has_backlog = self._has_backlog, False
        if has_backlog and self._rng.random() < 0.5:
            self._held = self._held or []
        elif not self.loop.has_ended:
            held, self._held = self._held or [], None
            for acknowledge in held:
                self.loop.read(acknowledge)

    def propose(self, command: Command, seconds: float, then: Then) -> None:
        schedule, waiting = self._world.schedule, [then]
        deadline = schedule.now + seconds

        def finish(result: object) -> None:
            if waiting:
                waiting.pop()(result)

        def on_end(result: object) -> None:
            if self._held is None or isinstance(result, OperationError):
                finish(result)
            else:
                self._held.append(partial(finish, result))
                schedule.at(deadline, finish, OperationError("timed out", may_have_happened=True))

        super().propose(command, seconds, on_end)

    def post(self, command: RaftInput) -> None:
        if not isinstance(command, ReadIndex):
            self._has_backlog |= self._storage.is_writing
            self._step_down_if_full()
        super().post(command)

    def announce(self, event: Value) -> None:
        super().announce(event)
        if isinstance(event, BecameLeader):
            self._step_down_if_full()

    def send(self, effect: Send, recipient: Recipient) -> None:
        # Consul sends to the address that gossip has for an ID, which Raft may not have yet.
        is_known = recipient.node_id or self.node.configuration.by_address(effect.to)
        is_removed = isinstance(effect.request, AppendEntries) and not is_known
        if is_removed and self.node.stats(self.loop.now).is_configuration_committed:
            self.core.give(RequestFailed(effect.number, Failure.LOST, "it has been removed"))
        else:
            super().send(effect, recipient)

    def _step_down_if_full(self) -> None:
        if self._disk.is_full and self.node.state is State.LEADER:
            self.core.give(StandAside(f"failed to commit logs: {NO_SPACE}"))
            self.core.give(TakePart())

    def _serve(self, request: Any, visitor: Visitor) -> None:  # noqa: ANN401 - any RPC request
        if isinstance(request, PreVote | RequestVote):
            self._accept_if_moved(request.candidate)
        elif isinstance(request, AppendEntries) and request.term > self.node.term:
            self._accept_if_moved(request.leader)
        if self._disk.is_full and isinstance(request, AppendEntries) and request.entries:
            self.port.answer(visitor, Refusal(f"failed to append to logs: {NO_SPACE}"))
        else:
            super()._serve(request, visitor)

    def _accept_if_moved(self, sender: str) -> None:
        """Accept a peer at a new address. Real requests carry the sender's ID, which ours lack."""
        if self.settings.follows_addresses:
            return
        address, peers = split_address(sender), self.configuration
        if address is None or any(peer.address == address for peer in peers):
            return
        for host in self._world.hosts.values():
            is_sender = host.address.host == address.host
            if is_sender and isinstance(host.core, NomadCore):
                if server_id_of(host.core) in {peer.id for peer in peers}:
                    self.duties.vouch_for(address)
                return

    def _handle(self, inputs: Sequence[RaftInput], now: float) -> list[Effect]:
        """Send and answer heartbeats at once, and return the effects that wait for the disk."""
        waiting = []
        for effect in super()._handle(inputs, now):
            if isinstance(effect, Send) and self._is_heartbeat(effect.request, effect.request):
                self.core.send(effect)
            elif isinstance(effect, Answer) and self._answers_heartbeat(effect):
                self.answer(effect)
            else:
                waiting.append(effect)
        return waiting

    def _answers_heartbeat(self, effect: Answer) -> bool:
        _, request = self._visitors.get(effect.ticket, (None, None))
        return self._is_heartbeat(request, effect.reply)

    def _is_heartbeat(self, request: object, outgoing: object) -> bool:
        """Return whether a request is a heartbeat, and the term that would be sent is durable."""
        return (
            isinstance(request, AppendEntries)
            and lane_of(request) is Lane.HEARTBEATS
            and isinstance(outgoing, AppendEntries | AppendEntriesReply)
            and outgoing.term == self._disk.term
        )

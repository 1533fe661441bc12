"""Fake Raft implementations whose writes commit or fail immediately."""

import random
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import trio

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.nomad.duties.heartbeats import HeartbeatDeadlines
from swimnomad.nomad.interfaces.failures import no_leader
from swimnomad.nomad.interfaces.identifiers import uuid_of
from swimnomad.nomad.interfaces.raft_api import NotWritten, RaftPeer, RaftStatus, SavedSnapshot
from swimnomad.nomad.routing.replicated import Replicated
from swimnomad.nomad.state.commands import Command, Outcome, encode_command
from swimnomad.nomad.state.snapshot import DamagedSnapshot, replacement
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.state.tables import Table
from swimnomad.nomad.timings import HeartbeatSettings


@dataclass
class LoneRaft:
    """A `Consensus` that applies every proposal immediately while it is the leader."""

    state: StateStore
    leads: bool = True
    is_ready: bool = True
    leader: Address | None = None
    configuration: tuple[RaftPeer, ...] = ()
    status: RaftStatus = field(default_factory=lambda: RaftStatus(role="Leader", last_contact=0.0))
    failure: OperationError | None = None
    """If set, every operation fails with this error."""
    reads: int = 0
    calls: list[tuple[Any, ...]] = field(default_factory=list)

    @classmethod
    def at(cls, *addresses: Address, state: StateStore | None = None) -> LoneRaft:
        """Return a region's leader, the first of the given peers."""
        peers = tuple(RaftPeer(str(address), address) for address in addresses)
        return cls(state or StateStore(), leader=addresses[0], configuration=peers)

    async def _check(self) -> None:
        await trio.lowlevel.checkpoint()
        if self.failure is not None:
            raise self.failure
        if not self.leads:
            raise no_leader()

    async def propose(self, data: bytes, deadline: float) -> Outcome:
        await self._check()
        return self.state.apply(self.state.last_index + 1, data)

    async def read_index(self, deadline: float) -> None:
        await self._check()
        self.reads += 1

    async def add_server(self, peer: RaftPeer, deadline: float) -> None:
        await self._check()
        self.calls.append(("add", peer))

    async def remove_server(self, server_id: str, deadline: float) -> None:
        await self._check()
        self.calls.append(("remove", server_id))
        self.configuration = tuple(peer for peer in self.configuration if peer.id != server_id)

    async def transfer_leadership(self, server_id: str | None, deadline: float) -> None:
        await self._check()
        self.calls.append(("transfer", server_id))

    async def save_snapshot(self, deadline: float, *, stale: bool = False) -> SavedSnapshot:
        if not stale:
            await self._check()
        return SavedSnapshot(self.state.last_index, 2, self.configuration, self.state.snapshot())

    async def restore_snapshot(self, data: bytes, deadline: float) -> None:
        await self._check()
        try:
            image, _ = replacement(self.state, data, self.state.last_index + 1)
        except DamagedSnapshot as error:
            raise NotWritten(str(error), may_have_happened=False) from None
        self.state.adopt(image)


@dataclass
class WatchedState:
    """A watch that advances virtual time and changes the state while a caller waits."""

    state: StateStore
    sleep: Callable[[float], Any]
    on_wait: Callable[[], Any] = lambda: None
    waits: list[float] = field(default_factory=list)

    async def changed(self, tables: tuple[Table, ...], index: int, seconds: float) -> None:
        """Run the next scripted change, or advance time if there is none."""
        self.waits.append(seconds)
        await trio.lowlevel.checkpoint()
        self.on_wait()
        if self.state.index_of(*tables) <= index:
            await self.sleep(seconds)


def replicated(raft: LoneRaft, watch: Any = None, **fields: Any) -> Replicated:
    """Return replicated state on a fake Raft, with heartbeats armed if it is the leader."""
    rng = random.Random("replicated")
    heartbeats = HeartbeatDeadlines(HeartbeatSettings(), rng)
    if raft.leads:
        heartbeats.arm((), 0.0)
    return Replicated(
        state=raft.state,
        consensus=raft,
        watch=watch,
        heartbeats=heartbeats,
        new_id=lambda: uuid_of(rng),
        **fields,
    )


def apply(state: StateStore, command: Command, index: int | None = None) -> Outcome:
    """Apply a command as a log entry."""
    return state.apply(state.last_index + 1 if index is None else index, encode_command(command))

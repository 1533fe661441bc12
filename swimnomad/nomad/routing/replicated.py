"""The request handlers' interface to Raft and the replicated state.

Source: nomad v1.0.4, nomad/rpc.go, raftApply, blockingRPC, setQueryMeta.
"""

import dataclasses
from collections.abc import Callable
from typing import Any, Protocol

from swimnomad.base.incremental import Incremental
from swimnomad.errors import UsageError
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.api.operations import NEVER, Answered, Read
from swimnomad.nomad.api.operators import RegionHealth
from swimnomad.nomad.duties.heartbeats import HeartbeatDeadlines
from swimnomad.nomad.interfaces.failures import RequestFailed, coded
from swimnomad.nomad.interfaces.node_links import NodeLinks
from swimnomad.nomad.process.services import Services
from swimnomad.nomad.server_core.calls import Consensus
from swimnomad.nomad.state.commands import Command, Refused, Unchanged, Written, encode_command
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.state.tables import Table

WRITE_TIME = 10.0
"""Timeout in seconds for committing a write."""
READ_TIME = 5.0
"""Timeout in seconds for confirming leadership before a consistent read."""
BLOCK_MAX = 300.0
"""Maximum and default wait time of a blocking query, in seconds."""
BLOCK_JITTER = 16
"""Blocking queries add up to 1/16 of their wait as jitter, to desynchronize clients."""

type Look[Found: Answered] = Callable[[], Found | Incremental[Found]]


class Watch(Protocol):
    """An interface for waiting until the state changes."""

    async def changed(self, tables: tuple[Table, ...], index: int, seconds: float) -> None:
        """Wait up to `seconds` for a write to any of these tables after `index`.

        Return immediately if there already is one. Spurious wakeups are allowed.
        """
        ...


@dataclasses.dataclass
class Tally:
    """A monotonically increasing counter."""

    count: int = 0


def _no_log(text: str) -> None:
    """Discard a log message."""


@dataclasses.dataclass(frozen=True, kw_only=True)
class Replicated:
    """One server's replicated state, with methods for writes, reads and blocking queries.

    Attributes:
        state: The state store.
        consensus: The Raft instance.
        watch: Waits for table changes.
        heartbeats: The client nodes' heartbeat deadlines, tracked while this server is leader.
        links: The client nodes' connections to this server.
        health: Returns the leader's view of server health.
        reads: The number of state queries made for requests.
        new_id: Returns a UUID that is random enough to use as a secret.
        acl_enabled: Whether ACLs are enabled.
        kept_cluster_id: The cluster ID found in the log at startup.
        reset_index: Returns the index in the ACL bootstrap reset file, or 0 if there is none.
        warn: Logs a warning.
        started: The server's start time, as Unix time in milliseconds.
        complete_node: Adds the fields that a stored node lacks, before a reply shows them.
    """

    state: StateStore
    consensus: Consensus
    watch: Watch
    heartbeats: HeartbeatDeadlines
    new_id: Callable[[], str]
    links: NodeLinks = dataclasses.field(default_factory=NodeLinks)
    reads: Tally = dataclasses.field(default_factory=Tally)
    health: Callable[[], RegionHealth] = RegionHealth
    acl_enabled: bool = False
    reset_index: Callable[[], int] = int
    kept_cluster_id: str = ""
    warn: Callable[[str], None] = _no_log
    started: int = 0
    complete_node: Callable[[Node], Node] = lambda node: node

    async def write(self, command: Command, now: float) -> Written | Unchanged:
        """Commit a command through Raft and return the result of applying it.

        Raises:
            OperationError: The command was rejected or not committed. The error indicates whether
                it may still have been applied.
        """
        try:
            data = encode_command(command)
        except UsageError as error:
            raise RequestFailed(str(error)) from None
        outcome = await self.consensus.propose(data, now + WRITE_TIME)
        if isinstance(outcome, Refused):
            if outcome.code is None:
                raise RequestFailed(outcome.text)
            raise coded(outcome.code, outcome.text)
        return outcome

    async def read[Found: Answered](
        self,
        request: Read[Found],
        tables: tuple[Table, ...],
        look: Look[Found],
        services: Services,
    ) -> Found:
        """Run a read, blocking until the state changes if the request has a minimum index.

        Args:
            request: The request. Unless it is stale, leadership is confirmed before each query.
            tables: The tables that `look` reads.
            look: Queries the state; its `index` is compared with the request's. If it is
                incremental, it must take the index and the records before its first `yield`.
            services: Provides the clock and jitter.

        Raises:
            OperationError: This server lost leadership, or `look` raised it.
        """
        asked = min(request.wait, BLOCK_MAX) if request.wait > 0 else BLOCK_MAX
        deadline = services.now() + asked + services.rng.uniform(0.0, asked / BLOCK_JITTER)
        while True:
            if not request.stale:
                await self.consensus.read_index(services.now() + READ_TIME)
            self.reads.count += 1
            index = self.state.index_of(*tables)
            result = look()
            found = result if isinstance(result, Answered) else await services.run_sliced(result)
            left = deadline - services.now()
            if not request.min_index or found.index > request.min_index or left <= 0:
                return found
            await self.watch.changed(tables, index, left)

    def about(self, index: int) -> dict[str, Any]:
        """Return the `Answered` metadata for a read whose data was last written at `index`."""
        status = self.consensus.status
        if self.consensus.leads:
            return {"index": index, "last_contact": 0.0, "known_leader": True}
        contact = NEVER if status.last_contact is None else status.last_contact
        known = self.consensus.leader is not None
        return {"index": index, "last_contact": contact, "known_leader": known}

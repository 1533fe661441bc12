"""The async Raft API: writes, consistent reads, membership changes and snapshots.

Source: nomad v1.0.4, nomad/rpc.go, raftApply.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from swimnomad.nomad.interfaces.raft_api import RaftPeer, SavedSnapshot
from swimnomad.nomad.server_core.consensus import ConsensusCore
from swimnomad.nomad.server_core.operations import Then
from swimnomad.nomad.server_core.view import ConsensusView
from swimnomad.nomad.state.commands import Outcome


class Consensus(ConsensusView):
    """An async wrapper around `ConsensusCore`. Each driver subclasses it to implement waiting.

    Deadlines are absolute times on the process clock. Methods raise `OperationError`: "No cluster
    leader" if this server is not the leader, and `NotWritten` otherwise.

    Attributes:
        core: The wrapped sans-I/O core.
    """

    def __init__(self, core: ConsensusCore, protocol: int = 2) -> None:
        super().__init__(core.node, core.lead, core.applier, core.clock, protocol)
        self.core = core

    async def _ask(self, begin: Callable[[float, Then], None], deadline: float) -> Any:  # noqa: ANN401
        """Start a command on the core and wait for its result.

        Args:
            begin: Starts the command, given the remaining seconds and a result callback.
            deadline: The time at which the command times out.

        Raises:
            OperationError: The command failed.
        """
        raise NotImplementedError

    async def propose(self, data: bytes, deadline: float) -> Outcome:
        """Commit a command and return the result of applying it locally.

        Raises:
            OperationError: The write failed, or its outcome is unknown.
        """
        outcome: Outcome = await self._ask(partial(self.core.propose, data), deadline)
        return outcome

    async def read_index(self, deadline: float) -> None:
        """Wait until the local state includes every write acknowledged so far.

        Raises:
            OperationError: This server is not the leader, or could not confirm it in time.
        """
        await self._ask(self.core.read, deadline)

    async def add_server(self, peer: RaftPeer, deadline: float) -> None:
        """Add a server to Raft, or change the address or voting status of an existing one.

        Raises:
            OperationError: The change failed, or its outcome is unknown.
        """
        await self._ask(partial(self.core.add_server, peer), deadline)

    async def remove_server(self, server_id: str, deadline: float) -> None:
        """Remove a server from the Raft configuration.

        Raises:
            OperationError: The change failed, or its outcome is unknown.
        """
        await self._ask(partial(self.core.remove_server, server_id), deadline)

    async def transfer_leadership(self, server_id: str | None, deadline: float) -> None:
        """Transfer leadership to another voter. With None, Raft picks the target.

        Raises:
            OperationError: The transfer failed, or its outcome is unknown.
        """
        await self._ask(partial(self.core.transfer_leadership, server_id), deadline)

    async def save_snapshot(self, deadline: float, *, stale: bool = False) -> SavedSnapshot:
        """Return a snapshot of the local state that includes all acknowledged writes.

        Args:
            deadline: The time by which a quorum must confirm leadership.
            stale: Allow an outdated snapshot, which any server can provide.

        Raises:
            OperationError: Leadership could not be confirmed in time, or there is no state yet.
        """
        if not stale:
            await self.read_index(deadline)
        saved: SavedSnapshot = await self._ask(lambda _, then: self.core.save(then), deadline)
        return saved

    async def restore_snapshot(self, data: bytes, deadline: float) -> None:
        """Replace the state on all servers in the region with a snapshot.

        Cancelling the calling task cancels the restore.

        Raises:
            OperationError: The restore failed, or its outcome is unknown.
        """
        waiting = [data]
        try:
            restore = partial(self.core.restore, data, is_abandoned=lambda: not waiting)
            await self._ask(restore, deadline)
        finally:
            waiting.clear()

    async def bootstrap(self, peers: Iterable[RaftPeer], deadline: float) -> None:
        """Write the initial Raft configuration, which must be identical on all servers.

        Raises:
            OperationError: This server already has Raft state, or the configuration is invalid.
        """
        await self._ask(partial(self.core.bootstrap, peers, ()), deadline)

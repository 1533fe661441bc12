"""Raft as the rest of a server needs it: writes, reads that are current, and who takes part.

Source: nomad v1.0.4, nomad/rpc.go, raftApply.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from swimnomad.nomad.interfaces.raft_api import RaftPeer, SavedSnapshot
from swimnomad.nomad.server_core.consensus import ConsensusCore
from swimnomad.nomad.server_core.operations import Then
from swimnomad.nomad.server_core.view import ConsensusView
from swimnomad.nomad.state.outcomes import Outcome


class Consensus(ConsensusView):
    """Raft at one server, for those who can wait. Drivers say how one waits.

    Deadlines are absolute, on the clock of the process. What waits raises `OperationError`: with
    "No cluster leader" where this server does not lead, and otherwise as `NotWritten`.

    Attributes:
        core: What decides.
    """

    def __init__(self, core: ConsensusCore, protocol: int = 2) -> None:
        super().__init__(core.node, core.lead, core.applier, core.clock, protocol)
        self.core = core

    async def _ask(self, begin: Callable[[float, Then], None], deadline: float) -> Any:  # noqa: ANN401
        """Give the core a command; its outcome, if that is a good one.

        Args:
            begin: Given the seconds that are left, and what to call with the outcome.
            deadline: After which the command is given up.

        Raises:
            OperationError: It failed.
        """
        raise NotImplementedError

    async def propose(self, data: bytes, deadline: float) -> Outcome:
        """Have a command kept and applied; what the state machine made of it here.

        Raises:
            OperationError: It was not kept, or nobody knows.
        """
        outcome: Outcome = await self._ask(partial(self.core.propose, data), deadline)
        return outcome

    async def read_index(self, deadline: float) -> None:
        """Return when the state here is at least as new as all writes acknowledged by now.

        Raises:
            OperationError: This server does not lead, or cannot confirm that in time.
        """
        await self._ask(self.core.read, deadline)

    async def add_server(self, peer: RaftPeer, deadline: float) -> None:
        """Let a server take part, or give a known one (by id) another address or a vote.

        Raises:
            OperationError: It was not added, or nobody knows.
        """
        await self._ask(partial(self.core.add_server, peer), deadline)

    async def remove_server(self, server_id: str, deadline: float) -> None:
        """Let a server take part no longer.

        Raises:
            OperationError: It was not removed, or nobody knows.
        """
        await self._ask(partial(self.core.remove_server, server_id), deadline)

    async def transfer_leadership(self, server_id: str | None, deadline: float) -> None:
        """Let another voter lead; None lets Raft choose.

        Raises:
            OperationError: This server leads on, or nobody knows.
        """
        await self._ask(partial(self.core.transfer_leadership, server_id), deadline)

    async def save_snapshot(self, deadline: float, *, stale: bool = False) -> SavedSnapshot:
        """The replicated state as it is here, with all writes acknowledged by now.

        Args:
            deadline: Until when a quorum may confirm that this server leads.
            stale: Whether it may be older than that; then any server has one.

        Raises:
            OperationError: This server does not lead, or cannot confirm it in time; or there is
                nothing to save yet.
        """
        if not stale:
            await self.read_index(deadline)
        saved: SavedSnapshot = await self._ask(lambda _, then: self.core.save(then), deadline)
        return saved

    async def restore_snapshot(self, data: bytes, deadline: float) -> None:
        """Let a saved state replace that of the region, on all servers.

        It is called off if the caller is cancelled.

        Raises:
            OperationError: It was not replaced, or nobody knows.
        """
        waiting = [data]
        try:
            restore = partial(self.core.restore, data, is_abandoned=lambda: not waiting)
            await self._ask(restore, deadline)
        finally:
            waiting.clear()

    async def bootstrap(self, peers: Iterable[RaftPeer], deadline: float) -> None:
        """Write the first configuration; every server of it writes the same.

        Raises:
            OperationError: This server has state already, or the peers make no configuration.
        """
        await self._ask(partial(self.core.bootstrap, peers), deadline)

"""What the real agent's coroutines await in the simulator.

A `Wait` starts an action in the simulated world, whose completion callback resumes the coroutine.
"""

from collections.abc import Callable, Generator
from functools import partial
from typing import Any

from swimnomad.errors import OperationError
from swimnomad.nomad.server_core.calls import Consensus

Wake = Callable[[Any], None]


class Wait:
    """An awaitable that takes simulated time; `begin` receives the completion callback."""

    def __init__(self, begin: Callable[[Wake], object]) -> None:
        self.begin = begin

    def __await__(self) -> Generator[Wait, Any, Any]:
        """Return the outcome, or raise it if it is an `OperationError`."""
        outcome = yield self
        if isinstance(outcome, OperationError):
            raise outcome
        return outcome


class SimConsensus(Consensus):
    """The async Raft API of a simulated server."""

    async def _ask(self, begin: Callable[[float, Wake], None], deadline: float) -> object:
        return await Wait(partial(begin, deadline - self.clock.now))

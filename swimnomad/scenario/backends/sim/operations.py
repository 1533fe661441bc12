"""Sends commands to simulated nodes, and waits in virtual time for their outcomes."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from swimnomad.base.names import OPERATION_TIMEOUT, Operation
from swimnomad.base.values import Value
from swimnomad.errors import OperationError
from swimnomad.protocol.serf.events import Outcome
from swimnomad.protocol.swim.effects import Event
from swimnomad.scenario.backends.shared.virtual_tasks import VirtualAlarm
from swimnomad.sim.cluster import SimCluster

MakeCommand = Callable[[Operation], Value]
"""Returns a command for a core, with the given operation number."""


async def run_until(time: float, condition: Callable[[], bool] | None = None) -> None:
    """Wait until `time`, or until `condition` becomes false."""
    if condition is None or condition():
        await VirtualAlarm().wait(time, condition)


class Operations:
    """The operations on one cluster. Their timeout is multiplied by `scale`."""

    def __init__(self, cluster: SimCluster, scale: float) -> None:
        self._cluster, self._scale = cluster, scale

    async def finish(self, names: Sequence[str], make: MakeCommand, word: str) -> list[Event]:
        """Send the same command to some nodes, and return their outcomes."""
        return await self.finish_each(dict.fromkeys(names, make), word)

    async def finish_each(self, commands: Mapping[str, MakeCommand], word: str) -> list[Event]:
        """Send each node its command, and return the outcomes in the same order.

        Raises:
            OperationError: A command failed or timed out. The message calls it `word`.
        """
        cluster = self._cluster
        operations = {name: cluster.command(name, make) for name, make in commands.items()}
        outcomes: list[Event] = []
        limit = cluster.world.now + OPERATION_TIMEOUT * self._scale
        for name, operation in operations.items():
            await run_until(limit, partial(self._is_pending, operation))
            outcome = cluster.outcome(operation)
            if outcome is None:
                raise _timeout(word, name)
            if isinstance(outcome, Outcome) and outcome.error:
                text = f"{word} at {name}: {outcome.error}"
                raise OperationError(text, may_have_happened=outcome.may_have_happened)
            outcomes.append(outcome)
        return outcomes

    async def leave(self, names: Sequence[str], deadline: float) -> None:
        """Make nodes leave, and wait until all have left, but not beyond `deadline`."""
        left: dict[str, None] = {}
        for name in names:
            self._cluster.leave(name, partial(left.setdefault, name))
        limit = self._cluster.world.now + OPERATION_TIMEOUT * max(self._scale, 1.0)
        await run_until(min(limit, deadline), lambda: len(left) < len(names))
        for name in names if limit < deadline else ():
            if name not in left:
                raise _timeout("leave", name)

    def _is_pending(self, operation: Operation) -> bool:
        return self._cluster.outcome(operation) is None


def _timeout(word: str, name: str) -> OperationError:
    text = f"{word} at {name} timed out after {OPERATION_TIMEOUT:g} s"
    return OperationError(text, may_have_happened=True)

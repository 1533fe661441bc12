"""Joining a pool through sequential push/pulls with a list of addresses.

Every target is tried, even after one succeeds. The targets may be in different parts of a split
pool, and one exchange with each part reunites it.

Source: memberlist v0.5.1, memberlist.go, Join.
"""

from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import Join, JoinTarget
from swimnomad.protocol.swim.pushpull import Exchanger
from swimnomad.protocol.swim.remarks import JoinAttempted, JoinAttemptFailed

SHUT_DOWN = "this node is shut down"


class Joins:
    """Runs join operations."""

    def __init__(self, context: SwimContext, exchanger: Exchanger) -> None:
        self._context = context
        self.exchanger = exchanger

    def start(self, join: Join) -> None:
        """Try the targets of a join in order; `JoinFinished` reports the outcome."""
        self._try_next(join, 0, [])

    def _try_next(self, join: Join, place: int, failures: list[tuple[JoinTarget, str]]) -> None:
        if self._context.is_stopped:
            failures += [(target, SHUT_DOWN) for target in join.targets[place:]]
            place = len(join.targets)
        if place == len(join.targets):
            joined = place - len(failures)
            self._context.emit(JoinFinished(join.operation, joined, tuple(failures)))
            return
        target = join.targets[place]
        self._context.remark(JoinAttempted(join.operation, target))

        def on_done(problem: str) -> None:
            if problem:
                failures.append((target, problem))
                self._context.remark(JoinAttemptFailed(target, problem))
            self._try_next(join, place + 1, failures)

        self.exchanger.exchange(target.address, True, on_done)

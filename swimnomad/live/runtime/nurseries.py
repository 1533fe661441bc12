"""Ways to run tasks in a nursery whose exceptions are not wrapped in groups."""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager

import trio

from swimnomad.errors import OperationError
from swimnomad.live.runtime.interrupts import interrupts_deferred


@asynccontextmanager
async def plain_nursery() -> AsyncIterator[trio.Nursery]:
    """Open a nursery that raises a single exception unwrapped instead of in a group.

    A context manager's nursery is an implementation detail: `except UsageError` around it must
    still work. Ctrl-C is raised alone, even if the tasks that it interrupted failed too.
    """
    try:
        async with trio.open_nursery() as nursery:
            yield nursery
    except BaseExceptionGroup as group:
        if group.subgroup(KeyboardInterrupt) is not None:
            raise KeyboardInterrupt from group
        lone: BaseException = group
        while isinstance(lone, BaseExceptionGroup) and len(lone.exceptions) == 1:
            lone = lone.exceptions[0]
        if lone is group:
            raise
        raise lone from None


async def run_for_each[Item](
    work: Callable[[Item], Awaitable[object]], items: Iterable[Item]
) -> None:
    """Do the work for all items concurrently, and then raise the first `OperationError`."""
    errors: list[OperationError] = []

    async def attempt(item: Item) -> None:
        try:
            await work(item)
        except OperationError as error:
            errors.append(error)

    async with plain_nursery() as nursery:
        for item in items:
            nursery.start_soon(attempt, item)
    if errors:
        raise errors[0]


async def run_shielded[T](work: Callable[[], Awaitable[T]]) -> T:
    """Run `work` to completion, even if the caller is cancelled or Ctrl-C is pressed.

    Ctrl-C interrupts only the main task, so the work runs in a separate task.
    """
    results: list[T] = []

    async def keep_result() -> None:
        with trio.CancelScope(shield=True):
            results.append(await work())

    async with plain_nursery() as nursery:
        nursery.start_soon(keep_result)
    return results[0]


def run_interruptible[T](work: Callable[[], Awaitable[T]]) -> T:
    """Like `trio.run`, but Ctrl-C cancels the work, and is raised after the event loop has ended.

    Unlike a `KeyboardInterrupt`, cancellation respects the shields around a clean-up. Besides, a
    signal handler that raises inside trio's own code causes a `TrioInternalError`.
    """
    interrupts: list[bool] = []

    async def main() -> T:
        with trio.CancelScope() as scope, cancelled_by_interrupt(scope):
            if not interrupts:
                return await work()
        raise KeyboardInterrupt

    with interrupts_deferred(lambda: interrupts.append(True)):
        return trio.run(main)


@contextmanager
def cancelled_by_interrupt(scope: trio.CancelScope) -> Iterator[None]:
    """Cancel a scope on SIGINT, and deliver the signal after the block."""
    token = trio.lowlevel.current_trio_token()
    with interrupts_deferred(lambda: token.run_sync_soon(scope.cancel, idempotent=True)):
        yield

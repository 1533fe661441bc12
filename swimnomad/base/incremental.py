"""Computations that can be suspended, so that they do not block an agent's event loop.

An incremental computation is a generator that yields after each small step and returns its result.
It does no I/O and reads no clock: `timeslices.run_sliced` decides when to suspend it. The state may
change at any `yield`, so take a snapshot of what you need in the first step.
"""

import heapq
from collections.abc import Callable, Generator, Iterable, Sequence
from itertools import chain, pairwise
from typing import Final

type Incremental[T] = Generator[None, None, T]

_SORT_RUN: Final = 1024
"""Number of items that are sorted in one step."""


def run_now[T](work: Incremental[T]) -> T:
    """Run a computation without pauses, for callers that are not on an event loop."""
    try:
        while True:
            next(work)
    except StopIteration as stop:
        result: T = stop.value
        return result


def one_step[T](call: Callable[[], T]) -> Incremental[T]:
    """Wrap an atomic call as a single step, so that other tasks can run between such calls."""
    yield from ()
    return call()


def collect[T, U](
    items: Iterable[T], convert: Callable[[T], U | None]
) -> Incremental[tuple[U, ...]]:
    """Convert one item per step, and omit those for which `convert` returns None."""
    results = []
    for item in items:
        if (result := convert(item)) is not None:
            results.append(result)
        yield
    return tuple(results)


def sort[T](items: Sequence[T], key: Callable[[T], str]) -> Incremental[list[T]]:
    """Sort incrementally, with the same result as `sorted`."""
    runs = []
    for start in range(0, len(items), _SORT_RUN):
        runs.append(sorted(items[start : start + _SORT_RUN], key=key))
        yield
    is_ordered = all(key(first[-1]) <= key(second[0]) for first, second in pairwise(runs))
    merged = []
    for item in chain(*runs) if is_ordered else heapq.merge(*runs, key=key):
        merged.append(item)
        yield
    return merged

"""Garbage collector tuning for simulations."""

import gc
import threading
from collections.abc import Iterator
from contextlib import contextmanager

NEW_OBJECTS = 20_000
"""Net allocations that trigger a young-generation collection; Python's default is 700."""
OLDER_ROUNDS = 100
"""Generation 0 collections per generation 1 collection; Python's default is 10."""
POSTPONED_MAX = 1_000_000
"""Net allocations that trigger a collection although collections are postponed."""
BACKLOG_MAX = 100_000
"""Number of objects that have skipped their collections from which `collect_backlog` acts."""
UNCOLLECTED_BYTES_MAX = 1 << 28
"""Size of the arrays of finished runs from which `release_arrays` acts."""


class _State(threading.local):
    blocks = 0
    """Number of enclosing `collected_rarely` blocks."""
    is_postponing = False
    """Whether collections are postponed until the outermost one ends."""
    backlog = 0
    uncollected_bytes = 0


_state = _State()


@contextmanager
def collected_rarely() -> Iterator[None]:
    """Collect garbage less often: a simulation creates many objects but few cycles."""
    before = gc.get_threshold()
    if 0 < before[0] < NEW_OBJECTS:  # 0 means the collector is disabled
        gc.set_threshold(NEW_OBJECTS, OLDER_ROUNDS, before[2])
    _state.blocks += 1
    try:
        yield
    finally:
        _state.blocks -= 1
        if not _state.blocks and _state.is_postponing:
            _state.is_postponing = False
            _state.backlog += gc.get_count()[0]
            # This moves everything to the oldest generation, which the caller's code rarely visits.
            gc.freeze()
            gc.unfreeze()
        if not _state.is_postponing:
            gc.set_threshold(*before)


def collect_in_short_pauses() -> None:
    """Like `collected_rarely`, for the rest of a process that must respond in real time.

    Full collections are as rare, but generation 1 stays small.
    """
    gc.set_threshold(NEW_OBJECTS, 2, 5 * OLDER_ROUNDS)


def postpone_collections() -> bool:
    """Stop automatic collections until the outermost `collected_rarely` block ends.

    They run an application's finalizers, at moments that would depend on unrelated allocations.

    Returns:
        False if there is no such block.
    """
    if _state.is_postponing:
        return True
    if not _state.blocks:
        return False
    _state.is_postponing = True
    if gc.get_threshold()[0]:
        gc.set_threshold(POSTPONED_MAX)
    return True


def collect_backlog() -> None:
    """Run a full collection if many objects have skipped theirs."""
    if _state.backlog + gc.get_count()[0] > BACKLOG_MAX:
        _state.backlog = 0
        gc.collect()


def release_arrays(size: int) -> None:
    """Note that arrays of this many bytes have become garbage, and free them once that pays.

    The collector counts objects, not bytes, so they would pile up. But a full collection takes as
    long as a small run on the model.
    """
    _state.uncollected_bytes += size
    if _state.uncollected_bytes > UNCOLLECTED_BYTES_MAX:
        _state.uncollected_bytes = 0
        gc.collect()

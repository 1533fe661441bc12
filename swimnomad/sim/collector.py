"""Garbage collector tuning for simulations."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

NEW_OBJECTS = 20_000
"""Net allocations that trigger a young-generation collection; Python's default is 700."""
OLDER_ROUNDS = 100
"""Generation 0 collections per generation 1 collection; Python's default is 10."""


@contextmanager
def collected_rarely() -> Iterator[None]:
    """Collect garbage less often: a simulation creates many objects but few cycles."""
    before = gc.get_threshold()
    if 0 < before[0] < NEW_OBJECTS:  # 0 means the collector is disabled
        gc.set_threshold(NEW_OBJECTS, OLDER_ROUNDS, before[2])
    try:
        yield
    finally:
        gc.set_threshold(*before)

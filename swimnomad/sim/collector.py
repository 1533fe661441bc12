"""Python's garbage collector during a simulation."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

NEW_OBJECTS = 20_000
"""Objects made and kept until the collector looks at them; Python's default is 700."""
OLDER_ROUNDS = 100
"""Such rounds until it looks at the survivors again; Python's default is 10."""


@contextmanager
def collected_rarely() -> Iterator[None]:
    """Let the collector run less often: a world has many objects and makes hardly any cycles."""
    before = gc.get_threshold()
    if 0 < before[0] < NEW_OBJECTS:  # 0: it is off
        gc.set_threshold(NEW_OBJECTS, OLDER_ROUNDS, before[2])
    try:
        yield
    finally:
        gc.set_threshold(*before)

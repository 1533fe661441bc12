"""`random`, `os.urandom` and `uuid` from the seed. `secrets` uses `os.urandom`."""

from __future__ import annotations

import os
import random
import sys
import time
import traceback
from collections.abc import Iterator
from functools import partial
from itertools import count
from uuid import UUID
from weakref import WeakKeyDictionary

from swimnomad.sim.app.hooks.redirect import Simulated, original
from swimnomad.sim.app.running import Process

_GREGORIAN_TICKS = 0x01B21DD213814000
"""Intervals of 100 ns from 1582 to 1970. The layouts of UUIDs are in RFC 9562, section 5."""
_uuid_counters = WeakKeyDictionary[Process, Iterator[int]]()


def _urandom(process: Process, size: int, flags: int = 0) -> bytes:
    for frame, _ in traceback.walk_stack(sys._getframe()):
        # These keep their values beyond the run, and would sample only in the first of several.
        if frame.f_code.co_name == "<module>" or frame.f_globals.get("__name__") == "tempfile":
            return bytes(original(os.urandom)(size))
    return process.entropy.randbytes(size)


def _seed(process: Process, generator: random.Random, a: object = None, version: int = 2) -> None:
    original(random.Random.seed)(generator, _urandom(process, 32) if a is None else a, version)


def _sample(name: str, process: Process, /, *arguments: object, **options: object) -> object:
    return getattr(process.random, name)(*arguments, **options)


def _time_uuid(
    version: int, process: Process, node: int | None = None, clock_seq: int | None = None
) -> UUID:
    """Return a UUID with a timestamp. The standard functions never go back from the real time."""
    number = next(_uuid_counters.setdefault(process, count()))
    ticks = time.time_ns() // 100 + _GREGORIAN_TICKS + number
    node = process.entropy.getrandbits(48) if node is None else node
    clock_seq = process.entropy.getrandbits(14) if clock_seq is None else clock_seq
    if version == 1:
        high, low = (ticks & 0xFFFFFFFF) << 16 | (ticks >> 32) & 0xFFFF, ticks >> 48
    elif version == 6:
        high, low = divmod(ticks, 1 << 12)
    else:
        high = time.time_ns() // 10**6
        low, clock_seq = divmod(number, 1 << 14)
    first_half = high << 16 | version << 12 | low & 0xFFF
    return UUID(int=first_half << 64 | 1 << 63 | (clock_seq & 0x3FFF) << 48 | node)


FUNCTIONS: dict[str, Simulated] = {
    "os:urandom": _urandom,
    "os:getrandom": _urandom,
    **{f"random:{name}": partial(_sample, name) for name in random.__all__ if name.islower()},
    **{f"uuid:uuid{version}": partial(_time_uuid, version) for version in (1, 6, 7)},
}
METHODS: list[tuple[type, str, Simulated]] = [(random.Random, "seed", _seed)]

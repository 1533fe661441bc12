"""`random`, `os.urandom` and `uuid` from the seed. `secrets` uses `os.urandom`."""

import os
import random
import sys
import time
import traceback
from functools import partial
from types import FrameType
from uuid import UUID

from swimnomad.features.apps.sim.hooks.redirect import Simulated, original
from swimnomad.features.apps.sim.installation import is_installed
from swimnomad.features.apps.sim.process import Process

_GREGORIAN_TICKS = 0x01B21DD213814000
"""Intervals of 100 ns from 1582 to 1970. The layouts of UUIDs are in RFC 9562, section 5."""
_LOCAL_KEYS = ("opentelemetry.context", "rich.style")
"""Modules that make random keys during imports, which never leave the process.

All nodes get the same keys. Otherwise no template could import FastAPI or httpx.
"""


def _urandom(process: Process, size: int, flags: int = 0) -> bytes:
    for frame, _ in traceback.walk_stack(sys._getframe()):
        module = frame.f_globals.get("__name__")
        # These keep their values beyond the run, and would sample only in the first of several.
        if module == "tempfile" or (frame.f_code.co_name == "<module>" and not process.is_isolated):
            return bytes(original(os, "urandom")(size))
        if module in _LOCAL_KEYS and (generator := _generator_of_statement(frame)):
            return generator.randbytes(size)
    process.observations += 1
    return process.entropy.randbytes(size)


def _generator_of_statement(caller: FrameType) -> random.Random | None:
    """Return a generator for the top-level statement of a package that leads to a call, if any."""
    for frame, line in traceback.walk_stack(caller):
        if frame.f_code.co_name == "<module>":
            is_package = is_installed(frame.f_code.co_filename) and frame.f_globals.get("__spec__")
            return random.Random(f"{frame.f_globals['__name__']}:{line}") if is_package else None
    return None


def _seed(process: Process, generator: random.Random, a: object = None, version: int = 2) -> None:
    original(random.Random, "seed")(generator, _urandom(process, 32) if a is None else a, version)


def _sample(name: str, process: Process, /, *arguments: object, **options: object) -> object:
    caller = sys._getframe(2)
    is_local = caller.f_globals.get("__name__") in _LOCAL_KEYS
    if not (generator := is_local and _generator_of_statement(caller)):
        generator = process.random
        process.observations += 1
    return getattr(generator, name)(*arguments, **options)


def _time_uuid(
    version: int, process: Process, node: int | None = None, clock_seq: int | None = None
) -> UUID:
    """Return a UUID with the simulated time. The standard functions refuse an earlier time."""
    number = next(process.numbers)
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

"""Compiles the model's loops with Numba, or runs them as they are.

The machine code is cached in the user's cache directory, so the installation can be read-only.
Numba notices only changes in the file of the outermost function, so the name of the directory is a
hash of all the source that the code depends on.
"""

from __future__ import annotations

import hashlib
import os
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path

from swimnomad.base.cache_directory import cache_directory
from swimnomad.sim.model.loops import dispatch
from swimnomad.sim.model.loops.structs import LOOPS
from swimnomad.sim.model_limits import is_compiler_disabled

Compiled = Callable[[int, float], bool]
"""`dispatch.advance`, with the address of the `Pool`."""


def compiled_loops() -> Compiled | None:
    """Return the compiled main loop, or None if the loops have to run uncompiled."""
    return None if is_compiler_disabled() else _compile()


@cache
def _compile() -> Compiled | None:
    try:
        import numba
    except ImportError as error:
        _say(
            f"warning: the model runs uncompiled, because Numba cannot be imported ({error}). The"
            " results are the same, but take hundreds of times longer; run `pip install numba`"
        )
        return None
    with _locked_directory() as directory:
        if directory is None or not any(directory.rglob("*.nbc")):
            later = "later runs use a cache" if directory else "no cache directory is writable"
            _say(f"compiling the model, which takes up to a minute; {later}")
        usual, numba.config.CACHE_DIR = numba.config.CACHE_DIR, str(directory or "")
        try:
            return _main_loop(is_cached=directory is not None)
        finally:
            numba.config.CACHE_DIR = usual


def _main_loop(*, is_cached: bool) -> Compiled:
    from numba import njit

    from swimnomad.sim.model.loops import entry

    compiled: Compiled = njit("boolean(int64, float64)", cache=is_cached)(entry.advance_at)
    return compiled


@contextmanager
def _locked_directory() -> Iterator[Path | None]:
    """Yield the cache directory, or None if there is none. Parallel runs wait for the first."""
    directory = Path(os.environ.get("NUMBA_CACHE_DIR") or cache_directory()) / "model" / _digest()
    try:
        directory.mkdir(parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=directory).close()
        lock = (directory / "lock").open("w")
    except OSError:
        yield None
        return
    with lock:
        if sys.platform != "win32":
            import fcntl

            fcntl.flock(lock, fcntl.LOCK_EX)
        yield directory


def _digest() -> str:
    """Return a hash of the loops' source, their constants and the versions that compile them."""
    import numba

    directory = Path(dispatch.__file__).parent
    digest = hashlib.sha256(f"{sys.version} {numba.__version__} {directory}".encode())
    for path in sorted(directory.glob("*.py")):
        digest.update(path.read_bytes())
    for function in LOOPS:  # A constant may be imported from the core.
        constants = (function.__globals__.get(name) for name in function.__code__.co_names)
        digest.update(repr([one for one in constants if isinstance(one, int | float)]).encode())
    return digest.hexdigest()[:16]


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)

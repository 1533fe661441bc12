"""Compiles the model's loops with Numba, or runs them as they are.

The machine code is cached in the user's cache directory, so the installation can be read-only.
Numba notices only changes in the file of the outermost function, so the cache's name is a hash of
all the source that the code depends on.

Numba trusts its cache files, and crashes on damaged ones. It also needs to write where it reads.
The cache is therefore a ZIP archive, whose checksums are verified while it is unpacked into a
temporary directory.
"""

import hashlib
import os
import shutil
import sys
import tempfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache
from operator import attrgetter
from pathlib import Path
lazy import fcntl

lazy import numba

from swimnomad.base.cache_directory import cache_directory
from swimnomad.sim.model.loops import dispatch
from swimnomad.sim.model.loops.structs import LOOPS
from swimnomad.sim.model_limits import is_compiler_disabled
lazy from swimnomad.sim.model.loops import entry

Compiled = Callable[[int, float], bool]
"""`dispatch.advance`, with the address of the `Pool`."""


def compiled_loops() -> Compiled | None:
    """Return the compiled main loop, or None if the loops have to run uncompiled."""
    return None if is_compiler_disabled() else _compile()


@cache
def _compile() -> Compiled | None:
    try:
        import numba
    except Exception as error:
        problem = " ".join(str(error).split())
        is_missing = isinstance(error, ImportError)
        remedy = (
            "run `pip install numba`" if is_missing else "check .numba_config.yaml, if it exists"
        )
        _say(
            f"warning: the model runs uncompiled, because Numba cannot be imported ({problem}). The"
            f" results are the same, but take hundreds of times longer; {remedy}"
        )
        return None
    if numba.config.DISABLE_JIT:  # A program can also set this itself.
        return None
    directory = Path(os.environ.get("NUMBA_CACHE_DIR") or cache_directory()) / "model"
    archive = directory / f"{_digest()}.zip"
    with _locked(archive) as is_writable, _unpacked(archive) as files:
        if files is None or not any(files.iterdir()):
            is_cached = is_writable and files is not None
            later = "later runs use a cache" if is_cached else "no cache directory is writable"
            _say(f"compiling the model, which takes up to a minute; {later}")
        compiled, is_new = _main_loop(files)
        if is_new and files is not None:
            _pack(files, archive)
        return compiled


def _main_loop(files: Path | None) -> tuple[Compiled, bool]:
    """Return the main loop, and whether Numba had to compile it."""
    usual, numba.config.CACHE_DIR = numba.config.CACHE_DIR, str(files or "")
    try:
        loop = numba.njit(cache=files is not None)(entry.advance_at)
        with suppress(OSError):  # Numba keeps the code before it tries to save it.
            loop.compile("boolean(int64, float64)")
    finally:
        numba.config.CACHE_DIR = usual
    loop.disable_compile()
    return loop, bool(loop.stats.cache_misses)


@contextmanager
def _locked(archive: Path) -> Iterator[bool]:
    """Make parallel runs wait for the first, if possible. Yield whether the cache is writable."""
    with ExitStack() as stack:
        lock = None
        with suppress(OSError):
            archive.parent.mkdir(parents=True, exist_ok=True)
            lock = stack.enter_context(archive.with_suffix(".lock").open("w"))
            if sys.platform != "win32":
                fcntl.flock(lock, fcntl.LOCK_EX)
        yield lock is not None


@contextmanager
def _unpacked(archive: Path) -> Iterator[Path | None]:
    """Yield a directory with the cache's files, which is empty unless all of them are intact."""
    try:
        temporary = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
    except OSError:
        yield None
        return
    with temporary as name:
        try:
            with zipfile.ZipFile(archive) as packed:
                packed.extractall(name)
        except OSError, EOFError, ValueError, RuntimeError, zipfile.BadZipFile, zlib.error:
            for child in Path(name).iterdir():
                shutil.rmtree(child)
        yield Path(name)


def _pack(files: Path, archive: Path) -> None:
    """Replace the cache if that is possible. A run does not need it."""
    draft = archive.with_suffix(f".{os.getpid()}")
    with suppress(OSError):
        try:
            if any(files.rglob("*.nbc")):
                with zipfile.ZipFile(draft, "w") as packed:
                    for path in files.rglob("*.nb[ci]"):
                        packed.write(path, path.relative_to(files))
                draft.replace(archive)
        finally:
            draft.unlink(missing_ok=True)


def _digest() -> str:
    """Return a hash of the loops' source, their constants and the versions that compile them."""
    directory = Path(dispatch.__file__).parent
    digest = hashlib.sha256(f"{sys.version} {numba.__version__} {directory}".encode())
    for path in sorted(directory.glob("*.py")):
        digest.update(path.read_bytes())
    # A constant may be imported from the core. The order of `LOOPS` is that of the imports.
    for function in sorted(LOOPS, key=attrgetter("__module__", "__name__")):
        constants = (function.__globals__.get(name) for name in function.__code__.co_names)
        digest.update(repr([one for one in constants if isinstance(one, int | float)]).encode())
    return digest.hexdigest()[:16]


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)

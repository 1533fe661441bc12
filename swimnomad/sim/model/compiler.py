"""Compiles the model's loops with Numba, or runs them as they are.

Importing Numba and loading its own cache takes longer than a small run. The loops are therefore
cached as one object file, which llvmlite links without Numba. The file is in the user's cache
directory, so the installation can be read-only. Its name is a hash of all that the code depends on,
and it starts with a checksum, because damaged machine code would crash the process.
"""

import ctypes
import hashlib
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache
from operator import attrgetter
from pathlib import Path
from typing import NamedTuple
lazy import fcntl

lazy import llvmlite.binding as llvm

from swimnomad.base.cache_directory import cache_directory
from swimnomad.sim.model.loops import dispatch
from swimnomad.sim.model.loops.structs import LOOPS
from swimnomad.sim.model_limits import is_compiler_disabled
lazy from swimnomad.sim.model.loops import entry

Compiled = Callable[[int, float], bool]
"""`dispatch.advance`, with the address of the `Pool`."""

_Pointer = ctypes.c_void_p
_Function = ctypes.CFUNCTYPE(ctypes.c_int, _Pointer, _Pointer, ctypes.c_int64, ctypes.c_double)
"""Numba's calling convention. The pointers receive the result and the details of an exception."""


class MachineCode(NamedTuple):
    """An object file, and the symbol of its main loop."""

    symbol: bytes
    data: bytes


def compiled_loops() -> Compiled | None:
    """Return the compiled main loop, or None if the loops have to run uncompiled."""
    return None if is_compiler_disabled() else _load()


@cache
def _load() -> Compiled | None:
    directory = Path(os.environ.get("NUMBA_CACHE_DIR") or cache_directory()) / "model"
    if not _can_import("llvmlite.binding"):
        return None
    path = directory / f"{_digest()}.code"
    with _locked(path) as is_writable:
        if (code := _read(path)) is None:
            if not _can_import("numba"):
                return None
            later = "later runs use a cache" if is_writable else "no cache directory is writable"
            _say(f"compiling the model, which takes up to a minute; {later}")
            code = MachineCode(*entry.compile_loops())
            _write(path, code)
    return _LinkedLoops(code)


def _can_import(module: str) -> bool:
    """Import a part of the compiler, or warn that the model will be slow."""
    try:
        __import__(module)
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
        return False
    return True


class _LinkedLoops:
    """The main loop in executable memory, which lasts as long as this object."""

    def __init__(self, code: MachineCode) -> None:
        llvm.initialize_native_target()
        llvm.initialize_native_asmprinter()
        machine = llvm.Target.from_default_triple().create_target_machine(jit=True)
        self._engine = llvm.create_mcjit_compiler(llvm.parse_assembly(""), machine)
        self._engine.add_object_file(llvm.ObjectFileRef.from_data(code.data))
        self._engine.finalize_object()
        self._function = _Function(self._engine.get_function_address(code.symbol.decode()))

    def __call__(self, address: int, until: float) -> bool:
        result, exception = ctypes.c_bool(), _Pointer()
        status = self._function(ctypes.byref(result), ctypes.byref(exception), address, until)
        assert not status, "the compiled loops have raised an exception"
        return result.value


@contextmanager
def _locked(path: Path) -> Iterator[bool]:
    """Make parallel runs wait for the first, if possible. Yield whether the cache is writable."""
    with ExitStack() as stack:
        lock = None
        with suppress(OSError):
            path.parent.mkdir(parents=True, exist_ok=True)
            lock = stack.enter_context(path.with_suffix(".lock").open("w"))
            if sys.platform != "win32":
                fcntl.flock(lock, fcntl.LOCK_EX)
        yield lock is not None


def _read(path: Path) -> MachineCode | None:
    """Return the cached code, unless it is missing or damaged."""
    try:
        checksum, _, content = path.read_bytes().partition(b"\n")
    except OSError:
        return None
    return MachineCode(*content.split(b"\n", 1)) if checksum == _checksum(content) else None


def _write(path: Path, code: MachineCode) -> None:
    """Replace the cache if that is possible. A run does not need it."""
    draft, content = path.with_suffix(f".{os.getpid()}"), b"\n".join(code)
    with suppress(OSError):
        try:
            draft.write_bytes(_checksum(content) + b"\n" + content)
            draft.replace(path)
        finally:
            draft.unlink(missing_ok=True)


def _checksum(content: bytes) -> bytes:
    return hashlib.sha256(content).hexdigest().encode()


def _digest() -> str:
    """Return a hash of the loops' source, their constants, the linker's version and the CPU."""
    cpu = llvm.get_process_triple(), llvm.get_host_cpu_name(), llvm.get_host_cpu_features()
    digest = hashlib.sha256(repr((llvm.llvm_version_info, cpu)).encode())
    for path in sorted(Path(dispatch.__file__).parent.glob("*.py")):
        digest.update(path.read_bytes())
    # A constant may be imported from the core. The order of `LOOPS` is that of the imports.
    for function in sorted(LOOPS, key=attrgetter("__module__", "__name__")):
        constants = (function.__globals__.get(name) for name in function.__code__.co_names)
        digest.update(repr([one for one in constants if isinstance(one, int | float)]).encode())
    return digest.hexdigest()[:16]


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)

"""Heap profiles based on `tracemalloc`.

Tracing slows the process considerably, so it runs only while a profile is being taken, unless the
process was started with it enabled: `PYTHONTRACEMALLOC=16 swimnomad agent …`.
"""

import ast
import sys
import tracemalloc
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from swimnomad.nomad.telemetry.pprof import CodeFrame, Samples, Stack

DEPTH = 16
"""Stack frames recorded per allocation."""
STACKS_MAX = 2_000
"""Number of largest stacks reported separately; the rest are merged into one."""

_ELSEWHERE: Stack = (CodeFrame("(elsewhere)"),)


class Allocations:
    """A context manager that traces memory allocations.

    `is_new` is true if tracing started only for profiling, so earlier allocations are unknown.
    """

    _users = 0
    _is_ours = False

    def __enter__(self) -> Allocations:
        """Start tracing, unless it is already running."""
        self.is_new = Allocations._is_ours or not tracemalloc.is_tracing()
        if not tracemalloc.is_tracing():
            tracemalloc.start(DEPTH)
            Allocations._is_ours = True
        Allocations._users += 1
        return self

    def __exit__(self, *exception: object) -> None:
        """Stop tracing, unless another profile still needs it."""
        Allocations._users -= 1
        if Allocations._is_ours and not Allocations._users:
            tracemalloc.stop()
            Allocations._is_ours = False


def samples_of(snapshot: tracemalloc.Snapshot) -> Samples:
    """Return object and byte counts grouped by allocating stack.

    This parses source files, which is many times slower while tracing is on. Take the snapshot and
    stop tracing before calling it.
    """
    found = snapshot.statistics("traceback")  # most bytes first
    loaded = dict(sys.modules)  # a copy: other threads may import meanwhile
    modules = {getattr(module, "__file__", None): name for name, module in loaded.items()}
    stacks: dict[Stack, tuple[int, int]] = {}
    for place, entry in enumerate(found):
        stack = _ELSEWHERE
        if place < STACKS_MAX:
            stack = tuple(
                frame_at(at.filename, at.lineno, modules.get(at.filename, ""))
                for at in reversed(entry.traceback)
            )
        count, size = stacks.get(stack, (0, 0))
        stacks[stack] = (count + entry.count, size + entry.size)
    return Samples(
        kinds=(("inuse_objects", "count"), ("inuse_space", "bytes")),
        stacks=stacks,
        period_kind=("space", "bytes"),
    )


class _Function(NamedTuple):
    first_line: int
    last_line: int
    name: str


def frame_at(file: str, line: int, module: str) -> CodeFrame:
    """Return the frame for a source line, named after its enclosing function if any."""
    module = module or Path(file).stem
    inside = [found for found in _functions(file) if found.first_line <= line <= found.last_line]
    if not inside:
        return CodeFrame(module, file, line)
    innermost = max(inside, key=lambda found: found.first_line)
    return CodeFrame(f"{module}.{innermost.name}", file, line, innermost.first_line)


@lru_cache(maxsize=1024)
def _functions(file: str) -> tuple[_Function, ...]:
    """Return the functions defined in a source file."""
    try:
        tree = ast.parse(Path(file).read_bytes())
    except OSError, SyntaxError, ValueError:  # generated code, as in dataclasses
        return ()
    found: list[_Function] = []

    def visit(node: ast.AST, prefix: str) -> None:
        for child in ast.iter_child_nodes(node):
            name = prefix
            if isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
                name = f"{prefix}{child.name}."
                if not isinstance(child, ast.ClassDef):
                    last = child.end_lineno or child.lineno
                    found.append(_Function(child.lineno, last, name[:-1]))
            visit(child, name)

    visit(tree, "")
    return tuple(found)

"""References to a user's policies, checks, steps and figures, and the permission to load them.

A reference is a plain value that carries the source of its file. So the same code is part of a
scenario's cache key, and reaches worker processes, Dask and containers without a shared file
system. Holding a reference runs nothing; `modules.py` does.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

import msgspec

from swimnomad.base.values import Value
from swimnomad.errors import UsageError, UserCodeError


class Module(Value, frozen=True):
    """A Python file, or a module that is imported by its name."""

    name: str
    """The name of the file, such as `idea.py`, or the name to import."""
    digest: str
    """The SHA-256 of the file, or of all files in the module's top-level package."""
    path: str = ""
    source: str = ""
    why_local: str = ""
    """Why another process cannot load it; empty if one can."""

    @property
    def is_file(self) -> bool:
        """Whether the module is executed from its `source`."""
        return self.name.endswith(".py")

    def check_portable(self) -> None:
        """Raise `UsageError` unless another process can load the module."""
        if self.why_local:
            raise UsageError(
                f"your code cannot be saved or run in another process: {self.why_local}"
            )

    def __reduce__(self) -> tuple[object, ...]:
        self.check_portable()
        return Module, msgspec.structs.astuple(self)

    def __repr__(self) -> str:
        return f"<Module {self.name} {self.digest[:12]}>"


class Reference(Value, frozen=True):
    """A function or a class, by its name at the top level of a module."""

    module: Module
    name: str


_REMEDY = ContextVar("remedy", default="use run, sweep, explore or lab with --allow-commands")


@contextmanager
def code_permission(*, is_allowed: bool, remedy: str = "") -> Iterator[None]:
    """Say whether the files that are loaded in the block may name modules and commands.

    Outside such a block they may not, so a tool that does not know of them cannot run them.
    `remedy` says how to give the permission.
    """
    with _REMEDY.set("" if is_allowed else remedy or _REMEDY.get() or "run them from a file"):
        yield


def missing_permission() -> str:
    """Return how to give the permission to run a file's code; empty if it has been given."""
    return _REMEDY.get()


@contextmanager
def naming_seed(seed: int) -> Iterator[None]:
    """Add the seed of a run to a `UserCodeError` from the block."""
    try:
        yield
    except UserCodeError as error:
        raise UserCodeError(error.problem, error.traceback, seed) from error.__cause__

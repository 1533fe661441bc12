"""The exception hierarchy, organized by who is at fault.

A peer's error (`MalformedMessage`) never escapes the core; it becomes an event. A caller's error
(`UsageError`) is raised before any state changes. Internal bugs fail an `assert`.
"""

import errno
import os
from functools import partial
from typing import Literal
lazy import re

DISK_FULL = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
"""Error numbers for a full disk, an exceeded quota and a file size limit."""
DropReason = Literal[
    "wrong-key",
    "wrong-label",
    "too-old",
    "rejected-tags",
    "limit",
    "wrong-node",
    "timeout",
    "invalid",
]
"""The reasons for which a node discards a message from a peer."""


class SwimnomadError(Exception):
    """Base class of all exceptions that this package raises deliberately."""


class MalformedMessage(SwimnomadError):
    """Bytes from a peer that do not follow the protocol or exceed a limit."""

    def __init__(self, text: str, category: DropReason = "invalid") -> None:
        super().__init__(text)
        self.category = category


class UsageError(SwimnomadError):
    """A call had invalid arguments or was made in the wrong state. Nothing was changed.

    The message is one sentence that names the problem and what was expected.
    """


class OutOfRange(UsageError):
    """The value of a field is not between `low` and `high`."""

    def __init__(self, field: str, value: float, low: float, high: float) -> None:
        super().__init__(field, value, low, high)
        self.field, self.value, self.low, self.high = field, value, low, high

    def __str__(self) -> str:
        return f"{self.field} must be {self.low:g} to {self.high:g}, got {self.value:g}"


class ConfigError(UsageError):
    """A configuration file, scenario file, flag or environment variable is invalid.

    The message gives the file, line and key where known, and the expected and actual values.
    """


class MalformedDocument(ConfigError):
    """A document cannot be decoded or parsed.

    Attributes:
        location: The document's name, with the line and column where they are known.
        problem: The message without the location.
    """

    def __init__(self, location: str, problem: str) -> None:
        super().__init__(location, problem)
        self.location, self.problem = location, problem

    def __str__(self) -> str:
        return f"{self.location}: {self.problem}"


class KeyringError(UsageError):
    """A key has an invalid length, is not installed, or is the primary and cannot be removed."""


class ClusterRefusal(SwimnomadError):
    """A request that conflicts with the state of a running cluster."""


class OperationError(SwimnomadError):
    """A command to an agent did not succeed.

    Attributes:
        may_have_happened: False if the operation certainly had no effect, True if its outcome
            is unknown.
    """

    def __init__(self, text: str, *, may_have_happened: bool) -> None:
        super().__init__(text)
        self.may_have_happened = may_have_happened

    def __reduce__(self) -> tuple[object, ...]:
        """Support pickling, which by default would omit the keyword-only argument."""
        return partial(type(self), may_have_happened=self.may_have_happened), self.args


class UserCodeError(SwimnomadError):
    """A user's policy, check, step or figure has raised an exception, or misused its interface.

    Attributes:
        problem: What the code did, as a clause.
        traceback: The exception with the user's frames; empty if there was none.
        seed: The random seed of the run; None if the code failed outside a run.
    """

    def __init__(self, problem: str, traceback: str = "", seed: int | None = None) -> None:
        super().__init__(problem, traceback, seed)
        self.problem, self.traceback, self.seed = problem, traceback, seed

    def __str__(self) -> str:
        run = "" if self.seed is None else f"the run with seed {self.seed} has no verdict, because "
        return f"{run}{self.problem}\n{self.traceback}".rstrip()

    def as_last_words(self) -> str:
        """Return the message with which an agent exits, for `in_log`."""
        lines = (f"\n  | {line}" for line in self.traceback.splitlines())
        return f"Stopping, because {self.problem}{''.join(lines)}"

    @classmethod
    def in_log(cls, node: str, log: str) -> UserCodeError | None:
        """Return the error with which a node's agent has exited, if its log has one."""
        found = re.search(r"^==> Stopping, because (.*)((?:\n  \| .*)*)", log, re.MULTILINE)
        return found and cls(f"on {node}, {found[1]}", found[2].replace("\n  | ", "\n").lstrip())


def error_text(error: OSError) -> str:
    """Return an OS error message as Go would print it, for example `connection refused`."""
    return os.strerror(error.errno).lower() if error.errno else str(error)


def check_range(field: str, value: float, low: float, high: float) -> None:
    """Raise `OutOfRange` unless the value of a field is between `low` and `high`."""
    if not low <= value <= high:  # Also rejects NaN.
        raise OutOfRange(field, value, low, high)

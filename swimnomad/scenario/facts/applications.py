"""The exceptions of the user's code that have not failed the run, or not yet."""

from __future__ import annotations

from msgspec.structs import replace

from swimnomad.base.names import Value


class AppError(Value, frozen=True):
    """An exception in the user's code.

    Attributes:
        error: Its type, and the first line of its message.
        origin: Its type, with the application's function and line that raised it.
    """

    node: str
    time_s: float
    error: str
    origin: str
    traceback: str


class CaughtErrors:
    """The logged exceptions and the crashed tasks of all nodes.

    Attributes:
        logged: The number of exceptions that were logged.
        first_logged: The first of them.
        crashed_tasks: The exception of each task that may still be awaited, by node and number.
    """

    def __init__(self) -> None:
        self.logged = 0
        self.first_logged: AppError | None = None
        self.crashed_tasks: dict[tuple[str, int], AppError] = {}

    def add_logged(self, error: AppError | None) -> None:
        """Count an exception. Only the first of each process needs to be described."""
        self.logged += 1
        self.first_logged = self.first_logged or error

    def take_crashed(self, node: str) -> list[AppError]:
        """Remove and return the crashed tasks of a node whose process has ended."""
        return [self.crashed_tasks.pop(key) for key in list(self.crashed_tasks) if key[0] == node]


def never_awaited(error: AppError) -> AppError:
    """Return the exception of a crashed task, with the reason why it fails the run."""
    return replace(error, traceback=f"{error.traceback}\nNothing awaited this task.")

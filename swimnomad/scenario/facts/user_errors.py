"""The exceptions in the user's code that fail a run."""

from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.topic import on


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


class AppFailed(RunEvent, frozen=True):
    """An exception fails the run. `original` is None if it no longer exists."""

    time: float
    error: AppError
    original: BaseException | None = None


class UserErrors:
    """The exceptions of one run."""

    def __init__(self) -> None:
        self.all: dict[AppError, BaseException | None] = {}
        """Each exception, in order, with the original if that still exists."""

    @on(AppFailed)
    def _on_failed(self, event: AppFailed) -> None:
        self.all[event.error] = event.original

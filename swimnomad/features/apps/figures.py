"""The fields of a result that describe the user's own code."""

from collections.abc import Iterator

from swimnomad.scenario.facts.user_errors import AppError
from swimnomad.scenario.results.measures import Figures


class AppFigures(Figures, frozen=True):
    """What the user's code has sent and logged. `Result.app_errors` has what failed the run.

    Attributes:
        logged_errors: The number of exceptions that it only logged; null unless it was simulated.
        first_logged_error: The first of those, if any.
        app_messages: UDP packets and TCP connections from the sockets of the `app` to other nodes,
            which `messages` does not include; null without an `app`, as is `app_bytes`.
    """

    app_messages: int | None = None
    app_bytes: int | None = None
    logged_errors: int | None = None
    first_logged_error: AppError | None = None

    def traceback(self) -> list[str]:
        if first := self.first_logged_error:
            return ["The first exception that was logged:", *first.traceback.splitlines()]
        return []

    def details(self) -> Iterator[str]:
        if self.app_messages:
            yield f"app sent: {self.app_messages} packets and connections, {self.app_bytes} bytes"

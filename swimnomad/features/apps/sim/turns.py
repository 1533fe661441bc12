"""What the simulator and a process exchange, besides the messages of sockets."""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from swimnomad.base.names import Stream
from swimnomad.base.values import Value
from swimnomad.features.apps.sim.net.messages import SocketInput
from swimnomad.features.apps.sim.tracebacks import ErrorText
from swimnomad.protocol.swim.effects import Event

AWAIT_SECONDS = 30.0
"""Time within which a task that has raised an exception must be awaited."""


class Wakeup(Value, frozen=True):
    """Everything that has reached a process since its last turn."""

    now: float
    """The time on its host's clock."""
    inputs: Sequence[SocketInput]
    events: Sequence[Event]
    """The events of its member."""
    addresses: Mapping[str, str]
    """The IP address of each node."""
    must_leave: bool


class Log(Value, frozen=True):
    """The effect of a call to `logging` or `print`."""

    level: str
    logger: str
    text: str


class Note(Value, frozen=True):
    """The effect of a call that was not simulated faithfully: a sentence for the result."""

    text: str


class Fail(Value, frozen=True):
    """The effect of an exception that was raised `ago` seconds earlier."""

    error: BaseException
    ago: float = 0.0
    is_fatal: bool = True
    is_new: bool = True
    """False if the exception has already failed the run, before it ended the process."""


class ExceptionLogged(Value, frozen=True):
    """The effect of logging an exception. Only the first one of a process is described."""

    text: ErrorText | None


class TaskCrashed(Value, frozen=True):
    """The effect of an exception that has ended a task, which nothing has awaited yet."""

    number: int
    text: ErrorText


class TaskAwaited(Value, frozen=True):
    """The effect that undoes `TaskCrashed`."""

    number: int


class Exit(Value, frozen=True):
    """The effect of the process having ended. A negative status is the signal that killed it."""

    status: int = 0


@dataclass(slots=True)
class Turn:
    """What a process did without a pause, and when it must run next. Times are its host's."""

    time: float
    end: float
    """The time at which it stopped computing, and at which its effects happen."""
    effects: list[Value] = field(default_factory=list)
    deadline: float = math.inf
    resets: Sequence[Stream] = ()
    """The connections that a kill would reset rather than close."""
    has_hung: bool = False


class NodeProcess(Protocol):
    """One start of a node, as the simulator sees it. It runs only during `take_turn`."""

    on_wake: Callable[[], None]
    """Called when one of its threads becomes ready between two turns."""

    def take_turn(self, wakeup: Wakeup) -> Turn: ...

    def kill(self) -> None:
        """End the process. This may be called again, when a run is replayed."""

    def close(self) -> None:
        """Release what is left of the process at the end of the run."""

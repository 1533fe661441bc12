"""The events of a cluster, whether it is real or simulated.

An observer is a callable that takes one `RunEvent` and ignores the types it does not need. It must
not call back into the run, so a run behaves the same with or without one. `time` is in seconds
since the cluster was ready, or since the recording started.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Literal

from swimnomad.base.values import Value
from swimnomad.protocol.swim.remarks import SuspicionEnded

Life = Literal["absent", "running", "paused", "killed", "left"]
"""State of a node's process; `absent` means that it has not started yet."""


QueueName = Literal["broadcasts", "intents", "events", "updates"]
"""The queue of memberlist's own messages, one of Serf's, or that of another application."""


class RunEvent(Value, frozen=True, gc=False):
    """Base class of the events that an observer receives."""


class LifeChanged(RunEvent, frozen=True):
    """A node's process changed state. The first such event introduces the node.

    `place` is the position of the responsible step in its scenario, if there is one.
    """

    time: float
    node: str
    region: str
    life: Life
    place: str = ""


class IsolationChanged(RunEvent, frozen=True):
    """The complete set of nodes that currently cannot reach a majority of the others."""

    time: float
    nodes: Collection[str]


class StepDone(RunEvent, frozen=True):
    """A step was executed.

    Attributes:
        time: Start time of the step.
        step: ID of the step, or its position in the file.
        word: Keyword of the step in scenario files.
        text: Short human-readable description.
        nodes: The nodes that the step acted on.
        until: Time at which its effect ends, or None if it lasts indefinitely.
    """

    time: float
    step: str
    word: str
    text: str
    nodes: Sequence[str]
    until: float | None


class FaultEnded(RunEvent, frozen=True):
    """The link, process or disk fault that a step injected has ended."""

    time: float
    step: str


class ErrorOccurred(RunEvent, frozen=True):
    """An error on a node, or in the run itself if `node` is None."""

    time: float
    node: str | None
    text: str


class ViewChanged(RunEvent, frozen=True):
    """A node now lists a member as `alive`, `suspect`, `failed`, `left` or `none` (removed).

    The `accuser` of a suspicion is the subject itself if it came from a state exchange.
    """

    time: float
    observer: str
    subject: str
    seen: str
    incarnation: int | None = None
    accuser: str | None = None


class SuspicionResolved(RunEvent, frozen=True):
    """A node stopped suspecting the member `ended.node`.

    `is_close_call` is whether the result counts a close call, or None if there is no result.
    The other fields are the cause of a close call, as in the result.
    """

    time: float
    observer: str
    ended: SuspicionEnded
    is_close_call: bool | None = None
    fault: str | None = None
    fault_node: str | None = None
    fault_start_s: float | None = None
    fault_had_ended: bool = False


class ClaimRefuted(RunEvent, frozen=True):
    """A node refuted a `suspect`, `dead` or outdated `alive` message about itself."""

    time: float
    node: str
    claim: str
    accuser: str
    incarnation: int


class HealthScoreChanged(RunEvent, frozen=True):
    """A node's local health score changed; 0 is healthy."""

    time: float
    node: str
    score: int


class LeadershipChanged(RunEvent, frozen=True):
    """A region elected a new leader, or lost its leader if `node` is None."""

    time: float
    node: str | None
    term: int
    region: str


class TrafficSampled(RunEvent, frozen=True):
    """Messages and bytes that all nodes sent since the previous sample, by message type."""

    time: float
    kinds: Mapping[str, tuple[int, int]]


RunObserver = Callable[[RunEvent], None]


def ignore(_: object) -> None:
    """Discard an event or a status line.

    This is the default observer. Backends skip event collection when this observer is used.
    """


def fan_out(observers: Sequence[RunObserver]) -> RunObserver:
    """Return an observer that passes each event to all of `observers`."""

    def publish(event: RunEvent) -> None:
        for observer in observers:
            observer(event)

    if not observers:
        return ignore
    return publish if len(observers) > 1 else observers[0]

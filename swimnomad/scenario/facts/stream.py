"""The one way from the steps and the backend of a run to its checker, facts and sinks."""

from collections.abc import Callable, Container
from typing import Any

from swimnomad.protocol.cluster_events import (
    Life,
    LifeChanged,
    RunEvent,
    RunObserver,
    SuspicionResolved,
    ignore,
)
from swimnomad.scenario.facts.events import OnProgress
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import ProbeTiming
from swimnomad.scenario.facts.nodes import ClientLifeChanged
from swimnomad.scenario.facts.timeline import Timeline
from swimnomad.scenario.facts.topic import Aspect, Change

MOMENT = 2e-9
"""The shortest time that the checker takes for a later one, in seconds."""
UNKNOWN_TIMING = ProbeTiming(0.0, 0.0, 0.0)
"""The timing of a stream whose failure events are not classified."""


class CheckInputs:
    """What a stream reports to the checker. This base class stands for a run without checks."""

    def before_change(self, now: float, aspects: tuple[Aspect, ...]) -> None:
        """Decide the checks on the state that is about to end."""

    def follow(self, change: Change) -> None:
        """Pass a change of the facts to the running checks."""


class EventStream:
    """The events of one run.

    Attributes:
        facts: The state that follows from the events so far.
        checker: Is notified around each change of the facts.
        sink: Receives every event: the record, the narrator or the lab. It must not emit any.
        on_progress: Receives the status lines, which are not events.
    """

    def __init__(
        self,
        timing: ProbeTiming = UNKNOWN_TIMING,
        sink: RunObserver = ignore,
        on_progress: OnProgress = ignore,
        features: Container[str] = (),
    ) -> None:
        self.timeline = Timeline()
        self.facts = Facts(timing, self.timeline, features)
        self.checker = CheckInputs()
        self.sink, self.on_progress = sink, on_progress
        self._listeners: dict[type, list[Callable[[Any], None]]] = {}

    @property
    def is_watched(self) -> bool:
        """Whether there is a sink. Without one, events that only sinks use may be left out."""
        return self.sink is not ignore

    def emit(self, event: RunEvent) -> None:
        """Pass an event to the checker, the facts, the sink and its listeners, in this order."""
        event = self.note(event)
        self.sink(event)
        for listener in self._listeners.get(type(event), ()):
            listener(event)

    def note(self, event: RunEvent) -> RunEvent:
        """Pass an event only to the checker and the facts, and return it with its cause if any."""
        facts, checker = self.facts, self.checker
        if aspects := facts.aspects_of(event):
            checker.before_change(event.time, aspects)  # type: ignore[attr-defined]
        if type(event) is SuspicionResolved:
            event = facts.failures.classified(event)
        facts.apply(event, checker.follow)
        return event

    def end_moment(self, now: float) -> None:
        """Decide the checks on the present state, before tables change without an event."""
        self.checker.before_change(now + MOMENT, ())

    def listen[E: RunEvent](self, kind: type[E], listener: Callable[[E], None]) -> None:
        """Let a part of the run react to the events of one type. It may emit further ones."""
        self._listeners.setdefault(kind, []).append(listener)

    def set_life(self, now: float, name: str, life: Life, place: str = "") -> None:
        """Emit the new state of a member's or a Nomad client's process; see `LifeChanged`."""
        if name in self.facts.nodes.clients:
            self.emit(ClientLifeChanged(now, name, life))
        else:
            self.emit(LifeChanged(now, name, self.facts.nodes.regions.get(name, ""), life, place))

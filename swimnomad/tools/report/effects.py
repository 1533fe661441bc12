"""What each fault of a recorded run caused, and how long the member lists took to recover."""

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import cache

from swimnomad.base.prose import plural
from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.report.record import SuspicionLine
from swimnomad.tools.report.replay import Incident, Replay, names_of

ROUNDING = 0.001
"""Seconds to which the times of a record are rounded."""


@dataclass(eq=False)
class Effect:
    """The consequences of one incident.

    Attributes:
        is_over: Whether the fault ended before the record does.
        flaps: The episodes that the run blamed on it.
        close_calls: The number of close calls that the run blamed on it; None if not recorded.
        returns: When each affected node was in all member lists again; infinite if it never was.
    """

    incident: Incident
    is_over: bool
    close_calls: int | None
    flaps: list[Flap] = field(default_factory=list)
    returns: dict[str, float] = field(default_factory=dict)

    @property
    def missing(self) -> list[str]:
        """The nodes that did not return to all member lists."""
        return [node for node, time in self.returns.items() if time == math.inf]

    @property
    def recovered_at(self) -> float | None:
        """When the last affected node returned; None if there is none, or one is missing."""
        return None if self.missing else max(self.returns.values(), default=None)

    @property
    def duration(self) -> str:
        """The length of the fault, as a cell of a table."""
        length = self.incident.end - self.incident.start
        if not self.is_over:
            return "until the end"
        return show_seconds(length) if length > 0 else "instant"

    @property
    def text(self) -> str:
        """The worst consequence, as a cell of a table."""
        incident = self.incident
        if detected := {node: peers for node, peers in incident.detections.items() if peers}:
            delays = show_range(delay for peers in detected.values() for delay in peers.values())
            return f"{names_of(detected)} marked failed after {delays}"
        if self.flaps:
            first = max(min(flap.start_s for flap in self.flaps) - incident.start, 0.0)
            nodes = names_of(flap.node for flap in self.flaps)
            return f"{nodes} marked failed, starting after {show_seconds(first)}"
        if self.close_calls:
            return f"{plural(self.close_calls, 'close call')}, no node marked failed"
        if incident.end == incident.start:
            return "–"
        if incident.life:
            return "not marked failed"
        return "no flap" if self.close_calls is None else "no flap or close call"

    @property
    def recovery(self) -> str:
        """How the member lists recovered, as a cell of a table."""
        if not self.is_over or self.incident.end == self.incident.start:
            return "–"
        if self.missing:
            return f"{names_of(self.missing)} not alive in all member lists"
        if self.recovered_at is None:
            return "nothing to recover from"
        delay = show_seconds(self.recovered_at - self.incident.end)
        return f"alive in all member lists {delay} after the fault ended"


def show_range(durations: Iterable[float]) -> str:
    """Format the shortest and the longest of some durations: `4.87 s to 5.2 s`."""
    ordered = sorted(durations)
    return " to ".join(dict.fromkeys(map(show_seconds, (ordered[0], ordered[-1]))))


def effects_of(
    replay: Replay, flaps: Sequence[Flap], calls: Sequence[SuspicionLine] | None, end: float
) -> list[Effect]:
    """Return the effect of each incident.

    Args:
        replay: The recorded run.
        flaps: Its episodes, each with its cause.
        calls: Its close calls, each with its cause; None if the record does not have those.
        end: The time at which the record ends.
    """
    effects = [
        Effect(incident, incident.end <= end, None if calls is None else 0)
        for incident in replay.incidents
    ]

    @cache
    def blamed(fault: str | None, node: str | None, start: float | None) -> Effect | None:
        word = fault and fault.removeprefix("network-")  # A record has those as steps.
        named = (effect for effect in effects if effect.incident.word == word)
        return min(named, key=lambda one: _distance(one.incident, node, start), default=None)

    for flap in flaps:
        if effect := blamed(flap.fault, flap.fault_node, flap.fault_start_s):
            effect.flaps.append(flap)
    causes = Counter((call.fault, call.fault_node, call.fault_start_s) for call in calls or ())
    for (fault, number, start), count in causes.items():
        if effect := blamed(fault, replay.name_of(number), start):
            effect.close_calls = (effect.close_calls or 0) + count
    for effect in effects:
        if effect.is_over and effect.incident.end > effect.incident.start:
            effect.returns = _returns(effect, replay)
    return effects


def _distance(incident: Incident, node: str | None, start: float | None) -> tuple[float, ...]:
    """Return a sort key that is lowest for the incident that a cause refers to.

    The times need not be equal: a real fault takes time to apply, and a stall may repeat.
    """
    time = start or 0.0
    is_active = incident.start - ROUNDING <= time <= incident.end + ROUNDING
    return (
        node is not None and node not in incident.nodes,
        not is_active,
        abs(time - incident.start),
    )


def _returns(effect: Effect, replay: Replay) -> dict[str, float]:
    """Return when the absences ended that a fault left behind, or caused after its end."""
    incident = effect.incident
    moments = [(node, incident.end) for node in incident.nodes if incident.life]
    moments += [(flap.node, max(flap.start_s, incident.end)) for flap in effect.flaps]
    returns: dict[str, float] = {}
    for node, time in moments:
        next_stop = replay.runs_until(node, incident.end)
        for absence in replay.absences[node]:
            if absence.start - ROUNDING <= time <= absence.end + ROUNDING and time < next_stop:
                back = max(absence.end, incident.end) if absence.end < next_stop else math.inf
                returns[node] = max(returns.get(node, back), back)
    return returns

"""Replays the lines of a record, for what a report shows beyond the run's result.

Member lists pass through `Facts`, so that detections and flaps follow the same rules as in a run.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from operator import attrgetter

from swimnomad.base.prose import natural_order, some_names
from swimnomad.protocol.cluster_events import Life, ViewChanged
from swimnomad.scenario.facts.dict_tables import DictReports
from swimnomad.scenario.facts.faults import (
    FaultInjected,
    FaultKind,
    ProbeTiming,
    RestartFinished,
)
from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.links import PartitionStep
from swimnomad.tools.report.record import (
    LifeLine,
    MeetsLine,
    NodeLine,
    OverLine,
    RecordLine,
    SeesLine,
    StepLine,
)

TOGETHER = 0.2
"""Seconds within which the real processes of one step are stopped, one after the other."""
GRACE = 10.0
"""Seconds for which a fault is blamed after its end. A record lacks the suspicion timeout."""


@dataclass(eq=False)
class Incident:
    """A fault that a step injected, or a period in which some processes did not run.

    Attributes:
        word: The name of the fault in results.
        life: The state of the processes; None for an injected fault.
        detections: For each stopped node, the seconds until each peer marked it failed.
        suspicions: For each stopped node, the seconds until each peer suspected it.
    """

    word: str
    label: str
    nodes: list[str]
    start: float
    end: float = math.inf
    text: str = ""
    life: Life | None = None
    detections: dict[str, Mapping[str, float]] = field(default_factory=dict)
    suspicions: dict[str, dict[str, float]] = field(default_factory=dict)


@dataclass(eq=False)
class Absence:
    """A period in which a running peer listed a node as failed or left, or had removed it."""

    start: float
    end: float = math.inf


class Replay:
    """The faults of a recorded run, and what the member lists made of them.

    Attributes:
        names: The name of each node by its number, without a region that all nodes share.
        incidents: The faults, in order of their start.
        absences: The absences of each node, in order.
        unfollowed: The nodes that were marked failed, and whose process is not in the record.
    """

    def __init__(self, lines: Sequence[RecordLine]) -> None:
        self.names = _short_names([line for line in lines if isinstance(line, NodeLine)])
        self.absences: defaultdict[str, list[Absence]] = defaultdict(list)
        self.unfollowed: dict[str, None] = {}
        self._stream = EventStream(ProbeTiming(0.0, 0.0, GRACE))
        self._facts = self._stream.facts
        self._stopped: list[Incident] = []
        self._stops: defaultdict[str, list[Incident]] = defaultdict(list)
        """The incidents of each node's process."""
        self._down: dict[str, Incident] = {}
        """The ongoing incident of each node that is not running."""
        self._missed_by: defaultdict[str, set[str]] = defaultdict(set)
        """The peers that cause each node's absence."""
        in_order = sorted(lines, key=attrgetter("time"))
        injected = self._injected(in_order)
        upcoming = injected[::-1]
        for line in in_order:
            while upcoming and upcoming[-1].start <= line.time:
                self._add_fault(upcoming.pop())
            if isinstance(line, SeesLine):
                self._see(line)
            elif isinstance(line, MeetsLine):
                self._meet(line)
            elif isinstance(line, LifeLine) and line.node in self.names:
                self._set_life(line.time, self.names[line.node], line.life)
        self.incidents = sorted([*_merged(self._stopped), *injected], key=attrgetter("start"))

    @property
    def flaps(self) -> Sequence[Flap]:
        """An estimate of the episodes, for a record whose result does not list them."""
        return self._facts.flaps.episodes

    def name_of(self, number: int | None) -> str | None:
        """Return the name of the node that a line refers to, if it refers to one."""
        return None if number is None else self.names.get(number)

    def runs_until(self, node: str, time: float) -> float:
        """Return when a node's process next stops or pauses; `time` if it is not running then."""
        starts = (stop.start for stop in self._stops[node] if stop.end > time)
        return max(next(starts, math.inf), time)

    def _injected(self, lines: Sequence[RecordLine]) -> list[Incident]:
        by_step: defaultdict[str, list[Incident]] = defaultdict(list)
        for line in lines:
            if isinstance(line, OverLine):
                for incident in by_step[line.id]:
                    incident.end = min(incident.end, line.time)
            elif isinstance(line, StepLine) and line.word in STEPS:
                look = STEPS[line.word].LOOK
                nodes = [self.names[number] for number in line.nodes if number in self.names]
                if look is None or not nodes:
                    continue
                rounds = by_step[line.id]
                if rounds and rounds[-1].end == math.inf:  # The next round of a loop replaces it.
                    rounds[-1].end = line.time
                until = math.inf if line.until is None else line.until
                end = line.time if look.is_instant else until
                rounds.append(Incident(line.word, look.label, nodes, line.time, end, line.text))
        incidents = (incident for rounds in by_step.values() for incident in rounds)
        return sorted(incidents, key=attrgetter("start"))

    def _add_fault(self, incident: Incident) -> None:
        step, nodes = STEPS[incident.word], set(incident.nodes)
        if step.NOUN:  # No flap is blamed on the others.
            is_partition = incident.word == word_of(PartitionStep)
            far = set(self.names.values()) - nodes if is_partition else None
            kind = step.FAULT or FaultKind(incident.word)
            self._stream.emit(FaultInjected(incident.start, kind, nodes, far, incident.end))

    def _set_life(self, now: float, name: str, life: Life) -> None:
        if life == self._facts.nodes.lives.get(name):
            return
        self._stream.set_life(now, name, life)
        if ended := self._down.pop(name, None):
            ended.end = now
        if life == "running":
            self._stream.emit(RestartFinished(now, name, is_reachable=True))
            return
        word = self._facts.faults.of_process[name].kind.word
        incident = self._down[name] = Incident(word, life, [name], now, life=life)
        if life != "left":
            reports = self._facts.detection.latest_stop(name).failed
            assert isinstance(reports, DictReports)
            incident.detections[name] = reports.seconds[name]  # Later reports are added to it.
            incident.suspicions[name] = {}
        self._stopped.append(incident)
        self._stops[name].append(incident)
        if life != "paused":
            for subject in self._missed_by:
                self._set_missed(now, name, subject, is_missed=False)

    def _meet(self, line: MeetsLine) -> None:
        for subject in line.subjects:
            name = self.names.get(subject, "")
            if line.observer is not None and (self._missed_by.get(name) or name in self._down):
                self._see(SeesLine(line.time, line.observer, subject, "alive"))

    def _see(self, line: SeesLine) -> None:
        observer, subject = self.names.get(line.observer), self.names.get(line.subject)
        if observer is None or subject is None or observer == subject:
            return
        if self._facts.nodes.lives.get(observer) in ("killed", "left"):
            return
        if line.seen == "suspect" and (down := self._down.get(subject)) and down.suspicions:
            down.suspicions[subject].setdefault(observer, line.time - down.start)
        if line.seen == "failed" and subject not in self._facts.nodes.lives:
            self.unfollowed[subject] = None
        is_missed = line.seen not in ("alive", "suspect")
        # Most lines are about members that stay alive, and skipping those saves most of the time.
        if is_missed or observer in self._missed_by[subject] or subject in self._down:
            self._stream.emit(ViewChanged(line.time, observer, subject, line.seen))
            self._set_missed(line.time, observer, subject, is_missed=is_missed)

    def _set_missed(self, now: float, observer: str, subject: str, *, is_missed: bool) -> None:
        peers = self._missed_by[subject]
        if is_missed:
            if not peers:
                self.absences[subject].append(Absence(now))
            peers.add(observer)
        elif observer in peers:
            peers.remove(observer)
            if not peers:
                self.absences[subject][-1].end = now


def names_of(nodes: Iterable[str]) -> str:
    """Name a few nodes in their natural order, or count them."""
    return some_names(sorted(set(nodes), key=natural_order))


def _short_names(nodes: Sequence[NodeLine]) -> dict[int, str]:
    short = {node.number: node.name.removesuffix(f".{node.region}") for node in nodes}
    is_unique = len(set(short.values())) == len(short)
    return short if is_unique else {node.number: node.name for node in nodes}


def _merged(stopped: Sequence[Incident]) -> list[Incident]:
    """Merge the incidents of the processes that stopped and returned together."""
    merged: list[Incident] = []
    for one in stopped:
        last = merged[-1] if merged else None
        if (
            last is not None
            and last.life == one.life
            and one.start - last.start < TOGETHER
            and math.isclose(one.end, last.end, abs_tol=TOGETHER)
        ):
            last.nodes += one.nodes
            last.end = max(last.end, one.end)
            last.detections |= one.detections
            last.suspicions |= one.suspicions
        else:
            merged.append(one)
    for one in merged:
        one.text = f"{names_of(one.nodes)} {one.life}"
    return merged

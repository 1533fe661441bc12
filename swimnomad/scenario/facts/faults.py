"""The faults of a run, and which of them can have caused a failure event or a close call.

Both start with an accusation: a failed probe, whose suspicion then spreads. A fault is a possible
cause only if it was in effect between that probe and the event.

A time window after each fault would be simpler, but would hide the false positives that other
faults cause in it.
"""

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from operator import attrgetter, itemgetter
from typing import NamedTuple

import msgspec

from swimnomad.protocol.cluster_events import Life, RunEvent
from swimnomad.scenario.facts.events import ClusterReady
from swimnomad.scenario.facts.nodes import ClientLifeChanged, ProcessChanged
from swimnomad.scenario.facts.topic import on


class FaultKind(NamedTuple):
    """A type of fault, and its effect on gossip and Raft."""

    word: str
    """Its name in results: the keyword of the step that injects it, if there is one."""
    ends_process: bool = False
    affects_gossip: bool = True
    stops_raft: bool = False
    """Whether a server that runs and is reachable still cannot commit."""
    noun: str = ""
    """Its display name, if that depends on the step's arguments."""
    severity: float = 1.0
    """The approximate fraction of the affected packets that it loses or makes late."""
    is_udp_only: bool = False
    silences: bool = False
    """Whether it keeps its nodes from answering probes, so that peers rightly mark them failed."""

    @property
    def hinders_live_nodes(self) -> bool:
        """Whether the fault can get a node marked failed although its process exists."""
        return self.affects_gossip and not self.ends_process


CRASH = FaultKind("kill", ends_process=True, silences=True)
LEAVE = FaultKind("leave", ends_process=True, silences=True)
PAUSE = FaultKind("pause", silences=True)
NETWORK_LOSS = FaultKind("network-loss")
NETWORK_STALL = FaultKind("network-stall")
"""The faults of a scenario's `network` section, which no step injects."""
NEGLIGIBLE = 0.1
"""The fraction of the worst fault's severity below which another fault is not blamed."""


_FAULT_OF_LIFE: Mapping[Life, FaultKind] = {"paused": PAUSE, "killed": CRASH, "left": LEAVE}
Links = tuple[Collection[str], Collection[str]]
"""The links between any node of one group and any node of another."""


class ProbeTiming(NamedTuple):
    """The times of a cluster's failure detector, in seconds."""

    interval: float
    timeout: float
    """A node or a link that is down for less than this cannot fail a probe."""
    grace: float
    """The time after a fault in which a suspicion that it caused may still expire."""

    def is_too_short(self, seconds: float) -> bool:
        """Return whether a fault of this length cannot fail a probe, ignoring rounding errors."""
        return round(seconds, 6) < self.timeout


class FaultInjected(RunEvent, frozen=True):
    """A fault starts, other than the stop of a process. The fields match those of `Fault`."""

    time: float
    kind: FaultKind
    nodes: Collection[str] | None
    other_side: Collection[str] | None = None
    end: float = math.inf
    blocked: Links | None = None
    lingers_until: float = -math.inf


class FaultWidened(RunEvent, frozen=True):
    """The fault with this index in `FaultLog.all` applies to a new node too."""

    time: float
    number: int
    nodes: Collection[str] | None
    other_side: Collection[str] | None
    blocked: Links | None


class FaultRemoved(RunEvent, frozen=True):
    """The fault with this index in `FaultLog.all` has ended."""

    time: float
    number: int


class RestartFinished(RunEvent, frozen=True):
    """A restarted node is up. Unless it `is_reachable`, its peers' probes may still fail."""

    time: float
    node: str
    is_reachable: bool


class MembersChanged(RunEvent, frozen=True):
    """A step with the keyword `word` adds or removes members, without stopping a process."""

    time: float
    word: str


@dataclass(eq=False)
class Fault:
    """One injection of a fault."""

    kind: FaultKind
    start: float
    nodes: Collection[str] | None
    """The faulty nodes; None for the whole network."""
    other_side: Collection[str] | None = None
    """The nodes that `nodes` are partitioned from; None unless this is a partition."""
    end: float = math.inf
    blocked: Links | None = None
    """The links on which it blocks some traffic, if it is not a partition."""
    lingers_until: float = -math.inf
    """The time after `end` until which its node may still be unreachable."""
    number: int = 0
    """Its index in `FaultLog.all`."""

    def lasts_until(self, time: float) -> bool:
        """Return whether the fault has been in effect at `time` or later."""
        return self.end >= time or self.lingers_until >= time

    def separates(self, one: str, other: str) -> bool:
        """Return whether this is a partition between the two nodes."""
        nodes, far = self.nodes, self.other_side
        return nodes is not None and far is not None and _connects((nodes, far), one, other)

    def silences(self, subject: str, peer: str | None) -> bool:
        """Return whether the fault can keep a peer, or with None any peer, from hearing a node."""
        if self.kind.silences:
            return self.is_on(subject)
        if peer is None:
            return self.blocks_links_of(subject)
        return self.links is not None and _connects(self.links, subject, peer)

    def blocks_links_of(self, node: str) -> bool:
        """Return whether a node is at either end of a link that the fault blocks."""
        return any(node in group for group in self.links or ())

    def is_too_short(self, now: float, timing: ProbeTiming) -> bool:
        """Return whether the fault has not lasted long enough to fail a probe."""
        if self.kind == LEAVE:
            return False  # Its dead message needs no failed probe, and can overtake its intent.
        if self.end == self.start and not (self.kind.silences or self.links):
            return False  # It is a single event, such as the jump of a clock.
        return timing.is_too_short(min(max(self.end, self.lingers_until), now) - self.start)

    @property
    def links(self) -> Links | None:
        """The links on which the fault blocks any traffic."""
        if self.nodes is None or self.other_side is None:
            return self.blocked
        return self.nodes, self.other_side

    def is_on(self, node: str) -> bool:
        """Return whether this fault specifically targets the node and is not a partition."""
        return self.other_side is None and self.nodes is not None and node in self.nodes


def _connects(links: Links, one: str, other: str) -> bool:
    first, second = links
    return (one in first and other in second) or (other in first and one in second)


class Accusation(NamedTuple):
    """The failed probe that started a suspicion."""

    since: float
    """The earliest time at which that probe can have been sent."""
    accuser: str | None
    """None if the nodes do not report it. `since` is then only the start of a time window."""


class Blame(NamedTuple):
    """The fault that best explains why one node suspected another, or marked it failed."""

    fault: Fault | None
    node: str | None = None
    """The subject, accuser or observer, if the fault is specific to it."""
    across_partition: bool = False

    @property
    def is_exit(self) -> bool:
        """Whether the fault is a crash or a leave of the node, which is running again."""
        return self.fault is not None and self.fault.kind.ends_process

    def cause(self, now: float) -> tuple[str | None, str | None, float | None, bool]:
        """Return the `fault`, `fault_node`, `fault_start_s` and `fault_had_ended` of a result."""
        if (fault := self.fault) is None:
            return None, None, None, False
        start = round(fault.start, 6) if fault.start > -math.inf else None
        return fault.kind.word, self.node, start, fault.end <= now


class _Timeline:
    """Faults in the order of their starts. Those of the last `window` seconds are found quickly."""

    def __init__(self, window: float) -> None:
        self.faults: list[Fault] = []
        self._window = window
        self._recent: list[Fault] = []
        """The faults that were in effect at `_recent_since` or later."""
        self._recent_since, self._recent_max = -math.inf, 0

    def since(self, time: float) -> list[Fault]:
        faults = self._recent if time >= self._recent_since else self.faults
        return [fault for fault in faults if fault.lasts_until(time)]

    def add(self, fault: Fault) -> None:
        self.faults.append(fault)
        self._recent.append(fault)
        # Pruning only when the list has doubled keeps a mass failure linear.
        if len(self._recent) > self._recent_max:
            start = max(fault.start - self._window, self._recent_since)
            self._recent, self._recent_since = self.since(start), start
            self._recent_max = 2 * len(self._recent)


class FaultLog:
    """All faults of a run, in the order in which they started."""

    def __init__(self, timing: ProbeTiming) -> None:
        self.timing = timing
        self.of_process: dict[str, Fault] = {}
        """The pause, kill or leave of each node that is not running."""
        self.kinds: set[FaultKind] = set()
        """The kinds of all faults so far."""
        self.member_changes: list[MembersChanged] = []
        self.origin = 0.0
        """The time from which the scenario's `at` counts."""
        self._restarting: dict[str, Fault] = {}
        self._by_time = _Timeline(2 * timing.grace)
        self.all = self._by_time.faults
        self._of_node: dict[str, list[Fault]] = {}
        """The pauses, kills and leaves of each node."""
        self._others = _Timeline(2 * timing.grace)
        """The faults that are not in `_of_node`."""

    def since(self, time: float) -> list[Fault]:
        """Return the faults that have been in effect at `time` or later."""
        return self._by_time.since(time)

    def involving(self, nodes: Iterable[str | None], time: float) -> list[Fault]:
        """Like `since`, but without the pauses, kills and leaves of any other nodes."""
        found = self._others.since(time)
        for node in set(nodes):
            for fault in reversed(self._of_node.get(node or "", ())):
                if fault.lasts_until(time):
                    found.append(fault)
                if fault.start + self.timing.grace < time:
                    break  # An earlier one lingers at most that long into this one.
        return sorted(found, key=attrgetter("number"))

    def recent(self, now: float) -> list[Fault]:
        """Return the faults that are active, or ended less than the grace period ago."""
        start = now - self.timing.grace
        return [fault for fault in self.since(start) if fault.end >= start]

    def active_cuts(self) -> list[Fault]:
        """Return the partitions that have not ended."""
        return [fault for fault in self.since(math.inf) if fault.other_side is not None]

    def accusation(self, now: float, accuser: str, score: int) -> Accusation:
        """Return the accusation of a probe that has just failed, on a node with this health."""
        return Accusation(now - (score + 1) * self.timing.interval - self.timing.timeout, accuser)

    def possible_causes(
        self, accusation: Accusation, now: float, observer: str, subject: str
    ) -> list[Fault]:
        """Return the faults that can have affected an accusation, or its refutation."""
        return [
            fault
            for fault in self.involving((subject, observer, accusation.accuser), accusation.since)
            if fault.kind.affects_gossip and not fault.is_too_short(now, self.timing)
        ]

    def excuses(self, accusation: Accusation, now: float, observer: str, subject: str) -> bool:
        """Return whether a fault has kept the accuser or the observer from hearing the subject."""
        return any(
            fault.silences(subject, accusation.accuser) or fault.silences(subject, observer)
            for fault in self.possible_causes(accusation, now, observer, subject)
        )

    def blame(self, accusation: Accusation, now: float, observer: str, subject: str) -> Blame:
        """Return the fault that best explains why `observer` suspected `subject` until `now`.

        That is the earliest active partition between them, if there is one.
        Otherwise it is the most specific one that is not negligible, and then the most severe.
        """
        peers = (accusation.accuser or observer, observer)
        ranked: list[tuple[int, Fault, Blame]] = []
        for fault in self.possible_causes(accusation, now, observer, subject):
            is_active = now < fault.end
            if fault.separates(observer, subject):
                rank, blame = 2, Blame(fault, across_partition=True)
                if is_active:
                    return blame
            elif fault.is_on(subject):
                rank, blame = 1 if is_active else 2, Blame(fault, subject)
            elif (peer := next(filter(fault.is_on, peers), None)) and not fault.kind.ends_process:
                # A node that receives nothing accuses its healthy peers.
                rank, blame = 3 if is_active else 4, Blame(fault, peer)
            elif fault.nodes is None or fault.silences(subject, accusation.accuser):
                # After a partition, each side gossips its failure events to the other.
                rank, blame = 4, Blame(fault)
            else:
                continue
            ranked.append((rank, fault, blame))
        least = NEGLIGIBLE * max((fault.kind.severity for _, fault, _ in ranked), default=0.0)
        orders = [
            ((rank, -fault.kind.severity, -fault.end, -fault.start), blame)
            for rank, fault, blame in ranked
            if fault.kind.severity >= least
        ]
        return min(orders, key=itemgetter(0))[1] if orders else Blame(None)

    @on(FaultInjected, "nodes")
    def _on_injected(self, event: FaultInjected) -> None:
        time, kind, *fields = msgspec.structs.astuple(event)
        self._others.add(self._add(Fault(kind, time, *fields)))

    @on(FaultWidened)
    def _on_widened(self, event: FaultWidened) -> None:
        fault = self.all[event.number]
        fault.nodes, fault.other_side, fault.blocked = event.nodes, event.other_side, event.blocked

    @on(FaultRemoved, "nodes")
    def _on_removed(self, event: FaultRemoved) -> None:
        self.all[event.number].end = event.time

    @on(ProcessChanged)
    @on(ClientLifeChanged)
    def _on_process(self, event: ProcessChanged | ClientLifeChanged) -> None:
        now, name = event.time, event.node
        if (unfinished := self._restarting.pop(name, None)) is not None:
            unfinished.lingers_until = now
        if (ended := self.of_process.pop(name, None)) is not None:
            ended.end = now
            if event.life == "running" and ended.kind.ends_process:  # It takes time to start.
                self._restarting[name], ended.lingers_until = ended, math.inf
        if event.life in _FAULT_OF_LIFE:
            self.of_process[name] = Fault(_FAULT_OF_LIFE[event.life], now, (name,))
            self._of_node.setdefault(name, []).append(self._add(self.of_process[name]))

    @on(RestartFinished)
    def _on_restarted(self, event: RestartFinished) -> None:
        if (fault := self._restarting.pop(event.node, None)) is not None:
            fault.lingers_until = event.time + (0.0 if event.is_reachable else self.timing.grace)

    @on(MembersChanged)
    def _on_members_changed(self, event: MembersChanged) -> None:
        self.member_changes.append(event)

    @on(ClusterReady)
    def _on_ready(self, event: ClusterReady) -> None:
        self.origin = event.origin

    def _add(self, fault: Fault) -> Fault:
        fault.number = len(self.all)
        self._by_time.add(fault)
        self.kinds.add(fault.kind)
        return fault

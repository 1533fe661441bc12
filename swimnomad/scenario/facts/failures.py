"""Failure events about live nodes, and close calls, each traced back to its accusation.

A failure event is a false positive if the member's process was running, unless a fault has kept its
accuser or the observer from hearing it: a pause, a crash, a partition or a blocked link. Loss,
latency and other network trouble excuse nothing. If the nodes do not report their suspicions, any
such fault of the member counts that ended within the grace period before membership diverged.

A close call is a suspicion that was refuted before it expired. Each observer's suspicion counts
separately. Only the suspected member can refute, so it was alive, with one exception: a node that
died and was restarted while still suspected. That suspicion was correct, and is not counted.
"""

from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import RunEvent, SuspicionResolved, ViewChanged
from swimnomad.scenario.facts.faults import Accusation, Blame, FaultLog
from swimnomad.scenario.facts.lists import MemberLists
from swimnomad.scenario.facts.nodes import NodeTable, ProcessChanged
from swimnomad.scenario.facts.tables import Report
from swimnomad.scenario.facts.topic import Change, on


class CloseCall(Value, frozen=True):
    """One observer's suspicion that was refuted.

    `time_s`: when it was refuted; `left_s`: the seconds left until the observer would have marked
    the member failed; `confirmations`: the number of other accusers known to the observer.
    The other fields are its cause, as in a `Flap`.
    """

    time_s: float
    observer: str
    member: str
    left_s: float
    confirmations: int
    fault: str | None = None
    fault_node: str | None = None
    fault_start_s: float | None = None
    fault_had_ended: bool = False


class SuspicionTraced(RunEvent, frozen=True):
    """All suspicions of a member at one incarnation follow from this accusation."""

    member: str
    incarnation: int
    accusation: Accusation


class FailuresCounted(RunEvent, frozen=True):
    """A batch had this many further failure events and close calls, which change nothing else."""

    false_positives: int = 0
    during_faults: int = 0
    close_calls: int = 0


class LiveNodeFailed(Change, frozen=True):
    """A running node has marked a peer failed that is running or paused."""

    report: Report
    blame: Blame


class CloseCalls:
    """Counts the close calls of a run and keeps the closest."""

    def __init__(self) -> None:
        self.count = 0
        self.closest: CloseCall | None = None
        self.reserve: float | None = None
        """The smallest margin if each confirmed suspicion had 2n + 1 confirmations instead of n.

        Confirmations shorten a suspicion, so the actual margin of a confirmed one understates the
        risk of a false positive.
        """

    def add(self, call: CloseCall, reserve: float) -> None:
        """Count a close call. See `SuspicionEnded` for `reserve`."""
        self.count += 1
        reserve = reserve if call.confirmations else call.left_s
        self.reserve = reserve if self.reserve is None else min(self.reserve, reserve)
        if self.closest is None or call.left_s < self.closest.left_s:
            self.closest = call


class _Suspicion(NamedTuple):
    incarnation: int
    accusation: Accusation


class FailureEvents:
    """The false positives and the close calls of one run."""

    def __init__(self, nodes: NodeTable, lists: MemberLists, faults: FaultLog) -> None:
        self._nodes, self._lists, self._faults = nodes, lists, faults
        self.false_positives = 0
        self.examples: dict[int, Report] = {}
        """The false positives that were reported one by one, by their index among all."""
        self.during_faults = 0
        """Number of failure events about live members that a fault explains."""
        self.close_calls = CloseCalls()
        self._held: dict[str, dict[str, _Suspicion]] = {}
        """Why each peer lists a member as suspect or failed, by member and peer."""
        self._latest: dict[tuple[str, int | None], _Suspicion] = {}
        """The suspicion that a peer acted on last, by member and incarnation; None for any."""

    def classify(self, report: Report) -> tuple[bool, Blame]:
        """Return whether a failure event about a live node is a false positive, and its cause."""
        now, observer, subject = report.time, report.observer, report.subject
        accusation = self._accusation(now, observer, subject, report.incarnation)
        is_running = self._nodes.lives[subject] == "running"
        is_false_positive = is_running and not self._is_caused_by_fault(accusation, report)
        return is_false_positive, self._faults.blame(accusation, now, observer, subject)

    def classified(self, event: SuspicionResolved) -> SuspicionResolved:
        """Return the end of a suspicion, with whether it is a close call, and its cause."""
        now, observer, member = event.time, event.observer, event.ended.node
        if event.ended.outcome != "refuted" or self._nodes.is_apart(observer, member):
            return replace(event, is_close_call=False)
        accusation = self._accusation(now, observer, member, None)
        causes = self._faults.possible_causes(accusation, now, observer, member)
        if any(fault.kind.ends_process and fault.is_on(member) for fault in causes):
            return replace(event, is_close_call=False)
        cause = self._faults.blame(accusation, now, observer, member).cause(now)
        return SuspicionResolved(now, observer, event.ended, True, *cause)

    @on(SuspicionResolved)
    def _on_resolved(self, event: SuspicionResolved) -> None:
        if event.is_close_call:
            now, ended = round(event.time, 6), event.ended
            left = round(max(ended.left, 0.0), 6)
            cause = event.fault, event.fault_node, event.fault_start_s, event.fault_had_ended
            call = CloseCall(now, event.observer, ended.node, left, ended.confirmations, *cause)
            self.close_calls.add(call, round(ended.reserve, 6))

    @on(ViewChanged)
    def _on_view(self, event: ViewChanged) -> None:
        if event.seen != "failed" and (held := self._held.get(event.subject)):
            held.pop(event.observer, None)
        if event.seen == "suspect" and (suspicion := self._trace(event)):
            self._hold(event.observer, event.subject, suspicion)

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        for held in self._held.values() if change.is_start else ():
            held.pop(change.node, None)

    @on(Report)
    def _on_report(self, report: Report) -> Change | None:
        if report.seen != "failed":
            return None
        observer, subject, nodes = report.observer, report.subject, self._nodes
        if suspicion := self._behind(observer, subject, report.incarnation):
            self._hold(observer, subject, suspicion)
        is_relevant = nodes.lives.get(observer) == "running" and nodes.is_live(subject)
        if not is_relevant or nodes.is_apart(observer, subject):
            return None
        is_false_positive, blame = self.classify(report)
        if is_false_positive:
            self.examples[self.false_positives] = report
            self.false_positives += 1
        else:
            self.during_faults += 1
        return LiveNodeFailed(report, blame)

    @on(SuspicionTraced)
    def _on_traced(self, event: SuspicionTraced) -> None:
        suspicion = _Suspicion(event.incarnation, event.accusation)
        self._held.pop(event.member, None)
        self._latest[event.member, event.incarnation] = self._latest[event.member, None] = suspicion

    @on(FailuresCounted)
    def _on_counted(self, event: FailuresCounted) -> None:
        self.false_positives += event.false_positives
        self.during_faults += event.during_faults
        self.close_calls.count += event.close_calls

    def _is_caused_by_fault(self, accusation: Accusation, report: Report) -> bool:
        if accusation.accuser is None and self._lists.converged_since is None:
            # A stale failure can spread for as long as any list still has it.
            diverged = min(self._lists.converged.wrong_since, report.time)
            accusation = Accusation(diverged - self._faults.timing.grace, None)
        return self._faults.excuses(accusation, report.time, report.observer, report.subject)

    def _trace(self, event: ViewChanged) -> _Suspicion | None:
        """Return the origin of a suspicion that has just started; None if it is not known."""
        subject, incarnation, lists = event.subject, event.incarnation, self._lists
        if incarnation is None or not lists.show_suspicions:
            return None
        held = self._held.get(subject, {})
        if event.accuser == event.observer and (
            lists.show_probes or all(one.incarnation != incarnation for one in held.values())
        ):
            score = lists.health.get(event.observer, 0)
            accusation = self._faults.accusation(event.time, event.observer, score)
            return _Suspicion(incarnation, accusation)
        named = held.get(event.accuser or "")
        if named and named.incarnation == incarnation:
            return named
        return self._latest.get((subject, incarnation))

    def _behind(self, observer: str, subject: str, incarnation: int | None) -> _Suspicion | None:
        """Return the observer's own suspicion, or else the one that it must have heard of."""
        own = self._held.get(subject, {}).get(observer)
        if own and incarnation in (None, own.incarnation):
            return own
        return self._latest.get((subject, incarnation)) or own or self._latest.get((subject, None))

    def _accusation(
        self, now: float, observer: str, subject: str, incarnation: int | None
    ) -> Accusation:
        suspicion = self._behind(observer, subject, incarnation)
        if suspicion and self._lists.show_suspicions:
            return suspicion.accusation
        return Accusation(now - self._faults.timing.grace, None)

    def _hold(self, observer: str, subject: str, suspicion: _Suspicion) -> None:
        self._held.setdefault(subject, {})[observer] = suspicion
        self._latest[subject, suspicion.incarnation] = self._latest[subject, None] = suspicion

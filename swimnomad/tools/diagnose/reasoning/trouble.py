"""The symptoms that centre on one node, summarised for the rules."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import cached_property
from itertools import pairwise
from statistics import median
from typing import NamedTuple

from swimnomad.tools.diagnose.model import NodeLog
from swimnomad.tools.diagnose.reasoning.case import Case
from swimnomad.tools.diagnose.reasoning.symptoms import (
    HEARSAY,
    PROBE_FAILURES,
    WARNINGS,
    Sign,
    Symptom,
    bursts,
    having,
)
from swimnomad.tools.diagnose.reasoning.wording import node_text

_SUPPRESSED = re.compile(r"\((\d{1,9}) more since the last such line\)")
"""The suffix with which swimnomad's agent counts repeated warnings."""
REGULAR_GAPS_MIN = 5
"""Number of gaps between warnings from which their regularity means something."""


class Outage(NamedTuple):
    """A period in which peers could not reach a node. `end` is None if it did not come back."""

    start: float
    end: float | None


class Trouble:
    """The sorted symptoms of one node in one or more bursts."""

    def __init__(self, case: Case, node: str, symptoms: Sequence[Symptom]) -> None:
        self.case = case
        self.node = node
        self.name = node_text(case, node)
        """The node as the subject of a sentence."""
        self.symptoms = symptoms
        warnings = having(symptoms, *WARNINGS) or symptoms
        self.start, self.end = warnings[0].time, warnings[-1].time
        self._inbound = [one for one in symptoms if one.target == node]
        self._outbound = [one for one in symptoms if one.target != node]

    def inbound(self, *signs: Sign) -> list[Symptom]:
        """Return the symptoms with these signs in which the node is the target."""
        return having(self._inbound, *signs)

    def outbound(self, *signs: Sign) -> list[Symptom]:
        """Return the symptoms with these signs in which the node is the accuser."""
        return having(self._outbound, *signs)

    def both(self, *signs: Sign) -> list[Symptom]:
        """Return the symptoms with these signs, in either direction."""
        return having(self.symptoms, *signs)

    @cached_property
    def log(self) -> NodeLog | None:
        """The node's own log, if it may cover the trouble."""
        case = self.case
        logs = [log for log in case.writers.get(self.node, ()) if log.first <= self.end + case.gap]
        if not logs:
            return None
        log = max(logs, key=lambda log: log.last)
        # A node that came back would have logged that, so this log was collected too early.
        is_stale = log.last < self.start - case.slack and case.next_join(self.node, self.start)
        return None if is_stale else log

    @cached_property
    def restarts(self) -> list[float]:
        """The times at which the node's process started during the trouble, or ended it."""
        case, last = self.case, self.outages[-1].end if self.outages else self.end
        return sorted(
            start
            for log in case.writers.get(self.node, ())
            for start in log.starts
            # The first start of a node precedes the suspicions about it.
            if start > self.start - (case.slack if log.first < start - case.slack else 0)
            and (last is None or start <= last + case.slack)
        )

    @cached_property
    def outages(self) -> list[Outage]:
        """The periods from a first failed probe to the node's next sign of life."""
        case = self.case
        found: list[Outage] = []
        for burst in self._absences():
            start = burst[0].time - case.interval
            end = self._return_after(burst[0].time)
            if having(burst, Sign.FAILED) or (end is not None and end < burst[-1].time + case.gap):
                found.append(Outage(start, end))
            else:  # The suspicion was refuted, which only the node itself logs.
                found.append(Outage(start, burst[-1].time + case.interval))
        return found

    def _absences(self) -> list[list[Symptom]]:
        case = self.case
        found: list[list[Symptom]] = []
        back: float | None = None
        has_failed = False
        for one in self.inbound(Sign.SUSPECT, Sign.UNANSWERED, Sign.FAILED):
            is_back = back is not None and one.time > back + case.slack
            if (
                not found
                or is_back
                or (not has_failed and one.time > found[-1][-1].time + case.gap)
            ):
                # A failure that reaches a peer late belongs to the outage before.
                if found and one.sign is Sign.FAILED and one.time < (back or 0) + 2 * case.slack:
                    continue
                found.append([])
                back, has_failed = self._return_after(one.time), False
            found[-1].append(one)
            has_failed |= one.sign is Sign.FAILED
        return found

    def _return_after(self, time: float) -> float | None:
        """Return when the node next refuted a claim or rejoined."""
        case = self.case
        join = case.next_join(self.node, time)
        times = [join.time] if join else []
        refutations = self.inbound(Sign.REFUTED)
        times += [one.time for one in refutations if one.time >= time - case.interval / 2][:1]
        return min(times, default=None)

    @property
    def is_gone(self) -> bool:
        """Whether the node was marked failed and had not come back when the logs end."""
        return bool(self.outages) and self.outages[-1].end is None

    @cached_property
    def unanswered_rate(self) -> float:
        """The fraction of peers' failed probes in which TCP connected but got no answer."""
        unanswered = len(self.inbound(Sign.UNANSWERED))
        return unanswered / max(len(self.inbound(*PROBE_FAILURES)), unanswered, 1)

    @cached_property
    def heard_accusations(self) -> list[Symptom]:
        """Peers' refutations that show that the node could send while it could not receive.

        A node that is cut off in both directions delivers its suspicions too, but only at the end.
        """
        slack = self.case.slack
        rebuttals = self.outbound(Sign.REFUTED)
        if accusations := self.outbound(Sign.SUSPECT):
            first = {one.target: one.time for one in reversed(accusations)}
            end = self.outages[0].end if self.outages else None
            return [
                one
                for one in rebuttals
                if abs(one.time - first.get(one.target, -1e9)) <= slack
                and (end is None or one.time < end - slack)
            ]
        return [
            one
            for one in rebuttals
            if not any(
                end is not None and abs(one.time - end) <= 2 * slack for _, end in self.outages
            )
            and one.time < (self.outages[-1].end or 1e18 if self.outages else 1e18)
        ]

    @cached_property
    def udp_failure_rate(self) -> float | None:
        """The fraction of probes from and to the node in which every UDP ping failed.

        Successful probes are not logged, so their number is estimated. None if it cannot be.
        """
        case = self.case
        failures = self.both(*PROBE_FAILURES)
        own = self.outbound(*PROBE_FAILURES)
        if _is_regular([one.time for one in own], self.log.resolution if self.log else 0.0):
            return 1.0
        peers = len(case.observers(self.start)) - (self.log is not None)
        if self.log is None and not (peers > 2 or self._knows_members()):
            return None
        # Each node sends one probe per interval, and is the target of one on average.
        probes = (self.log is not None) + min(peers / max(len(case.members) - 1, 1), 1.0)
        if not probes:
            return None
        periods = bursts(failures, 4 * case.gap / min(probes, 1.0))
        seconds = sum(period[-1].time - period[0].time for period in periods)
        count = sum(map(_repeats, failures)) - len(periods)
        return min(count / (probes * seconds / case.interval), 1.0) if count and seconds else None

    def _knows_members(self) -> bool:
        """Return whether some log includes a start, after which it lists every member."""
        return any(log.starts for logs in self.case.writers.values() for log in logs)

    @property
    def periods(self) -> tuple[tuple[float, float | None], ...]:
        """Start and end of each burst of failed probes, for faults that cause no outage."""
        case = self.case
        signs = (*PROBE_FAILURES, Sign.PING_TIMEOUT, Sign.UNANSWERED)
        found = bursts(self.both(*signs) or self.both(*HEARSAY) or self.symptoms, 4 * case.gap)
        return tuple((burst[0].time - case.interval, burst[-1].time) for burst in found)


def _repeats(symptom: Symptom) -> int:
    suppressed = _SUPPRESSED.search(symptom.event.text)
    return 1 + (int(suppressed[1]) if suppressed else 0)


def _is_regular(times: Sequence[float], resolution: float) -> bool:
    """Return whether times follow a fixed beat, as failures do if every probe fails."""
    gaps = [later - earlier for earlier, later in pairwise(times)]
    if len(gaps) < REGULAR_GAPS_MIN:
        return False
    beat = median(gaps)
    tolerance = beat / 4 + (resolution if beat > 2 * resolution else 0.0)
    return sum(abs(gap - beat) <= tolerance for gap in gaps) >= 0.85 * len(gaps)

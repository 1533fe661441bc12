"""The symptoms that centre on one node, summarised for the rules."""

import math
import re
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from functools import cached_property
from itertools import chain, groupby
from typing import NamedTuple

from swimnomad.base.prose import times
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import NodeLog
from swimnomad.tools.diagnose.reasoning.cadence import failure_rate_from_gaps, is_regular
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import BY_TIME, Exchange, between, bursts
from swimnomad.tools.diagnose.reasoning.symptoms import (
    HEARSAY,
    MOST,
    PLENTY,
    PROBE_FAILURES,
    SEVERAL,
    WARNINGS,
    Sign,
    Symptom,
    accusers,
    having,
)
from swimnomad.tools.diagnose.reasoning.wording import (
    at_logs_end,
    in_contact_again,
    lasting_each,
    node_text,
)

_SUPPRESSED = re.compile(r"\((\d{1,9}) more since the last such line\)")
"""The suffix with which swimnomad's agent counts repeated warnings."""
BLOCKED_RATE = 0.7
"""The rate of failed probes above which UDP counts as blocked; it takes 70% loss to reach it."""
RECONNECT_WITHIN = 0.5
"""Seconds from a successful reconnect to the join that it leads to."""
PASSES_MAX = 3
"""Passes over the member list within which some observer has probed a given node."""
CHANCE_MARGIN, NEARLY_ALL = 0.2, 0.95
"""Thresholds for `Trouble.stands_out`.

A node's fraction of all failed probes must exceed the fraction that is expected by chance by
`CHANCE_MARGIN`. A fraction of `NEARLY_ALL` is always enough.
"""


class Downtime(NamedTuple):
    """A period in which peers could not reach a node. `end` is None if it did not come back."""

    start: float
    end: float | None


class Trouble:
    """The sorted symptoms of one node in one or more bursts."""

    def __init__(self, case: PoolCase, node: str, symptoms: Sequence[Symptom]) -> None:
        self.case = case
        self.node = node
        self.name = node_text(case, node)
        """The node as the subject of a sentence."""
        self.symptoms = symptoms
        warnings = having(symptoms, *WARNINGS) or symptoms
        self.start, self.end = warnings[0].time, warnings[-1].time
        self._inbound = [symptom for symptom in symptoms if symptom.target == node]
        self._outbound = [symptom for symptom in symptoms if symptom.target != node]
        self._selections: dict[tuple[str, tuple[Sign, ...]], list[Symptom]] = {}

    def inbound(self, *signs: Sign) -> list[Symptom]:
        """Return the symptoms with these signs in which the node is the target."""
        return self._selected("inbound", self._inbound, signs)

    def outbound(self, *signs: Sign) -> list[Symptom]:
        """Return the symptoms with these signs in which the node is the accuser."""
        return self._selected("outbound", self._outbound, signs)

    def both(self, *signs: Sign) -> list[Symptom]:
        """Return the symptoms with these signs, in either direction."""
        return self._selected("both", self.symptoms, signs)

    def _selected(
        self, direction: str, among: Sequence[Symptom], signs: tuple[Sign, ...]
    ) -> list[Symptom]:
        if (direction, signs) not in self._selections:
            self._selections[direction, signs] = having(among, *signs)
        return self._selections[direction, signs]

    @property
    def is_confirmed(self) -> bool:
        """Whether other nodes have confirmed any of the symptoms."""
        return any(symptom.is_confirmed for symptom in self.symptoms)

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
        """The times at which the node's process started during an outage."""
        case, slack = self.case, self.case.slack
        logged = (
            start
            for log in case.writers.get(self.node, ())
            for start in log.starts
            # The first start of a node precedes the suspicions about it.
            if start > self.start or log.first < start - slack
        )
        starts = sorted({*logged, *(start for _, start in case.deaths.get(self.node, ()))})
        restarts: list[float] = []
        for start, end in self.outages:
            # A successor with another name does not refute, so it may have started earlier.
            first = bisect_left(starts, start - (case.gap if case.is_renamed else slack / 2))
            restarts += starts[first : bisect_right(starts, (end or math.inf) + slack)]
        return sorted(set(restarts))

    @cached_property
    def outages(self) -> list[Downtime]:
        """The periods from a first failed probe to the node's next sign of life."""
        case = self.case
        outages: list[Downtime] = []
        for burst in self._absences():
            start = burst[0].time - case.interval
            end = self._return_after(burst[0].time)
            if end is None and self.late_exchange:
                end = self.late_exchange.time
            if having(burst, Sign.FAILED) or (end is not None and end < burst[-1].time + case.gap):
                outages.append(Downtime(start, end))
            else:  # The suspicion was refuted, which only the node itself logs.
                outages.append(Downtime(start, burst[-1].time + case.interval))
        return outages

    @cached_property
    def late_exchange(self) -> Exchange | None:
        """The first contact with a peer after the node was marked failed, if it never rejoined."""
        absence = self.inbound(Sign.SUSPECT, Sign.UNANSWERED, Sign.FAILED)
        failures = self.inbound(Sign.FAILED)
        if not failures or self._return_after(self._absences()[-1][0].time) is not None:
            return None
        exchanges = self.case.exchanges[self.node]
        return next(iter(between(exchanges, absence[-1].time + self.case.slack, math.inf)), None)

    def _absences(self) -> list[list[Symptom]]:
        """Group the failed probes and failure events by the outage that they belong to."""
        case = self.case
        absences: list[list[Symptom]] = []
        back: float | None = None
        has_failed = False
        for symptom in self.inbound(Sign.SUSPECT, Sign.UNANSWERED, Sign.FAILED):
            is_failure = symptom.sign is Sign.FAILED
            is_back = back is not None and symptom.time > back + case.slack
            is_later = absences and symptom.time > absences[-1][-1].time + case.gap
            if not absences or is_back or (is_later and not has_failed):
                # A failure that reaches a peer late belongs to the outage before.
                if absences and is_failure and symptom.time < (back or 0) + 2 * case.slack:
                    continue
                absences.append([])
                back, has_failed = self._return_after(symptom.time), False
            absences[-1].append(symptom)
            has_failed |= is_failure
        return absences

    def _return_after(self, time: float) -> float | None:
        """Return when the node next refuted a claim or rejoined."""
        case = self.case
        join = case.next_join(self.node, time)
        times = [join.time] if join else []
        refutations = self.inbound(Sign.REFUTED)
        index = bisect_left(refutations, time - case.interval / 2, key=BY_TIME)
        if index < len(refutations):
            times.append(refutations[index].time)
        return min(times, default=None)

    @property
    def first_probe_wait(self) -> float:
        """The seconds within which some log should show the failed probe of an unreachable node."""
        case = self.case
        passes = PASSES_MAX * case.interval * len(case.members) / max(len(case.writers), 1)
        return 2 * case.slack + passes

    @property
    def is_newcomer(self) -> bool:
        """Whether the trouble began as the node first joined, so that it may never have worked."""
        join = self.case.next_join(self.node, -math.inf)
        return join is not None and 0 <= self.start - join.time <= self.first_probe_wait

    @property
    def is_gone(self) -> bool:
        """Whether the node was marked failed and had not come back when the logs end."""
        return bool(self.outages) and self.outages[-1].end is None

    @property
    def absence(self) -> str:
        """A clause that says for how long the node has been gone; empty if it rejoined."""
        if exchange := self.late_exchange:
            contact = in_contact_again(self.case, exchange, self.outages[-1].start)
            return f" and did not rejoin, although it was {contact}"
        if not self.is_gone:
            return ""
        return f" and was not back {at_logs_end(self.case, self.outages[-1].start)}"

    def describe_outages(self, outages: Sequence[tuple[float, float | None]]) -> str:
        """Return a clause that says how often and for how long the node stopped responding."""
        ended = outages[:-1] if self.late_exchange else outages
        lengths = [end - start for start, end in ended if end is not None]
        clause = f"{self.name} stopped responding"
        clause += f" {times(len(outages))}" if len(outages) > 1 else ""
        clause += lasting_each(self.case, lengths) if lengths else ""
        return clause + self.absence

    @cached_property
    def has_accused(self) -> bool:
        """Whether the node's own probes failed too, even if another finding explains that."""
        nearby = self.case.symptoms_between(self.start - self.case.gap, self.end, self.node)
        return self.node in accusers(having(nearby, *PROBE_FAILURES))

    @cached_property
    def unanswered_rate(self) -> float:
        """The fraction of peers' failed probes in which TCP connected but got no answer."""
        unanswered = len(self.inbound(Sign.UNANSWERED))
        return unanswered / max(len(self.inbound(*PROBE_FAILURES)), unanswered, 1)

    @property
    def is_hung(self) -> bool:
        """Whether the node's host accepted most TCP pings, and its process did not answer."""
        return self.unanswered_rate >= MOST

    @cached_property
    def is_refused(self) -> bool:
        """Whether the node's host refused a connection, for gossip, Raft or RPC."""
        case = self.case
        others = between(case.refusals[self.node], self.start - case.slack, self.end + case.gap)
        return bool(self.inbound(Sign.REFUSED) or others)

    @cached_property
    def is_reached_at_times(self) -> bool:
        """Whether peers' TCP pings connected more than once in between their failed probes."""
        suspicions, slack = self.inbound(Sign.SUSPECT), self.case.slack
        if not suspicions:
            return False
        start, end = suspicions[0].time + slack, suspicions[-1].time - slack
        connected = self.inbound(Sign.UNANSWERED, Sign.TCP_ONLY)
        return sum(start < ping.time < end for ping in connected) > 1

    @property
    def cannot_send(self) -> bool:
        """Whether the node's own packets time out, which shows where they travel over TCP."""
        return self.case.product.packets == "tcp" and len(self.outbound(Sign.UNREACHABLE)) >= PLENTY

    @cached_property
    def refutes_throughout(self) -> bool:
        """Whether the node keeps hearing of suspicions while its probes still fail."""
        slack = self.case.slack
        times = [suspicion.time for suspicion in self.inbound(Sign.SUSPECT)]
        # After an outage, the probes that were under way fail within `slack`.
        later = (refutation.time + 2 * slack for refutation in self.inbound(Sign.REFUTED))
        return sum(_is_near(times, time, slack) for time in later) >= SEVERAL

    @cached_property
    def heard_accusations(self) -> list[Symptom]:
        """The refutations of this node's suspicions that peers logged during its outage.

        They show that the node could send while it could not receive. Refutations at the end of the
        outage are left out, because a node that was cut off in both directions causes those too.
        """
        slack = self.case.slack
        ends = self._returns
        rebuttals = self.outbound(Sign.REFUTED)
        if ends and not self.is_gone:
            rebuttals = [reply for reply in rebuttals if reply.time < ends[-1]]
        rebuttals = [reply for reply in rebuttals if not _is_near(ends, reply.time, slack)]
        first = {probe.target: probe.time for probe in reversed(self.outbound(Sign.SUSPECT))}
        if not first:
            # Its log would have the failed probes, so it only passed on the claims of another node.
            if self.log is not None and self.node in self.case.info_writers:
                return []
            # A node that was cut off spreads its suspicions once it can, which may be long before
            # it rejoins. Only those that arrive before it is marked failed are known to be fresh.
            failures = self.inbound(Sign.FAILED)
            is_fresh = not failures or any(reply.time < failures[0].time for reply in rebuttals)
            return rebuttals if is_fresh else []
        # The node's clock may be off, so the start of the outage is a second reference.
        early = self.outages[0].start + self.case.gap / 2 if self.outages else -math.inf
        return [
            reply
            for reply in rebuttals
            if reply.time <= early or abs(reply.time - first.get(reply.target, -math.inf)) <= slack
        ]

    @property
    def has_log_of_accused(self) -> bool:
        """Whether some log would show that a suspicion of this node reached the suspect."""
        return any(probe.target in self.case.writers for probe in self.outbound(Sign.SUSPECT))

    @property
    def stayed_failed(self) -> bool:
        """Whether the node was marked failed for longer than a late refutation would take."""
        case = self.case
        failures = self.inbound(Sign.FAILED)
        return any(
            (end or case.logs.end) - marks[0].time >= case.gap
            for start, end in self.outages
            if (marks := between(failures, start, end or math.inf))
        )

    @cached_property
    def was_fetched(self) -> bool:
        """Whether the node returned because a peer reconnected to it.

        A node that has restarted would have joined by itself.
        """
        attempts = self.case.about(self.node, MessageKind.RECONNECT)
        margin = RECONNECT_WITHIN
        return any(between(attempts, end - margin, end + margin) for end in self._returns)

    @cached_property
    def _returns(self) -> list[float]:
        return sorted(end for _, end in self.outages if end is not None)

    @cached_property
    def backlash(self) -> list[Symptom]:
        """The refutations that peers logged as the node returned.

        They show that the node had suspected those peers, or marked them failed, while it was away.
        """
        slack = self.case.slack
        nearby = (self.case.symptoms_between(end - slack, end + slack) for end in self._returns)
        refutations = having(chain(*nearby), Sign.REFUTED)
        return [refutation for refutation in refutations if refutation.target != self.node]

    @cached_property
    def udp_failure_rate(self) -> float | None:
        """The fraction of probes from and to the node in which every UDP ping failed.

        Successful probes are not logged, so their number is estimated. None if it cannot be.
        """
        case = self.case
        outbound, inbound = self.outbound(*PROBE_FAILURES), self.inbound(*PROBE_FAILURES)
        if self.log is not None and is_regular([probe.time for probe in outbound]):
            return 1.0
        # Each node sends one probe per interval, and is the target of one on average.
        peers = len(case.observers(self.start)) - self._own_logs
        observed = min(peers / max(len(case.members) - 1, 1), 1.0)
        if case.knows_members and case.writers:
            # A node whose own probes fail for another reason slows down, but its peers do not.
            if len(inbound) >= max(PLENTY, (1 + MOST) * len(outbound)):
                return self._rate(inbound, observed)
            return self._rate(self.both(*PROBE_FAILURES), observed + self._own_logs)
        if self.log is not None and len(outbound) >= SEVERAL:
            return self._rate(outbound, 1.0)
        # There may be more members than the logs name, so counting gives only a lower bound.
        known = [(probe.accuser, probe.time) for probe in inbound if probe.accuser]
        counted = self._rate(inbound, observed) if peers >= SEVERAL else None
        rates = (failure_rate_from_gaps(known), counted)
        return max((rate for rate in rates if rate is not None), default=None)

    @property
    def stands_out(self) -> bool:
        """Whether the node is part of clearly more failed probes than any node is by chance."""
        everywhere = having(self.case.symptoms_between(self.start, self.end), *PROBE_FAILURES)
        observers = max(len(self.case.observers(self.start)), 1)
        by_chance = self._own_logs / observers + 1 / max(len(self.case.members), SEVERAL)
        needed = min(by_chance + CHANCE_MARGIN, NEARLY_ALL) * len(everywhere)
        return len(self.both(*PROBE_FAILURES)) >= needed

    @property
    def _own_logs(self) -> int:
        return 0 if self.log is None else 1

    def _rate(self, failures: Sequence[Symptom], probes_per_interval: float) -> float | None:
        if not probes_per_interval:
            return None
        # Peers do not probe a node that is marked failed, so those periods do not count.
        limits: list[float] = []  # The start and the end of each such period, in turn.
        for start, end in self.outages:
            if marks := between(self.inbound(Sign.FAILED), start, end or math.inf):
                limits += [marks[0].time, end or math.inf]
        periods = []
        for passed, group in groupby(failures, lambda probe: bisect_right(limits, probe.time)):
            if passed % 2 == 0:
                periods += bursts(group, self.case.linger / min(probes_per_interval, 1.0))
        seconds = sum(period[-1].time - period[0].time for period in periods)
        count = sum(map(_repeats, chain(*periods))) - len(periods)
        probes = probes_per_interval * seconds / self.case.interval
        return min(count / probes, 1.0) if count and probes else None

    @cached_property
    def periods(self) -> tuple[tuple[float, float | None], ...]:
        """Start and end of each burst of failed probes, for faults that cause no outage."""
        case = self.case
        signs = (*PROBE_FAILURES, Sign.PING_TIMEOUT, Sign.UNANSWERED)
        spells = bursts(self.both(*signs) or self.both(*HEARSAY) or self.symptoms, case.reach)
        return tuple((burst[0].time - case.interval, burst[-1].time) for burst in spells)


def _is_near(times: Sequence[float], time: float, tolerance: float) -> bool:
    """Return whether one of the sorted `times` is within `tolerance` of `time`."""
    return bisect_left(times, time - tolerance) < bisect_right(times, time + tolerance)


def _repeats(symptom: Symptom) -> int:
    suppressed = _SUPPRESSED.search(symptom.event.text)
    return 1 + (int(suppressed[1]) if suppressed else 0)

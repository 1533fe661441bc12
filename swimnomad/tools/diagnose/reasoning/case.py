"""The evidence about one gossip pool, and which parts of it are already explained."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from operator import attrgetter
from typing import cast

from swimnomad.scenario.logs.messages import MessageKind
from swimnomad.scenario.products.catalog import BY_NAME
from swimnomad.tools.diagnose.model import LogEvent, Logs, NodeLog, Pool
from swimnomad.tools.diagnose.reasoning.cadence import probe_interval
from swimnomad.tools.diagnose.reasoning.directory import AddressDirectory
from swimnomad.tools.diagnose.reasoning.symptoms import (
    HEARSAY,
    PROBE_FAILURES,
    Sign,
    Symptom,
    symptoms_of,
)

QUIET_PROBES = 15
"""Probe intervals without a symptom that end a burst. A node in trouble probes every eighth."""
LATE_PROBES = 2
"""Probe intervals by which a line may lag its cause, including some clock skew."""
_TIME = attrgetter("time")
_MEMBERSHIP = frozenset(
    {
        MessageKind.JOINED,
        MessageKind.FAILED,
        MessageKind.LEFT,
        MessageKind.GONE,
        MessageKind.SUSPECT,
        MessageKind.MARKED_FAILED,
        MessageKind.TCP_ONLY,
        MessageKind.PING_TIMEOUT,
        MessageKind.RECONNECT,
    }
)


class PoolCase:
    """One pool's events and symptoms. Rules read it, and mark what their findings explain."""

    def __init__(self, logs: Logs, pool: Pool) -> None:
        self.logs = logs
        self.pool = pool
        name = "consul-wan" if pool == "wan" else logs.product
        self.product = BY_NAME.get(name, BY_NAME["memberlist"])
        settings = self.product.values()
        self.events = [event for event in logs.events if event.pool == pool]
        default = cast(float, settings["probe_interval"])
        self.interval = probe_interval(self.events, logs.logs, default) if logs.timed else default
        """The probe interval in seconds."""
        self.has_tcp_pings = bool(settings["stream_pings"])
        self.gap = QUIET_PROBES * self.interval
        self.slack = LATE_PROBES * self.interval
        in_pool = {event.log for event in self.events}
        self.writers: dict[str, list[NodeLog]] = defaultdict(list)
        """The logs of each node, without those that mix several nodes."""
        for index, log in enumerate(logs.logs):
            if not log.mixed and (pool == "lan" or index in in_pool):
                self.writers[log.name].append(log)
        self.writers = dict(self.writers)
        self.directory = AddressDirectory(self.events, logs.logs)
        self.symptoms = symptoms_of(self.events, logs.logs, self.directory, self.gap)
        self._by_kind: dict[MessageKind, list[LogEvent]] = defaultdict(list)
        self._about: dict[tuple[MessageKind, str], list[LogEvent]] = defaultdict(list)
        self._joins_by_log: dict[int, list[LogEvent]] = defaultdict(list)
        for event in self.events:
            if event.kind is MessageKind.JOINED:
                self._joins_by_log[event.log].append(event)
            self._by_kind[event.kind].append(event)
            self._about[event.kind, event.subject].append(event)
        self._touching: dict[str, list[Symptom]] = defaultdict(list)
        for symptom in self.symptoms:
            for node in {symptom.accuser, symptom.target} - {""}:
                self._touching[node].append(symptom)
        self.members = {event.subject for event in self.events if event.kind in _MEMBERSHIP}
        """The members that the logs name. There may be more."""
        self.members |= {name for name, own in self.writers.items() if own[0].named}

    @property
    def nodes(self) -> list[str]:
        """Every node that has a symptom, as accuser or as target."""
        return sorted(self._touching)

    def of_kind(self, *kinds: MessageKind) -> list[LogEvent]:
        """Return the events of these kinds, sorted by time."""
        return sorted((event for kind in kinds for event in self._by_kind[kind]), key=_TIME)

    def about(self, node: str, kind: MessageKind) -> Sequence[LogEvent]:
        """Return the events of one kind whose subject is `node`."""
        return self._about.get((kind, node), ())

    def log_of(self, event: LogEvent) -> NodeLog:
        """Return the log that holds an event."""
        return self.logs.logs[event.log]

    def symptoms_between(self, start: float, end: float, node: str = "") -> list[Symptom]:
        """Return the symptoms in a period, explained or not; with `node`, only its own."""
        among = self._touching.get(node, []) if node else self.symptoms
        return among[bisect_left(among, start, key=_TIME) : bisect_right(among, end, key=_TIME)]

    def unexplained(
        self, start: float = -math.inf, end: float = math.inf, node: str = ""
    ) -> list[Symptom]:
        """Like `symptoms_between`, but only those that no finding explains yet."""
        return [one for one in self.symptoms_between(start, end, node) if not one.is_explained]

    def next_join(self, node: str, after: float) -> LogEvent | None:
        """Return the first line, from `after` on, in which a peer sees `node` join."""
        return next(self.joins(node, after), None)

    def joins(self, node: str, after: float = -math.inf) -> Iterator[LogEvent]:
        """Yield the lines, from `after` on, in which a peer sees `node` join."""
        joins = self.about(node, MessageKind.JOINED)
        for index in range(bisect_left(joins, after, key=_TIME), len(joins)):
            join = joins[index]
            # A starting node logs a join for every member in the list that it receives.
            is_new = any(0 <= join.time - start <= self.slack for start in self.log_of(join).starts)
            if join.writer != node and not is_new:
                yield join

    def joins_in(self, log: int) -> Sequence[LogEvent]:
        """Return the joins in one log."""
        return self._joins_by_log.get(log, ())

    def observers(self, time: float) -> list[str]:
        """Return the nodes whose logs could show a symptom at this time.

        A log that ends earlier counts, because a healthy node may log nothing for hours.
        """
        return [
            name
            for name, logs in self.writers.items()
            if any(log.first <= time + self.gap for log in logs)
        ]

    def explain(self, symptoms: Collection[Symptom]) -> None:
        """Mark symptoms as explained, so that later rules ignore them."""
        for symptom in symptoms:
            symptom.is_explained = True

    def own_symptoms(
        self, node: str, start: float = -math.inf, end: float = math.inf
    ) -> list[Symptom]:
        """Return the unexplained symptoms in a period that may be the fault of `node`."""
        found = self.unexplained(start, end, node)
        return [one for one in found if one.target == node or not one.is_confirmed]

    def explain_node(self, node: str, start: float, end: float) -> list[Symptom]:
        """Explain and return `own_symptoms`."""
        own = self.own_symptoms(node, start, end)
        self.explain_with_aftermath(own, node)
        return own

    def explain_with_aftermath(self, symptoms: Sequence[Symptom], node: str = "") -> None:
        """Explain sorted symptoms, and the false claims about other nodes that they led to.

        A node that was cut off has marked its peers failed, and spreads that once it is back. A
        peer then refutes the claim, or is marked failed for a moment, without any failed probe.
        """
        self.explain(symptoms)
        if not symptoms:
            return
        start, end = symptoms[0].time, symptoms[-1].time
        accused = {one.target for one in symptoms if one.sign is Sign.SUSPECT}
        if node and not any(one.accuser == node for one in symptoms) and node in self.writers:
            return
        last_failures = {
            (one.event.writer, one.target): one.time for one in symptoms if one.sign is Sign.FAILED
        }
        for (_, target), time in last_failures.items():
            if join := self.next_join(target, time):
                end = max(end, join.time)
        for one in self.unexplained(start, end + 2 * self.gap):
            is_own_view = one.target in accused and (not node or one.event.writer == node)
            is_recent = one.time <= symptoms[-1].time + self.gap or one.time >= end - self.gap
            is_stale = is_own_view and not one.is_confirmed and one.sign not in PROBE_FAILURES
            if is_stale or (is_recent and one.sign in HEARSAY and self._is_rumour(one)):
                one.is_explained = True

    def _is_rumour(self, claim: Symptom) -> bool:
        nearby = self.unexplained(claim.time - 2 * self.gap, claim.time, claim.target)
        if any(one.sign is Sign.SUSPECT and one.target == claim.target for one in nearby):
            return False
        if claim.sign is Sign.REFUTED:
            return True
        join = self.next_join(claim.target, claim.time)
        return join is not None and join.time - claim.time <= self.gap

"""The evidence about one gossip pool, and which parts of it are already explained."""

import math
import re
from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import pairwise
from operator import attrgetter, itemgetter
from typing import cast

from swimnomad.products.catalog import BY_NAME
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import (
    ABOUT_PEERS,
    MEMBER_CHANGES,
    LogEvent,
    Logs,
    NodeLog,
    Pool,
)
from swimnomad.tools.diagnose.reasoning.cadence import probe_interval
from swimnomad.tools.diagnose.reasoning.directory import AddressDirectory
from swimnomad.tools.diagnose.reasoning.events import (
    BY_TIME,
    Exchange,
    Leaderless,
    between,
    by_writer,
    grouped,
    has_id,
)
from swimnomad.tools.diagnose.reasoning.explanation import Explanation
from swimnomad.tools.diagnose.reasoning.symptoms import (
    HEARSAY,
    PROBE_FAILURES,
    WARNINGS,
    Sign,
    Symptom,
    about,
    accusers,
    having,
    symptoms_of,
)

QUIET_PROBES = 15
"""Number of probe intervals without a symptom that end a burst. This time is `PoolCase.gap`.

It must exceed 8, because a node with the worst health score probes only in every eighth interval.
"""
LINGER_GAPS = 2
"""Time for which a claim about a node can outlast its cause, in units of `PoolCase.gap`.

The claim remains until it expires, or until the next push/pull spreads it.
"""
DETECTION_GAPS = 4
"""Time in which any suspicion expires and the failure spreads, in units of `PoolCase.gap`.

It is long enough for a suspicion without confirmations.
"""
LATE_PROBES = 2
"""Probe intervals by which a line may lag its cause, including some clock skew."""
_DIALLED = re.compile(r"(?:dial|read|write) tcp[46]? (?:\S*->)?(\S+:\d+): ")
_MEMBERSHIP = frozenset({*MEMBER_CHANGES, *ABOUT_PEERS})
_NOTABLE = (
    MessageKind.OTHER,
    MessageKind.JOIN_FAILED,
    MessageKind.RAFT_SLOW,
    MessageKind.RAFT_FAILED,
)
"""Kinds of message that are reported at any log level, unless the catalog calls them harmless."""
_OF_SERVERS = (
    MessageKind.ELECTION, MessageKind.NO_PEERS, MessageKind.RAFT_FAILED, MessageKind.LEADER_WON,
    MessageKind.STEPPED_DOWN,
)  # fmt: skip
"""Messages that only Raft servers write."""


class PoolCase:
    """One pool's events and symptoms. Rules read it, and mark what their findings explain."""

    def __init__(self, logs: Logs, pool: Pool) -> None:
        self.logs = logs
        self.pool = pool
        name = "consul-wan" if pool == "wan" else logs.product
        self.product = BY_NAME.get(name, BY_NAME["memberlist"])
        self.hints = self.product.hints_for({node.version for node in logs.nodes if node.version})
        """The phrases for advice, which suit the versions that were read."""
        settings = self.product.values()
        self.events = [event for event in logs.events if event.pool == pool]
        default = cast(float, settings["probe_interval"])
        self.interval = probe_interval(self.events, logs.logs, default) if logs.timed else default
        """The probe interval in seconds."""
        self.has_tcp_pings = bool(settings["stream_pings"])
        has_random_names = self.product.logs is not None and self.product.logs.random_names
        self.is_renamed = has_random_names and not logs.has_node_names
        """Whether a node gets a new member name at each start."""
        self.gap = QUIET_PROBES * self.interval
        self.linger = LINGER_GAPS * self.gap
        self.reach = DETECTION_GAPS * self.gap
        self.slack = LATE_PROBES * self.interval
        in_pool = {event.log for event in self.events}
        self.writers: dict[str, list[NodeLog]] = {}
        """The logs of each node, without those that mix several nodes."""
        for index, log in enumerate(logs.logs):
            if not log.mixed and (pool == "lan" or index in in_pool):
                self.writers.setdefault(log.name, []).append(log)
        self.directory = AddressDirectory(self.events, logs.logs)
        self.symptoms = symptoms_of(self.events, logs.logs, self.directory, self.gap)
        self._positions = {id(event): position for position, event in enumerate(self.events)}
        self._by_kind = grouped(self.events, attrgetter("kind"))
        self._about = grouped(self.events, attrgetter("kind", "subject"))
        stating = (event for event in self.events if event.error or event.cause)
        self._by_cause = grouped(stating, attrgetter("cause"))
        self._touching: dict[str, list[Symptom]] = defaultdict(list)
        for symptom in self.symptoms:
            for node in {symptom.accuser, symptom.target} - {""}:
                self._touching[node].append(symptom)
        self.members = {event.subject for event in self.events if event.kind in _MEMBERSHIP}
        """The members that the logs name. There may be more."""
        self.members |= {name for name, parts in self.writers.items() if parts[0].named}
        self.explanations: list[Explanation] = []
        """The incidents that earlier searches have explained."""
        self.leaderless: list[Leaderless] = []
        """The periods without a Raft leader, which `analysis` sets."""
        self._symptom_of = {id(symptom.event): symptom for symptom in self.symptoms}
        self._taken: set[int] = set()
        self._transient: set[int] = set()

    def open_periods(self) -> list[Leaderless]:
        """Return the periods without a leader that have no explanation yet."""
        return [period for period in self.leaderless if any(map(self.is_open, period.events))]

    @cached_property
    def knows_members(self) -> bool:
        """Whether some log includes a start, after which it lists every member."""
        joins = Counter(event.log for event in self.of_kind(MessageKind.JOINED))
        return any(log.starts and joins[index] > 1 for index, log in enumerate(self.logs.logs))

    @cached_property
    def servers(self) -> set[str]:
        """The Raft servers that the logs name. There may be more."""
        named = self.of_kind(MessageKind.SERVER_ADDED, MessageKind.RAFT_FAILED)
        return {*map(self.peer_of, named), *by_writer(self.of_kind(*_OF_SERVERS))}

    @cached_property
    def info_writers(self) -> set[str]:
        """The writers whose log level is known to show failed probes."""
        return set(by_writer(self.of_kind(MessageKind.SUSPECT, *MEMBER_CHANGES)))

    @cached_property
    def deaths(self) -> dict[str, list[tuple[float, float]]]:
        """The restarts without a shutdown, by node.

        Each is a pair of times: the last line of the old process, and the start of the new one.
        """
        lives: dict[str, list[tuple[float, NodeLog]]] = defaultdict(list)
        for log in self.logs.logs:
            if not log.mixed:
                lives[self._slot(log)] += [(time, log) for time in {log.first, *log.starts}]
        deaths: dict[str, list[tuple[float, float]]] = {}
        for starts in lives.values():
            for (born, log), (start, successor) in pairwise(sorted(starts, key=itemgetter(0))):
                has_stopped = any(born <= stop <= start for stop in log.stops)
                is_replaced = successor is log or log.last <= start
                before = bisect_left(log.times, start)
                if start in successor.starts and is_replaced and not has_stopped and before:
                    deaths.setdefault(log.name, []).append((log.times[before - 1], start))
        return deaths

    @cached_property
    def has_one_view(self) -> bool:
        """Whether all lines come from one node, which may have restarted under new names."""
        logs = self.logs.logs
        return not any(log.mixed for log in logs) and len(set(map(self._slot, logs))) == 1

    def _slot(self, log: NodeLog) -> str:
        """Return a key for a log's node that survives a restart under a new name."""
        if self.is_renamed and log.named:
            return log.name.rpartition("-")[0] or log.address or log.name
        return log.name

    @cached_property
    def refusals(self) -> dict[str, list[LogEvent]]:
        """The Raft and RPC connections that each server's host refused."""
        errors = self.of_kind(MessageKind.RAFT_FAILED, MessageKind.RPC_FAILED)
        return grouped((event for event in errors if has_id(event, "refused")), self.peer_of)

    @cached_property
    def exchanges(self) -> dict[str, list[Exchange]]:
        """The lines that show each node in contact with a peer, sorted by time."""
        exchanges: dict[str, list[Exchange]] = defaultdict(list)
        for event in self.of_kind(MessageKind.STREAM, MessageKind.VOTE_REFUSED, MessageKind.JOINED):
            writer, peer = event.writer, self.peer_of(event)
            if peer != writer and peer in self.members:
                exchanges[writer].append(Exchange(event.time, peer, event))
                # A third node may have passed a join on, and `next_join` covers those.
                if event.kind is not MessageKind.JOINED:
                    exchanges[peer].append(Exchange(event.time, writer, event))
        return exchanges

    def stopped(self, failures: Sequence[Symptom]) -> set[str]:
        """Return the targets of `failures` whose process has stopped and has not returned.

        The log of such a node ends before its peers confirm the failure, and no peer sees it
        rejoin. A node that had marked all its accusers failed may only be on another side.
        """
        first = {failure.target: failure.time for failure in reversed(failures)}
        candidates = first.keys() & self.writers.keys()
        if not self.product.serf:
            # Without Serf, the log of a node that was cut off ends with its last failed probe.
            candidates -= {failure.accuser for failure in failures}
        stopped = set()
        for node in candidates:
            marks = self.about(node, MessageKind.MARKED_FAILED)
            marked = next((mark.time for mark in marks if mark.confirmations), None)
            if marked is not None and not self.next_join(node, marked):
                # With Serf, a running node logs every failure. Without, it may be quiet for long.
                limit = max(first[node], marked - self.slack) if self.product.serf else first[node]
                is_silent = all(log.last < limit for log in self.writers[node])
                witnesses = set(accusers(about(failures, node, *PROBE_FAILURES)))
                if is_silent and not (witnesses and witnesses <= self._lost_by(node)):
                    stopped.add(node)
        return stopped

    def _lost_by(self, node: str) -> set[str]:
        """Return the peers that a node lists as failed when its log ends."""
        changes = self.of_kind(*MEMBER_CHANGES)
        latest = {event.subject: event.kind for event in changes if event.writer == node}
        return {peer for peer, kind in latest.items() if kind is MessageKind.FAILED}

    def was_dead(self, node: str, time: float) -> bool:
        """Return whether a node's log shows that its process had died at about this time."""
        return any(last <= time <= start + self.slack for last, start in self.deaths.get(node, ()))

    def peer_of(self, event: LogEvent) -> str:
        """Return the other end of a failed request: its name, else its address, else ""."""
        if event.subject:
            return event.subject
        address = event.address
        if event.kind is MessageKind.RPC_FAILED:
            # The line may also name an HTTP client, or a server that passed the request on.
            is_indirect = "making call" in event.detail or f"from={address}" in event.text
            if dialled := _DIALLED.search(event.detail):
                address = dialled[1]
            elif is_indirect:
                address = ""
        return self.directory.name_at(address, event.time)

    def uptime(self, event: LogEvent) -> float:
        """Return the seconds since the writer started; infinity if its log does not show that."""
        starts = self.log_of(event).starts
        index = bisect_right(starts, event.time)
        return event.time - starts[index - 1] if index else math.inf

    def is_open(self, event: LogEvent) -> bool:
        """Return whether neither a finding nor a start or planned stop accounts for a line."""
        symptom = self._symptom_of.get(id(event))
        return id(event) not in self._taken and not (symptom and symptom.is_explained)

    def open(self, *kinds: MessageKind) -> list[LogEvent]:
        """Return the events of these kinds that nothing accounts for yet; see `is_open`."""
        return list(filter(self.is_open, self.of_kind(*kinds)))

    def stating(self, cause: str) -> list[LogEvent]:
        """Return the open lines that state a cause, according to the catalog."""
        return list(filter(self.is_open, self._by_cause.get(cause, ())))

    def take(self, events: Iterable[LogEvent]) -> None:
        """Record that lines support a finding, so that later rules ignore them."""
        for key in map(id, events):
            self._taken.add(key)
            self._transient.discard(key)
            if symptom := self._symptom_of.get(key):
                symptom.is_explained = True

    def mark_transient(self, events: Iterable[LogEvent]) -> None:
        """Record that lines are normal for a start or a planned stop."""
        events = [event for event in events if not event.is_fatal]
        self.take(events)
        self._transient.update(map(id, events))

    def is_transient(self, event: LogEvent) -> bool:
        """Return whether a line is normal for a start or a planned stop."""
        return id(event) in self._transient

    def remaining(self) -> Iterator[tuple[LogEvent, bool]]:
        """Yield the warnings that support no finding, each with whether it is transient."""
        # If the input is a single line, report it whatever its level.
        is_pasted = self.logs.lines == 1
        for event in self.events:
            symptom = self._symptom_of.get(id(event))
            is_failure = symptom and symptom.sign in WARNINGS  # memberlist logs some as INFO.
            is_notable = event.kind in _NOTABLE and event.entry and not event.harmless
            if not (event.is_warning or is_pasted or is_notable or is_failure):
                continue
            if self.is_transient(event):
                yield event, True
            # If no incident was found, also report the symptoms that a rule has set aside.
            elif self.is_open(event) or not (self.explanations or id(event) in self._taken):
                yield event, False

    @property
    def nodes(self) -> list[str]:
        """Every node that has a symptom, as accuser or as target."""
        return sorted(self._touching)

    def of_kind(self, *kinds: MessageKind) -> Sequence[LogEvent]:
        """Return the events of these kinds, sorted by time."""
        if len(kinds) == 1:
            return self._by_kind[kinds[0]]
        # Old logs have whole seconds, so only their order shows what came first.
        events = (event for kind in kinds for event in self._by_kind[kind])
        return sorted(events, key=lambda event: self._positions[id(event)])

    def about(self, node: str, kind: MessageKind) -> Sequence[LogEvent]:
        """Return the events of one kind whose subject is `node`."""
        return self._about.get((kind, node), ())

    def log_of(self, event: LogEvent) -> NodeLog:
        """Return the log that holds an event."""
        return self.logs.logs[event.log]

    def symptoms_between(self, start: float, end: float, node: str = "") -> Sequence[Symptom]:
        """Return the symptoms in a period, explained or not; with `node`, only its own."""
        return between(self._touching.get(node, []) if node else self.symptoms, start, end)

    def unexplained(
        self, start: float = -math.inf, end: float = math.inf, node: str = ""
    ) -> list[Symptom]:
        """Like `symptoms_between`, but only those that no finding explains yet."""
        symptoms = self.symptoms_between(start, end, node)
        return [symptom for symptom in symptoms if not symptom.is_explained]

    def around(self, burst: Sequence[Symptom]) -> list[Symptom]:
        """Return the unexplained symptoms within `gap` seconds of a burst."""
        return self.unexplained(burst[0].time - self.gap, burst[-1].time + self.gap)

    def next_join(self, node: str, after: float) -> LogEvent | None:
        """Return the first line, from `after` on, in which a peer sees `node` join."""
        joins = self.about(node, MessageKind.JOINED)
        for index in range(bisect_left(joins, after, key=BY_TIME), len(joins)):
            join = joins[index]
            # A starting node logs a join for every member in the list that it receives.
            if join.writer != node and self.uptime(join) > self.slack:
                return join
        return None

    def rejoin_time(self, node: str, after: float) -> float:
        """Return the time of `next_join`, or infinity if there is none."""
        join = self.next_join(node, after)
        return join.time if join else math.inf

    def observers(self, time: float) -> list[str]:
        """Return the nodes whose logs could show a symptom at this time.

        A log that ends earlier counts, because a healthy node may log nothing for hours.
        """
        return [
            name
            for name, logs in self.writers.items()
            if any(log.first <= time + self.gap for log in logs)
        ]

    def explain(self, symptoms: Iterable[Symptom]) -> None:
        """Mark symptoms as explained, so that later rules ignore them."""
        for symptom in symptoms:
            symptom.is_explained = True

    def own_symptoms(
        self, node: str, start: float = -math.inf, end: float = math.inf
    ) -> list[Symptom]:
        """Return the unexplained symptoms in a period that may be the fault of `node`."""
        nearby = self.unexplained(start, end, node)
        return [symptom for symptom in nearby if symptom.target == node or not symptom.is_confirmed]

    def explain_node(self, node: str, start: float, end: float) -> list[Symptom]:
        """Mark the node's `own_symptoms` in a period as explained, and return them."""
        symptoms = self.own_symptoms(node, start, end)
        self.explain_with_aftermath(symptoms, node)
        return symptoms

    def explain_writer(self, node: str, start: float, end: float) -> list[Symptom]:
        """Like `explain_node`, but also include the failure events that the node itself logged."""
        symptoms = self.explain_node(node, start, end)
        failures = having(self.unexplained(start, end), Sign.FAILED)
        declared = [failure for failure in failures if failure.event.writer == node]
        self.explain(declared)
        return symptoms + declared

    def explain_with_aftermath(self, symptoms: Sequence[Symptom], node: str = "") -> None:
        """Explain sorted symptoms, and the false claims about other nodes that they led to.

        A node that was cut off has marked its peers failed, and spreads that once it is back. A
        peer then refutes the claim, or is marked failed for a moment, without any failed probe.
        """
        self.explain(symptoms)
        if not symptoms:
            return
        start, end = symptoms[0].time, symptoms[-1].time
        if node and node in self.writers and node not in accusers(symptoms):
            return
        accused = {suspicion.target for suspicion in having(symptoms, Sign.SUSPECT)}
        failures = having(symptoms, Sign.FAILED)
        latest = {(failure.event.writer, failure.target): failure for failure in failures}
        for failure in latest.values():
            if join := self.next_join(failure.target, failure.time):
                end = max(end, join.time)
        for symptom in self.unexplained(start, end + self.linger):
            is_own_view = symptom.target in accused and (not node or symptom.event.writer == node)
            is_stale = is_own_view and symptom.sign not in PROBE_FAILURES
            if is_stale or (symptom.sign in HEARSAY and self.is_rumour(symptom)):
                symptom.is_explained = True

    def is_rumour(self, claim: Symptom, since: float = -math.inf) -> bool:
        """Return whether a claim was soon refuted, and no recent suspicion supports it."""
        nearby = self.unexplained(max(since, claim.time - self.linger), claim.time, claim.target)
        if about(nearby, claim.target, Sign.SUSPECT):
            return False
        if claim.sign is Sign.REFUTED:
            return True
        join = self.next_join(claim.target, claim.time)
        return join is not None and join.time - claim.time <= self.gap

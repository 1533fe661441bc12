"""Answers the questions of `tables.py` from the dictionaries in `MemberLists`."""

from collections import Counter
from collections.abc import Collection, Container, Hashable, Mapping, MutableMapping
from typing import Protocol

from swimnomad.base.overlay import differing_keys
from swimnomad.protocol.cluster_views import Seen
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.nodes import NodeTable
from swimnomad.scenario.facts.pair_watch import PairWatch
from swimnomad.scenario.facts.tables import CORRECT, DEAD, Dispute, ListRule, Report, Span
from swimnomad.scenario.facts.timeline import Timeline
from swimnomad.scenario.facts.topic import Change

_NO_VIEWS: Mapping[str, Seen] = {}


class ReportedLists(Protocol):
    """The attributes of `MemberLists` that the tables read."""

    views: dict[str, MutableMapping[str, Seen]]
    leaving: dict[str, dict[str, bool]]
    strangers: dict[str, dict[str, str]]
    wrong_addresses: dict[str, dict[str, bool]]
    ever_failed: set[str]
    keep_dead: bool


class DictTables:
    """Implements `ListTables`."""

    def __init__(self, lists: ReportedLists, nodes: NodeTable, timeline: Timeline) -> None:
        self._lists, self._nodes, self._timeline = lists, nodes, timeline

    def status(self, observer: str, subject: str) -> Seen:
        return self._lists.views.get(observer, _NO_VIEWS).get(subject, "none")

    def peers_by_status(self, name: str) -> Mapping[Seen, Collection[str]]:
        peers: dict[Seen, list[str]] = {}
        for peer in self._nodes.running_with(name):
            if peer != name:
                peers.setdefault(self.status(peer, name), []).append(peer)
        return peers

    def given_up(self, names: Collection[str]) -> Mapping[str, Mapping[Seen, NodeSet]]:
        nodes, views = self._nodes, self._lists.views

        def listing(name: str, seen: Seen) -> NodeSet:
            return nodes.numbering.set_of(one for one in views if views[one].get(name) == seen)

        return {
            name: {"failed": listing(name, "failed"), "left": listing(name, "left")}
            for name in names
            if name in self._lists.ever_failed
        }

    def has_peers(self, name: str) -> bool:
        return bool(self._lists.views[name])

    def failed_members(self) -> list[str]:
        lists = [self._lists.views[name] for name in self._nodes.running]
        return [
            name
            for name in self._nodes.lives
            if name in self._lists.ever_failed and any(one.get(name) == "failed" for one in lists)
        ]

    def watch(self, rule: ListRule, now: float) -> PairWatch:
        lists, nodes = self._lists, self._nodes
        pairs = CorrectPairs(lists, nodes) if rule is CORRECT else SelectedPairs(rule, nodes)
        follows_steps = any(one is not None and one.follows_steps for one in (rule.by, rule.of))
        return PairWatch(
            nodes.lives, lists.views, lists.leaving, pairs, now, follows_steps=follows_steps
        )

    def agreement(self, now: float) -> _Agreement:
        return _Agreement(self._lists)

    def first_reports(self, seen: Seen) -> _FirstReports:
        return _FirstReports(seen, self._nodes, self._timeline)

    def new_marks(self, subject: str, across_partition: bool) -> _Marks:
        return _Marks()


class CorrectPairs:
    """The `PairRule` for `CORRECT`.

    When a node moves to another cluster, the members of its old one should eventually list it as
    failed.
    """

    def __init__(self, lists: ReportedLists, nodes: NodeTable) -> None:
        self._nodes, self._wrong_addresses = nodes, lists.wrong_addresses

    def allowed(self, observer: str, subject: str) -> Container[str] | None:
        lives = self._nodes.lives
        if lives.get(observer) != "running" or observer == subject:
            return None
        if (life := lives.get(subject, "absent")) == "running":
            if self._nodes.is_apart(observer, subject):
                return DEAD
            if observer in self._wrong_addresses.get(subject, ()):
                return ()
        return CORRECT.allowed.get(life)

    def kind_of(self, subject: str) -> Hashable:
        if subject in self._wrong_addresses:
            return subject
        return self._nodes.lives.get(subject), self._nodes.labels.get(subject, "")


class SelectedPairs:
    """The `PairRule` for any other `ListRule`."""

    def __init__(self, rule: ListRule, nodes: NodeTable) -> None:
        self._allowed, self._lives = rule.allowed, nodes.lives
        self._by = nodes.lives if rule.by is None else rule.by
        self._of = nodes.lives if rule.of is None else rule.of

    def allowed(self, observer: str, subject: str) -> Container[str] | None:
        is_selected = subject in self._of and observer in self._by and observer != subject
        if not is_selected or self._lives.get(observer) != "running":
            return None
        return self._allowed.get(self._lives.get(subject, "absent"))

    def kind_of(self, subject: str) -> Hashable:
        return subject in self._of, self._lives.get(subject)


class _Agreement:
    """Implements `Agreement`."""

    holds_since: float | None = None
    first_wrong: float | None = None

    def __init__(self, lists: ReportedLists) -> None:
        self._lists = lists

    def follow(self, change: Change) -> None:
        """Keep nothing, because each question compares the lists again."""

    def status(self, observer: str, member: str) -> str:
        lists = self._lists
        seen = "alive" if observer == member else lists.views[observer].get(member, "none")
        status = lists.strangers.get(observer, {}).get(member, seen)
        if member in lists.leaving.get(observer, ()):
            status = "leaving"
        return status if lists.keep_dead or status == "alive" else "not alive"

    def dispute(self, pool: NodeSet) -> Dispute | None:
        first, *others = pool
        disputes = (Dispute(first, other, self.difference(first, other)) for other in others)
        return next((dispute for dispute in disputes if dispute.member), None)

    def groups(self, pool: NodeSet) -> list[list[str]]:
        first = pool[0]
        groups: dict[frozenset[tuple[str, str]], list[str]] = {}
        for name in pool:
            changes = ((one, self.status(name, one)) for one in self._differences(first, name))
            groups.setdefault(frozenset(changes), []).append(name)
        return list(groups.values())

    def difference(self, one: str, other: str) -> str:
        members = self._differences(one, other)
        return min(members, key=lambda member: (member in (one, other), member), default="")

    def _differences(self, one: str, other: str) -> list[str]:
        """Return the members that two nodes list differently, in no particular order."""
        lists = self._lists
        members = {one, other, *differing_keys(lists.views[one], lists.views[other])}
        for table in (lists.strangers, lists.leaving):
            members.update(table.get(one, ()), table.get(other, ()))
        return [name for name in members if self.status(one, name) != self.status(other, name)]


class DictReports:
    """Implements `Reports`."""

    def __init__(self, nodes: NodeTable, tracked: dict[str, DictReports], now: float) -> None:
        self._numbering, self._tracked = nodes.numbering, tracked
        self.start, self.boot_count = now, nodes.boot_count
        self.seconds: dict[str, dict[str, float]] = {}
        """The seconds until each report, by subject and observer."""

    def observers(self, subject: str) -> NodeSet:
        return self._numbering.set_of(self.seconds[subject])

    def has(self, subject: str, observer: str) -> bool:
        return observer in self.seconds[subject]

    def span(self, subject: str) -> Span | None:
        if not (seconds := self.seconds[subject]):
            return None
        last = max(seconds, key=seconds.__getitem__)
        return Span(self.start + min(seconds.values()), self.start + seconds[last], last)

    def delays(self, subject: str) -> Collection[float]:
        return self.seconds[subject].values()

    def stop(self, subjects: Collection[str]) -> None:
        for subject in subjects:
            if self._tracked.get(subject) is self:
                del self._tracked[subject]


class _FirstReports:
    """Implements `FirstReports`."""

    def __init__(self, seen: Seen, nodes: NodeTable, timeline: Timeline) -> None:
        self._seen, self._nodes, self._timeline = seen, nodes, timeline
        self.among: NodeSet | None = None
        self.reported_subjects = 0
        self._tracked: dict[str, DictReports] = {}
        self._delays = Counter[float]()

    def track(self, subjects: Collection[str], now: float, *, keeps_delays: bool) -> DictReports:
        reports = DictReports(self._nodes, self._tracked, now)
        for subject in subjects:
            reports.seconds[subject], self._tracked[subject] = {}, reports
        return reports

    def forget(self, observer: str) -> None:
        for subject, reports in self._tracked.items():
            if reports.has(subject, observer):
                self._timeline.put(reports.seconds[subject], observer, None)

    def follow(self, change: Change) -> None:
        if type(change) is not Report or change.seen != self._seen:
            return
        reports = self._tracked.get(change.subject)
        if reports is not None and self._is_first(change, reports):
            seconds, delay = reports.seconds[change.subject], change.time - reports.start
            self.reported_subjects += not seconds
            self._delays[delay] += 1
            self._timeline.put(seconds, change.observer, delay)

    def delay_counts(self) -> Mapping[float, int]:
        return self._delays

    def _is_first(self, report: Report, reports: DictReports) -> bool:
        nodes, observer = self._nodes, report.observer
        if nodes.lives.get(observer) != "running" or reports.has(report.subject, observer):
            return False
        is_new = nodes.boots.get(observer, 0) > reports.boot_count
        if is_new and report.seen == "failed" and report.before == "none":
            return False
        is_among = self.among is None or observer in self.among
        return is_among and not nodes.is_apart(observer, report.subject)


class _Marks:
    """Implements `Marks`."""

    def __init__(self) -> None:
        self._marked: set[str] = set()
        self._listing: set[str] = set()

    @property
    def count(self) -> int:
        return len(self._marked)

    @property
    def listing(self) -> int:
        return len(self._listing)

    def has_marked(self, observer: str) -> bool:
        return observer in self._marked

    def is_listing(self, observer: str) -> bool:
        return observer in self._listing

    def set_listing(self, observer: str, is_listing: bool) -> None:
        if is_listing:
            self._marked.add(observer)
            self._listing.add(observer)
        else:
            self._listing.discard(observer)

    def set_open(self, is_open: bool) -> None:
        """Keep nothing, because every observer is added by a `Report`."""

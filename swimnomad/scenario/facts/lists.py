"""What each node reports about the members, and whether these lists are correct."""

from collections.abc import Mapping, MutableMapping

from swimnomad.base.overlay import Overlay
from swimnomad.protocol.cluster_events import HealthScoreChanged, RunEvent, ViewChanged
from swimnomad.protocol.cluster_views import Seen
from swimnomad.scenario.facts.dict_tables import DictTables
from swimnomad.scenario.facts.events import LeavingChanged, StartedConverged, Unobserved
from swimnomad.scenario.facts.nodes import (
    NodeMoving,
    NodeTable,
    ProcessChanged,
    ProcessChanging,
    RulesChanged,
)
from swimnomad.scenario.facts.pair_watch import LeavingReport
from swimnomad.scenario.facts.tables import CORRECT, ListTables, ListWatch, Report, ReportBatch
from swimnomad.scenario.facts.timeline import Timeline
from swimnomad.scenario.facts.topic import Aspect, Change, on

_LISTED: Mapping[str, Seen] = {
    "alive": "alive",
    "suspect": "alive",
    "failed": "failed",
    "left": "left",
    "none": "none",
}
"""How a member list shows each status of a `ViewChanged`."""
_NO_VIEWS: Mapping[str, Seen] = {}


class ListsDescribed(RunEvent, frozen=True):
    """The backend has learned what its nodes report. See `MemberLists`; None changes nothing."""

    time: float
    has_membership: bool | None = None
    keep_dead: bool | None = None
    show_suspicions: bool | None = None
    show_probes: bool | None = None


class ConvergenceTracked(RunEvent, frozen=True):
    """From now on, the wrong entries of the lists are counted, or no longer counted."""

    time: float
    is_tracked: bool = True


class TablesProvided(RunEvent, frozen=True):
    """The backend keeps the member lists itself, and reports their changes in batches."""

    time: float
    tables: ListTables


class BatchStarted(RunEvent, frozen=True):
    """The tables have changed. The events up to `BatchEnded` happened during this batch."""

    batch: ReportBatch


class ReportSingledOut(RunEvent, frozen=True):
    """A change in the current batch may start or end a flap."""

    report: Report


class BatchEnded(RunEvent, frozen=True):
    """The facts are complete up to `time`."""

    time: float


class StrangerListed(RunEvent, frozen=True):
    """A simulated node lists a member that is not a node of the run."""

    time: float
    observer: str
    member: str
    seen: Seen


class MemberReplaced(RunEvent, frozen=True):
    """A simulated node has started a new member, which knows no strangers."""

    time: float
    node: str


class AddressSeen(RunEvent, frozen=True):
    """A peer lists a node that has had several addresses at its current one, or at another."""

    time: float
    observer: str
    subject: str
    is_right: bool


class AddressesTracked(RunEvent, frozen=True):
    """From now on, the backend reports each peer's address for a node, or no longer does."""

    time: float
    node: str
    is_tracked: bool


class NodeUnobserved(RunEvent, frozen=True):
    """A period without observations has started, or has become longer."""

    time: float
    period: Unobserved


class MemberLists:
    """The member list and the local health score of each node.

    Code that runs on every backend asks the `tables`, because the model leaves `views` empty.
    """

    def __init__(self, timeline: Timeline, nodes: NodeTable) -> None:
        self._timeline, self._nodes = timeline, nodes
        self.views: dict[str, MutableMapping[str, Seen]] = {}
        self.leaving: dict[str, dict[str, bool]] = {}
        """The members that each node lists as leaving. In `views` they are alive."""
        self.strangers: dict[str, dict[str, str]] = {}
        """The statuses of the members in each simulated node's list that are not nodes."""
        self.wrong_addresses: dict[str, dict[str, bool]] = {}
        """Maps each node that has had multiple addresses to the peers with an incorrect address."""
        self.ever_failed: set[str] = set()
        """The members that a node has marked failed at any time."""
        self.suspects: dict[str, set[str]] = {}
        """The members that each node suspects. In `views` they are alive."""
        self.changed_at = 0.0
        """When a status or a suspicion in `views` last changed."""
        self.health: dict[str, int] = {}
        """The local health scores that are not 0."""
        self.has_membership = True
        """Whether any node has had a member list. The user's own code need not have one."""
        self.keep_dead = True
        """Whether all nodes list dead members for long enough to agree on them, as Serf does."""
        self.show_suspicions = False
        """Whether all nodes report the start and the end of each suspicion."""
        self.show_probes = False
        """Whether a node names itself as the accuser only after a probe of its own has failed."""
        self.tables: ListTables = DictTables(self, nodes, timeline)
        self.converged: ListWatch = self.tables.watch(CORRECT, 0.0)
        self.converged_since: float | None = 0.0
        """The time since which every list has been correct; None while one is not."""
        self._is_tracked = False
        self._unobserved: dict[tuple[str, str, float], Unobserved] = {}

    @property
    def unobserved(self) -> tuple[Unobserved, ...]:
        """The periods in which running agents could not be observed."""
        return tuple(self._unobserved.values())

    def has_wrong_address(self, observer: str, subject: str) -> bool:
        """Return whether a peer lists a running node at an outdated address."""
        is_wrong = observer in self.wrong_addresses.get(subject, ())
        return is_wrong and self._nodes.lives.get(subject) == "running"

    def aspects_of(self, event: ViewChanged) -> tuple[Aspect, ...]:
        """Return what a new status changes. A suspicion changes no member list."""
        observer, subject, servers = event.observer, event.subject, self._nodes.places.servers
        if self.views.get(observer, _NO_VIEWS).get(subject, "none") == _LISTED[event.seen]:
            return ()
        are_servers = subject in servers and observer in servers
        return ("views", "server-views") if are_servers else ("views",)

    @on(ViewChanged)
    def _on_view(self, event: ViewChanged) -> Change | None:
        observer, subject, seen = event.observer, event.subject, _LISTED[event.seen]
        views, self.changed_at = self.views.setdefault(observer, {}), event.time
        if event.seen == "suspect":
            self.suspects.setdefault(observer, set()).add(subject)
        elif observer in self.suspects:
            self.suspects[observer].discard(subject)
        before = views.get(subject, "none")
        if before == seen or observer == subject:
            return None
        if seen == "failed":
            self.ever_failed.add(subject)
        self._timeline.put(views, subject, seen)
        return Report(event.time, observer, subject, seen, before, event.incarnation)

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        if change.is_start:
            self._timeline.put(self.views, change.node, {})
            self._timeline.put(self.leaving, change.node, None)
            self._timeline.put(self.health, change.node, None)
            self.suspects.pop(change.node, None)
        elif change.is_exit:
            for observers in self.wrong_addresses.values():
                self._timeline.put(observers, change.node, None)

    @on(Report)
    @on(LeavingReport)
    @on(ProcessChanging)
    @on(ProcessChanged)
    @on(RulesChanged)
    def _count_wrong_entries(self, change: Change) -> None:
        if self._is_tracked:
            self.converged.follow(change)
            self.converged_since = self.converged.holds_since

    @on(ConvergenceTracked)
    def _on_tracked(self, event: ConvergenceTracked) -> Change:
        self._is_tracked = event.is_tracked
        return RulesChanged(event.time, is_step=False)

    @on(StartedConverged)
    def _on_started_converged(self, event: StartedConverged) -> Change:
        everyone: dict[str, Seen] = dict.fromkeys(event.nodes, "alive")
        for observer in event.nodes:
            self.views[observer] = Overlay(everyone)
            del self.views[observer][observer]
        return RulesChanged(event.time, is_step=False)

    @on(TablesProvided)
    def _on_tables(self, event: TablesProvided) -> None:
        self.tables = event.tables
        self.converged = self.tables.watch(CORRECT, event.time)

    @on(BatchStarted)
    def _on_batch(self, event: BatchStarted) -> Change:
        self.converged.follow(event.batch)
        return event.batch

    @on(ReportSingledOut)
    def _on_singled_out(self, event: ReportSingledOut) -> Change:
        return event.report

    @on(BatchEnded, "views")
    def _on_batch_ended(self, event: BatchEnded) -> None:
        self.converged_since = self.converged.holds_since

    @on(LeavingChanged, "views")
    def _on_leaving(self, event: LeavingChanged) -> Change | None:
        observer, subject, is_leaving = event.observer, event.subject, event.is_leaving
        if (subject in self.leaving.get(observer, ())) == is_leaving:
            return None
        self._put_entry(self.leaving, observer, subject, is_leaving or None)
        is_alive = self.tables.status(observer, subject) == "alive"
        return LeavingReport(event.time, observer, subject, is_leaving) if is_alive else None

    @on(StrangerListed, "views")
    def _on_stranger(self, event: StrangerListed) -> None:
        seen = None if event.seen == "none" else event.seen
        self._put_entry(self.strangers, event.observer, event.member, seen)

    def _put_entry[V](
        self, table: dict[str, dict[str, V]], observer: str, member: str, value: V | None
    ) -> None:
        if observer not in table:
            self._timeline.put(table, observer, {})
        self._timeline.put(table[observer], member, value)

    @on(MemberReplaced, "views", "health")
    def _on_member_replaced(self, event: MemberReplaced) -> None:
        self._timeline.put(self.strangers, event.node, None)
        self._timeline.put(self.health, event.node, None)
        self.suspects.pop(event.node, None)

    @on(HealthScoreChanged, "health")
    def _on_health(self, event: HealthScoreChanged) -> None:
        self._timeline.put(self.health, event.node, event.score or None)

    @on(NodeMoving)
    def _on_moving(self, event: NodeMoving) -> None:
        observers = {one: True for one, views in self.views.items() if event.node in views}
        self._timeline.put(self.wrong_addresses, event.node, observers)

    @on(AddressesTracked, "views")
    def _on_addresses_tracked(self, event: AddressesTracked) -> Change | None:
        observers = self.wrong_addresses.get(event.node, {})
        self._timeline.put(
            self.wrong_addresses, event.node, observers if event.is_tracked else None
        )
        return RulesChanged(event.time, is_step=False) if observers else None

    @on(AddressSeen, "views")
    def _on_address(self, event: AddressSeen) -> Change | None:
        observer, subject = event.observer, event.subject
        observers = self.wrong_addresses[subject]
        if (observer not in observers) == event.is_right or observer == subject:
            return None
        self._timeline.put(observers, observer, None if event.is_right else True)
        # With any other status the view is wrong, or right, at either address.
        is_alive = self.tables.status(observer, subject) == "alive"
        return RulesChanged(event.time, is_step=False) if is_alive else None

    @on(ListsDescribed)
    def _on_described(self, event: ListsDescribed) -> None:
        for name in event.__struct_fields__:
            if name != "time" and (value := getattr(event, name)) is not None:
                setattr(self, name, value)

    @on(NodeUnobserved)
    def _on_unobserved(self, event: NodeUnobserved) -> None:
        period = event.period
        self._unobserved[period.node, period.state, period.start_s] = period

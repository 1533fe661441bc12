"""The questions that checks, figures and causes ask about the member lists.

`DictTables` answers them for `sim` and for real agents, which report each change. The model reports
its changes in batches, and answers from its arrays.

A copy of each list would cost more than the model itself. For the same reason, only the changes
that start or end a flap pass through the facts one by one, and the others are counted.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple, Protocol

from swimnomad.protocol.cluster_events import Life
from swimnomad.protocol.cluster_views import Seen
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.topic import Change


class Report(Change, frozen=True):
    """A member's status in an observer's list has changed from `before` to `seen`."""

    time: float
    observer: str
    subject: str
    seen: Seen
    before: Seen
    incarnation: int | None = None


class ReportBatch(Change, frozen=True):
    """The changes of all lists up to `time`, in a form that only the tables can read."""

    time: float
    changes: object


class Selection(Protocol):
    """The nodes that the targets of a check currently select."""

    @property
    def follows_steps(self) -> bool:
        """Whether the selection depends on the nodes of a step."""
        ...

    def __contains__(self, name: str, /) -> bool: ...

    def nodes(self) -> NodeSet:
        """Return all of them."""
        ...


class ListRule(NamedTuple):
    """The statuses with which the running nodes `by` may list the nodes `of`; None selects all.

    `allowed` has the statuses for each state of a subject's process. Other states allow any status.
    """

    allowed: Mapping[Life, Collection[str]]
    by: Selection | None = None
    of: Selection | None = None


DEAD = frozenset(("failed", "left", "none"))
CORRECT = ListRule({"running": frozenset(("alive",)), "killed": DEAD, "left": DEAD})
"""Converged membership. Where nodes have labels or change their addresses, those count too."""


class WrongEntries(NamedTuple):
    """Some observers list a subject with a status that a rule does not allow."""

    observers: Collection[str]
    """A tuple or a `NodeSet`, so that it can be hashed."""
    subject: str
    seen: str


class ListWatch(Protocol):
    """Which entries a rule does not allow, and since when."""

    holds_since: float | None
    """The time since which no entry has been wrong; None while one is."""
    wrong_since: float
    """The start of the latest period with wrong entries."""
    first_wrong: float | None
    first_entry: tuple[str, str, str] | None
    """The observer, subject and status of an entry that was wrong at `first_wrong`."""

    @property
    def pairs(self) -> int:
        """The number of entries to which the rule currently applies."""
        ...

    def follow(self, change: Change) -> None:
        """Take a change of the facts."""
        ...

    def wrong_entries(self) -> Iterable[WrongEntries]:
        """Return all entries that are wrong now."""
        ...


class Dispute(NamedTuple):
    """Two nodes list a member differently."""

    one: str
    other: str
    member: str


class Agreement(Protocol):
    """Where the lists of running nodes differ.

    The times are those of `ListWatch`. They stay None if each change is reported when it happens,
    because a check then sees every state.
    """

    holds_since: float | None
    first_wrong: float | None

    def follow(self, change: Change) -> None:
        """Take a change of the facts."""
        ...

    def status(self, observer: str, member: str) -> str:
        """Return an entry in the form in which it is compared."""
        ...

    def dispute(self, pool: NodeSet) -> Dispute | None:
        """Return one difference between the running nodes of a cluster, if there is any."""
        ...

    def groups(self, pool: NodeSet) -> list[list[str]]:
        """Divide the running nodes of a cluster into groups with the same list."""
        ...

    def difference(self, one: str, other: str) -> str:
        """Return a member that two nodes list differently, if possible a third one."""
        ...


class Span(NamedTuple):
    """The times of the first and the last observer's report about a subject."""

    first: float
    last: float
    last_observer: str


class Reports(Protocol):
    """The observers that have reported some subjects since one call of `FirstReports.track`."""

    def observers(self, subject: str) -> NodeSet:
        """Return the observers that have reported a subject."""
        ...

    def has(self, subject: str, observer: str) -> bool:
        """Return whether one observer has reported a subject."""
        ...

    def span(self, subject: str) -> Span | None:
        """Return when a subject was reported; None if it has not been."""
        ...

    def delays(self, subject: str) -> Collection[float]:
        """Return the seconds until each report about a subject; the model needs `keeps_delays`."""
        ...

    def stop(self, subjects: Collection[str]) -> None:
        """Ignore further reports about some of the subjects."""
        ...


class FirstReports(Protocol):
    """Records when each running observer first lists a subject with one status.

    A process that has started since does not report a failure by learning of a member as failed.
    """

    among: NodeSet | None
    """The observers that count; None for all."""
    reported_subjects: int
    """The number of tracked subjects that any observer has reported."""

    def track(self, subjects: Collection[str], now: float, *, keeps_delays: bool) -> Reports:
        """Start recording the reports about subjects that are not being tracked."""
        ...

    def forget(self, observer: str) -> None:
        """Forget an observer's reports about the subjects that are being tracked."""
        ...

    def follow(self, change: Change) -> None:
        """Take a change of the facts."""
        ...

    def delay_counts(self) -> Mapping[float, int]:
        """Return how many of all reports came after each number of seconds."""
        ...


class Marks(Protocol):
    """The observers that have marked a node failed in one episode."""

    @property
    def count(self) -> int:
        """The number of those observers."""
        ...

    @property
    def listing(self) -> int:
        """The number of them that are running, and still list the node as failed."""
        ...

    def has_marked(self, observer: str) -> bool:
        """Return whether an observer is one of them."""
        ...

    def is_listing(self, observer: str) -> bool:
        """Return whether an observer counts for `listing`."""
        ...

    def set_listing(self, observer: str, is_listing: bool) -> None:
        """Let an observer count for `listing`, which makes it one of them, or no longer count."""
        ...

    def set_open(self, is_open: bool) -> None:
        """Say whether the episode is in progress. The model then adds most observers by itself."""
        ...


class ListTables(Protocol):
    """The member lists of all nodes. `Seen` has no `leaving`; such a member counts as alive."""

    def status(self, observer: str, subject: str) -> Seen:
        """Return the status of a member in a node's list."""
        ...

    def peers_by_status(self, name: str) -> Mapping[Seen, Collection[str]]:
        """Return the running peers that list a node with each status."""
        ...

    def given_up(self, names: Collection[str]) -> Mapping[str, Mapping[Seen, NodeSet]]:
        """Return the nodes that list any of these live nodes as `failed`, and those as `left`.

        Only the entries of live nodes are meaningful.
        """
        ...

    def has_peers(self, name: str) -> bool:
        """Return whether a node lists any other."""
        ...

    def failed_members(self) -> list[str]:
        """Return the members that at least one running node lists as failed."""
        ...

    def watch(self, rule: ListRule, now: float) -> ListWatch:
        """Start watching a rule. The caller passes all further changes to the watch."""
        ...

    def agreement(self, now: float) -> Agreement:
        """Like `watch`, for the differences between the lists."""
        ...

    def first_reports(self, seen: Seen) -> FirstReports:
        """Like `watch`, for the reports of one status."""
        ...

    def new_marks(self, subject: str, across_partition: bool) -> Marks:
        """Return the observers of an episode that has none yet."""
        ...

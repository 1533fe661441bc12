"""The past of a run's member lists, which the engine does not keep."""

from typing import NamedTuple

from swimnomad.protocol.cluster_events import Life, ViewChanged
from swimnomad.scenario.facts.facts import Facts, FeatureTopic
from swimnomad.scenario.facts.nodes import ProcessChanged
from swimnomad.scenario.facts.topic import on


class StatusChange(NamedTuple):
    """The node `observer` has started to list `member` with a new status.

    Attributes:
        status: `alive`, `suspect`, `failed`, `left` or `none`.
        member_state: The true state of the member's process at that time.
    """

    time: float
    observer: str
    member: str
    status: str
    member_state: Life


class SuspicionPeriod(NamedTuple):
    """A period in which the node `observer` suspected `member`.

    Attributes:
        outcome: The status that followed; empty if the observer's process or the run ended first.
        member_state: The true state of the member's process at the start.
    """

    start: float
    end: float
    observer: str
    member: str
    outcome: str
    member_state: Life


class ListHistory(FeatureTopic):
    """Every change of a status, and every suspicion."""

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self.changes: list[StatusChange] = []
        self._ended: list[SuspicionPeriod] = []
        self._open: dict[str, dict[str, StatusChange]] = {}
        """The start of each current suspicion, by observer and member."""

    def suspicions(self, now: float) -> list[SuspicionPeriod]:
        """Return all suspicions in the order of their start. The current ones end now."""
        starts = (start for its in self._open.values() for start in its.values())
        return sorted([*self._ended, *(_period(start, now) for start in starts)])

    @on(ViewChanged)
    def _on_view(self, event: ViewChanged) -> None:
        observer, member = event.observer, event.subject
        state, suspected = self._nodes.lives.get(member), self._open.setdefault(observer, {})
        if state is None or observer == member or (event.seen == "suspect" and member in suspected):
            return
        self.changes.append(change := StatusChange(event.time, observer, member, event.seen, state))
        if event.seen == "suspect":
            suspected[member] = change
        elif start := suspected.pop(member, None):
            self._ended.append(_period(start, event.time, event.seen))

    @on(ProcessChanged)
    def _on_process(self, change: ProcessChanged) -> None:
        if change.is_exit or change.is_start:
            starts = self._open.pop(change.node, {}).values()
            self._ended += (_period(start, change.time) for start in starts)


def _period(start: StatusChange, end: float, outcome: str = "") -> SuspicionPeriod:
    observer, member = start.observer, start.member
    return SuspicionPeriod(start.time, end, observer, member, outcome, start.member_state)

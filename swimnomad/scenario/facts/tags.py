"""The Serf tags of each node, what its peers list for it, and how each change has spread."""

from collections.abc import Mapping
from typing import NamedTuple

from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.scenario.facts.timeline import Timeline
from swimnomad.scenario.facts.topic import on

Tags = Mapping[str, str]


class TagsSet(RunEvent, frozen=True):
    """A node starts with these tags, or has replaced its tags if this `is_change`."""

    time: float
    node: str
    tags: Tags
    is_change: bool = False


class TagsSeen(RunEvent, frozen=True):
    """A node lists other tags for a peer than it did before, or than the peer had at first."""

    time: float
    observer: str
    subject: str
    tags: Tags


class TagChange(NamedTuple):
    """One change of a running node's tags."""

    time: float
    tags: Tags
    arrivals: dict[str, float]
    """When each peer first listed these tags, or later ones."""


class MemberTags:
    """The tags of the simulated nodes. Real agents do not report them."""

    def __init__(self, timeline: Timeline) -> None:
        self._timeline = timeline
        self.changes: dict[str, list[TagChange]] = {}
        """The changes of each node's tags, in order."""
        self._initial: dict[str, Tags] = {}
        self._listed: dict[str, dict[str, Tags]] = {}
        """What each peer has listed last, by node, unless it has only seen the initial tags."""

    def listed(self, observer: str, subject: str) -> Tags | None:
        """Return the tags in a peer's entry for a node; None if the node has never started."""
        if (peers := self._listed.get(subject)) and observer in peers:
            return peers[observer]
        return self._initial.get(subject)

    @on(TagsSet)
    def _on_set(self, event: TagsSet) -> None:
        self._initial.setdefault(event.node, event.tags)
        if event.is_change:
            self.changes.setdefault(event.node, []).append(TagChange(event.time, event.tags, {}))

    @on(TagsSeen, "views")
    def _on_seen(self, event: TagsSeen) -> None:
        self._timeline.put(self._listed.setdefault(event.subject, {}), event.observer, event.tags)
        has_arrived = False
        for change in reversed(self.changes.get(event.subject, ())):
            if event.observer in change.arrivals:
                break
            if has_arrived := has_arrived or change.tags == event.tags:
                change.arrivals[event.observer] = event.time

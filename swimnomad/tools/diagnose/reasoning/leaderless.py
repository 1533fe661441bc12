"""A period without a Raft leader."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from swimnomad.scenario.logs.messages import MessageKind
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.events import by_writer


class Leaderless(NamedTuple):
    """A period in which the writers of `events` had no leader."""

    events: Sequence[LogEvent]
    elected: LogEvent | None
    """The line that ends it. Nomad's followers log none."""
    former: str
    """The leader before it, if known."""
    is_local: bool
    """Whether the rest of the cluster had a leader."""
    is_ongoing: bool
    """Whether it lasts until the logs end."""

    @property
    def start(self) -> float:
        """The time of its first line."""
        return self.events[0].time

    @property
    def end(self) -> float:
        """The time of the election, or else of its last line."""
        return (self.elected or self.events[-1]).time

    @property
    def writers(self) -> list[str]:
        """The nodes that logged it."""
        return list(by_writer(self.events))

    def having(self, *kinds: MessageKind) -> list[LogEvent]:
        """Return its lines of these kinds."""
        return [event for event in self.events if event.kind in kinds]

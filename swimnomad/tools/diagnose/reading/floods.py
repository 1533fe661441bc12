"""Group similar lines, so that every warning is counted in bounded memory."""

import re
import sys
from typing import Final

from swimnomad.products.logs.messages import LogMessage, host_of
from swimnomad.tools.diagnose.model import LogEvent

TOPICS_MAX: Final = 1000
"""Limit on the different unknown messages. Further ones share one topic."""
_TOPIC_CHARACTERS: Final = 120
_KEPT_PER_DOUBLING: Final = 100
"""Number of similar events after which the period that one event may cover doubles."""
_PEERS_MAX: Final = 200
"""Limit on the combinations of topic and peer in one stream. Further peers share events."""
_LEVEL: Final = re.compile(r"^.{0,40}?\[[A-Z]{3,7}\] +")
_FIELDS: Final = re.compile(r":? [\w.@-]+=.*")
_VARIABLE: Final = re.compile(r"""[^\s"'(=:]*\d[^\s"'),]*(?<!:)""")


class Topics:
    """Gives similar messages the same description."""

    def __init__(self) -> None:
        self._unknown: set[str] = set()

    def of(self, message: LogMessage, text: str) -> str:
        """Return the catalog's wording, or else the text without its fields and numbers."""
        if message.entry is not None:
            topic = message.entry.title
        else:
            words = _FIELDS.sub("", _LEVEL.sub("", text, 1))[:_TOPIC_CHARACTERS]
            topic = _VARIABLE.sub("…", words) or "(no message)"
            if topic not in self._unknown and len(self._unknown) >= TOPICS_MAX:
                return "(other messages)"
            self._unknown.add(topic)
        if message.error is not None and message.error.title not in topic:
            topic = f"{topic.removesuffix('…').rstrip(': ')}: {message.error.title}"
        return sys.intern(topic)


class Floods:
    """Limits the number of events for a message that one stream repeats many times.

    A repetition is counted in an earlier event instead of getting its own. The more events a
    message already has, the longer the period that each new event covers. The number of events
    therefore grows only with the logarithm of the flood's duration.
    """

    def __init__(self) -> None:
        self._latest: dict[tuple[str, ...], tuple[LogEvent, int]] = {}

    def fold(self, topic: str, message: LogMessage, time: float) -> bool:
        """Count a line in the latest similar event, or return False if it needs its own event."""
        event, kept = self._latest.get(self._key(topic, message), (None, 0))
        if event is None or kept < _KEPT_PER_DOUBLING:
            return False
        if abs(time - event.time) >= 2 ** (kept // _KEPT_PER_DOUBLING):
            return False
        event.count += 1
        event.duration = max(event.duration, time - event.time)
        return True

    def add(self, event: LogEvent) -> None:
        """Note an event that was kept."""
        key = self._key(event.topic, event)
        self._latest[key] = event, self._latest.get(key, (None, 0))[1] + 1

    def _key(self, topic: str, message: LogMessage | LogEvent) -> tuple[str, ...]:
        key = topic, message.kind, message.subject, host_of(message.address)
        return key if key in self._latest or len(self._latest) < _PEERS_MAX else key[:2]

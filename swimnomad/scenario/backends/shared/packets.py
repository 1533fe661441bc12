"""Time windows and packet decoding for explaining suspicions and refutations.

The simulator captures packets during a run (`sim/messages.py`). Those of real agents are read from
their journals afterwards (`agents/journal_messages.py`).
"""

from collections.abc import Mapping

from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.tap import describe_write
from swimnomad.protocol.wire.describe import describe_bytes, undecodable
from swimnomad.scenario.backends.shared.message_texts import label_of

SMALL = 12
"""Largest cluster for which the packets of all nodes are shown."""
BEFORE_SUSPICION, BEFORE_REFUTATION, AFTER = 1.2, 0.3, 0.5
"""Extent of a window before and after its event, in probe intervals."""
CACHED_MAX = 1_000
"""Maximum number of cached packet descriptions. Gossip sends the same packets repeatedly."""


class PacketDescriber:
    """Decodes packets with their sender's SWIM layer and describes each message in them.

    Args:
        nodes: Each node's SWIM layer. The caller may add entries later.
        names: Scenario node names, by member name. The caller may add entries later.
    """

    def __init__(self, nodes: Mapping[str, SwimNode | None], names: Mapping[str, str]) -> None:
        self._nodes = nodes
        self._names = names
        self._packets: dict[bytes, tuple[str, ...]] = {}
        self._messages: dict[bytes, str] = {}

    def udp(self, sender: str, data: bytes) -> tuple[str, ...]:
        """Describe the messages in a UDP packet."""
        if cached := self._packets.get(data):
            return cached
        swim, known = self._nodes.get(sender), self._messages
        if swim is None:
            return _unreadable(data)
        if len(self._packets) >= CACHED_MAX:
            self._packets.clear()
            known.clear()
        texts: list[str] = []
        for message in swim.open_datagram(data):
            if message not in known:
                known[message] = label_of(describe_bytes(message, self._shorten))
            texts.append(known[message])
        described = self._packets[data] = tuple(texts) or _unreadable(data)
        return described

    def tcp(self, sender: str, data: bytes, *, is_answer: bool) -> tuple[str, ...]:
        """Describe a request or response on a TCP connection."""
        swim = self._nodes.get(sender)
        if swim is None:
            return _unreadable(data)
        return (label_of(describe_write(swim, data, self._shorten, is_answer=is_answer)),)

    def _shorten(self, name: str) -> str:
        return self._names.get(name, name)


def _unreadable(data: bytes) -> tuple[str]:
    return (label_of(undecodable(data)),)

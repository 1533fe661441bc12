"""The transmit-limited queue of messages waiting to be gossiped.

Gossip spreads like an infection: each node retransmits a message a few times and then stops,
because by then almost all nodes have it. The count depends on the pool size (`retransmit_limit`).
Nodes that gossip happens to miss catch up through push/pull.

The least transmitted messages go first. Otherwise old messages would fill every packet in a busy
pool and delay news of a failure. For the same reason, a new message about a member replaces any
queued message about that member.

Within a tier (messages with the same transmit count), longer messages go first, then newer ones,
so that short ones fill the remaining space. Tiers are sorted lists, which lets a fetch bisect for
the longest message that fits. This matters when thousands are queued.

Source: memberlist v0.5.1, queue.go; Das, Gupta, Motivala: SWIM (DSN 2002), section 4.1.
"""

import math
from bisect import bisect_left, insort
from collections.abc import Callable
from functools import lru_cache
from typing import Final


@lru_cache(maxsize=4096)
def retransmit_limit(multiplier: int, nodes: int) -> int:
    """Return how many times a broadcast is sent: multiplier * ceil(log10(nodes + 1)).

    An infection needs a logarithmic number of rounds to reach the whole pool. The multiplier
    compensates for packet loss.

    Source: memberlist v0.5.1, util.go, retransmitLimit.
    """
    return multiplier * math.ceil(math.log10(nodes + 1))


_NUMBER_BITS: Final = 44
"""Width of the serial number in a queue key. A key is `-(length << bits | serial)`, so keys sort
longest first, then newest. A join storm queues millions, and integers are cheap to compare."""
_SPARE_NAMES: Final = 32


class TransmitLimitedQueue:
    """Broadcasts waiting to be gossiped, each up to the retransmit limit.

    Args:
        multiplier: `retransmit_mult` of the profile.
        items_max: Capacity. On overflow, the most transmitted messages are dropped first.
        pending: A set that has this queue while it is not empty. Several queues can share one,
            which is then quicker to test than each of them.
    """

    __slots__ = (
        "_by_name",
        "_bytes",
        "_dropped",
        "_messages",
        "_multiplier",
        "_numbers",
        "_pending",
        "_shortest",
        "_tiers",
        "_tokens",
        "count",
        "finished",
        "items_max",
        "mark",
        "on_change",
    )

    def __init__(self, multiplier: int, items_max: int, pending: set[object] | None = None) -> None:
        self._multiplier = multiplier
        self._pending = set() if pending is None else pending
        self.items_max = items_max
        self._tiers: list[list[int]] = [[]]
        """A sorted list of keys for each transmit count."""
        self._messages: dict[int, bytes] = {}
        self._tokens: dict[int, object] = {}
        self._by_name: dict[str, int] = {}
        """The latest key for each name, whose message may have left the queue since."""
        self.count = 0
        """Number of queued messages."""
        self._bytes = 0
        """Total size of the queued messages in bytes."""
        self._shortest = 0
        """Lower bound on the length of any queued message."""
        self._numbers = 0
        self.finished: list[object] = []
        """Tokens to be returned by the next `take_finished` call."""
        self._dropped = 0
        self.mark = items_max
        """The depth above which a new message is reported to `on_change`."""
        self.on_change: Callable[[int], None] | None = None
        """Called with the number of dropped messages, or with 0 if the queue has passed its mark
        or has become empty. It must not change the queue."""

    def __len__(self) -> int:
        return self.count

    def queue(self, message: bytes, *, name: str | None = None, notify: object = None) -> None:
        """Queue a message with a transmit count of zero.

        Args:
            message: The encoded message. Must not be empty.
            name: If given, the message replaces any queued message with the same name.
            notify: A token that `take_finished` returns once the message leaves the queue,
                whether it reached the retransmit limit or was replaced or pruned.
        """
        assert message
        self._numbers += 1
        length = len(message)
        key = -((length << _NUMBER_BITS) + self._numbers)
        if length < self._shortest or not self.count:
            self._shortest = length
        if name is not None:
            by_name = self._by_name
            if (replaced := by_name.get(name, 0)) in self._messages:
                self._remove(replaced)
            elif len(by_name) > 2 * self.count + _SPARE_NAMES:
                by_name = {one: old for one, old in by_name.items() if old in self._messages}
                self._by_name = by_name
            by_name[name] = key
        if notify is not None:
            self._tokens[key] = notify
        self._messages[key] = message
        insort(self._tiers[0], key)
        self._bytes += length
        self.count += 1
        self._pending.add(self)
        if self.count > self.items_max:
            self._dropped += self.count - self.items_max
            self.trim(self.items_max)
        elif self.count > self.mark and self.on_change is not None:
            self.on_change(0)

    def fetch(self, overhead: int, budget: int, nodes: int) -> list[bytes]:
        """Return the messages for one packet and increment their transmit counts.

        Args:
            overhead: Framing bytes per message.
            budget: Bytes available in the packet.
            nodes: Current cluster size, which determines the retransmit limit.
        """
        if not self.count or budget - overhead < self._shortest:
            return []
        limit = retransmit_limit(self._multiplier, nodes) or 1
        if self._bytes + overhead * self.count <= budget:
            return self._fetch_all(limit)
        tiers, messages = self._tiers, self._messages
        if tiers[-1] and len(tiers) < limit:
            tiers.append([])
        taken: list[bytes] = []
        # Moved at the end, so that no item is sent twice in one fetch.
        sent: list[tuple[int, list[int]]] = []
        free, shortest = budget - overhead, self._shortest
        first_fit = -(free + 1 << _NUMBER_BITS)
        for transmits, tier in enumerate(tiers, 1):
            while tier and tier[-1] > first_fit:
                at = 0 if tier[0] > first_fit else bisect_left(tier, first_fit)
                # Later messages are at most as long as this one, so this many are sure to fit.
                end = at + (free + overhead) // (len(messages[tier[at]]) + overhead)
                keys = tier[at:end]
                del tier[at:end]
                sent.append((transmits, keys))
                for key in keys:
                    message = messages[key]
                    free -= overhead + len(message)
                    taken.append(message)
                first_fit = -(free + 1 << _NUMBER_BITS)
            if free < shortest:
                break
        for transmits, keys in sent:
            if transmits >= limit:
                self._finish(keys)
                continue
            tier = tiers[transmits]
            at = bisect_left(tier, keys[0])
            if at == len(tier) or tier[at] > keys[-1]:  # Neighbours usually stay neighbours.
                tier[at:at] = keys
            else:
                for key in keys:
                    insort(tier, key)
        return taken

    def _fetch_all(self, limit: int) -> list[bytes]:
        """Fetch every queued message. This is the fast path for when they all fit."""
        tiers, messages = self._tiers, self._messages
        taken = [messages[key] for tier in tiers for key in tier]
        # Prepending an empty tier increments every transmit count at once.
        tiers.insert(0, [])
        if len(tiers) > limit:
            for tier in filter(None, tiers[limit:]):
                self._finish(tier)
            del tiers[limit:]
        return taken

    def trim(self, limit: int) -> None:
        """Like `prune`, for a queue that is over its limit, so that the messages are lost."""
        dropped = self.count - limit
        self.prune(limit)
        if self.on_change is not None:
            self.on_change(dropped)

    def prune(self, keep: int) -> None:
        """Drop items until `keep` are left: most transmitted first, then shortest, then oldest.

        The most transmitted messages have reached the most nodes, so they are the cheapest to lose.
        """
        for tier in reversed(self._tiers):
            while tier and self.count > keep:
                self._finish([tier.pop()])

    def take_finished(self) -> list[object]:
        """Return the `notify` tokens of the messages finished since the last call, in order."""
        if not self.finished:
            return []
        finished, self.finished = self.finished, []
        return finished

    def take_dropped(self) -> int:
        """Return the number of messages dropped on overflow since the last call."""
        dropped, self._dropped = self._dropped, 0
        return dropped

    def _remove(self, key: int) -> None:
        for tier in self._tiers:
            if tier and tier[-1] >= key and tier[at := bisect_left(tier, key)] == key:
                self._finish([tier.pop(at)])
                return

    def _finish(self, keys: list[int]) -> None:
        """Discard messages that have already been removed from their tier."""
        self.count -= len(keys)
        for key in keys:
            self._bytes -= len(self._messages.pop(key))
        if self._tokens:
            self.finished += [self._tokens.pop(key) for key in keys if key in self._tokens]
        if not self.count:
            self._pending.discard(self)
            if self.on_change is not None:
                self.on_change(0)

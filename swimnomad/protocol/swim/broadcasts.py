"""The transmit-limited queue: messages still to be gossiped, least transmitted first.

Gossip spreads like an infection: each node passes a message on a few times and then stops, because
by then nearly everybody has it. How often follows from the size of the pool (`retransmit_limit`).
Nodes that are missed by chance learn the same from a push/pull.

New messages go first. In a busy pool old ones would otherwise fill every datagram, and the news of
a failure would wait behind what most nodes know already. A newer message about the same member
replaces the older one for the same reason: the older claim has lost.

Within a tier (equal number of transmissions) longer messages come first, then newer ones. Short
ones fit into the space that is left. Tiers are sorted lists: a fetch bisects for the longest item
that still fits instead of scanning, which matters when thousands of items wait.

Source: memberlist v0.5.1, queue.go; Das, Gupta, Motivala: SWIM (DSN 2002), section 4.1.
"""

from __future__ import annotations

import math
from bisect import bisect_left, insort
from functools import lru_cache
from typing import Final


@lru_cache(maxsize=4096)
def retransmit_limit(multiplier: int, nodes: int) -> int:
    """How often one broadcast is sent: multiplier * ceil(log10(nodes + 1)).

    The number of rounds in which an infection reaches a whole pool grows with the logarithm of its
    size. The multiplier pays for lost packets: twice as many repetitions, far fewer nodes missed.

    Source: memberlist v0.5.1, util.go, retransmitLimit.
    """
    return multiplier * math.ceil(math.log10(nodes + 1))


_NUMBER_BITS: Final = 44
"""An item's key is its length above a running number of so many bits, negated: so keys sort longer
first, then newer. A join storm queues millions, and integers are small and quick to compare."""


class TransmitLimitedQueue:
    """Broadcasts waiting to be gossiped, each up to the retransmit limit.

    Args:
        multiplier: `retransmit_mult` of the profile.
        items_max: Items held; beyond, the most transmitted are finished first.
    """

    __slots__ = (
        "_by_name",
        "_bytes",
        "_dropped",
        "_items_max",
        "_messages",
        "_multiplier",
        "_names",
        "_numbers",
        "_shortest",
        "_tiers",
        "_tokens",
        "count",
        "finished",
    )

    def __init__(self, multiplier: int, items_max: int) -> None:
        self._multiplier = multiplier
        self._items_max = items_max
        self._tiers: list[list[int]] = [[]]
        """Sorted keys, by the number of transmissions."""
        self._messages: dict[int, bytes] = {}
        self._names: dict[int, str] = {}
        self._tokens: dict[int, object] = {}
        self._by_name: dict[str, int] = {}
        self.count = 0
        """Items waiting."""
        self._bytes = 0
        """Length of all messages waiting."""
        self._shortest = 0
        """No waiting message is shorter."""
        self._numbers = 0
        self.finished: list[object] = []
        """What `take_finished` will give."""
        self._dropped = 0

    def __len__(self) -> int:
        """Number of items waiting."""
        return self.count

    def queue(self, message: bytes, *, name: str | None = None, notify: object = None) -> None:
        """Add a message with no transmissions yet.

        Args:
            message: Never empty.
            name: If given, an older item of the same name is finished and replaced.
            notify: If given, handed out by `take_finished` once the item is gone for any reason:
                sent often enough, replaced or pruned.
        """
        assert message
        self._numbers += 1
        length = len(message)
        key = -((length << _NUMBER_BITS) + self._numbers)
        if length < self._shortest or not self.count:
            self._shortest = length
        if name is not None:
            if name in self._by_name:
                self._remove(self._by_name[name])
            self._by_name[name] = key
            self._names[key] = name
        if notify is not None:
            self._tokens[key] = notify
        self._messages[key] = message
        insort(self._tiers[0], key)
        self._bytes += length
        self.count += 1
        if self.count > self._items_max:
            self._dropped += self.count - self._items_max
            self.prune(self._items_max)

    def fetch(self, overhead: int, budget: int, nodes: int) -> list[bytes]:
        """Take the messages for one datagram; each counts as transmitted once.

        Args:
            overhead: Bytes that each message costs on top of its own length.
            budget: Bytes to fill.
            nodes: Present cluster size, which sets the retransmit limit.
        """
        if not self.count or budget - overhead < self._shortest:
            return []
        limit = max(retransmit_limit(self._multiplier, nodes), 1)
        if self._bytes + overhead * self.count <= budget:
            return self._fetch_all(limit)
        tiers, messages = self._tiers, self._messages
        if tiers[-1] and len(tiers) < limit:
            tiers.append([])
        taken: list[bytes] = []
        sent: list[tuple[int, int]] = []  # Moved at the end, so no item is sent twice in one fetch.
        free, shortest = budget - overhead, self._shortest
        for transmits, tier in enumerate(tiers, 1):
            # Within a tier lengths fall from left to right, so what was skipped as too long stays
            # too long and the search can go on from `at`.
            at = 0
            while tier and free >= shortest:
                at = bisect_left(tier, -(free + 1 << _NUMBER_BITS), at)
                if at == len(tier):
                    break
                # Those behind the first that fits are no longer, so this many fit for certain.
                end = at + (free + overhead) // (len(messages[tier[at]]) + overhead)
                for key in tier[at:end]:
                    message = messages[key]
                    free -= overhead + len(message)
                    taken.append(message)
                    sent.append((transmits, key))
                del tier[at:end]
            if free < shortest:
                break
        for transmits, key in sent:
            if transmits < limit:
                insort(tiers[transmits], key)
            else:
                self._finish(key)
        return taken

    def _fetch_all(self, limit: int) -> list[bytes]:
        """`fetch` if there is room for everything, as nearly always: each tier moves up by one."""
        tiers, messages = self._tiers, self._messages
        taken = [messages[key] for tier in tiers if tier for key in tier]
        tiers.insert(0, [])
        for tier in tiers[limit:]:
            for key in tier:
                self._finish(key)
        del tiers[limit:]
        return taken

    def prune(self, keep: int) -> None:
        """Drop items until `keep` are left: most transmitted first, then shortest, then oldest.

        The most transmitted have reached most nodes, so the least news is lost.
        """
        for tier in reversed(self._tiers):
            while tier and self.count > keep:
                self._finish(tier.pop())

    def take_finished(self) -> list[object]:
        """The `notify` tokens of items finished since the last call, in order."""
        if not self.finished:
            return []
        finished, self.finished = self.finished, []
        return finished

    def take_dropped(self) -> int:
        """How many items had to make room for others since the last call."""
        dropped, self._dropped = self._dropped, 0
        return dropped

    def _remove(self, key: int) -> None:
        for tier in self._tiers:
            at = bisect_left(tier, key)
            if at < len(tier) and tier[at] == key:
                self._finish(tier.pop(at))
                return

    def _finish(self, key: int) -> None:
        """Forget an item that was taken out of its tier."""
        self.count -= 1
        self._bytes -= len(self._messages.pop(key))
        if key in self._names:
            del self._by_name[self._names.pop(key)]
        if key in self._tokens:
            self.finished.append(self._tokens.pop(key))

"""The updates that an application gossips through memberlist's hooks, such as ring heartbeats.

An update has a key, a version and a size. A member keeps the newest version of each key, and relays
it behind memberlist's own messages. `UpdateRules` has the differences between applications.

Only simulated members send updates. Their content is zeros after a short header, and stands for
data that does not compress. The heartbeats of a ring have negative keys.

Source: memberlist v0.5.1, delegate.go; grafana/dskit, kv/memberlist/memberlist_client.go and
ring/model.go; prometheus/alertmanager, cluster/channel.go and silence/silence.go.
"""

import math
import struct
from collections import deque
from collections.abc import Callable
from itertools import starmap
from typing import Final

from swimnomad.protocol.serf.config import (
    UPDATE_BYTES_MAX,
    UPDATE_BYTES_MIN,
    UPDATES_MAX,
    UpdateRules,
)
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import UpdateReceived
from swimnomad.protocol.serf.inputs import StartHeartbeats, Update
from swimnomad.protocol.serf.timers import HeartbeatTick
from swimnomad.protocol.swim.broadcasts import TransmitLimitedQueue
from swimnomad.protocol.swim.events import UserMessageReceived, UserStreamEnded
from swimnomad.protocol.swim.inputs import LetTicksRest, SendUserStream
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.swim.ticker import Ticker

_HEADER: Final = struct.Struct(">ii")
"""The key and the version, with which a message starts."""
_COUNT: Final = struct.Struct(">I")
_STATE_ENTRY: Final = struct.Struct(">iiH")
"""The key, the version and the size of an update in a state."""
_DUPLICATES_MAX: Final = 256


def entry_version(now: float, *, has_left: bool = False) -> int:
    """Return the version of a ring entry. Timestamps are whole seconds, and a leave wins a tie."""
    return 2 * math.floor(now) + has_left


class Updates:
    """The updates that one member holds, and those that it has yet to send.

    Attributes:
        held: The newest update of each key.
        queue: The updates that are being gossiped.
        heartbeats: The member's own ring entry; None if it sends no heartbeats.
        has_ring: Whether it holds the entry of any member.
        on_fetched: Called with the bytes of the updates that are put into a packet.
    """

    def __init__(
        self, context: SerfContext, swim: SwimNode, rules: UpdateRules, duplicates: set[bytes]
    ) -> None:
        self._context, self._swim, self.rules = context, swim, rules
        config = context.config.swim
        self.held: dict[int, Update] = {}
        self.queue = TransmitLimitedQueue(
            rules.multiplier(config), config.broadcasts_max, context.queues.pending
        )
        self._duplicates = duplicates
        """Recent messages that the member has had. Gossip brings each a dozen times."""
        self.heartbeats: StartHeartbeats | None = None
        self.has_ring = False
        self.on_fetched: Callable[[int], None] | None = None
        self._held_bytes = 0
        self._oversized: deque[Update] = deque()
        """The updates that wait for the one that is being sent over TCP."""
        self._open_streams = 0

    @property
    def unsent(self) -> int:
        """The number of updates that are queued, or are being sent over TCP."""
        return len(self.queue) + len(self._oversized) + (self._open_streams > 0)

    # -- hooks of the gossip layer

    def fetch(self, overhead: int, limit: int) -> list[bytes]:
        """Return the messages that fit in `limit` bytes, at `overhead` extra bytes each."""
        limit = self.rules.packet_bytes_max or limit
        messages = self.queue.fetch(overhead, limit, self._swim.live_count)
        if messages and self.on_fetched is not None:
            self.on_fetched(sum(map(len, messages)))
        return messages

    def write_state(self) -> bytes:
        """Return the state for a push/pull. It is empty if the application has none."""
        rules = self.rules
        if not (rules.state_bytes or (rules.keeps_updates and self.held)):
            return b""
        entries = (_STATE_ENTRY.pack(one.key, one.version, one.size) for one in self.held.values())
        size = rules.state_bytes + (self._held_bytes if rules.keeps_updates else 0)
        return self._padded(_COUNT.pack(len(self.held)) + b"".join(entries), size)

    def on_message(self, event: UserMessageReceived, now: float) -> None:
        """Take a gossiped update, and relay it if it is new. One that came over TCP is not."""
        message = event.payload
        if len(message) < UPDATE_BYTES_MIN:
            return
        key, version = _HEADER.unpack_from(message)
        if (known := self.held.get(key)) is not None and known.version >= version:
            if len(self._duplicates) >= _DUPLICATES_MAX:
                self._duplicates.clear()
            if not event.by_stream:
                self._duplicates.add(message)
            return
        if message.count(0, _HEADER.size) < len(message) - _HEADER.size:
            return  # Junk, which an application would fail to decode.
        size = self._size_before_stream(len(message)) if event.by_stream else len(message)
        if self._take(Update(key, version, min(size, UPDATE_BYTES_MAX))) and not event.by_stream:
            self._queue(key, message)

    def on_state(self, state: bytes) -> None:
        """Take the updates in a peer's state that gossip has not delivered."""
        if not self.rules.has_state or len(state) < _COUNT.size:
            return
        entries = state[
            _COUNT.size : _COUNT.size + _COUNT.unpack_from(state)[0] * _STATE_ENTRY.size
        ]
        if len(entries) % _STATE_ENTRY.size:
            return
        for update in starmap(Update, _STATE_ENTRY.iter_unpack(entries)):
            if self._take(update) and self.rules.relays_repairs:
                self._queue(update.key, _message_of(update))

    # -- sending

    def send(self, update: Update) -> None:
        """Send an update of the member's own application."""
        rules = self.rules
        if not self._take(update):
            return
        if not rules.direct_above or update.size <= rules.direct_above:
            self._queue(update.key, _message_of(update))
        elif len(self._oversized) < rules.direct_queue_max:
            self._oversized.append(update)
            self._send_oversized()

    def load(self, updates: tuple[Update, ...]) -> None:
        """Keep updates as if they had arrived long ago."""
        for update in updates:
            self._keep(update)

    def on_stream_ended(self, _: UserStreamEnded, now: float) -> None:
        """Send the next oversized update, once all peers have been sent the previous one."""
        self._open_streams -= 1
        self._send_oversized()

    def _send_oversized(self) -> None:
        context, swim = self._context, self._swim
        while self._oversized and not self._open_streams:
            update = self._oversized.popleft()
            message = self._padded(_HEADER.pack(update.key, update.version), update.size)
            for peer in swim.table:
                if peer.is_live and peer is not swim.own:
                    self._open_streams += 1
                    context.orders.append(SendUserStream(peer.address, message))

    def _queue(self, key: int, message: bytes) -> None:
        self.queue.queue(message, name=str(key) if self.rules.replaces_queued else None)
        if self._swim.is_resting:
            self._context.orders.append(LetTicksRest(True))  # Any input makes it check the queues.

    def _take(self, update: Update) -> bool:
        """Keep and announce an update if it is new, and return whether it is."""
        is_new = self._keep(update)
        if is_new and update.key >= 0:
            self._context.emit(UpdateReceived(update.key, update.version))
        return is_new

    def _keep(self, update: Update) -> bool:
        known = self.held.get(update.key)
        if len(self.held) >= 2 * UPDATES_MAX if known is None else known.version >= update.version:
            return False
        self.held[update.key] = update
        self.has_ring |= update.key < 0
        self._held_bytes += update.size - (0 if known is None else known.size)
        return True

    def _padded(self, data: bytes, size: int) -> bytes:
        """Return data with the length that `size` bytes have on a TCP connection."""
        return data.ljust(round(size * self.rules.stream_expansion(self._swim.config)), b"\0")

    def _size_before_stream(self, length: int) -> int:
        return round(length / self.rules.stream_expansion(self._swim.config))

    # -- ring heartbeats

    def start_heartbeats(self, command: StartHeartbeats, now: float) -> None:
        """Send the member's ring entry at regular times."""
        self.heartbeats = command
        self._ticker = Ticker(now + command.delay, command.period)
        self._context.set_timer(HeartbeatTick(), self._ticker.due)

    def on_heartbeat_tick(self, now: float) -> None:
        """Send the member's ring entry with a new timestamp."""
        self.skip_heartbeats(now)
        if entry := self.heartbeats:
            self.send(Update(entry.key, entry_version(now), entry.size))

    def skip_heartbeats(self, now: float) -> None:
        """Schedule the next heartbeat, without sending those that were due."""
        self._context.set_timer(HeartbeatTick(), self._ticker.advance(now))

    def leave_ring(self, now: float) -> None:
        """End the heartbeats with a last one, or with a tombstone if the member unregisters."""
        if (entry := self.heartbeats) is None:
            return
        self.heartbeats = None
        self._context.cancel_timer(HeartbeatTick())
        version = entry_version(now, has_left=entry.tombstone_size > 0)
        self.send(Update(entry.key, version, entry.tombstone_size or entry.size))


def _message_of(update: Update) -> bytes:
    return _HEADER.pack(update.key, update.version).ljust(update.size, b"\0")

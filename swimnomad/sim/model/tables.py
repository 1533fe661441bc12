"""Allocates the tables of a `Pool`, and enlarges them before the loops run out of space."""

import ctypes
import math
from collections.abc import Callable
from functools import cache
from types import SimpleNamespace
from typing import Any, cast

import numpy as np

from swimnomad.sim.model.arrays import Ints, Records
from swimnomad.sim.model.loops.kinds import MESSAGE_TYPES, is_claim
from swimnomad.sim.model.loops.layout import BLOCK_SLOTS, FLIGHTS, Pool
from swimnomad.sim.model.loops.news import COUNTED_BITS
from swimnomad.sim.model.loops.schedule import LOG_ROWS
from swimnomad.sim.model.memory import release, zeros
from swimnomad.sim.model_limits import SLOTS_MAX, TooManySubjects

GROWTH = 1.15
LARGE_ITEMS = 1 << 20
"""The items from which a table with a row for each member grows by `GROWTH` and does not double."""
EVENTS_MIN = 1024
HOLES = 0.125
"""The fraction of a full lane that is holes. With fewer, it would be compacted too often."""
SPARE_INTENTS = 4
"""The intents or user events that one event may add to a lane."""
COPY_BYTES = 1 << 22
"""The bytes that are copied to a larger table before their old memory is freed."""
_POINTERS: dict[str, Any] = dict(cast("Any", Pool._fields_))
_dtype: Callable[[Any], np.dtype[Any]] = cache(np.dtype)


def _pointer(name: str, index: int | None) -> Any:  # noqa: ANN401 - a type
    """Return the C type of a table, or of the one at `index` in a list of tables."""
    return _POINTERS[name] if index is None else _POINTERS[name]._type_


class Tables:
    """The memory of one pool. numpy, Python and compiled code all use the same bytes.

    The loops stop after an event that leaves a table nearly full. Each table has enough spare space
    for any single event. That space costs no memory until it is used.

    Attributes:
        pool: What the loops get if they run uncompiled. Its tables check their bounds.
        address: What the compiled loops get.
        check_memory: Is called with the numbers of members and slots before their cells are
            allocated. It may raise.
        check_key_memory: The same, for the keys of updates.
    """

    def __init__(self) -> None:
        self._pool = pool = Pool()
        self.address = ctypes.addressof(pool)
        plain = SimpleNamespace(state=pool.state, settings=pool.settings)
        for name, pointers in _POINTERS.items():
            if issubclass(pointers, ctypes.Array):
                setattr(plain, name, [None] * len(getattr(pool, name)))
        self.pool = cast("Pool", plain)
        self.check_memory: Callable[[int, int], None] = lambda _members, _slots: None
        self.check_key_memory: Callable[[int, int], None] = lambda _members, _keys: None
        self._arrays: dict[tuple[str, int | None], Records] = {}
        self._storage: dict[tuple[str, int | None], Records] = {}
        """The arrays within which the tables with a row for each member grow."""
        self._state, self._settings = pool.state, pool.settings

    @property
    def size(self) -> int:
        """The bytes of all tables, including their spare space."""
        return sum(array.nbytes for array in self._arrays.values())

    def __getitem__(self, name: str) -> Any:  # noqa: ANN401 - an array of structs or of numbers
        """Return a table as an array."""
        return self._arrays[name, None]

    @property
    def cells(self) -> Records:
        """The cells, by observer and slot."""
        return self._arrays["cells", None].reshape(self._settings.capacity, self._state.slots)

    @property
    def views(self) -> Records:
        """The views, by observer and slot."""
        return self._arrays["views", None].reshape(self._settings.capacity, self._state.slots)

    @property
    def intents(self) -> Records:
        """The latest intents, by observer and slot."""
        return self._arrays["intents", None].reshape(self._settings.capacity, self._state.slots)

    @property
    def held(self) -> Ints:
        """The values of the updates, by member and key."""
        held: Ints = self["held"].reshape(self._settings.capacity, self._state.key_space)
        return held

    def entries(self, kind: int) -> Records:
        """Return the queued messages of one type, by member and place."""
        return self._arrays["entries", kind].reshape(self._settings.capacity, -1)

    def heap(self, which: int) -> Records:
        """Return one of the heaps, including its spare space."""
        return self._arrays["heaps", which]

    def allocate(self, name: str, length: int, index: int | None = None) -> Any:  # noqa: ANN401
        """Replace a table, or the one at `index` in a list of tables, with zeros, and return it."""
        array = zeros(length, _dtype(_pointer(name, index)._type_))
        self._install(name, index, array)
        return array

    def _install(self, name: str, index: int | None, array: Records) -> None:
        self._arrays[name, index] = array
        pointer, address = _pointer(name, index), array.ctypes.data
        checked = (pointer._type_ * len(array)).from_buffer(array.view(np.uint8))
        if index is None:
            setattr(self._pool, name, ctypes.cast(address, pointer))
            setattr(self.pool, name, checked)
        else:
            getattr(self._pool, name)[index] = ctypes.cast(address, pointer)
            getattr(self.pool, name)[index] = checked

    def reserve(self, subjects: int = 0) -> None:
        """Make room for any single event, and for this many further subjects.

        Raises:
            TooManySubjects: If there are more subjects than slots can be numbered.
        """
        state, settings = self._state, self._settings
        if (slots := state.slots_used + subjects + 1) > state.slots:
            self._resize_slots(slots)
        packets = settings.fanout_max + 4
        for kind in range(MESSAGE_TYPES):
            self._reserve_entries(kind, subjects)
            self._reserve_runs(kind, packets)
        longest_packet = sum(space.size for space in state.entry_space)
        self.extend("new_places", longest_packet + 1, 0)
        self._reserve_flights(longest_packet)
        if state.update_count + 1 >= state.update_mark:
            state.update_mark = 2 * (state.update_count + 2)
            self.extend("updates", state.update_mark + 1, state.update_count + 1)
        per_event = 2 * (settings.capacity + state.key_space) + 8 * state.slots + 16
        self.extend("log", LOG_ROWS + per_event, state.log_length)
        if state.events_end >= state.events_mark:
            state.events_mark = max(2 * state.events_end, EVENTS_MIN)
        news = (packets + FLIGHTS) * (longest_packet + 4)
        events = state.events_mark + per_event + news
        self.extend("events", events, state.events_end)
        for heap, length in enumerate(state.heap_lengths):
            self.extend("heaps", events, length, heap)

    def reserve_events(self) -> None:
        """Make room for further events, after the caller has scheduled one."""
        if self._state.events_end >= self._state.events_mark:
            self.reserve()

    def reserve_keys(self, wanted: int) -> None:
        """Make room for this many keys of updates."""
        state = self._state
        if wanted > state.key_space:
            space = max(wanted, self._grown(state.key_space))
            self.check_key_memory(self._settings.capacity, space)
            self.extend("newest", space, state.key_count)
            for name in ("held", "queued_at"):
                self._widen(name, None, space, np.broadcast_to(state.key_count, state.count))
                self._clear_columns(name, state.key_count)
            state.key_space = space
            self.reserve()

    def _clear_columns(self, name: str, first: int) -> None:
        """Zero the new items of each member in a table that has been widened in place."""
        self[name].reshape(self._settings.capacity, -1)[:, first:] = 0

    def extend(self, name: str, length: int, used: int, index: int | None = None) -> None:
        """Give a table at least `length` items, and keep the first that are `used`."""
        old = self._arrays.get((name, index))
        if old is None or len(old) < length:
            new = self.allocate(name, 2 * length, index)
            if old is not None:
                new[: min(used, len(old))] = old[:used]

    def _grown(self, width: int) -> int:
        """Return the next number of items for each member in a table."""
        is_large = width * self._settings.capacity >= LARGE_ITEMS
        return math.ceil(width * GROWTH) if is_large else 2 * width

    def _resize_slots(self, wanted: int) -> None:
        state, capacity = self._state, self._settings.capacity
        if wanted > SLOTS_MAX:
            raise TooManySubjects(
                f"more than {SLOTS_MAX - 1:,} members and user events are in flux at once, which is"
                " the model's limit; use fewer members or milder faults"
            )
        # Only user events can need more slots than there are members.
        most = capacity + 1 if wanted <= capacity + 1 else SLOTS_MAX
        slots = min(max(wanted, self._grown(state.slots)), most, SLOTS_MAX)
        self.check_memory(capacity, slots)
        self.extend("subjects", slots, state.slots_end)
        used = np.broadcast_to(state.slots_end, state.count)
        for name in ("views", "intents", "cells"):
            self._widen(name, None, slots, used)
        if self._settings.accuser_numbers >= COUNTED_BITS:
            self._widen("more_counted", None, slots, used)
        state.slots, state.blocks = slots, math.ceil(slots / BLOCK_SLOTS)
        self.allocate("blocks", capacity * state.blocks)  # Zeros make each block due for review.

    def _reserve_entries(self, kind: int, subjects: int) -> None:
        state, space = self._state, self._state.entry_space[kind]
        if is_claim(kind):  # One push/pull can queue a claim about every subject.
            size, space.mark = int(state.slots / (1 - HOLES)), state.slots
        elif (wanted := max(space.most_used, subjects)) > space.mark or not space.size:
            space.mark = max(wanted, self._grown(space.mark))
            size = int(space.mark / (1 - HOLES)) + SPARE_INTENTS
        else:
            return
        if size > space.size:
            self._widen("entries", kind, size, self["members"]["lanes"]["end"][:, kind])
            self.allocate("sent", size, kind)
            space.size = size

    def _reserve_runs(self, kind: int, packets: int) -> None:
        space, entries = self._state.run_space[kind], self._state.entry_space[kind].size
        # A packet can split a run, and a message that is queued after it can start one.
        spare = 2 * packets
        if min(space.most_used + spare, entries) > space.size:
            size = min(self._grown(space.most_used + spare), entries)
            self._widen("runs", kind, size, self["members"]["lanes"]["runs"][:, kind])
            self.allocate("sent_runs", size + 1, kind)
            space.size = size
        space.mark = entries if space.size == entries else space.size - spare

    def _reserve_flights(self, size: int) -> None:
        if size > (old_size := self._state.flight_size):
            old = self._arrays.get(("in_flight", None))
            new = self.allocate("in_flight", FLIGHTS * size)
            if old is not None:
                new.reshape(FLIGHTS, size)[:, :old_size] = old.reshape(FLIGHTS, old_size)
            self._state.flight_size = size

    def _widen(self, name: str, index: int | None, width: int, used: Ints) -> None:
        """Give each member `width` items of a table, and keep the first items that it has `used`.

        The rows are moved apart in place, which is cheaper than new pages. If that space has run
        out, the old table is freed while it is copied. Either way, there is only one copy.
        """
        capacity, old = self._settings.capacity, self._arrays.get((name, index))
        storage = old_storage = self._storage.get((name, index))
        if storage is None or len(storage) < capacity * width:
            storage = self._storage[name, index] = self.allocate(name, 2 * capacity * width, index)
        new = storage[: capacity * width]
        self._install(name, index, new)
        if old is None or old_storage is None:
            return
        # Copying structs by field would be much slower.
        rows, old_rows = (table.view(np.uint8).reshape(capacity, -1) for table in (new, old))
        step = max(COPY_BYTES // rows.shape[1], 1)
        for first in reversed(range(0, len(used), step)):
            end = min(first + step, len(used))
            size = int(used[first:end].max()) * old.itemsize
            rows[first:end, :size] = old_rows[first:end, :size]
            if storage is not old_storage:
                release(old_storage, first * len(old) // capacity)

"""Allocates the tables of a `Pool`, and enlarges them before the loops run out of space."""

from __future__ import annotations

import ctypes
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, cast

import numpy as np

from swimnomad.sim.model.arrays import Records
from swimnomad.sim.model.loops.layout import ACCUSATION, MESSAGE_TYPES, Pool
from swimnomad.sim.model.loops.queues import SPARE_ENTRIES
from swimnomad.sim.model.loops.schedule import LOG_ROWS
from swimnomad.sim.model_limits import SLOTS_MAX, TooManySubjects

GROWTH = 1.5
HEAP_MIN = 1024
_POINTERS: dict[str, Any] = dict(cast("Any", Pool._fields_))


class Tables:
    """The memory of one pool. numpy, Python and compiled code all use the same bytes.

    The loops stop after an event that leaves a table nearly full. Each table has enough spare space
    for any single event. That space costs no memory until it is used.

    Attributes:
        pool: What the loops get if they run uncompiled. Its tables check their bounds.
        address: What the compiled loops get.
        check_memory: Is called with the numbers of members and slots before their cells are
            allocated. It may raise.
    """

    def __init__(self) -> None:
        self._pool = pool = Pool()
        self.address = ctypes.addressof(pool)
        plain = SimpleNamespace(state=pool.state, settings=pool.settings)
        plain.entries, plain.ticks = [None] * MESSAGE_TYPES, [None] * len(pool.ticks)
        self.pool = cast("Pool", plain)
        self.check_memory: Callable[[int, int], None] = lambda _members, _slots: None
        self._arrays: dict[tuple[str, int | None], Records] = {}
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

    def allocate(self, name: str, length: int, index: int | None = None) -> Any:  # noqa: ANN401
        """Replace a table, or the one at `index` in a list of tables, with zeros, and return it."""
        pointer = _POINTERS[name] if index is None else _POINTERS[name]._type_
        array = self._arrays[name, index] = np.zeros(length, np.dtype(pointer._type_))
        address = array.ctypes.data
        checked = (pointer._type_ * length).from_buffer(array.view(np.uint8))
        if index is None:
            setattr(self._pool, name, ctypes.cast(address, pointer))
            setattr(self.pool, name, checked)
        else:
            getattr(self._pool, name)[index] = ctypes.cast(address, pointer)
            getattr(self.pool, name)[index] = checked
        return array

    def reserve(self, subjects: int = 0) -> None:
        """Make room for any single event, and for this many further subjects.

        Raises:
            TooManySubjects: If there are more subjects than slots can be numbered.
        """
        state = self._state
        if (slots := state.slots_used + subjects + 1) > state.slots:
            self._resize_slots(slots)
        for kind in range(MESSAGE_TYPES):
            # A member queues one claim per subject, but any number of intents.
            intents = max(state.longest_rings[kind], subjects) + SPARE_ENTRIES
            if (size := state.slots if kind <= ACCUSATION else intents) > state.ring_sizes[kind]:
                self._resize_ring(kind, size)
        longest_packet = sum(state.ring_sizes)
        per_event = 2 * self._settings.capacity + 8 * state.slots + 16
        self._extend("sent", longest_packet, 0)
        self._extend("log", LOG_ROWS + per_event, state.log_length)
        state.parked_mark = max(state.parked_mark, 2 * state.parked_length + 1)
        self._extend("parked", state.parked_mark + 1, state.parked_length)
        state.heap_mark = max(state.heap_mark, 2 * state.heap_length, HEAP_MIN)
        packets = self._settings.gossip_nodes + self._settings.indirect_checks + 4
        spare = per_event + state.parked_mark + packets * (longest_packet + 4)
        self._extend("heap", state.heap_mark + spare, state.heap_length)

    def _extend(self, name: str, length: int, used: int) -> None:
        old = self._arrays.get((name, None))
        if old is None or len(old) < length:
            new = self.allocate(name, int(length * GROWTH))
            if old is not None:
                new[:used] = old[:used]

    def _resize_slots(self, wanted: int) -> None:
        state, capacity = self._state, self._settings.capacity
        if wanted > SLOTS_MAX:
            raise TooManySubjects(
                f"more than {SLOTS_MAX - 1:,} members and user events are in flux at once, which is"
                " the model's limit; use fewer members or milder faults"
            )
        slots = min(max(wanted, int(state.slots * GROWTH)), SLOTS_MAX)
        self.check_memory(capacity, slots)
        old, used = self.cells if state.slots else None, state.slots_end
        self._extend("subjects", slots, used)
        self.allocate("cells", capacity * slots)
        state.slots = slots
        if old is not None:
            opaque = f"V{old.itemsize}"  # Copying by field would be much slower.
            self.cells.view(opaque)[: state.count, :used] = old.view(opaque)[: state.count, :used]

    def _resize_ring(self, kind: int, wanted: int) -> None:
        state, capacity = self._state, self._settings.capacity
        old, old_size = self._arrays.get(("entries", kind)), state.ring_sizes[kind]
        size = state.ring_sizes[kind] = max(wanted, 2 * old_size)
        new = self.allocate("entries", capacity * size, kind)
        if old is not None and state.longest_rings[kind]:
            # A second copy continues each ring that has wrapped around.
            rows = new.view(np.uint8).reshape(capacity, -1)[: state.count]
            old_rows = old.view(np.uint8).reshape(capacity, -1)[: state.count]
            width = old_rows.shape[1]
            rows[:, :width] = rows[:, width : 2 * width] = old_rows

"""Checks whether the clients' history is linearizable.

A history is linearizable if each operation can be assigned a linearization point between its
invocation and its response so that, in the order of these points, every read returns the latest
write. Each key is a separate register, and a history is linearizable if every key's history is.

The search processes invocations and responses in time order, and keeps every state that the key
may be in. It decides nothing until a response forces it to, and prunes equivalent choices:

- A read is linearized as soon as the key holds its value.
- A write is linearized when a pending read needs its value, or when it returns.
- A write that was never read may have come just before any later write, and then leaves no trace.
- An indeterminate write never returns: unless it is read, it need not have happened.
- Of several writes of the value that a read needs, the one that returns first is linearized.

When no state remains, the latest response (always a read) is the violation, and the operations
invoked until then are the shortest failing prefix.

The number of states can still grow exponentially with concurrent reads of different writes. The
search therefore has a limit, beyond which its result is `UNDECIDED`.

Source: Herlihy and Wing, TOPLAS 1990; Wing and Gong, JPDC 1993; Lowe, Testing for Linearizability,
2017 (just-in-time linearization).
"""

import math
from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from contextlib import suppress
from enum import Enum
from typing import NamedTuple

import msgspec

from swimnomad.base.values import Value
from swimnomad.features.servers.history import AccessKind, AccessOutcome, KeyAccess

STATES_MAX = 200_000
"""Maximum number of states explored for one key, which takes a few seconds."""


class HistoryStatus(Enum):
    """The result of a linearizability check."""

    LINEARIZABLE = "linearizable"
    NOT_LINEARIZABLE = "not linearizable"
    UNDECIDED = "undecided"
    """The search reached its limit."""


class Counterexample(Value, frozen=True):
    """Evidence that the history of one key is not linearizable."""

    misfit: KeyAccess
    """The read that has no valid linearization point."""
    prefix: tuple[KeyAccess, ...]
    """The shortest failing prefix: the operations invoked before that read returned. Writes that
    returned later are indeterminate here, and reads that returned later are omitted."""
    core: tuple[KeyAccess, ...]
    """A minimal subset of the prefix that fails on its own."""

    def __str__(self) -> str:
        """Format the minimal subset, one operation per line."""
        lines = [f"key {self.misfit.key!r}: no order of these operations explains the read"]
        lines += [
            f"  {access}{'  ← not linearizable' if access is self.misfit else ''}"
            for access in self.core
        ]
        return "\n".join(lines)


class HistoryResult(Value, frozen=True):
    """The result of checking all keys of a history."""

    status: HistoryStatus
    counterexamples: tuple[Counterexample, ...] = ()
    """One for each key that is not linearizable, in order of the keys."""
    undecided: tuple[str, ...] = ()
    """The keys for which the search reached its limit."""


def judge_registers(
    history: Iterable[KeyAccess], *, initial: Hashable = None, states_max: int = STATES_MAX
) -> HistoryResult:
    """Check the history of each key for linearizability.

    Args:
        history: The operations, in any order. A client may have several in flight at once.
        initial: The initial value of every key; None means absent.
        states_max: Maximum number of states to explore for one key.
    """
    keys: dict[str, list[KeyAccess]] = {}
    for access in history:
        keys.setdefault(access.key, []).append(access)
    undecided, counterexamples = [], []
    for key in sorted(keys):
        accesses = sorted(keys[key], key=lambda access: access.invoked)
        try:
            misfit = _Search(initial, states_max).misfit(accesses)
        except _TooMuchWork:
            undecided.append(key)
            continue
        if misfit is not None:
            counterexamples.append(_explain(accesses, misfit, initial, states_max))
    status = HistoryStatus.UNDECIDED if undecided else HistoryStatus.LINEARIZABLE
    if counterexamples:
        status = HistoryStatus.NOT_LINEARIZABLE
    return HistoryResult(status, tuple(counterexamples), tuple(undecided))


class _TooMuchWork(Exception):
    """The search has reached its limit on states."""


_UNREAD = sentinel("_UNREAD")
"""A placeholder for any value that is never read."""


class _State(NamedTuple):
    """A possible value of the key, with bit sets of the pending operations."""

    value: Hashable
    had: int
    """The operations that are already linearized."""
    unseen: int
    """Writes that are not linearized, but may have come just before another write."""


class _Search:
    """The set of possible states of one key, updated at each invocation and response."""

    def __init__(self, initial: Hashable, states_max: int) -> None:
        self._states = {_State(initial, 0, 0)}
        self._left = states_max
        self._wanted: set[Hashable] = set()
        """The values that are ever read; all others are interchangeable."""
        self._writes: dict[int, KeyAccess] = {}
        """The pending writes, by their bit."""
        self._owed = 0
        """The bits of the pending writes that eventually return."""
        self._reads: Counter[Hashable] = Counter()
        """The bits of the pending reads, by the value that they returned."""

    def misfit(self, accesses: Sequence[KeyAccess]) -> KeyAccess | None:
        """Return the first operation, by return time, that cannot be linearized, or None."""
        self._wanted = {access.value for access in accesses if access.action is AccessKind.READ}
        bits: dict[int, int] = {}
        for _, is_return, number in _moments(accesses):
            access = accesses[number]
            if access.outcome is AccessOutcome.UNKNOWN and access.value not in self._wanted:
                continue  # No client observed it, so assume that it never happened.
            if not is_return:
                used = sum(bits.values())
                bits[number] = ~used & (used + 1)  # The lowest free bit.
                self._invoke(access, bits[number])
                continue
            self._return(access, bits.pop(number))
            if not self._states:
                return access
        return None

    def _invoke(self, access: KeyAccess, bit: int) -> None:
        """Mark an operation as pending."""
        if access.action is AccessKind.WRITE:
            self._writes[bit] = access
            self._owed |= bit if access.outcome is AccessOutcome.DONE else 0
            return
        self._reads[access.value] |= bit
        self._states = {
            state._replace(had=state.had | bit) if state.value == access.value else state
            for state in self._states
        }

    def _return(self, access: KeyAccess, bit: int) -> None:
        """Keep only the states in which an operation is linearized by the time it returns."""
        found: set[_State] = set()
        seen = set(self._states)
        ahead = list(seen)
        awaited = self._awaited()
        while ahead:
            self._left -= 1
            if self._left < 0:
                raise _TooMuchWork
            state = ahead.pop()
            if (state.had | state.unseen) & bit:
                found.add(state)
            if state.had & bit:
                continue
            if access.action is AccessKind.WRITE:
                found.add(self._write(state, bit))
            for value, writes in awaited.items():
                if not self._reads[value] & ~state.had:
                    continue
                first = next((write for write in writes if not state.had & write), None)
                if first and (after := self._write(state, first)) not in seen:
                    seen.add(after)
                    ahead.append(after)
        self._writes.pop(bit, None)
        self._owed &= ~bit
        self._reads[access.value] &= ~bit
        self._states = {_State(value, had & ~bit, unseen & ~bit) for value, had, unseen in found}

    def _awaited(self) -> dict[Hashable, list[int]]:
        """Return the writes whose value a pending read returned, ordered by return time."""
        found: dict[Hashable, list[int]] = {}
        for bit, write in sorted(self._writes.items(), key=lambda item: _end(item[1])):
            if self._reads[write.value]:
                found.setdefault(write.value, []).append(bit)
        return found

    def _write(self, state: _State, bit: int) -> _State:
        """Linearize a write, followed by the reads that need its value."""
        value = self._writes[bit].value
        had = state.had | bit | self._reads[value]
        return _State(value if value in self._wanted else _UNREAD, had, self._owed & ~had)


def _moments(accesses: Sequence[KeyAccess]) -> list[tuple[float, bool, int]]:
    """Return all invocations and responses in time order; at a tie, invocations come first."""
    moments = []
    for number, access in enumerate(accesses):
        if access.outcome is AccessOutcome.DONE:
            moments.append((_end(access), True, number))
        elif access.outcome is AccessOutcome.NOT_DONE or access.action is AccessKind.READ:
            continue  # A failed operation or an unanswered read carries no information.
        moments.append((access.invoked, False, number))
    return sorted(moments)


def _explain(
    accesses: Sequence[KeyAccess], misfit: KeyAccess, initial: Hashable, states_max: int
) -> Counterexample:
    """Reduce a failing history to a counterexample."""
    known_at = _end(misfit)
    prefix = [
        _as_known_at(known_at, access)
        for access in accesses
        if access.invoked <= known_at
        and (access.action is AccessKind.WRITE or _end(access) <= known_at)
    ]
    return Counterexample(misfit, tuple(prefix), tuple(_core(prefix, misfit, initial, states_max)))


def _core(
    prefix: Sequence[KeyAccess], misfit: KeyAccess, initial: Hashable, states_max: int
) -> Sequence[KeyAccess]:
    """Minimize a failing history by removing halves, quarters and finally single operations."""
    core, size = prefix, len(prefix)
    while True:
        size, count = max(size // 2, 1), len(core)
        for start in reversed(range(0, count, size)):
            fewer = _without(core, range(start, start + size), misfit)
            if len(fewer) < len(core):
                with suppress(_TooMuchWork):
                    core = fewer if _Search(initial, states_max).misfit(fewer) else core
        if size == 1 and len(core) == count:
            return core


def _end(access: KeyAccess) -> float:
    """Return the latest possible linearization point of an operation."""
    if access.outcome is not AccessOutcome.DONE or access.returned is None:
        return math.inf
    return access.returned


def _as_known_at(now: float, access: KeyAccess) -> KeyAccess:
    """Return an operation as known at `now`, when a later response makes it indeterminate."""
    if access.outcome is AccessOutcome.DONE and _end(access) > now:
        return msgspec.structs.replace(access, returned=None, outcome=AccessOutcome.UNKNOWN)
    return access


def _without(accesses: Sequence[KeyAccess], numbers: range, misfit: KeyAccess) -> list[KeyAccess]:
    """Remove some operations, but keep the violating read and any write that is still read.

    This ensures that the removal does not itself introduce a violation.
    """
    kept = [access for number, access in enumerate(accesses) if number not in numbers]
    read = {access.value for access in (*kept, misfit) if access.action is AccessKind.READ}
    return [
        access
        for number, access in enumerate(accesses)
        if number not in numbers
        or access is misfit
        or (access.action is AccessKind.WRITE and access.value in read)
    ]


class Census(Value, frozen=True):
    """The anomalies among values that were each written once."""

    lost: tuple[Hashable, ...]
    """Values whose write was acknowledged, but that are missing."""
    doubled: tuple[Hashable, ...]
    """Values that are stored more than once."""
    ghosts: tuple[Hashable, ...]
    """Values that are stored although their write failed, or never happened."""


def take_census(history: Iterable[KeyAccess], found: Iterable[Hashable]) -> Census:
    """Compare the values that were each written once with those that are stored at the end.

    Reads are ignored. An indeterminate write may be stored once or not at all.
    """
    fates = {
        access.value: access.outcome for access in history if access.action is AccessKind.WRITE
    }
    counts = Counter(found)
    return Census(
        tuple(
            value
            for value, fate in fates.items()
            if fate is AccessOutcome.DONE and not counts[value]
        ),
        tuple(value for value, count in counts.items() if count > 1),
        tuple(
            value
            for value in counts
            if fates.get(value, AccessOutcome.NOT_DONE) is AccessOutcome.NOT_DONE
        ),
    )

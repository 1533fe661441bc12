"""Whether what clients saw is linearizable: as if one access had happened after the other.

A history is linearizable if each access can be given one moment between its call and its answer so
that, in the order of these moments, every read finds what was written last. Each key is a register
of its own, and a history is linearizable if that of each key is.

The search goes through calls and answers in the order of time, and keeps every state that the key
may be in. Nothing is decided before an answer demands it, and what closes no way for others is not
tried in two ways:

- A read has its moment as soon as its value is there.
- A write has its moment when a read under way waits for its value, or when it returns.
- A write that nobody has seen may have been just before any other write since its call; it then
  returns and leaves no trace.
- A write of unknown fate never returns: if nobody sees it, it need not have happened.
- Of several writes of the value that a read waits for, the one that returns first has its moment.

Once no state is left, the answer that just came is the one that cannot be (always of a read), and
what was called until then is the shortest beginning that fails.

The number of states can still grow exponentially, with the reads that wait for different writes at
once. The work therefore has a limit, and a verdict of its own for when that is reached.

Source: Herlihy and Wing, TOPLAS 1990; Wing and Gong, JPDC 1993; Lowe, Testing for Linearizability,
2017 (just-in-time linearization).
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from contextlib import suppress
from enum import Enum
from typing import NamedTuple

import msgspec

from swimnomad.base.names import Value
from swimnomad.errors import UsageError

STATES_MAX = 200_000
"""States that are looked at for one key before it is left undecided; some seconds."""


class Action(Enum):
    """What a client asked for."""

    READ = "read"
    WRITE = "write"


class AccessOutcome(Enum):
    """What a client knows of an access when it ends."""

    DONE = "done"
    NOT_DONE = "not done"
    """It certainly had no effect and never will."""
    UNKNOWN = "unknown"
    """No answer, or one that does not tell: it may have had its effect, or have it later."""


class Verdict(Enum):
    """What a search has found."""

    LINEARIZABLE = "linearizable"
    NOT_LINEARIZABLE = "not linearizable"
    UNDECIDED = "undecided"
    """The work had reached its limit."""


class KeyAccess(Value, frozen=True):
    """One read or write of one key by one client.

    All times of a history are of one clock, in seconds.
    """

    client: str
    key: str
    action: Action
    value: Hashable
    """What was written, or what was read; None: nothing is there, so to write it is to delete."""
    invoked: float
    returned: float | None
    """When the client knew the outcome; None: never."""
    outcome: AccessOutcome = AccessOutcome.DONE

    def __post_init__(self) -> None:
        """Refuse what cannot have happened.

        Raises:
            UsageError: It is done but never returned, or returned before it was invoked.
        """
        if self.returned is None:
            if self.outcome is AccessOutcome.DONE:
                raise UsageError(f"{self}: what is done has returned")
        elif self.returned < self.invoked:
            raise UsageError(f"{self}: it returned before it was invoked")

    def __str__(self) -> str:
        """One line: when, who, what."""
        end = "never" if self.returned is None else f"{self.returned:.3f}"
        text = f"{self.invoked:.3f} … {end}  {self.client}: {self.action.value} {self.value!r}"
        return text if self.outcome is AccessOutcome.DONE else f"{text}, {self.outcome.value}"


class Counterexample(Value, frozen=True):
    """Why one key is no register."""

    misfit: KeyAccess
    """The read that can be given no moment."""
    prefix: tuple[KeyAccess, ...]
    """The shortest beginning of the key's history that fails: what was invoked before the misfit
    returned. A write that returned later is of unknown fate here, and such a read is left out."""
    core: tuple[KeyAccess, ...]
    """Those of the prefix that fail on their own; each of them is needed for that."""

    def __str__(self) -> str:
        """The core, a line for each access."""
        lines = [f"key {self.misfit.key!r}: no order of these explains what was read"]
        lines += [
            f"  {access}{'  ← fits nowhere' if access is self.misfit else ''}"
            for access in self.core
        ]
        return "\n".join(lines)


class HistoryResult(Value, frozen=True):
    """What is known of a whole history."""

    verdict: Verdict
    counterexamples: tuple[Counterexample, ...] = ()
    """One for each key that is not linearizable, in order of the keys."""
    undecided: tuple[str, ...] = ()
    """Keys whose search was given up."""


def judge_registers(
    history: Iterable[KeyAccess], *, initial: Hashable = None, states_max: int = STATES_MAX
) -> HistoryResult:
    """Search each key of a history for an order that explains it.

    Args:
        history: In any order. Clients may have several accesses under way at once.
        initial: What every key held at first; None: nothing.
        states_max: How many states to look at for one key.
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
    verdict = Verdict.UNDECIDED if undecided else Verdict.LINEARIZABLE
    if counterexamples:
        verdict = Verdict.NOT_LINEARIZABLE
    return HistoryResult(verdict, tuple(counterexamples), tuple(undecided))


class _TooMuchWork(Exception):
    """The limit of states is reached."""


_UNREAD = object()
"""Stands for every value that nobody read."""


class _State(NamedTuple):
    """What the key may hold, and what of the accesses under way is settled: a bit for each."""

    value: Hashable
    had: int
    """Those that have had their moment."""
    unseen: int
    """Writes without one that may have been just before another write."""


class _Search:
    """All states that one key may be in, from one call or answer to the next."""

    def __init__(self, initial: Hashable, states_max: int) -> None:
        self._states = {_State(initial, 0, 0)}
        self._left = states_max
        self._wanted: set[Hashable] = set()
        """Values that somebody reads; which of the others the key holds makes no difference."""
        self._writes: dict[int, KeyAccess] = {}
        """Writes under way by their bit."""
        self._owed = 0
        """Bits of those among them that return."""
        self._reads: Counter[Hashable] = Counter()
        """Bits of the reads under way, by the value that they found."""

    def misfit(self, accesses: Sequence[KeyAccess]) -> KeyAccess | None:
        """The first access, in order of their returns, that fits nowhere; None if all do."""
        self._wanted = {access.value for access in accesses if access.action is Action.READ}
        bits: dict[int, int] = {}
        for _, is_return, number in _moments(accesses):
            access = accesses[number]
            if access.outcome is AccessOutcome.UNKNOWN and access.value not in self._wanted:
                continue  # for all that anybody saw, it never happened
            if not is_return:
                used = sum(bits.values())
                bits[number] = ~used & (used + 1)  # the lowest that is free
                self._invoke(access, bits[number])
                continue
            self._return(access, bits.pop(number))
            if not self._states:
                return access
        return None

    def _invoke(self, access: KeyAccess, bit: int) -> None:
        """An access is under way from now on."""
        if access.action is Action.WRITE:
            self._writes[bit] = access
            self._owed |= bit if access.outcome is AccessOutcome.DONE else 0
            return
        self._reads[access.value] |= bit
        self._states = {
            state._replace(had=state.had | bit) if state.value == access.value else state
            for state in self._states
        }

    def _return(self, access: KeyAccess, bit: int) -> None:
        """An access must have had its moment by now; keep the states in which that can be."""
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
            if access.action is Action.WRITE:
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
        """Writes whose value some read under way has found, in order of their returns."""
        found: dict[Hashable, list[int]] = {}
        for bit, write in sorted(self._writes.items(), key=lambda item: _end(item[1])):
            if self._reads[write.value]:
                found.setdefault(write.value, []).append(bit)
        return found

    def _write(self, state: _State, bit: int) -> _State:
        """A write has its moment, and then the reads that wait for its value."""
        value = self._writes[bit].value
        had = state.had | bit | self._reads[value]
        return _State(value if value in self._wanted else _UNREAD, had, self._owed & ~had)


def _moments(accesses: Sequence[KeyAccess]) -> list[tuple[float, bool, int]]:
    """When something is invoked or returns, in order; at the same time, calls come first."""
    moments = []
    for number, access in enumerate(accesses):
        if access.outcome is AccessOutcome.DONE:
            moments.append((_end(access), True, number))
        elif access.outcome is AccessOutcome.NOT_DONE or access.action is Action.READ:
            continue  # without effect, or without an answer: it says nothing
        moments.append((access.invoked, False, number))
    return sorted(moments)


def _explain(
    accesses: Sequence[KeyAccess], misfit: KeyAccess, initial: Hashable, states_max: int
) -> Counterexample:
    """Cut a history that fails down to what is needed for that."""
    known_at = _end(misfit)
    prefix = [
        _as_known_at(known_at, access)
        for access in accesses
        if access.invoked <= known_at
        and (access.action is Action.WRITE or _end(access) <= known_at)
    ]
    return Counterexample(misfit, tuple(prefix), tuple(_core(prefix, misfit, initial, states_max)))


def _core(
    prefix: Sequence[KeyAccess], misfit: KeyAccess, initial: Hashable, states_max: int
) -> Sequence[KeyAccess]:
    """Leave out halves, quarters, …, single ones, as long as the rest still fails."""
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
    """When an access must have had its moment."""
    if access.outcome is not AccessOutcome.DONE or access.returned is None:
        return math.inf
    return access.returned


def _as_known_at(now: float, access: KeyAccess) -> KeyAccess:
    """A write that returned later may not have had its moment yet."""
    if access.outcome is AccessOutcome.DONE and _end(access) > now:
        return msgspec.structs.replace(access, returned=None, outcome=AccessOutcome.UNKNOWN)
    return access


def _without(accesses: Sequence[KeyAccess], numbers: range, misfit: KeyAccess) -> list[KeyAccess]:
    """Leave out some, but not the misfit, nor a write whose value is still read.

    What is left then cannot fail for want of what was left out.
    """
    kept = [access for number, access in enumerate(accesses) if number not in numbers]
    read = {access.value for access in (*kept, misfit) if access.action is Action.READ}
    return [
        access
        for number, access in enumerate(accesses)
        if number not in numbers
        or access is misfit
        or (access.action is Action.WRITE and access.value in read)
    ]


class Census(Value, frozen=True):
    """The fate of things that were each added once, under a name of their own."""

    lost: tuple[Hashable, ...]
    """Those of which it was said that they are there, and are not."""
    doubled: tuple[Hashable, ...]
    """Those that are there more than once."""
    ghosts: tuple[Hashable, ...]
    """Those that are there, though it was said that they cannot be, or nobody added them."""


def take_census(history: Iterable[KeyAccess], found: Iterable[Hashable]) -> Census:
    """Compare the values that were written, each once, with those that are there in the end.

    Reads say nothing here. What is of unknown fate may be there once, or not.
    """
    fates = {access.value: access.outcome for access in history if access.action is Action.WRITE}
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

import itertools
from collections.abc import Iterator, Sequence

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.errors import UsageError
from swimnomad.features.servers.history import AccessKind, AccessOutcome, KeyAccess
from swimnomad.features.servers.linearizability import HistoryStatus, judge_registers, take_census

DONE, NOT_DONE, UNKNOWN = AccessOutcome.DONE, AccessOutcome.NOT_DONE, AccessOutcome.UNKNOWN


def write(
    value: object, invoked: float, returned: float | None = None, outcome: AccessOutcome = DONE
) -> KeyAccess:
    if returned is None and outcome is DONE:
        outcome = UNKNOWN
    return KeyAccess("w", "k", AccessKind.WRITE, value, invoked, returned, outcome)


def read(value: object, invoked: float, returned: float, client: str = "r") -> KeyAccess:
    return KeyAccess(client, "k", AccessKind.READ, value, invoked, returned)


GOOD = {
    "empty history": [],
    "unwritten key is empty": [read(None, 0, 1)],
    "concurrent read returns either value": [write(1, 0, 9), read(None, 1, 2), read(1, 3, 4)],
    "concurrent writes in either order": [
        write(1, 0, 9), write(2, 0, 9), read(2, 1, 2), read(1, 3, 4), read(1, 10, 11),
    ],
    "unread write is overwritten": [
        write(1, 0, 9), write(2, 0, 9), read(2, 10, 11),
    ],
    "indeterminate write takes effect late": [
        write(1, 0, 1), write(2, 2), read(1, 5, 6), read(2, 8, 9),
    ],
    "indeterminate write never takes effect": [write(1, 0, 1), write(2, 2), read(1, 5, 6)],
    "indeterminate write may take effect after its response": [
        write(1, 0, 1), write(2, 2, 3, UNKNOWN), read(1, 5, 6), read(2, 8, 9),
    ],
    "failed write is not visible": [write(1, 0, 1), write(2, 2, 3, NOT_DONE), read(1, 5, 6)],
    "indeterminate delete": [
        write(1, 0, 1), write(None, 2), read(1, 5, 6), read(None, 7, 8),
    ],
    "equal timestamps are concurrent": [write(1, 0, 1), read(None, 1, 2)],
}  # fmt: skip
BAD = {
    "stale read": [write(1, 0, 1), write(2, 2, 3), read(1, 4, 5)],
    "lost write": [write(1, 0, 1), read(None, 2, 3)],
    "read returns to the old value": [write(1, 0, 9), read(1, 1, 2), read(None, 3, 4)],
    "failed write is visible": [write(1, 0, 1, NOT_DONE), read(1, 2, 3)],
    "read precedes its write": [read(1, 0, 1), write(1, 2, 3)],
    "read of a value never written": [write(1, 0, 1), read(7, 2, 3)],
    "write takes effect twice": [write(1, 0), write(2, 1, 2), read(1, 3, 4), read(2, 5, 6)],
    "two readers see two orders": [
        write(1, 0, 9), write(2, 0, 9),
        read(1, 1, 2, "a"), read(2, 3, 4, "a"), read(1, 5, 6, "b"),
    ],
}  # fmt: skip


@pytest.mark.parametrize("history", GOOD.values(), ids=GOOD)
def test_valid_register_history_is_linearizable(history: list[KeyAccess]) -> None:
    assert judge_registers(history).status is HistoryStatus.LINEARIZABLE


@pytest.mark.parametrize("history", BAD.values(), ids=BAD)
def test_invalid_register_history_is_not_linearizable(history: list[KeyAccess]) -> None:
    found = judge_registers(history)
    assert found.status is HistoryStatus.NOT_LINEARIZABLE
    assert len(found.counterexamples) == 1


def test_counterexample_is_small_and_identifies_the_offending_read() -> None:
    noise = [
        access
        for start in range(0, 1000, 10)
        for access in (write(start, start, start + 5), read(start, start + 6, start + 7))
    ]
    stale = read(980, 996, 997, "late")
    later = [write(1000, 1000, 1001), read(1000, 1002, 1003)]
    (found,) = judge_registers([*noise, stale, *later]).counterexamples
    assert found.misfit is stale
    assert [access.value for access in found.prefix] == [
        *(access.value for access in noise),
        980,
    ]
    assert str(found) == (
        "key 'k': no order of these operations explains the read\n"
        "  980.000 … 985.000  w: write 980\n"
        "  990.000 … 995.000  w: write 990\n"
        "  996.000 … 997.000  late: read 980  ← not linearizable"
    )


def test_in_flight_writes_are_indeterminate_in_the_counterexample() -> None:
    slow = write(2, 0, 9)
    (found,) = judge_registers(
        [write(1, 0, 1), slow, read(2, 2, 3), read(1, 4, 5), read(2, 2, 9)]
    ).counterexamples
    assert found.misfit == read(1, 4, 5)
    assert write(2, 0, None) in found.core
    assert slow not in found.prefix
    assert read(2, 2, 9) not in found.prefix


def test_keys_are_checked_independently() -> None:
    good = [
        KeyAccess("c", "a", AccessKind.WRITE, 1, 0, 1),
        KeyAccess("c", "a", AccessKind.READ, 1, 2, 3),
    ]
    bad = [KeyAccess("c", key, AccessKind.READ, 1, 2, 3) for key in ("z", "b")]
    found = judge_registers([*bad, *good])
    assert [example.misfit.key for example in found.counterexamples] == ["b", "z"]


def test_key_may_have_an_initial_value() -> None:
    assert judge_registers([read(5, 0, 1)], initial=5).status is HistoryStatus.LINEARIZABLE
    assert judge_registers([read(None, 0, 1)], initial=5).status is HistoryStatus.NOT_LINEARIZABLE


def test_search_reports_when_it_exceeds_its_limit() -> None:
    together = [write(number, 0, 99) for number in range(30)]
    readers = [read(number, 1, 50 + number) for number in range(30)]
    found = judge_registers([*together, *readers], states_max=1000)
    assert (found.status, found.undecided) == (HistoryStatus.UNDECIDED, ("k",))
    other = KeyAccess("c", "other", AccessKind.READ, 1, 0, 1)
    found = judge_registers([*together, *readers, other], states_max=1000)
    assert (found.status, found.undecided) == (HistoryStatus.NOT_LINEARIZABLE, ("k",))


def test_many_concurrent_writers_stay_within_the_search_limit() -> None:
    rounds = range(0, 2000, 10)
    history = [write((start, number), start, start + 5) for start in rounds for number in range(32)]
    history += [read((start, 7), start + 6, start + 7) for start in rounds]
    assert judge_registers(history).status is HistoryStatus.LINEARIZABLE
    stale = read((1980, 8), 1996, 1997)
    assert judge_registers([*history, stale]).status is HistoryStatus.NOT_LINEARIZABLE


@pytest.mark.parametrize(
    ("returned", "text"), [(None, "needs a return time"), (0.5, "before it was")]
)
def test_malformed_history_is_rejected(returned: float | None, text: str) -> None:
    with pytest.raises(UsageError, match=text):
        KeyAccess("c", "k", AccessKind.READ, None, 1.0, returned)


@st.composite
def histories(draw: st.DrawFn) -> list[KeyAccess]:
    """Generate up to six closely spaced operations on a few, sometimes repeated, values."""
    accesses = []
    for _ in range(draw(st.integers(0, 6))):
        invoked = draw(st.integers(0, 8))
        returned = invoked + draw(st.integers(0, 6))
        value = draw(st.sampled_from([None, 1, 2, 3]))
        if draw(st.booleans()):
            accesses.append(read(value, invoked, returned))
        else:
            outcome = draw(st.sampled_from([DONE, DONE, DONE, UNKNOWN, NOT_DONE]))
            accesses.append(write(value, invoked, returned, outcome))
    return accesses


def orders(history: Sequence[KeyAccess]) -> Iterator[Sequence[KeyAccess]]:
    """Yield every order consistent with real time, with and without indeterminate writes."""
    sure = [access for access in history if access.outcome is DONE]
    unsure = [access for access in history if access.outcome is UNKNOWN]
    for count in range(len(unsure) + 1):
        for some in itertools.combinations(unsure, count):
            for order in itertools.permutations([*sure, *some]):
                if all(
                    earlier.invoked <= (later.returned or 0) or later.outcome is UNKNOWN
                    for earlier, later in itertools.combinations(order, 2)
                ):
                    yield order


def is_register(order: Sequence[KeyAccess]) -> bool:
    held: object = None
    for access in order:
        if access.action is AccessKind.WRITE:
            held = access.value
        elif access.value != held:
            return False
    return True


@settings(max_examples=100, deadline=None)
@given(histories())
def test_search_agrees_with_brute_force(history: list[KeyAccess]) -> None:
    found = judge_registers(history)
    expected = any(is_register(order) for order in orders(history))
    assert found.status is (
        HistoryStatus.LINEARIZABLE if expected else HistoryStatus.NOT_LINEARIZABLE
    )
    for example in found.counterexamples:
        assert not any(is_register(order) for order in orders(example.core))


def test_census_reports_lost_duplicated_and_unexpected_writes() -> None:
    history = [
        write("kept", 0, 1),
        write("lost", 1, 2),
        write("twice", 2, 3),
        write("refused", 3, 4, NOT_DONE),
        write("refused and there", 4, 5, NOT_DONE),
        write("unknown and there", 5),
        write("unknown", 6),
        read("lost", 7, 8),
    ]
    there = ["twice", "kept", "unknown and there", "twice", "refused and there", "foreign"]
    found = take_census(history, there)
    assert found.lost == ("lost",)
    assert found.doubled == ("twice",)
    assert found.ghosts == ("refused and there", "foreign")

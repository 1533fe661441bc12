"""Target selection and rate of reconnect attempts."""

import random

from swimnomad.protocol.serf.events import Member, Status
from swimnomad.protocol.serf.joins import pick_reconnect
from swimnomad.protocol.serf.members import SerfMemberTable


def table(**counts: int) -> SerfMemberTable:
    result = SerfMemberTable()
    for word, count in counts.items():
        for i in range(count):
            name = f"{word}-{i}"
            status = Status[word.upper()]
            result.store(Member(name, b"\x0a\0\0\1", 7946, {}, status, bytes(6)))
    return result


def picks(members: SerfMemberTable, rounds: int) -> list[str]:
    rng = random.Random(1)
    found = (pick_reconnect(members, rng) for _ in range(rounds))
    return [member.name for member in found if member is not None]


def test_no_reconnect_without_failed_members() -> None:
    assert picks(table(alive=3, left=3), 100) == []


def test_reconnect_probability_is_ratio_of_failed_to_alive_members() -> None:
    attempts = picks(table(alive=9, leaving=1, failed=2, left=50), 2000)
    assert 300 < len(attempts) < 500, "2 of 10: about every fifth round"
    assert set(attempts) == {"failed-0", "failed-1"}


def test_reconnect_runs_every_round_if_most_members_failed() -> None:
    assert len(picks(table(alive=1, failed=3), 50)) == 50


def test_zero_alive_count_is_treated_as_one() -> None:
    assert len(picks(table(failed=1), 50)) == 50

"""The member table and its failed and left lists."""

import pytest

from swimnomad.protocol.serf.events import Member, Status
from swimnomad.protocol.serf.members import SerfMemberTable, replace


def member(name: str, status: Status = Status.ALIVE, ltime: int = 0) -> Member:
    return Member(
        name=name,
        ip=b"\x7f\x00\x00\x01",
        port=7946,
        tags={},
        status=status,
        versions=bytes((1, 5, 2, 2, 5, 4)),
        status_ltime=ltime,
    )


def test_status_names_match_serf() -> None:
    """serf-18: status names."""
    assert [status.text for status in Status] == ["none", "alive", "leaving", "left", "failed"]
    assert [int(status) for status in Status] == [0, 1, 2, 3, 4]


def test_status_lists_contain_only_matching_members() -> None:
    table = SerfMemberTable()
    for status in (Status.ALIVE, Status.FAILED, Status.LEFT, Status.FAILED, Status.LEAVING):
        table.store(member("a", status))
        assert table.failed == (("a",) if status is Status.FAILED else ())
        assert table.left == (("a",) if status is Status.LEFT else ())
    assert len(table) == 1


def test_members_keep_insertion_order() -> None:
    table = SerfMemberTable()
    for name in "cab":
        table.store(member(name))
    table.store(member("a", Status.FAILED))
    assert list(table.members) == ["c", "a", "b"]


def test_member_view_is_read_only() -> None:
    with pytest.raises(TypeError):
        SerfMemberTable().members["a"] = member("a")  # type: ignore[index]  # that is the test


def test_erase_removes_record_and_status_list_entry() -> None:
    table = SerfMemberTable()
    table.store(member("a", Status.LEFT))
    erased = table.erase("a")
    assert erased is not None
    assert erased.status is Status.LEFT
    assert (len(table), table.left_count) == (0, 0)
    assert table.erase("a") is None


def test_version_changes_when_push_pull_state_changes() -> None:
    table = SerfMemberTable()
    before = table.version
    stored = table.store(member("a", ltime=3))
    assert table.version > before
    before = table.version
    table.refresh(replace(stored, port=1))
    assert table.version == before, "addresses and tags travel in the gossip layer"
    assert table.members["a"].port == 1
    assert table.status_ltimes() == {"a": 3}


def test_eviction_picks_oldest_departed_member_and_skips_live_members() -> None:
    table = SerfMemberTable()
    table.store(member("alive"))
    assert table.oldest_gone() is None
    table.store(member("failed", Status.FAILED))
    assert table.oldest_gone() == "failed"
    table.store(member("left-1", Status.LEFT))
    table.store(member("left-2", Status.LEFT))
    assert table.oldest_gone() == "left-1"


def test_other_alive_members_excludes_local_node() -> None:
    table = SerfMemberTable()
    table.store(member("me"))
    table.store(member("gone", Status.FAILED))
    assert not table.has_alive_besides("me")
    table.store(member("you"))
    assert table.has_alive_besides("me")

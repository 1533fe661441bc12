"""The recorded progress of other servers is persisted; a corrupt file is ignored."""

from pathlib import Path

import pytest
import trio

from swimnomad.live.storage.marks import FILE, read_marks, write_marks
from swimnomad.live.storage.raft_directory import DiskStore
from swimnomad.protocol.raft.messages import Mark
from tests.live.raft_clusters import PATIENCE, Cluster, peers

MARKS = (Mark("127.0.0.1:4647", 7, 2), Mark("other", 2**62, 3))


def test_marks_round_trip(tmp_path: Path) -> None:
    assert read_marks(tmp_path) == ()
    write_marks(tmp_path, MARKS[:1])
    write_marks(tmp_path, MARKS)
    assert read_marks(tmp_path) == MARKS
    assert (tmp_path / FILE).stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("data", [b"", b"x", b"00000000\n[]", b"\xff\n[]", b"00000000\n"])
def test_corrupt_marks_file_is_ignored(tmp_path: Path, data: bytes) -> None:
    (tmp_path / FILE).write_bytes(data)
    assert read_marks(tmp_path) == ()
    write_marks(tmp_path, MARKS)
    whole = (tmp_path / FILE).read_bytes()
    (tmp_path / FILE).write_bytes(whole[:-1])
    assert read_marks(tmp_path) == ()


async def test_leader_persists_marks(tmp_path: Path) -> None:
    async with trio.open_nursery() as nursery:
        cluster = Cluster(nursery)
        fast = {"heartbeat_timeout": 0.05, "election_timeout": 0.05, "leader_lease": 0.04}
        member = await cluster.add("a", DiskStore(tmp_path), **fast)
        await member.raft.bootstrap(peers("a"), trio.current_time() + 5)
        await cluster.leader()
        with trio.fail_after(PATIENCE):
            while not read_marks(tmp_path):  # noqa: ASYNC110
                await trio.sleep(0.01)
        await member.stop()
    (mark,) = read_marks(tmp_path)
    assert mark.server == "127.0.0.1:4647"

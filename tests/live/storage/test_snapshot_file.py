"""The Serf snapshot file, on working and failing disks."""

import json
import os
import random
import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec
import pytest
import trio

from swimnomad.base.names import Address
from swimnomad.errors import UsageError
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.logs.log import AgentLog, Level, LogLine
from swimnomad.live.storage import serf_snapshot as snapshot_file
from swimnomad.live.storage.serf_snapshot import SIZE_MIN, SnapshotFile
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig, Ports, ServerConfig
from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.config.self_config import describe_config
from swimnomad.protocol.serf.events import Member, MemberFailed, Status, UserEventReceived
from swimnomad.protocol.serf.inputs import ForceLeave, SendUserEvent
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.snapshot import PoolSnapshot
from swimnomad.protocol.swim.inputs import Start
from tests.live.live_support import fresh_host, until
from tests.protocol.serf.helpers import serf_config

pytestmark = pytest.mark.live

LIMIT = 30.0


class SnapshotNode:
    """A node without a network, and its snapshot file."""

    def __init__(self, path: Path) -> None:
        self.lines: list[LogLine] = []
        log = AgentLog(Level.INFO, self.lines.append)
        self.path = path
        self.file = SnapshotFile(path, log.write, rejoins_after_leave=True)
        self.node = SerfNode(serf_config("a"), random.Random(1))
        self.node.handle(Start(Address("127.0.0.1", 7946)), 0.0)
        self.node.handle(self.file.rejoin, 0.0)

    def send(self, name: str) -> None:
        """Send a user event, which appends one line."""
        self.node.handle(SendUserEvent(1, name, b""), 1.0)
        self.file.note(UserEventReceived(1, name, b"", False))

    @asynccontextmanager
    async def served(self) -> AsyncIterator[None]:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.file.serve, self.node)
            yield
            nursery.cancel_scope.cancel()

    def text(self) -> str:
        return self.path.read_text() if self.path.exists() else ""


@pytest.fixture(autouse=True)
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(snapshot_file, "WRITE_INTERVAL", 0.01)
    monkeypatch.setattr(snapshot_file, "JOIN_INTERVAL", 0.001)
    monkeypatch.setattr(snapshot_file, "REPAIR_INTERVAL", 0.01)


async def test_compaction_preserves_contents(tmp_path: Path) -> None:
    """serf-49: compaction preserves clocks and alive nodes."""
    path = tmp_path / "snapshot"
    old = "alive: b 127.0.0.2:7946\nevent-clock: 17\n"
    path.write_text("not-alive: c\n" * (SIZE_MIN // 13) + old)
    kept = SnapshotNode(path)
    with trio.fail_after(LIMIT):
        async with kept.served():
            kept.send("deploy")
            await until(lambda: kept.path.stat().st_size < 200)
    assert kept.text().splitlines() == [
        "alive: b 127.0.0.2:7946",
        "alive: a 127.0.0.1:7946",
        "clock: 0",
        "event-clock: 18",
        "query-clock: 0",
    ]


async def test_member_that_is_reaped_before_the_next_write_is_removed(tmp_path: Path) -> None:
    path = tmp_path / "snapshot"
    path.write_text("alive: b 127.0.0.2:7946\n")
    kept = SnapshotNode(path)
    kept.file.note(MemberFailed(Member("b", bytes((127, 0, 0, 2)), 7946, {}, Status.FAILED, b"")))
    await kept.file.leave(kept.node)
    assert "not-alive: b" in kept.text().splitlines()


async def test_truncated_line_does_not_corrupt_others(tmp_path: Path) -> None:
    path = tmp_path / "snapshot"
    path.write_text("alive: b 127.0.0.2:7946\nalive: c 127.0.")
    kept = SnapshotNode(path)
    with trio.fail_after(LIMIT):
        async with kept.served():
            kept.send("deploy")
            await until(lambda: "event-clock: 1\n" in kept.text())
    again = PoolSnapshot()
    assert again.read(kept.text(), rejoins_after_leave=True) == []
    assert set(again.nodes) == {"a", "b"}


async def test_hung_disk_does_not_block_agent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """serf-49: a blocked snapshot write never blocks the agent."""
    answers, tried = threading.Event(), threading.Event()

    def hang(path: Path, data: bytes, is_synced: bool) -> None:
        tried.set()
        answers.wait()

    monkeypatch.setattr(snapshot_file, "_append", hang)
    kept = SnapshotNode(tmp_path / "snapshot")
    with trio.fail_after(LIMIT):
        async with kept.served():
            kept.send("deploy")
            await until(tried.is_set)
            began = trio.current_time()
        # The node stopped although the disk write is still blocked.
        assert trio.current_time() - began < 5.0
        monkeypatch.setattr(snapshot_file, "LEAVE_MAX", 0.01)
        await kept.file.leave(kept.node)
    assert kept.lines[-1].message == "serf: the leave may be missing from the snapshot"
    answers.set()


async def test_leave_is_persisted_before_it_is_broadcast(tmp_path: Path) -> None:
    kept = SnapshotNode(tmp_path / "snapshot")
    with trio.fail_after(LIMIT):
        async with kept.served():
            kept.send("early")
            await until(lambda: "event-clock: 1\n" in kept.text())
            await kept.file.leave(kept.node)
            assert kept.text().endswith("\nleave\n")
            # After a leave, only the member clock is still recorded.
            kept.send("late")
            kept.node.handle(ForceLeave(2, "b", False), 2.0)
            await until(lambda: kept.text().endswith("\nleave\nclock: 1\n"))
        await kept.file.leave(kept.node)
    assert kept.text().count("leave\n") == 1
    assert "event-clock: 2" not in kept.text()


async def test_clock_advance_without_event_is_persisted(tmp_path: Path) -> None:
    """Intents from other members advance the clock, which is written only on change."""
    kept = SnapshotNode(tmp_path / "snapshot")
    writes: list[str] = []
    kept.file.note_write = lambda what, seconds: writes.append(what)
    with trio.fail_after(LIMIT):
        async with kept.served():
            for number in (1, 2):
                kept.node.handle(ForceLeave(number, "b", False), 1.0)
                await until(lambda: len(writes) == number)  # noqa: B023
                assert f"clock: {number}\n" in kept.text()
    assert writes == ["appendLine"] * 2


async def test_join_is_persisted_before_next_tick(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A server that is killed right after joining must rejoin."""
    monkeypatch.setattr(snapshot_file, "WRITE_INTERVAL", 10 * LIMIT)
    path = tmp_path / "server" / "serf" / "snapshot"
    with trio.fail_after(LIMIT):
        async with open_agent(config("s1", tmp_path)) as first:
            await until(lambda: path.exists() and "alive: s1.global" in path.read_text())
            async with open_agent(
                msgspec.structs.replace(
                    first.config, name="s2", data_dir="", bind_addr=fresh_host()
                )
            ) as second:
                await second.facade.join([first.config.bind_addr])
                await until(lambda: "alive: s2.global" in path.read_text())
            samples = json.dumps(first.facade.meter.describe()["Samples"])
            assert "nomad.serf.snapshot.appendLine" in samples


async def test_snapshot_is_complete_after_disk_recovers(tmp_path: Path) -> None:
    folder = tmp_path / "serf"
    kept = SnapshotNode(folder / "snapshot")
    with trio.fail_after(LIMIT):
        async with kept.served():
            kept.send("lost")
            await until(lambda: bool(kept.lines))
            folder.mkdir()
            await until(lambda: "event-clock: 1\n" in kept.text())
    assert kept.text().startswith("alive: a 127.0.0.1:7946\n")
    assert kept.lines[0].message == "serf: failed to write the snapshot"
    assert kept.lines[0].pairs["error"] == "no such file or directory"


def test_invalid_lines_are_logged_once_and_unreadable_file_is_fatal(tmp_path: Path) -> None:
    path = tmp_path / "snapshot"
    path.write_bytes(os.urandom(4096).replace(b"#", b"+") + b"\n")
    kept = SnapshotNode(path)
    assert [line.message for line in kept.lines] == ["serf: ignoring invalid lines in the snapshot"]
    with pytest.raises(UsageError, match=r"cannot read .*: is a directory"):
        SnapshotNode(tmp_path)


# --- complete agents ------------------------------------------------------------------------------


LOCAL = GossipConfig(profile="local")


def config(name: str, data_dir: Path, gossip: GossipConfig = LOCAL) -> AgentConfig:
    return AgentConfig(
        name=name,
        bind_addr=fresh_host(),
        ports=Ports(0, 0, 4648),
        data_dir=str(data_dir),
        server=ServerConfig(enabled=True),
        gossip=gossip,
    )


def alive(agent: LiveAgent) -> set[str]:
    assert agent.core is not None
    return {one.name for one in agent.core.serf.members.values() if one.status.text == "alive"}


@pytest.mark.parametrize("leaves", [False, True])
async def test_restarted_server_rejoins_known_members(tmp_path: Path, leaves: bool) -> None:
    """serf-21"""
    one = config("s1", tmp_path)
    lines: list[str] = []
    log = AgentLog(Level.INFO, lambda line: lines.append(line.message))
    other = msgspec.structs.replace(one, name="s2", data_dir="", bind_addr=fresh_host())
    with trio.fail_after(LIMIT):
        async with open_agent(other) as second:
            async with open_agent(one) as first:
                assert (await first.facade.join([other.bind_addr])).joined == 1
                await until(lambda: len(alive(first)) == len(alive(second)) == 2)
                if leaves:
                    await first.facade.leave()
            written = (tmp_path / "server" / "serf" / "snapshot").read_text()
            async with open_agent(one, log) as again:
                await until(lambda: len(alive(again)) == len(alive(second)) == 2)
    line = f"serf: Re-joined to previously known node: s2.global: {other.bind_addr}:4648"
    assert line in lines
    assert ("\nleave\n" in written) is leaves


async def test_server_does_not_rejoin_after_leave(tmp_path: Path) -> None:
    """serf-22: a node that left does not rejoin on restart, unless RejoinAfterLeave is set."""
    journal = tmp_path / "journal"
    gossip = msgspec.structs.replace(LOCAL, journal=str(journal), rejoin_after_leave=False)
    folder = tmp_path / "server" / "serf"
    folder.mkdir(parents=True)
    for before in ("", "leave\n"):
        (folder / "snapshot").write_text(f"alive: s2.global 127.0.0.1:9\nclock: 7\n{before}")
        with trio.fail_after(LIMIT):
            async with open_agent(config("s1", tmp_path, gossip)):
                pass
        inputs = [json.loads(line) for line in journal.read_text().splitlines()]
        (known,) = (line for line in inputs if line.get("input") == "Rejoin")
        assert (len(known["targets"]), known["member_ltime"]) == ((0, 0) if before else (1, 7))


async def test_leave_timeout_reports_pending_step(tmp_path: Path) -> None:
    lines: list[LogLine] = []
    with trio.fail_after(LIMIT):
        async with open_agent(config("s1", tmp_path), AgentLog(Level.ERROR, lines.append)) as agent:
            assert not await agent.leave(0.2)  # A leave waits one second for propagation.
    (line,) = lines
    assert line.message == "graceful leave failed"
    assert line.pairs == {"error": "timeout after 0.2 s", "during": "broadcasting the leave"}


@pytest.mark.parametrize(
    ("keys", "rejoins"),
    [
        ({}, True),
        ({"server.rejoin_after_leave": True}, True),
        ({"server.rejoin_after_leave": False}, False),
        ({"gossip.rejoin_after_leave": False}, False),
        ({"gossip.rejoin_after_leave": False, "server.rejoin_after_leave": True}, False),
    ],
)
def test_server_rejoins_after_leave_unless_disabled_in_config(
    keys: dict[str, object], rejoins: bool
) -> None:
    loaded = load_config((), {"server.enabled": True, "data_dir": "/data", **keys})
    assert loaded.config.rejoins_after_leave is rejoins
    assert describe_config(loaded.config)["Server"]["RejoinAfterLeave"] is rejoins

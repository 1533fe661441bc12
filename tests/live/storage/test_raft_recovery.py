"""Outage recovery with `peers.json`, which replaces the peers and keeps the data."""

import json
from pathlib import Path

import msgspec
import pytest
import trio

from swimnomad.errors import UsageError
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.logs.log import Level
from swimnomad.live.storage.marks import write_marks
from swimnomad.live.storage.raft_directory import DiskStore
from swimnomad.live.storage.recovery import ADDRESSES, INFO, PEERS, RECORDS, recover_peers
from swimnomad.nomad.config.blocks import ServerConfig
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.effects import PersistEntries, PersistTerm
from swimnomad.protocol.raft.log import EntryKind, LogEntry, Snapshot
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.servers import Configuration, Server, Suffrage
from swimnomad.protocol.raft.stored import Stored
from tests.live.live_support import fresh_host, until
from tests.live.raft_clusters import Cluster, address_of
from tests.live.rpc_clusters import server_config

A, B, C = "10.0.0.1:4647", "10.0.0.2:4647", "10.0.0.3:4647"
OLD = Configuration(tuple(Server(name, name) for name in (A, B, C)))


class Disk:
    """A stopped server's Raft directory and the recovery's log output."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.log: list[tuple[Level, str]] = []
        self.recover()  # the first start

    def recover(self, protocol: int = 2, own: str = A) -> None:
        def write_log(level: Level, module: str, message: str, **pairs: object) -> None:
            self.log.append((level, message))

        recover_peers(self.path, RaftConfig(own, A), protocol, write_log)

    def list_peers(self, text: str) -> None:
        (self.path / PEERS).write_text(text)

    def fill(self, *, snapshot: bool = False) -> None:
        """Write ten entries; the first and sixth are configuration entries."""
        store = DiskStore(self.path)
        log = tuple(
            LogEntry(index, 2, EntryKind.CONFIGURATION, configuration=OLD)
            if index in (1, 6)
            else LogEntry(index, 2, data=b"%d" % index)
            for index in range(1, 11)
        )
        store.write([PersistTerm(4, B), PersistEntries(log)])
        if snapshot:
            draft = store.draft()
            draft.write(b"contents")
            store.keep(draft, Snapshot(7, 2, OLD, 6, 8))
        store.close()

    def load(self) -> tuple[Stored, bytes]:
        """Return the state that the next start would load, including the snapshot contents."""
        store = DiskStore(self.path)
        try:
            stored = store.load()
            if stored.snapshot is None:
                return stored, b""
            with store.open_contents(stored.snapshot) as file:
                return stored, file.read(stored.snapshot.size)
        finally:
            store.close()


@pytest.fixture
def disk(tmp_path: Path) -> Disk:
    return Disk(tmp_path / "server" / "raft")


def test_first_start_writes_peers_info_and_discards_peers_json(tmp_path: Path) -> None:
    (tmp_path / PEERS).write_text("this is never read")
    found = Disk(tmp_path)
    assert not (tmp_path / PEERS).exists()
    text = (tmp_path / INFO).read_text()
    assert ADDRESSES in text
    assert RECORDS in text
    assert found.log == [(Level.INFO, "deleted peers.json file (see peers.info for details)")]


def test_unwritable_directory_is_reported(tmp_path: Path) -> None:
    (tmp_path / "server").write_text("a file where a directory belongs")
    with pytest.raises(UsageError, match=r"^cannot write .*/peers\.info: "):
        Disk(tmp_path / "server" / "raft")


def test_recovery_does_nothing_without_peers_json(disk: Disk) -> None:
    disk.fill()
    disk.recover()
    assert disk.load()[0].log.entries(1, 1)[0].configuration == OLD
    assert disk.log == []


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_peers_json_may_have_byte_order_mark(disk: Disk, encoding: str) -> None:
    disk.fill()
    (disk.path / PEERS).write_text(json.dumps([A]), encoding=encoding)
    disk.recover()
    assert disk.load()[0].log.entries(1, 1)[0].configuration == Configuration((Server(A, A),))


def test_peers_json_replaces_configuration_and_keeps_data(disk: Disk) -> None:
    disk.fill(snapshot=True)
    disk.list_peers(json.dumps([A]))
    disk.recover()
    stored, contents = disk.load()
    new = Configuration((Server(A, A),))
    entries = stored.log.entries(1, 10)
    assert [entry.configuration for entry in entries if entry.configuration] == [new, new]
    assert [entry.data for entry in entries] == [
        b"" if index in (1, 6) else b"%d" % index for index in range(1, 11)
    ]
    assert {entry.term for entry in entries} == {2}
    assert (stored.term, stored.voted_for) == (4, B)
    assert (stored.snapshot, contents) == (Snapshot(7, 2, new, 6, 8), b"contents")
    assert not (disk.path / PEERS).exists()
    assert [message for _, message in disk.log] == [
        "found peers.json file, recovering Raft configuration...",
        "deleted peers.json file after successful recovery",
    ]


def test_protocol_3_peers_json_lists_server_ids(disk: Disk) -> None:
    disk.fill()
    records = [{"id": "one", "address": A}, {"id": "two", "address": B, "non_voter": True}]
    disk.list_peers(json.dumps(records))
    disk.recover(protocol=3, own="three")
    assert disk.load()[0].log.entries(1, 1)[0].configuration == Configuration(
        (Server("one", A), Server("two", B, Suffrage.NONVOTER))
    )
    level, message = disk.log[-1]
    assert level is Level.WARN
    assert message.startswith("this server is not in peers.json")


@pytest.mark.parametrize(
    ("protocol", "text", "what"),
    [
        (2, "", "truncated"),
        (2, f'["{A}"', "truncated"),
        (2, RECORDS, "Expected `str`"),
        (3, ADDRESSES, "Expected `object`"),
        (3, f'[{{"address": "{A}"}}]', "missing required field `id`"),
        (3, f'[{{"id": "", "address": "{A}"}}]', "characters, got 0"),
        (3, f'[{{"id": "x", "address": "{A}", "non_voter": true}}]', "need at least one voter"),
        (2, "[]", "need at least one voter in configuration"),
        (2, f'["{A}", "{A}"]', "duplicate server ID"),
        (2, '["10.0.0.1"]', "address 10.0.0.1: expected IP:port"),
        (2, '["server-1:4647"]', "'server-1'"),
        (2, f'["{A}"]' + " " * 1024 * 1024, "larger than 1048576 bytes"),
    ],
)
def test_invalid_peers_json_prevents_startup(
    disk: Disk, protocol: int, text: str, what: str
) -> None:
    disk.fill()
    disk.list_peers(text)
    with pytest.raises(UsageError) as refused:
        disk.recover(protocol)
    said = str(refused.value)
    assert said.startswith(f"recovery failed to parse peers.json: {disk.path / PEERS}: ")
    assert what in said
    assert said.endswith(ADDRESSES if protocol == 2 else RECORDS)
    assert (disk.path / PEERS).exists()
    assert disk.load()[0].log.entries(1, 1)[0].configuration == OLD


def test_recovery_requires_an_existing_log(disk: Disk) -> None:
    disk.list_peers(ADDRESSES)
    with pytest.raises(UsageError, match="refused to recover cluster with no initial state"):
        disk.recover()
    assert (disk.path / PEERS).exists()


def test_interrupted_recovery_is_retried(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    disk.fill(snapshot=True)
    disk.list_peers(json.dumps([A]))
    with monkeypatch.context() as patched:
        patched.setattr(DiskStore, "write", _fail)  # fail between the snapshot and the log write
        with pytest.raises(UsageError, match="recovery failed: the power is gone"):
            disk.recover()
    disk.recover()
    stored, contents = disk.load()
    assert stored.log.entries(1, 1)[0].configuration == Configuration((Server(A, A),))
    assert contents == b"contents"


def _fail(store: DiskStore, changes: object) -> None:
    raise OSError("the power is gone")


def test_recovery_discards_marks_of_removed_servers(disk: Disk) -> None:
    disk.fill()
    write_marks(disk.path, (Mark(A, 99, 4), Mark(B, 99, 4)))
    disk.recover()
    assert disk.load()[0].marks
    disk.list_peers(json.dumps([A]))
    disk.recover()
    assert disk.load()[0].marks == ()


async def test_survivors_with_diverging_logs_converge(tmp_path: Path) -> None:
    """Only one of the survivors has the last entry, which is from an earlier term."""
    names = [address_of(name) for name in "abcde"]
    old = Configuration(tuple(Server(name, name) for name in names))
    first = LogEntry(1, 1, EntryKind.CONFIGURATION, configuration=old)
    kept = LogEntry(2, 1, data=b"kept")
    for name, last in (("a", LogEntry(3, 2, data=b"stray")), ("b", LogEntry(3, 3, data=b"newer"))):
        store = DiskStore(tmp_path / name)
        store.write([PersistTerm(3, None), PersistEntries((first, kept, last))])
        store.close()
        (tmp_path / name / INFO).touch()
        (tmp_path / name / PEERS).write_text(json.dumps(names[:2]))
        recover_peers(tmp_path / name, RaftConfig(names[0], names[0]), 2, lambda *_, **__: None)
    async with trio.open_nursery() as nursery:
        cluster = Cluster(nursery)
        members = [await cluster.add(name, DiskStore(tmp_path / name)) for name in "ab"]
        await cluster.leader()
        for member in members:
            assert await member.machine.until(2) == ["kept", "newer"]
        for member in members:
            await member.stop()


@pytest.mark.live
async def test_server_with_new_address_becomes_leader_after_recovery(tmp_path: Path) -> None:
    """With protocol 3, the server is identified by the node ID in its data directory."""
    server = ServerConfig(enabled=True, bootstrap_expect=1, raft_protocol=3)
    config = server_config(
        "s1", server=server, data_dir=str(tmp_path), foreign={"server.raft_multiplier": 0.2}
    )
    async with open_agent(config) as agent:
        await until(lambda: _leads(agent))
        config = msgspec.structs.replace(config, bind_addr=fresh_host(), ports=agent.config.ports)
    identifier = (tmp_path / "server" / "node-id").read_text()
    record = {"id": identifier, "address": str(config.advertised("rpc"))}
    (tmp_path / "server" / "raft" / PEERS).write_text(json.dumps([record]))
    async with open_agent(config) as agent:
        await until(lambda: _leads(agent))
        assert agent.raft is not None
        (peer,) = agent.raft.consensus.configuration
        assert (peer.id, str(peer.address)) == (identifier, record["address"])


def _leads(agent: LiveAgent) -> bool:
    return agent.raft is not None and agent.raft.consensus.is_ready

"""Recovery from a lost quorum by hand: `peers.json` says which servers take part from now on.

When a majority of a region's servers is gone for good, nobody can write, not even that they are
gone. The operator stops the servers that are left, puts the same `peers.json` beside the Raft log
of each, and starts them again. The file is read once and removed.

Nomad makes a snapshot of everything in the log, which counts as committed from then on. Here the
configurations in log and snapshot are replaced in place and nothing else changes: the servers that
are left hold an ordinary election, the one with the newest log wins it, and what was acknowledged
is in that log if any of them has it. Entries that only some of them hold are settled by Raft, not
by the order in which the servers start.

All steps lead to the same end if they are repeated, so a crash on the way costs nothing: the file
is removed last.

Source: nomad v1.0.4, nomad/server.go, setupRaft; hashicorp/raft v1.1.3, peersjson.go.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from swimnomad.base.names import Value, ip_of_host
from swimnomad.base.texts import decode_text
from swimnomad.errors import UsageError, error_text
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.rpc.dialling import DialFailed
from swimnomad.live.rpc.raft.transport import address_of
from swimnomad.live.storage.marks import forget_marks
from swimnomad.live.storage.raft_directory import DiskStore
from swimnomad.live.storage.sqlite_log import sync_directory
from swimnomad.nomad.duties.view import UUID_PROTOCOL
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.effects import PersistEntries, PersistTruncation
from swimnomad.protocol.raft.log import EntryKind, LogEntry, RaftLog
from swimnomad.protocol.raft.servers import Configuration, Server, Suffrage, problem_of
from swimnomad.protocol.raft.snapshot import Snapshot

PEERS: Final = "peers.json"
INFO: Final = "peers.info"
BYTES_MAX: Final = 1024 * 1024
_MODULE: Final = "nomad"
_PIECE: Final = 1024 * 1024

ADDRESSES: Final = '["10.1.0.1:4647", "10.1.0.2:4647"]'
RECORDS: Final = (
    '[{"id": "3d0a5b1c-9a0e-4f55-8f0c-1d7a5a2a9c11", "address": "10.1.0.1:4647",'
    ' "non_voter": false}]'
)
INFO_TEXT: Final = f"""\
How to recover a region that has lost the majority of its servers for good

While things go well there is no file peers.json in this directory. It is for the case that no
leader can be elected any more because too many servers will never come back:

1. Stop all servers of the region that are left.
2. Put the same peers.json into this directory of each. It lists the servers that are left, with
   their RPC addresses, and nobody else.
3. Start them again. Each reads the file, takes the list for the servers of the region, and removes
   the file. Then they elect a leader, and new servers may join.

With raft_protocol 2 or less, which is the default, peers.json is an array of addresses:

{ADDRESSES}

With raft_protocol 3 it is an array of records. The id is what the file server/node-id of the data
directory holds; non_voter may be left out:

{RECORDS}

The servers that are not listed must not be started again with their old data. A peers.json that is
found where this text is missing is older than the server's first start: it is removed unread.
"""


class _Record(Value, frozen=True):
    """A server as it is listed with protocol 3."""

    id: str
    address: str
    non_voter: bool = False


def recover_peers(directory: Path, config: RaftConfig, protocol: int, write_log: LogWriter) -> None:
    """Do what a `peers.json` asks for, if there is one, before Raft is started.

    Args:
        directory: `server/raft` of the data directory; made if it is missing.
        config: Of this server's node.
        protocol: Version of Raft's protocol, which says how the file is written.
        write_log: Where log lines go.

    Raises:
        UsageError: The file cannot be followed, or the state beside it cannot be used. Nothing has
            changed, and the file is there still.
    """
    peers = directory / PEERS
    if _is_first_start(directory):
        if peers.exists():
            peers.unlink()
            write_log(Level.INFO, _MODULE, f"deleted {PEERS} file (see {INFO} for details)")
        return
    if not peers.exists():
        return
    write_log(Level.INFO, _MODULE, f"found {PEERS} file, recovering Raft configuration...")
    try:
        configuration = read_peers(peers, protocol, config.servers_max)
        _replace_configurations(directory, configuration)
        # What is gone with the others is given up. A server that had it would never stand.
        forget_marks(directory)
        peers.unlink()
        sync_directory(directory)
    except OSError as error:
        raise UsageError(f"recovery failed: {error}; see {directory / INFO}") from None
    text = f"deleted {PEERS} file after successful recovery"
    write_log(Level.INFO, _MODULE, text, configuration=configuration)
    if configuration.by_id(config.id) is None:
        text = f"this server is not in {PEERS} and takes no part in Raft until a leader adds it"
        write_log(Level.WARN, _MODULE, text, id=config.id)


def _is_first_start(directory: Path) -> bool:
    """Whether nothing has explained `peers.json` yet; then it is explained now."""
    info = directory / INFO
    try:
        if info.exists():
            return False
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        info.write_text(INFO_TEXT, encoding="ascii")
    except OSError as error:
        raise UsageError(f"cannot write {info}: {error_text(error)}") from None
    return True


def read_peers(path: Path, protocol: int, servers_max: int) -> Configuration:
    """The servers that a `peers.json` lists.

    Raises:
        UsageError: It lists none that could take part; says what is wrong and what is allowed.
        OSError: It cannot be read.
    """
    by_uuid = protocol >= UUID_PROTOCOL
    try:
        with path.open("rb") as file:
            data = file.read(BYTES_MAX + 1)
        if len(data) > BYTES_MAX:
            raise UsageError(f"it has more than {BYTES_MAX} bytes")
        data = decode_text(data, PEERS).encode()
        servers = _records(data) if by_uuid else _addresses(data)
        for server in servers:
            ip_of_host(address_of(server.address).host)
        configuration = Configuration(tuple(servers))
        if problem := problem_of(configuration, servers_max):
            raise UsageError(problem)
    except (UsageError, DialFailed, msgspec.DecodeError) as error:
        raise UsageError(
            f"recovery failed to parse {PEERS}: {path}: {error}; with raft_protocol {protocol} it"
            f" must be like {RECORDS if by_uuid else ADDRESSES}"
        ) from None
    return configuration


def _addresses(data: bytes) -> list[Server]:
    return [Server(text, text) for text in msgspec.json.decode(data, type=list[str])]


def _records(data: bytes) -> list[Server]:
    return [
        Server(found.id, found.address, Suffrage.NONVOTER if found.non_voter else Suffrage.VOTER)
        for found in msgspec.json.decode(data, type=list[_Record])
    ]


def _replace_configurations(directory: Path, configuration: Configuration) -> None:
    """Let log and snapshot say that these servers take part, and did so always."""
    store = DiskStore(directory)
    try:
        stored = store.load()
        entries = _from_first_configuration(stored.log)
        if stored.snapshot is None and not entries:
            raise UsageError(
                "recovery failed: refused to recover cluster with no initial state, this is"
                f" probably an operator error: {directory} holds no log; remove {PEERS} and let the"
                " server join the others"
            )
        if stored.snapshot is not None:
            _rewrite_snapshot(store, stored.snapshot, configuration)
        if entries:
            replaced = tuple(
                msgspec.structs.replace(entry, configuration=configuration)
                if entry.kind is EntryKind.CONFIGURATION
                else entry
                for entry in entries
            )
            store.write([PersistTruncation(entries[0].index), PersistEntries(replaced)])
    finally:
        store.close()


def _from_first_configuration(log: RaftLog) -> Sequence[LogEntry]:
    """The end of the log, from its first configuration on; nothing if it has none."""
    held = log.last_index - log.first_index + 1
    entries = log.entries(log.first_index, held) if held else ()
    for place, entry in enumerate(entries):
        if entry.kind is EntryKind.CONFIGURATION:
            return entries[place:]
    return ()


def _rewrite_snapshot(store: DiskStore, snapshot: Snapshot, configuration: Configuration) -> None:
    draft = store.draft()
    with store.open_contents(snapshot) as file:
        left = snapshot.size
        while left and (piece := file.read(min(left, _PIECE))):
            draft.write(piece)
            left -= len(piece)
    store.keep(draft, msgspec.structs.replace(snapshot, configuration=configuration))

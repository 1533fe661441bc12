"""Manual recovery from a lost quorum, with the new peer set given in `peers.json`.

If a majority of a region's servers is lost for good, no write can commit, not even their removal.
The operator stops the remaining servers, puts the same `peers.json` next to each one's Raft log and
restarts them. The file is read once and then deleted.

Nomad snapshots the whole log, which makes every entry count as committed. Here only the
configurations in the log and snapshot are replaced. The remaining servers hold a normal election,
and the one with the newest log wins, so an acknowledged write survives if any of them has it. Raft,
not the start order, decides the fate of entries that only some of them have.

Every step is idempotent and the file is deleted last, so a crash during recovery is harmless.

Source: nomad v1.0.4, nomad/server.go, setupRaft; hashicorp/raft v1.1.3, peersjson.go.
"""

from pathlib import Path
from typing import Final

import msgspec

from swimnomad.base.names import ip_of_host
from swimnomad.base.texts import decode_text
from swimnomad.base.values import Value
from swimnomad.errors import UsageError, error_text
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.rpc.dialling import DialFailed
from swimnomad.live.rpc.raft.transport import address_of
from swimnomad.live.storage.marks import forget_marks
from swimnomad.live.storage.raft_directory import DiskStore
from swimnomad.live.storage.sqlite_log import sync_directory
from swimnomad.live.storage.stored_configurations import configurations_in, rewrite_configurations
from swimnomad.nomad.server_core.identity import UUID_PROTOCOL
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.effects import PersistStanding
from swimnomad.protocol.raft.servers import (
    Configuration,
    Server,
    ServerAddress,
    Suffrage,
    problem_of,
)
from swimnomad.protocol.raft.stored import Standing

PEERS: Final = "peers.json"
INFO: Final = "peers.info"
BYTES_MAX: Final = 1024 * 1024
_MODULE: Final = "nomad"

ADDRESSES: Final = '["10.1.0.1:4647", "10.1.0.2:4647"]'
RECORDS: Final = (
    '[{"id": "3d0a5b1c-9a0e-4f55-8f0c-1d7a5a2a9c11", "address": "10.1.0.1:4647",'
    ' "non_voter": false}]'
)
INFO_TEXT: Final = f"""\
Recovering a region that has permanently lost a majority of its servers

Normally there is no peers.json file in this directory. Use one only if no leader can be elected
because too many servers have lost their data or will never come back:

1. Stop all remaining servers in the region.
2. Put the same peers.json in this directory on each of them that still has its data. It must list
   exactly those servers, with their RPC addresses.
3. Restart them. Each server adopts the list as its Raft configuration and deletes the file. They
   then elect a leader, and new servers can join.

With raft_protocol 2 or less, peers.json is an array of addresses:

{ADDRESSES}

With raft_protocol 3, the default for new data, it is an array of objects. The id is in the file
server/node-id in the data directory; non_voter is optional:

{RECORDS}

Never restart an unlisted server with its old data. If this file is missing, any peers.json predates
the server's first start and is deleted without being read.
"""


class _Record(Value, frozen=True):
    """A `peers.json` entry in the protocol 3 format."""

    id: str
    address: str
    non_voter: bool = False


def recover_peers(directory: Path, config: RaftConfig, protocol: int, write_log: LogWriter) -> None:
    """Apply `peers.json` if it exists. Call this before starting Raft.

    Args:
        directory: The `server/raft` directory, created if necessary.
        config: This server's Raft configuration.
        protocol: The Raft protocol version, which determines the file format.
        write_log: Receives log lines.

    Raises:
        UsageError: If the file or the Raft state is unusable. Nothing is changed or deleted.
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
        _rewrite_store(directory, configuration, config.address)
        # Entries lost with the other servers are written off; stale marks would block elections.
        forget_marks(directory)
        peers.unlink()
        sync_directory(directory)
    except OSError as error:
        raise UsageError(f"recovery failed: {error}; see {directory / INFO}") from None
    text = f"deleted {PEERS} file after successful recovery"
    write_log(Level.INFO, _MODULE, text, configuration=configuration)
    if configuration.by_id(config.id) is None:
        text = f"this server is not in {PEERS} and will not join Raft until a leader adds it"
        write_log(Level.WARN, _MODULE, text, id=config.id)


def _is_first_start(directory: Path) -> bool:
    """Create `peers.info` if it is missing, and return whether it was missing."""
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
    """Parse `peers.json` into a Raft configuration.

    Raises:
        UsageError: If the file is invalid. The message shows the expected format.
        OSError: If the file cannot be read.
    """
    by_uuid = protocol >= UUID_PROTOCOL
    try:
        with path.open("rb") as file:
            data = file.read(BYTES_MAX + 1)
        if len(data) > BYTES_MAX:
            raise UsageError(f"the file is larger than {BYTES_MAX} bytes")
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
            f" must look like {RECORDS if by_uuid else ADDRESSES}"
        ) from None
    return configuration


def _addresses(data: bytes) -> list[Server]:
    return [Server(text, text) for text in msgspec.json.decode(data, type=list[str])]


def _records(data: bytes) -> list[Server]:
    return [
        Server(found.id, found.address, Suffrage.NONVOTER if found.non_voter else Suffrage.VOTER)
        for found in msgspec.json.decode(data, type=list[_Record])
    ]


def _rewrite_store(directory: Path, configuration: Configuration, address: ServerAddress) -> None:
    """Replace every stored configuration, and let the server vote with the log that it has."""
    store = DiskStore(directory)
    try:
        stored = store.load()
        if not configurations_in(stored):
            raise UsageError(
                "recovery failed: refused to recover cluster with no initial state, this is"
                f" probably an operator error: {directory} holds no log; remove {PEERS} and let the"
                " server join the others"
            )
        rewrite_configurations(store, stored, lambda _: configuration)
        standing = stored.standing or Standing()
        admitted = Standing(standing.log_id, address, standing.founders, is_admitted=True)
        store.write([PersistStanding(admitted)])
    finally:
        store.close()

"""Finds the Raft protocol of a data directory, and migrates it from 2 to 3 without a leader.

Protocol 2 identifies a server by its address, so servers that all restart at new addresses cannot
elect a leader. Here each such ID becomes a UUID that is derived from it, and the server adopts the
UUID of its last address as its node ID. All servers derive the same UUIDs, and no voter is added or
removed. The next election is therefore the one that they would have held at their old addresses.

Every step is idempotent and the log is rewritten last, so the next start completes an interrupted
migration.
"""

from collections.abc import Iterator
from contextlib import closing
from functools import partial

from msgspec.structs import replace

from swimnomad.errors import UsageError, error_text
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.storage.identity import node_id, replace_node_id, snapshot_path
from swimnomad.live.storage.raft_directory import DiskStore, raft_directory
from swimnomad.live.storage.sqlite_log import FILE
from swimnomad.live.storage.stored_configurations import configurations_in, rewrite_configurations
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.server_core.identity import (
    UUID_PROTOCOL,
    migrated_marks,
    migrated_own_id,
    migrated_peers,
    migrated_standing,
)
from swimnomad.protocol.raft.effects import PersistStanding
from swimnomad.protocol.raft.servers import ServerAddress
from swimnomad.protocol.serf.snapshot import address_history


def with_stored_protocol(config: AgentConfig) -> AgentConfig:
    """Select Raft protocol 2 for a server that sets no protocol, if its data has that one.

    With protocol 3, such a server would not find itself among its peers.

    Raises:
        UsageError: If the data directory is unusable.
    """
    directory = raft_directory(config.durable_dir)
    if config.server.raft_protocol or not config.durable_dir or not (directory / FILE).exists():
        return config
    with closing(DiskStore(directory)) as store:
        peers = store.load().configuration
    if peers.by_id(node_id(config)) or all(one.id != one.address for one in peers.servers):
        return config
    return replace(config, server=replace(config.server, raft_protocol=2))


def migrate_raft_ids(config: AgentConfig, write_log: LogWriter) -> None:
    """Migrate the stored Raft IDs if the configuration asks for it. Call this before `node_id`.

    Raises:
        UsageError: If the data directory is unusable.
    """
    is_enabled = config.server.migrate_raft_ids and config.server.raft_protocol == UUID_PROTOCOL
    if not is_enabled or not config.durable_dir:
        return
    directory = raft_directory(config.durable_dir)
    try:
        with closing(DiskStore(directory)) as store:
            _migrate(store, config, write_log)
    except OSError as error:
        text = f"cannot migrate {directory} to Raft protocol 3: {error_text(error)}"
        raise UsageError(text) from None


def _migrate(store: DiskStore, config: AgentConfig, write_log: LogWriter) -> None:
    stored = store.load()
    with_uuids = partial(migrated_peers, config.region)
    if all(with_uuids(peers) == peers for peers in configurations_in(stored)):
        return
    own_id = migrated_own_id(config.region, stored, node_id(config), _former_addresses(config))
    if own_id is None:
        text = "no Raft peer has an earlier address of this server, so a leader must add it again"
        write_log(Level.WARN, "nomad", text)
    else:
        replace_node_id(config, own_id)
    if stored.standing is not None:
        store.write([PersistStanding(migrated_standing(config.region, stored.standing, own_id))])
    store.remember(migrated_marks(config.region, stored.configuration, stored.marks))
    rewrite_configurations(store, stored, with_uuids)
    write_log(Level.INFO, "nomad", "migrated the Raft log to protocol 3", node_id=node_id(config))


def _former_addresses(config: AgentConfig) -> Iterator[ServerAddress]:
    """Yield this server's Raft addresses according to its Serf snapshot, newest first.

    An address that another server of the region has used since then belongs to that server.
    """
    path = snapshot_path(config)
    if path is None or not path.exists():
        return
    taken = set()
    for name, address in reversed(address_history(path.read_text("utf-8", "surrogateescape"))):
        if name == config.member_name and address not in taken:
            yield str(address._replace(port=config.raft_address.port))
        if name.endswith(f".{config.region}"):
            taken.add(address)

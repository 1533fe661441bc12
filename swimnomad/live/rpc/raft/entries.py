"""Encoding of Raft log entries and configurations in HashiCorp's format, for wire and disk.

A protocol 2 server bootstraps with a legacy configuration: a list of addresses in an entry of the
old "remove peer" type.

Source: hashicorp/raft v1.1.3, log.go, configuration.go, api.go.
"""

from typing import Annotated, Final

from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage
from swimnomad.nomad.api.fields import ApiRecord, As, Named, codec_of
from swimnomad.protocol.raft.log import EntryKind, LogEntry
from swimnomad.protocol.raft.messages import Mark
from swimnomad.protocol.raft.servers import TEXT_BYTES_MAX, Configuration, Server, Suffrage
from swimnomad.protocol.wire.dialect import BYTES, TEXT, U8, Kind, load_untrusted, pack
from swimnomad.protocol.wire.go_dialect import NIL, list_of

PROTOCOL_MAX: Final = 3
"""The latest Raft protocol version; agents support versions 2 and 3."""


class RaftWireLimits(Value, frozen=True):
    """Limits on decoding. A message is buffered in full, but snapshot data is streamed."""

    message_bytes_max: int = 16 * 1024 * 1024
    entries_max: int = 1024
    """Maximum number of log entries per message."""
    servers_max: int = 64
    """Maximum number of servers in a configuration."""
    snapshot_bytes_max: int = 1 << 30

    @property
    def objects_max(self) -> int:
        """Maximum number of MessagePack objects per message; each log entry has eleven."""
        return 16 * (self.entries_max + self.servers_max) + 256


# --- kinds of fields ------------------------------------------------------------------------------


def _read_name(value: object) -> str:
    name: str = TEXT.read(value)
    # Names are logged, compared and re-encoded, so accept only printable ASCII.
    if len(name) > TEXT_BYTES_MAX or not (name.isprintable() and name.isascii()):
        raise MalformedMessage(f"expected an ID or address of at most {TEXT_BYTES_MAX} characters")
    return name


def _read_data(value: object) -> bytes:
    data: bytes | None = BYTES.read(value)
    return b"" if data is None else data


Name = Annotated[str, As(Kind(_read_name))]
"""A server ID or address."""
Data = Annotated[bytes, As(Kind(_read_data, None, lambda data: pack(data) if data else NIL))]
"""A byte string for which nil means empty; empty is encoded as nil."""
Protocol = Annotated[int, Named("ProtocolVersion")]
"""The protocol version field that starts every message."""

# --- configurations -------------------------------------------------------------------------------


class _WireServer(ApiRecord, frozen=True):
    suffrage: Annotated[int, As(U8)]
    id: Name
    address: Name


class _WireConfiguration(ApiRecord, frozen=True):
    servers: tuple[_WireServer, ...] | None


_CONFIGURATION: Final = codec_of(_WireConfiguration)
_PEERS: Final = list_of(BYTES)


def encode_configuration(configuration: Configuration) -> bytes:
    """Encode a configuration as log entry data."""
    servers = tuple(
        _WireServer(server.suffrage, server.id, server.address) for server in configuration.servers
    )
    return _CONFIGURATION.encode(_WireConfiguration(servers))


def decode_configuration_untrusted(
    data: bytes, servers_max: int = RaftWireLimits().servers_max
) -> Configuration:
    """Decode a configuration from log entry data.

    Raises:
        MalformedMessage: The data is invalid or has too many servers.
    """
    if len(data) > 2 * servers_max * (TEXT_BYTES_MAX + 64):
        raise MalformedMessage(f"configuration too large: {len(data)} bytes")
    servers = _CONFIGURATION.decode_untrusted(data).servers or ()
    if len(servers) > servers_max:
        raise MalformedMessage(f"too many servers: {len(servers)} (limit {servers_max})")
    if any(server.suffrage > max(Suffrage) for server in servers):
        raise MalformedMessage("unknown suffrage value in configuration")
    return Configuration(
        tuple(Server(server.id, server.address, Suffrage(server.suffrage)) for server in servers)
    )


def encode_peers(configuration: Configuration) -> bytes:
    """Encode a configuration in the legacy format, as a list of voter addresses."""
    assert _PEERS.pack is not None
    return _PEERS.pack([server.address.encode() for server in configuration.voters])


def decode_peers_untrusted(data: bytes, servers_max: int) -> Configuration:
    """Decode a legacy configuration: voter addresses that also serve as IDs."""
    peers: tuple[bytes | None, ...] = _PEERS.read(load_untrusted(data)) or ()
    if len(peers) > servers_max:
        raise MalformedMessage(f"too many servers: {len(peers)} (limit {servers_max})")
    addresses = [_read_name(peer) for peer in peers]
    return Configuration(tuple(Server(address, address) for address in addresses))


# --- log entries ----------------------------------------------------------------------------------


class WireEntry(ApiRecord, frozen=True):
    """A log entry in wire format; `data` is not yet validated."""

    index: int
    term: int
    kind: Annotated[int, Named("Type"), As(U8)]
    data: Data
    extensions: None = None


_KINDS: Final = {int(kind): kind for kind in EntryKind}
_ADD_PEER: Final = 2
_REMOVE_PEER: Final = 3
"""Legacy entry types; both contain the full peer list after the change."""


def entry_data(entry: LogEntry) -> bytes:
    """Return an entry's data as sent and stored, encoding its configuration if it has one."""
    return entry.data if entry.configuration is None else encode_configuration(entry.configuration)


def entry_from_data_untrusted(
    index: int, term: int, kind: int, data: bytes, servers_max: int = RaftWireLimits().servers_max
) -> LogEntry:
    """Build a log entry from its wire or storage fields.

    Raises:
        MalformedMessage: The kind is unknown, or a configuration cannot be read.
    """
    if kind in (_ADD_PEER, _REMOVE_PEER):
        configuration = decode_peers_untrusted(data, servers_max)
        return LogEntry(index, term, EntryKind.CONFIGURATION, b"", configuration)
    known = _KINDS.get(kind)
    if known is None:
        raise MalformedMessage(f"entry {index} is of unknown type {kind}")
    if known is EntryKind.CONFIGURATION:
        configuration = decode_configuration_untrusted(data, servers_max)
        return LogEntry(index, term, known, b"", configuration)
    return LogEntry(index, term, known, data)


def entry_to_wire(entry: LogEntry, protocol: int) -> WireEntry:
    """Convert a log entry to its wire format.

    A protocol 2 server encodes its bootstrap configuration in the legacy format, and all later ones
    in the current format.
    """
    kind, data = int(entry.kind), entry_data(entry)
    configuration = entry.configuration
    if configuration is not None and entry.index == 1 and protocol < PROTOCOL_MAX:
        servers = configuration.servers
        if all(server.is_voter and server.id == server.address for server in servers):
            kind, data = _REMOVE_PEER, encode_peers(configuration)
    return WireEntry(entry.index, entry.term, kind, data)


# --- shared message parts -------------------------------------------------------------------------


class WireProtocol(ApiRecord, frozen=True):
    """A message without fields of its own."""

    protocol: Protocol


class WireMark(ApiRecord, frozen=True):
    """A `Mark` in wire format."""

    server: Name
    index: int
    term: int


def marks_to_wire(marks: tuple[Mark, ...]) -> tuple[WireMark, ...]:
    return tuple(WireMark(mark.server, mark.index, mark.term) for mark in marks)


def marks_from_wire(found: tuple[WireMark, ...] | None, marks_max: int) -> tuple[Mark, ...]:
    """Convert marks from their wire format.

    Raises:
        MalformedMessage: There are more than `marks_max`.
    """
    marks = found or ()
    if len(marks) > marks_max:
        raise MalformedMessage(f"too many marks: {len(marks)} (limit {marks_max})")
    return tuple(Mark(mark.server, mark.index, mark.term) for mark in marks)

"""Serialization of the whole state, with an integrity check.

- Magic (16 bytes): identifies the format.
- Version (1 byte).
- Digest (32 bytes): BLAKE2b of the image.
- Image: a MessagePack map.

A snapshot is loaded completely or not at all: any invalid record rejects the whole snapshot.
"""

import hashlib
from collections.abc import Callable, Iterable, Mapping
from typing import Final, Protocol

import msgspec

from swimnomad.base.incremental import run_now
from swimnomad.base.values import Value
from swimnomad.errors import MalformedMessage, SwimnomadError
from swimnomad.nomad.api.acl import Policy, Token
from swimnomad.nomad.api.fields import Index
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.api.operators import AutopilotConfig, SchedulerConfig
from swimnomad.nomad.interfaces.identifiers import key_of
from swimnomad.nomad.state.chunks import ChunkWriter
from swimnomad.nomad.state.limits import node_problem, policy_problem, token_problem
from swimnomad.nomad.state.records import (
    NODES_MAX,
    POLICIES_MAX,
    TOKENS_MAX,
    ClusterId,
    KeyringRecord,
    is_plain,
)
from swimnomad.nomad.state.tables import LATER_TABLES, Records, Table
from swimnomad.nomad.state.work import TABLE_OF, Deduplicator, Work, WorkRecords, WorkTables
from swimnomad.protocol.wire.go_dialect import pack_list_head, pack_map_head
from swimnomad.protocol.wire.long_lists import KeyPath, extract_lists_untrusted

MAGIC: Final = b"swimnomad-state\n"
VERSION: Final = 1
SNAPSHOT_BYTES_MAX: Final = 1 << 30
"""Maximum size of a snapshot, which is also Raft's limit."""

INDEX_MAX: Final = 1 << 60
"""Maximum index of a restorable snapshot, leaving headroom for future writes."""

_DIGEST_BYTES: Final = 32
_TABLES: Final = frozenset(table.value for table in Table)
_HEAD_BYTES: Final = len(MAGIC) + 1 + _DIGEST_BYTES


class DamagedSnapshot(SwimnomadError):
    """A state snapshot cannot be read. The message is a single sentence."""


class LaterTables(Value, frozen=True, kw_only=True):
    """The `LATER_TABLES`, stored separately because version 0.1.0 would reject their indexes."""

    indexes: Mapping[str, Index] = {}
    scheduler: SchedulerConfig | None = None
    work: WorkRecords = WorkRecords()


class Image(Value, frozen=True, kw_only=True):
    """The contents of all tables, with records in key order.

    Expiring tokens are stored in a separate field, which older versions skip. Otherwise those
    versions would treat them as permanent.
    """

    last_index: Index
    indexes: Mapping[str, Index]
    nodes: tuple[Node, ...] = ()
    policies: tuple[Policy, ...] = ()
    tokens: tuple[Token, ...] = ()
    autopilot: AutopilotConfig | None = None
    cluster: ClusterId | None = None
    keyring: KeyringRecord | None = None
    later: LaterTables | msgspec.UnsetType = msgspec.UNSET
    expiring_tokens: tuple[Token, ...] = ()

    @property
    def all_tokens(self) -> tuple[Token, ...]:
        """Permanent and expiring tokens."""
        return self.tokens + self.expiring_tokens

    @property
    def all_indexes(self) -> dict[str, int]:
        """The last write index of every table."""
        return {**self.indexes, **(self.later or LaterTables()).indexes}

    def with_indexes(self, indexes: Mapping[Table, int]) -> Image:
        """Return a copy with these table indexes, omitting `later` if it has none."""
        first = {table.value: indexes[table] for table in sorted(indexes) if indexes[table]}
        rest = {table.value: first.pop(table) for table in LATER_TABLES if table in first}
        later = msgspec.structs.replace(self.later or LaterTables(), indexes=rest)
        return msgspec.structs.replace(self, indexes=first, later=later if rest else msgspec.UNSET)


class LoadedState:
    """An image with its lookup tables built, so that a store can adopt it without delay."""

    def __init__(self, image: Image) -> None:
        self.image = image
        self.nodes = Records({key_of(node.id): node for node in image.nodes})
        self.policies = Records({policy.name: policy for policy in image.policies})
        self.tokens = Records({key_of(token.accessor_id): token for token in image.all_tokens})
        self.accessors = {
            key_of(one.secret_id): key_of(one.accessor_id) for one in image.all_tokens
        }
        self.work = WorkTables((image.later or LaterTables()).work)


# Snapshots are encoded and decoded in a worker thread. msgspec holds the GIL during a call, so it
# gets one record at a time.
_ENCODER: Final = msgspec.msgpack.Encoder()
_DECODER: Final = msgspec.msgpack.Decoder(Image)
_LISTS: Final = {"nodes": Node, "policies": Policy, "tokens": Token, "expiring_tokens": Token}
_WORK_PATH: Final = ("later", "work")
_WORK_LISTS: Final = dict(zip(WorkRecords.__struct_fields__, TABLE_OF, strict=True))


def write_image(image: Image) -> bytes:
    """Encode an image as a snapshot."""
    file = ChunkWriter()
    _write_value(file, image)
    body = file.chunks()
    return b"".join([MAGIC, bytes((VERSION,)), _digest(*body), *body])


def _write_value(file: ChunkWriter, value: object) -> None:
    if isinstance(value, Image | LaterTables | WorkRecords):
        fields = msgspec.structs.asdict(value).items()
        present = {name: one for name, one in fields if one is not msgspec.UNSET}
        file.write(pack_map_head(len(present)))
        for name, one in present.items():
            file.write(_ENCODER.encode(name))
            _write_value(file, one)
    elif isinstance(value, tuple):
        file.write(pack_list_head(len(value)))
        for record in value:
            file.write(_ENCODER.encode(record))
    else:
        file.write(_ENCODER.encode(value))


def _decode_image(data: bytes) -> Image:
    share = Deduplicator().share

    def work_decoder(kind: type[Work]) -> Callable[[bytes], Work]:
        decode = msgspec.msgpack.Decoder(kind).decode
        return lambda item: share(decode(item))

    decoders: dict[KeyPath, Callable[[bytes], object]] = {
        **{(name,): msgspec.msgpack.Decoder(kind).decode for name, kind in _LISTS.items()},
        **{(*_WORK_PATH, name): work_decoder(kind) for name, kind in _WORK_LISTS.items()},
    }
    remainder, lists = run_now(extract_lists_untrusted(data, decoders, _HEAD_BYTES))
    image = _DECODER.decode(remainder)
    work = WorkRecords(*(lists.get((*_WORK_PATH, name), ()) for name in _WORK_LISTS))
    return msgspec.structs.replace(
        image,
        **{name: lists.get((name,), ()) for name in _LISTS},
        later=image.later and msgspec.structs.replace(image.later, work=work),
    )


def read_image(data: bytes) -> Image:
    """Decode and validate a snapshot.

    Raises:
        DamagedSnapshot: The data is not a valid snapshot.
    """
    if not data.startswith(MAGIC):
        raise DamagedSnapshot("not a swimnomad state snapshot")
    if len(data) < _HEAD_BYTES or len(data) > SNAPSHOT_BYTES_MAX:
        raise _damaged(f"invalid size of {len(data)} bytes")
    if (version := data[len(MAGIC)]) != VERSION:
        raise DamagedSnapshot(
            f"unsupported state snapshot version: expected {VERSION}, got {version}"
        )
    if data[len(MAGIC) + 1 : _HEAD_BYTES] != _digest(memoryview(data)[_HEAD_BYTES:]):
        raise _damaged("checksum mismatch")
    try:
        image = _decode_image(data)
    except (
        MalformedMessage,
        msgspec.MsgspecError,
        ValueError,
        OverflowError,
        RecursionError,
    ) as error:
        raise _damaged(str(error)) from None
    if problem := _problem(image):
        raise _damaged(problem)
    return image


class Running(Protocol):
    """The parts of the current state that describe the servers and survive a restore."""

    @property
    def cluster(self) -> ClusterId | None:
        """The current cluster ID."""
        ...

    @property
    def keyring(self) -> KeyringRecord | None:
        """The fingerprints of the current gossip keys."""
        ...


def replacement(running: Running, data: bytes, index: int) -> tuple[LoadedState, int]:
    """Build the state that a restore installs in a running region; return it and its index.

    Every server computes this independently and must get the same result, so these rules must never
    change:

    - The new index is `index`, or one past the snapshot's last index if that is higher. Every table
      is marked as written at that index, so that blocking queries wake up and no index decreases.
      The ACL bootstrap index is preserved, because a bootstrap reset must match it.
    - The current cluster ID and gossip key record are kept. They describe the running servers, and
      the snapshot may come from another cluster.

    Raises:
        DamagedSnapshot: The data is not a valid snapshot.
    """
    image = read_image(data)
    if image.last_index > INDEX_MAX:
        raise _damaged(f"last index {image.last_index} is too large")
    index = max(index, image.last_index + 1)
    indexes = dict.fromkeys(Table, index)
    indexes[Table.BOOTSTRAP] = image.indexes.get(Table.BOOTSTRAP, 0)
    replaced = msgspec.structs.replace(
        image,
        last_index=index,
        cluster=running.cluster or image.cluster,
        keyring=running.keyring,
    )
    return LoadedState(replaced.with_indexes(indexes)), index


def _damaged(reason: str) -> DamagedSnapshot:
    return DamagedSnapshot(f"the state snapshot is damaged: {reason}")


def _digest(*chunks: bytes | memoryview) -> bytes:
    digest = hashlib.blake2b(digest_size=_DIGEST_BYTES)
    for chunk in chunks:
        digest.update(chunk)
    return digest.digest()


def _problem(image: Image) -> str:
    """Return the first validation error in an image, or an empty string if it is valid."""
    for name, index in image.all_indexes.items():
        if name not in _TABLES or index > image.last_index:
            return (
                f"table {name!r} is unknown, or its index {index} exceeds "
                f"the last index {image.last_index}"
            )
    for node in image.nodes:
        if problem := node_problem(node):
            return f"node {node.id!r}: {problem}"
        if not is_plain(node.details):
            return f"node {node.id!r}: unsupported type in details"
    for policy in image.policies:
        if problem := policy_problem(policy):
            return f"policy {policy.name!r}: {problem}"
    for token in image.all_tokens:
        if problem := token_problem(token):
            return f"token {token.accessor_id!r}: {problem}"
    return (
        _count_problem("nodes", (key_of(node.id) for node in image.nodes), NODES_MAX)
        or _count_problem("policies", (policy.name for policy in image.policies), POLICIES_MAX)
        or _count_problem("tokens", (key_of(t.accessor_id) for t in image.all_tokens), TOKENS_MAX)
        or _count_problem("secrets", (key_of(t.secret_id) for t in image.all_tokens), TOKENS_MAX)
    )


def _count_problem(what: str, keys: Iterable[str], most: int) -> str:
    found = list(keys)
    if len(found) > most:
        return f"expected at most {most} {what}, got {len(found)}"
    if len(set(found)) < len(found):
        return f"duplicate {what}"
    return ""

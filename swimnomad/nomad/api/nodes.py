"""Client nodes: what they tell the servers, and what is asked about them.

Nomad's large maps inside a node (resources, drivers, volumes) are taken as they come: nil, integers
(all of them signed there), text and so on. They are written back byte for byte, if their
sender encoded them as Go does.

Facts: nomad v1.0.4, nomad/structs/structs.go, nomad/node_endpoint.go.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, Annotated, Any, Final, Self

import msgspec

from swimnomad.errors import MalformedMessage
from swimnomad.nomad.api.fields import (
    LATER,
    NANOSECONDS,
    OPTIONAL,
    UNSENT,
    ApiRecord,
    As,
    Clean,
    Duration,
    Index,
    Int,
    Named,
    TimeNs,
    codec_of,
    time_text,
)
from swimnomad.nomad.api.operations import Answered, Read, Right, Write, operation
from swimnomad.protocol.wire.dialect import TEXT, Kind, load_untrusted, pack
from swimnomad.protocol.wire.go_dialect import NIL, UNIX_EPOCH, Signed, pack_any

DETAIL_DEPTH_MAX: Final = 12
"""Nesting of what a node says of its resources; a real one needs 6."""

DETAILS: Final = (
    "NodeResources",
    "ReservedResources",
    "Resources",
    "Reserved",
    "Links",
    "DrainStrategy",
    "CSIControllerPlugins",
    "CSINodePlugins",
    "Drivers",
    "HostVolumes",
)
"""Nomad's maps inside a node."""

DEFAULT_POOL: Final = "default"
ALL_POOL: Final = "all"
PoolName = Annotated[str, As(TEXT, lambda name: name or DEFAULT_POOL, str), LATER]
"""Name of a node pool; empty for the default pool."""


# --- Nomad's maps ---------------------------------------------------------------------------------


def _read_detail(value: object, depth: int = 0, levels: int = DETAIL_DEPTH_MAX) -> object:
    if type(value) is bytes:
        try:
            return value.decode()
        except UnicodeDecodeError:
            return value
    if value is None or type(value) in (bool, int, float):
        return value
    if depth >= levels:
        raise MalformedMessage(f"more than {levels} levels in a value")
    if type(value) is list:
        return [_read_detail(item, depth + 1, levels) for item in value]
    if type(value) is dict:
        return {_clean(key): _read_detail(item, depth + 1, levels) for key, item in value.items()}
    raise MalformedMessage("expected a value")


def _clean(key: object) -> str:
    return key.decode("utf-8", "replace") if type(key) is bytes else str(TEXT.read(key))


def _signed(value: object) -> object:
    if type(value) is int and -(2**63) <= value < 2**63:
        return Signed(value)
    if isinstance(value, Mapping):
        return {key: _signed(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_signed(item) for item in value]
    return value


def plain_detail(value: object) -> object:
    """A part of a node's details as JSON: times as text, other bytes as base64."""
    if isinstance(value, Mapping):
        return {key: plain_detail(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [plain_detail(item) for item in value]
    if isinstance(value, str) and len(value) == 15 and value.startswith("\x01\0"):
        value = value.encode()  # a time whose bytes happen to be UTF-8
    if not isinstance(value, bytes):
        return value
    if len(value) == 15 and value[:2] == b"\x01\0":
        seconds = int.from_bytes(value[1:9], "big") - UNIX_EPOCH
        return time_text(seconds * NANOSECONDS + int.from_bytes(value[9:13], "big"))
    return base64.b64encode(value).decode()


def detail_within(levels: int) -> As:
    """How a map of any shape travels that has at most so many levels."""
    read = partial(_read_detail, levels=levels)
    kind = Kind(read, None, lambda value: pack_any(_signed(value)))
    return As(kind, plain_detail, dict[str, Any] | None)


Detail = Annotated[object, detail_within(DETAIL_DEPTH_MAX)]
"""One of Nomad's maps."""


# --- nodes ----------------------------------------------------------------------------------------


class NodeEvent(ApiRecord, frozen=True):
    """Something that happened to a node; `time_ns` since the epoch."""

    message: Clean
    time_ns: Annotated[TimeNs, Named("Timestamp")]
    subsystem: Clean = "Cluster"
    details: Mapping[str, Clean] | None = None
    create_index: Index = 0


class Node(ApiRecord, frozen=True, kw_only=True):
    """A client node: what it said of itself, and what the servers know of it.

    `secret_id` proves that a later registration comes from the same node; nobody is shown it.
    `computed_class` is a digest of what nodes have in common; the servers compute it.
    `status_updated_at` is in seconds since the epoch. `details` holds Nomad's large maps by Nomad's
    names, as they were given: None, booleans, integers, floats, text, bytes, lists and maps of
    these. Text and bytes are one type in Go; bytes stand where they are not UTF-8.
    """

    id: Clean = ""
    secret_id: Clean = ""
    datacenter: Clean = ""
    name: Clean = ""
    http_addr: Clean = ""
    tls_enabled: bool = False
    attributes: Mapping[str, Clean] | None = None
    meta: Mapping[str, Clean] | None = None
    node_class: Clean = ""
    computed_class: Clean = ""
    drain: bool = False
    eligibility: Annotated[Clean, Named("SchedulingEligibility")] = ""
    status: Clean = ""
    status_description: Clean = ""
    status_updated_at: Annotated[Int, msgspec.Meta(ge=0, le=2**33)] = 0
    events: tuple[NodeEvent, ...] | None = None
    create_index: Index = 0
    modify_index: Index = 0
    details: Annotated[Mapping[str, object], UNSENT] = msgspec.field(default_factory=dict)

    @classmethod
    def further_fields(cls) -> Mapping[str, Any]:
        """The entries of `details` stand among the other fields."""
        return dict.fromkeys(DETAILS, Detail)

    @classmethod
    def from_fields(cls, fields: dict[str, Any]) -> Self:
        """See `ApiRecord`."""
        details = {name: value for name in DETAILS if (value := fields.pop(name)) is not None}
        return cls(**fields, details=details)

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> object:
            """What encodes a node reads the entries of `details` as attributes."""
            if name in DETAILS:
                return self.details.get(name)
            raise AttributeError(name)


class ServerInfo(ApiRecord, frozen=True):
    """A live server of the region, as clients learn of it; `rpc_address` is `ip:port`."""

    rpc_address: Annotated[str, Named("RPCAdvertiseAddr")]
    datacenter: str
    major_version: Annotated[Int, Named("RPCMajorVersion")] = 1
    minor_version: Annotated[Int, Named("RPCMinorVersion")] = 1


class NodeUpdate(Answered, frozen=True, kw_only=True):
    """What a client learns from a registration or heartbeat.

    It has to send the next heartbeat after `heartbeat_ttl` seconds; 0 if it is down. `index` and
    `node_modify_index` are those of the write, 0 if nothing was written. `leader` is an RPC
    address, empty if unknown. `node_count` counts nodes of any status.
    """

    heartbeat_ttl: Duration = 0.0
    eval_ids: tuple[str, ...] | None = None
    eval_create_index: int = 0
    node_modify_index: int = 0
    leader: Annotated[str, Named("LeaderRPCAddr")] = ""
    node_count: Annotated[Int, Named("NumNodes")] = 0
    servers: tuple[ServerInfo, ...] | None = None
    features: int = 0


# Nodes prove who they are by secrets of their own, so no right is asked for.


@operation("Node.Register", None)
class NodeRegister(Write[NodeUpdate], frozen=True, kw_only=True):
    """Here is a node, or this is how it looks now."""

    node: Node | None = None
    node_event: None = None


@operation("Node.UpdateStatus", None)
class NodeUpdateStatus(Write[NodeUpdate], frozen=True, kw_only=True):
    """The node is alive, or has this status: a heartbeat."""

    node_id: str = ""
    status: str = ""
    node_event: None = None
    updated_at: Int = 0


@operation("Node.Deregister", Right.NODE_WRITE)
class NodeDeregister(Write[NodeUpdate], frozen=True, kw_only=True):
    """Forget a node."""

    node_id: str = ""


class NodeFound(Answered, frozen=True, kw_only=True):
    """A node without its secret; None if there is none."""

    node: Node | None = None


@operation("Node.GetNode", Right.NODE_READ)
class NodeGetNode(Read[NodeFound], frozen=True, kw_only=True):
    """What is known of a node?"""

    node_id: str = ""
    secret_id: str = ""


class NodeStub(ApiRecord, frozen=True, kw_only=True):
    """A client node in a list.

    `address` is the host that its HTTP API is advertised at, `version` that of Nomad. `drivers`,
    `host_volumes` and the resources are Nomad's maps, as in `Node.details`; resources are there if
    they were asked for.
    """

    address: str = ""
    id: str = ""
    datacenter: str = ""
    name: str = ""
    node_class: str = ""
    node_pool: PoolName = ""
    attributes: Annotated[Mapping[str, str] | None, LATER, OPTIONAL] = None
    version: str = ""
    drain: bool = False
    eligibility: Annotated[str, Named("SchedulingEligibility")] = ""
    status: str = ""
    status_description: str = ""
    drivers: Detail = None
    host_volumes: Detail = None
    node_resources: Annotated[Detail, OPTIONAL] = None
    reserved_resources: Annotated[Detail, OPTIONAL] = None
    create_index: int = 0
    modify_index: int = 0


class NodesFound(Answered, frozen=True, kw_only=True):
    """Nodes in the order of their identifiers."""

    nodes: tuple[NodeStub, ...] | None = None


def _read_fields(value: object) -> bool:
    return type(value) is dict and value.get(b"Resources") is True


_FIELDS: Final = Kind(_read_fields, None, lambda value: pack({"Resources": True}) if value else NIL)
"""NodeStubFields: which large parts a listing shows."""
WithResources = Annotated[bool, Named("Fields"), As(_FIELDS, shown=bool)]


@operation("Node.List", Right.NODE_READ, http="GET /v1/nodes")
class NodeList(Read[NodesFound], frozen=True, kw_only=True):
    """Which nodes are there, whose identifiers begin with `prefix`? May wait for a change."""

    resources: WithResources = False
    os: Annotated[bool, LATER] = False


class ClientAllocs(Answered, frozen=True, kw_only=True):
    """Allocations of a node by identifier, with the index of their latest change. There are none.

    `migrate_tokens` let a node fetch what it takes over from another.
    """

    allocs: Mapping[str, int] = msgspec.field(default_factory=dict)
    migrate_tokens: Mapping[str, str] = msgspec.field(default_factory=dict)


@operation("Node.GetClientAllocs", None)
class NodeGetClientAllocs(Read[ClientAllocs], frozen=True, kw_only=True):
    """What shall the node run? A client keeps one of these waiting all the time."""

    node_id: str = ""
    secret_id: str = ""


# --- what operators decide about a node -----------------------------------------------------------


class DrainStrategy(ApiRecord, frozen=True, kw_only=True):
    """How a node is emptied; `deadline` in nanoseconds, 0 for none, below 0 for at once."""

    deadline: Int = 0
    ignore_system_jobs: bool = False
    force_deadline: TimeNs = 0
    started_at: TimeNs = 0

    def as_detail(self) -> object:
        """As it stands in `Node.details`."""
        return _read_detail(load_untrusted(codec_of(DrainStrategy).encode(self)))

    @classmethod
    def of(cls, node: Node) -> DrainStrategy:
        """That of a node; all zero if it has none that can be read."""
        try:
            return codec_of(cls).decode_untrusted(pack(node.details.get("DrainStrategy")))
        except MalformedMessage:
            return cls()


class NodeWritten(ApiRecord, frozen=True, kw_only=True):
    """A change of a node, and the evaluations that it caused."""

    node_modify_index: int = 0
    eval_ids: tuple[str, ...] | None = None
    eval_create_index: int = 0
    index: int = 0


@operation("Node.UpdateDrain", Right.NODE_WRITE)
class NodeUpdateDrain(Write[NodeWritten], frozen=True, kw_only=True):
    """Begin to move allocations off a node, or without a strategy stop that."""

    node_id: str = ""
    drain_strategy: DrainStrategy | None = None
    mark_eligible: bool = False
    meta: Annotated[Mapping[str, Clean] | None, LATER] = None


@operation("Node.UpdateEligibility", Right.NODE_WRITE, http="PUT,POST /v1/node/{name}/eligibility")
class NodeUpdateEligibility(Write[NodeWritten], frozen=True, kw_only=True):
    """Make a node `eligible` or `ineligible` for new allocations."""

    node_id: str = ""
    eligibility: str = ""


@operation("Node.Evaluate", Right.NODE_WRITE, http="PUT,POST /v1/node/{name}/evaluate")
class NodeEvaluate(Write[NodeUpdate], frozen=True, kw_only=True):
    """Create evaluations for the jobs that concern a node."""

    node_id: str = ""

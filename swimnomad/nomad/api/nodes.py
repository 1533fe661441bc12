"""Client node records and the operations on them.

A node's large nested maps (resources, drivers, volumes) are treated as opaque values, with all
integers signed. They round-trip byte for byte if the sender encoded them as Go does.

Source: nomad v1.0.4, nomad/structs/structs.go, nomad/node_endpoint.go.
"""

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
"""Maximum nesting depth of a node's resource maps; real nodes use 6."""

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
"""The node fields that are stored as opaque values."""

DEFAULT_POOL: Final = "default"
ALL_POOL: Final = "all"
PoolName = Annotated[str, As(TEXT, lambda name: name or DEFAULT_POOL, str), LATER]
"""Name of a node pool; empty for the default pool."""


# --- opaque values --------------------------------------------------------------------------------


def _read_detail(value: object, depth: int = 0, levels: int = DETAIL_DEPTH_MAX) -> object:
    if type(value) is bytes:
        try:
            return value.decode()
        except UnicodeDecodeError:
            return value
    if value is None or type(value) in (bool, int, float):
        return value
    if depth >= levels:
        raise MalformedMessage(f"value is nested more than {levels} levels deep")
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
    """Convert an opaque value to JSON, with times as strings and other bytes as base64."""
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
    """Return the encoding for an opaque value nested at most `levels` deep."""
    read = partial(_read_detail, levels=levels)
    kind = Kind(read, None, lambda value: pack_any(_signed(value)))
    return As(kind, plain_detail, dict[str, Any] | None)


Detail = Annotated[object, detail_within(DETAIL_DEPTH_MAX)]
"""An opaque nested value that is passed through without interpretation."""


# --- nodes ----------------------------------------------------------------------------------------


class NodeEvent(ApiRecord, frozen=True):
    """An event in a node's history."""

    message: Clean
    time_ns: Annotated[TimeNs, Named("Timestamp")]
    subsystem: Clean = "Cluster"
    details: Mapping[str, Clean] | None = None
    create_index: Index = 0


class Node(ApiRecord, frozen=True, kw_only=True):
    """A client node: its self-reported attributes and its status on the servers.

    `secret_id` authenticates later registrations of the node and is never returned.
    `computed_class` is a hash, computed by the servers, of the node's non-unique attributes.
    `status_updated_at` is Unix time in seconds. `details` holds the opaque fields by Nomad name;
    since Go encodes strings and bytes alike, values that are not valid UTF-8 are kept as bytes.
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
        """Declare the entries of `details` as top-level wire fields."""
        return dict.fromkeys(DETAILS, Detail)

    @classmethod
    def from_fields(cls, fields: dict[str, Any]) -> Self:
        """Build a node, collecting the opaque fields into `details`."""
        details = {name: value for name in DETAILS if (value := fields.pop(name)) is not None}
        return cls(**fields, details=details)

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> object:
            """Expose the entries of `details` as attributes, for the encoder."""
            if name in DETAILS:
                return self.details.get(name)
            raise AttributeError(name)


class ServerInfo(ApiRecord, frozen=True):
    """A live server in the region, as reported to clients; `rpc_address` is `ip:port`."""

    rpc_address: Annotated[str, Named("RPCAdvertiseAddr")]
    datacenter: str
    major_version: Annotated[Int, Named("RPCMajorVersion")] = 1
    minor_version: Annotated[Int, Named("RPCMinorVersion")] = 1


class NodeUpdate(Answered, frozen=True, kw_only=True):
    """The response to a node registration or heartbeat.

    The next heartbeat is due in `heartbeat_ttl` seconds, which is 0 if the node is down. `index`
    and `node_modify_index` are 0 if nothing was written. `leader` is an RPC address, or empty if
    unknown. `node_count` includes nodes of any status.
    """

    heartbeat_ttl: Duration = 0.0
    eval_ids: tuple[str, ...] | None = None
    eval_create_index: int = 0
    node_modify_index: int = 0
    leader: Annotated[str, Named("LeaderRPCAddr")] = ""
    node_count: Annotated[Int, Named("NumNodes")] = 0
    servers: tuple[ServerInfo, ...] | None = None
    features: int = 0


# Nodes authenticate with their own secret, so no ACL permission is required.


@operation("Node.Register", None)
class NodeRegister(Write[NodeUpdate], frozen=True, kw_only=True):
    """Register a node, or update its registration."""

    node: Node | None = None
    node_event: None = None


@operation("Node.UpdateStatus", None)
class NodeUpdateStatus(Write[NodeUpdate], frozen=True, kw_only=True):
    """Update a node's status; this also serves as its heartbeat. It needs the node's secret."""

    node_id: str = ""
    status: str = ""
    node_event: None = None
    updated_at: Int = 0


@operation("Node.Deregister", Right.NODE_WRITE)
class NodeDeregister(Write[NodeUpdate], frozen=True, kw_only=True):
    """Remove a node from the state store."""

    node_id: str = ""


class NodeFound(Answered, frozen=True, kw_only=True):
    """The requested node without its secret, or None if it does not exist."""

    node: Node | None = None


@operation("Node.GetNode", Right.NODE_READ)
class NodeGetNode(Read[NodeFound], frozen=True, kw_only=True):
    """Read a node."""

    node_id: str = ""
    secret_id: str = ""


class NodeStub(ApiRecord, frozen=True, kw_only=True):
    """A client node summary, as returned by list operations.

    `address` is the advertised host of its HTTP API, and `version` its Nomad version. `drivers`,
    `host_volumes` and the resources are opaque values, as in `Node.details`. Resources are included
    only on request.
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
    """Nodes, sorted by ID."""

    nodes: tuple[NodeStub, ...] | None = None


def _read_fields(value: object) -> bool:
    return type(value) is dict and value.get(b"Resources") is True


_FIELDS: Final = Kind(_read_fields, None, lambda value: pack({"Resources": True}) if value else NIL)
"""Nomad's `NodeStubFields`, which selects the optional parts of a listing."""
WithResources = Annotated[bool, Named("Fields"), As(_FIELDS, shown=bool)]


@operation("Node.List", Right.NODE_READ, http="GET /v1/nodes")
class NodeList(Read[NodesFound], frozen=True, kw_only=True):
    """List nodes, optionally filtered by ID prefix. Supports blocking queries."""

    resources: WithResources = False
    os: Annotated[bool, LATER] = False


class ClientAllocs(Answered, frozen=True, kw_only=True):
    """A node's allocation IDs with their modify indexes; always empty in swimnomad.

    `migrate_tokens` authorize a node to fetch migrated data from another node.
    """

    allocs: Mapping[str, int] = msgspec.field(default_factory=dict)
    migrate_tokens: Mapping[str, str] = msgspec.field(default_factory=dict)


@operation("Node.GetClientAllocs", None)
class NodeGetClientAllocs(Read[ClientAllocs], frozen=True, kw_only=True):
    """List the allocations that a node should run. Clients long-poll this continuously."""

    node_id: str = ""
    secret_id: str = ""


# --- operator actions -----------------------------------------------------------------------------


class DrainStrategy(ApiRecord, frozen=True, kw_only=True):
    """Node drain settings. `deadline` is in nanoseconds: 0 for none, negative for immediate."""

    deadline: Int = 0
    ignore_system_jobs: bool = False
    force_deadline: TimeNs = 0
    started_at: TimeNs = 0

    def as_detail(self) -> object:
        """Convert the strategy to its form in `Node.details`."""
        return _read_detail(load_untrusted(codec_of(DrainStrategy).encode(self)))

    @classmethod
    def of(cls, node: Node) -> DrainStrategy:
        """Return a node's drain strategy, or the zero value if it is missing or malformed."""
        try:
            return codec_of(cls).decode_untrusted(pack(node.details.get("DrainStrategy")))
        except MalformedMessage:
            return cls()


class NodeWritten(ApiRecord, frozen=True, kw_only=True):
    """The result of a node update, including the evaluations that it triggered."""

    node_modify_index: int = 0
    eval_ids: tuple[str, ...] | None = None
    eval_create_index: int = 0
    index: int = 0


@operation("Node.UpdateDrain", Right.NODE_WRITE)
class NodeUpdateDrain(Write[NodeWritten], frozen=True, kw_only=True):
    """Start draining a node, or stop the drain if no strategy is given."""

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
    """Create evaluations for the jobs affected by a node."""

    node_id: str = ""

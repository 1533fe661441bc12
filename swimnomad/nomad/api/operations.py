"""The base of all API operations: request envelopes, permissions and the registry.

An operation is declared on its request class, whose type parameter is the reply type:

    @operation("Operator.ServerHealth", Right.OPERATOR_READ)
    class OperatorServerHealth(Query[RegionHealth], frozen=True, kw_only=True):

The envelopes are those of nomad v1.0.4, nomad/structs/structs.go: QueryOptions, WriteRequest,
QueryMeta.
"""

import typing
from collections.abc import Callable
from enum import Enum
from typing import Annotated, Any, Final, NamedTuple

from swimnomad.nomad.api.fields import ApiRecord, Codec, Duration, Named, codec_of


class Right(Enum):
    """A permission that an ACL token can grant; the values are the names used in the docs."""

    AGENT_READ = "agent:read"
    AGENT_WRITE = "agent:write"
    NODE_READ = "node:read"
    NODE_WRITE = "node:write"
    OPERATOR_READ = "operator:read"
    OPERATOR_WRITE = "operator:write"
    NODE_POOL_READ = "node_pool:read"
    PLUGIN_LIST = "plugin:list"
    NAMESPACE = "namespace:any"
    """Any capability in the request's namespace."""
    LIST_VOLUMES = "namespace:csi-list-volume"
    LIST_SCALING = "namespace:list-scaling-policies"
    READ_SCALING_POLICY = "namespace:read-scaling-policy"
    READ_SCALING = "namespace:read-job-scaling"
    SCALE_JOB = "namespace:scale-job"
    LIST_JOBS = "namespace:list-jobs"
    READ_JOB = "namespace:read-job"
    DISPATCH_JOB = "namespace:dispatch-job"
    SUBMIT_JOB = "namespace:submit-job"
    ALLOC_LIFECYCLE = "namespace:alloc-lifecycle"
    MANAGEMENT = "management"
    """Reserved for management tokens."""


class Request[Reply](ApiRecord, frozen=True, kw_only=True):
    """Base class of all requests; `Reply` is the reply type."""


class Done(ApiRecord, frozen=True):
    """An empty reply."""


class Read[Reply](Request[Reply], frozen=True, kw_only=True):
    """Base class of read requests, with Nomad's query options.

    `region` is the target region, and `stale` allows a follower to respond. `min_index` and `wait`
    (seconds; 0 for the default) make it a blocking query. `token` is an ACL token's secret, or
    empty for anonymous access. `forwarded` is set once a server has forwarded the request.
    """

    region: str = ""
    namespace: str = ""
    min_index: Annotated[int, Named("MinQueryIndex")] = 0
    wait: Annotated[Duration, Named("MaxQueryTime")] = 0.0
    stale: Annotated[bool, Named("AllowStale")] = False
    prefix: str = ""
    token: Annotated[str, Named("AuthToken")] = ""
    forwarded: bool = False


class Write[Reply](Request[Reply], frozen=True, kw_only=True):
    """Base class of write requests; the fields have the same meaning as in `Read`."""

    region: str = ""
    namespace: str = ""
    token: Annotated[str, Named("AuthToken")] = ""
    forwarded: bool = False


class Targeted[Reply](Read[Reply], frozen=True, kw_only=True):
    """A request for a specific agent, or for any server if both IDs are empty.

    `server_id` is a member name, a server ID or `leader`. `node_id` is a client node's ID.
    """

    server_id: str = ""
    node_id: str = ""


DEFAULT_NAMESPACE: Final = "default"


def namespace_of(request: Read[Any] | Write[Any]) -> str:
    """Return a request's namespace; `*` maps to the default one, since no others exist."""
    return DEFAULT_NAMESPACE if request.namespace in ("", "*") else request.namespace


NEVER = 1e10
"""`last_contact` value when no leader was ever contacted; sent as the maximum duration."""


class Answered(ApiRecord, frozen=True, kw_only=True):
    """Query metadata included in replies about the replicated state.

    `index` is the Raft index of the last write to the data. `last_contact` is the time in seconds
    since the responding server heard from the leader, and `known_leader` is whether it has one.
    """

    index: int = 0
    last_contact: Duration = 0.0
    known_leader: bool = False


class Operation(NamedTuple):
    """An API operation: its RPC method, required permission (if any) and types.

    `is_stream` marks a streaming method. If the operation needs no custom HTTP handler, `http`
    gives its methods and path, such as `PUT,POST /v1/node/{name}/evaluate`, followed by any string
    query parameters, such as `?job&type`. See `live/http/declared.py` for how it is served and for
    `missing` and `is_whole`.
    """

    name: str
    right: Right | None
    request: type[Request[Any]]
    reply_type: Any
    is_stream: bool
    http: str
    missing: str
    is_whole: bool

    @property
    def arguments(self) -> Codec[Any]:
        """The codec for the request."""
        return codec_of(self.request)

    @property
    def reply(self) -> Codec[Any]:
        """The codec for the reply."""
        return codec_of(self.reply_type)


OPERATIONS: Final[dict[type[Request[Any]], Operation]] = {}
"""All operations, keyed by request class."""


def operation[Kind: type[Request[Any]]](
    name: str,
    right: Right | None,
    *,
    is_stream: bool = False,
    http: str = "",
    missing: str = "",
    is_whole: bool = False,
) -> Callable[[Kind], Kind]:
    """Return a decorator that registers a request class as an `Operation`."""

    def declare(kind: Kind) -> Kind:
        (reply,) = typing.get_args(kind.__orig_bases__[0])  # type: ignore[attr-defined]
        OPERATIONS[kind] = Operation(name, right, kind, reply, is_stream, http, missing, is_whole)
        return kind

    return declare

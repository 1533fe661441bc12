"""What all operations have in common: envelopes, rights, and the table that they enter.

An operation is the class of its request; the type of the reply stands in its base:

    @operation("Operator.ServerHealth", Right.OPERATOR_READ)
    class OperatorServerHealth(Query[RegionHealth], frozen=True, kw_only=True):

The envelopes are those of nomad v1.0.4, nomad/structs/structs.go: QueryOptions, WriteRequest,
QueryMeta.
"""

from __future__ import annotations

import typing
from collections.abc import Callable
from enum import Enum
from typing import Annotated, Any, Final, Generic, NamedTuple, TypeVar

from swimnomad.nomad.api.fields import ApiRecord, Codec, Duration, Named, codec_of

Reply_co = TypeVar("Reply_co", covariant=True)
Kind = TypeVar("Kind", bound="type[Request[Any]]")


class Right(Enum):
    """Something that a token may allow; the values are what documents call it."""

    AGENT_READ = "agent:read"
    AGENT_WRITE = "agent:write"
    NODE_READ = "node:read"
    NODE_WRITE = "node:write"
    OPERATOR_READ = "operator:read"
    OPERATOR_WRITE = "operator:write"
    NODE_POOL_READ = "node_pool:read"
    PLUGIN_LIST = "plugin:list"
    NAMESPACE = "namespace:any"
    """Any capability in the namespace of the request."""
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
    """What only a management token may do."""


class Request(ApiRecord, Generic[Reply_co], frozen=True, kw_only=True):
    """Base of all requests; `Reply_co` is the type of the answer."""


class Done(ApiRecord, frozen=True):
    """The answer to a request that asks for nothing."""


class Read(Request[Reply_co], Generic[Reply_co], frozen=True, kw_only=True):
    """A request that reads, with the envelope of one.

    `region` says where it is answered. `stale` lets a server answer that does not lead.
    `min_index` and `wait` (seconds; 0 means the default) make some reads wait for a change.
    `token` is the secret of an ACL token, empty for nobody. `forwarded` is set once a server has
    passed the request on.
    """

    region: str = ""
    namespace: str = ""
    min_index: Annotated[int, Named("MinQueryIndex")] = 0
    wait: Annotated[Duration, Named("MaxQueryTime")] = 0.0
    stale: Annotated[bool, Named("AllowStale")] = False
    prefix: str = ""
    token: Annotated[str, Named("AuthToken")] = ""
    forwarded: bool = False


class Write(Request[Reply_co], Generic[Reply_co], frozen=True, kw_only=True):
    """A request that changes something, with the envelope of one; as in `Read`."""

    region: str = ""
    namespace: str = ""
    token: Annotated[str, Named("AuthToken")] = ""
    forwarded: bool = False


class Targeted(Read[Reply_co], Generic[Reply_co], frozen=True, kw_only=True):
    """A request to one particular agent, or to any server if both ids are empty.

    `server_id` is a member name, a server's identifier, or `leader`. `node_id` is the identifier of
    a client node.
    """

    server_id: str = ""
    node_id: str = ""


DEFAULT_NAMESPACE: Final = "default"


def namespace_of(request: Read[Any] | Write[Any]) -> str:
    """The namespace that a request is about; `*` means all, and there is only the default one."""
    return DEFAULT_NAMESPACE if request.namespace in ("", "*") else request.namespace


NEVER = 1e10
"""`last_contact` of a server that has heard no leader; on the wire the longest duration."""


class Answered(ApiRecord, frozen=True, kw_only=True):
    """What replies about the replicated state say besides.

    `index` is that of the latest write to what was read. `last_contact` says how many seconds ago
    the server that answers heard the leader, `known_leader` whether it knows one.
    """

    index: int = 0
    last_contact: Duration = 0.0
    known_leader: bool = False


class Operation(NamedTuple):
    """One operation: its RPC method, the right that it asks for (None: nothing), its types.

    The method `is_stream` if it takes or gives more than one request and one reply. `http` has
    methods and a path, as `PUT,POST /v1/node/{name}/evaluate`, if it needs no handler of its own.
    `live/http/declared.py` says how it is served then, and what `missing` and `is_whole` mean. Fields
    with text that the query may give follow the path, as in `?job&type`.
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
        """How the request is written."""
        return codec_of(self.request)

    @property
    def reply(self) -> Codec[Any]:
        """How the reply is written."""
        return codec_of(self.reply_type)


OPERATIONS: Final[dict[type[Request[Any]], Operation]] = {}
"""Every operation, by the class of its request."""


def operation(
    name: str,
    right: Right | None,
    *,
    is_stream: bool = False,
    http: str = "",
    missing: str = "",
    is_whole: bool = False,
) -> Callable[[Kind], Kind]:
    """Declare the class of a request as an operation; see `Operation`."""

    def declare(kind: Kind) -> Kind:
        (reply,) = typing.get_args(kind.__orig_bases__[0])  # type: ignore[attr-defined]
        OPERATIONS[kind] = Operation(name, right, kind, reply, is_stream, http, missing, is_whole)
        return kind

    return declare

"""HTTP response bodies that have no corresponding RPC method.

These plain JSON types are written by agents, read by the CLI and published in the OpenAPI file.
"""

from typing import Any

import msgspec

from swimnomad.base.values import Value


class Self(Value, frozen=True):
    """An agent's configuration, member record and statistics."""

    config: dict[str, Any]
    member: dict[str, Any]
    stats: dict[str, dict[str, str]]


class Joined(Value, frozen=True):
    """The number of addresses joined; `error` is empty if at least one succeeded."""

    error: str
    num_joined: int


class RoleHealth(Value, frozen=True):
    """The health of an agent's client or server role."""

    ok: bool
    message: str


class AgentHealth(Value, frozen=True):
    """The health of each requested role."""

    client: RoleHealth | msgspec.UnsetType = msgspec.UNSET
    server: RoleHealth | msgspec.UnsetType = msgspec.UNSET


class Keys(Value, frozen=True, rename="pascal"):
    """The gossip keys in use, with a node count for each, and any per-node error messages."""

    keys: dict[str, int]
    messages: dict[str, str]
    num_nodes: int


class MetricsInterval(Value, frozen=True, rename="pascal"):
    """Metrics for the most recently completed interval."""

    counters: list[dict[str, Any]]
    gauges: list[dict[str, Any]]
    points: list[dict[str, Any]]
    samples: list[dict[str, Any]]
    timestamp: str


class GossipSuspicion(Value, frozen=True, rename="pascal"):
    """The nodes that suspect a member, and the seconds left until it is marked failed."""

    accusers: list[str]
    left: float


class GossipNode(Value, frozen=True, rename="pascal"):
    """A node in an agent's SWIM member list; `meta` is base64.

    `rtt_ms` is the estimated round-trip time from the agent in milliseconds, if known.
    """

    name: str
    addr: str | None
    port: int
    state: str
    incarnation: int
    meta: str
    versions: list[int]
    rtt_ms: float | msgspec.UnsetType = msgspec.UNSET
    suspicion: GossipSuspicion | msgspec.UnsetType = msgspec.UNSET


class Gossip(Value, frozen=True, rename="pascal"):
    """An agent's SWIM state; `time` is its wall clock and `clock` its journal's clock."""

    name: str
    address: str
    health_score: int
    checksum: str
    nodes: list[GossipNode]
    queue: int
    counters: dict[str, int]
    time: float
    clock: float


class CallerRights(Value, frozen=True):
    """The permissions that the caller's token grants on this agent.

    `faults` is true if the agent allows fault injection. `problem` explains why nothing is
    permitted if the token is unknown or cannot be resolved.
    """

    rights: list[str]
    faults: bool
    problem: str


class RoundTrips(Value, frozen=True):
    """Estimated round-trip times from one member to the others, in milliseconds."""

    node: str
    rtt_ms: dict[str, float]


class Left(Value, frozen=True):
    """Whether the agent's leave message was broadcast before the timeout."""

    heard: bool


class QueryAnswer(Value, frozen=True):
    """One member's response to a query; the payload is base64."""

    node: str
    payload: bytes


class QueryReplies(Value, frozen=True):
    """The acknowledgements and responses that a query received."""

    acks: list[str]
    answers: list[QueryAnswer]


class Removed(Value, frozen=True):
    """The number of faults removed."""

    removed: int

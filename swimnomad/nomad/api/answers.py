"""Answers of the HTTP port that no RPC method gives, Nomad's and our own.

Plain JSON: what agents write, what the command line reads, what the API's description shows.
"""

from __future__ import annotations

from typing import Any

import msgspec

from swimnomad.base.names import Value


class Self(Value, frozen=True):
    """An agent: its configuration, its member, its statistics by block."""

    config: dict[str, Any]
    member: dict[str, Any]
    stats: dict[str, dict[str, str]]


class Joined(Value, frozen=True):
    """How many addresses answered; the error is empty if any did."""

    error: str
    num_joined: int


class RoleHealth(Value, frozen=True):
    """Health of one role."""

    ok: bool
    message: str


class AgentHealth(Value, frozen=True):
    """Health of the roles that were asked about."""

    client: RoleHealth | msgspec.UnsetType = msgspec.UNSET
    server: RoleHealth | msgspec.UnsetType = msgspec.UNSET


class Keys(Value, frozen=True, rename="pascal"):
    """Gossip keys with the number of nodes that have them, and what nodes complained of."""

    keys: dict[str, int]
    messages: dict[str, str]
    num_nodes: int


class MetricsInterval(Value, frozen=True, rename="pascal"):
    """The last finished interval."""

    counters: list[dict[str, Any]]
    gauges: list[dict[str, Any]]
    points: list[dict[str, Any]]
    samples: list[dict[str, Any]]
    timestamp: str


class GossipSuspicion(Value, frozen=True, rename="pascal"):
    """Who accuses a node, and in how many seconds it counts as failed if nothing changes."""

    accusers: list[str]
    left: float


class GossipNode(Value, frozen=True, rename="pascal"):
    """A node as an agent's gossip layer knows it; `meta` is base64.

    `rtt_ms` is the estimated round trip from the agent in milliseconds, if it knows one.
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
    """An agent's gossip layer; `time` is that of its wall clock, `clock` that of its journal."""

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
    """What the caller's token allows here.

    `faults`: whether this agent takes link faults. `problem` says why nothing is allowed, if the
    token is not known or nobody can say.
    """

    rights: list[str]
    faults: bool
    problem: str


class RoundTrips(Value, frozen=True):
    """Estimated round trips from one member to others, in milliseconds."""

    node: str
    rtt_ms: dict[str, float]


class Left(Value, frozen=True):
    """Whether the others had time to hear that the agent leaves."""

    heard: bool


class QueryAnswer(Value, frozen=True):
    """What one member said to a query; the payload is base64."""

    node: str
    payload: bytes


class QueryReplies(Value, frozen=True):
    """Who acknowledged a query, and who had something to say."""

    acks: list[str]
    answers: list[QueryAnswer]


class Removed(Value, frozen=True):
    """How many faults were removed."""

    removed: int

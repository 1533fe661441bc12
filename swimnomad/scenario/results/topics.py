"""The topics of a summary's clauses: how important each one is, and where it appears."""

from collections.abc import Iterator, Mapping
from enum import IntEnum, auto


class Topic(IntEnum):
    """What a clause is about, starting with the most important. The first two form the headline."""

    ERROR = auto()
    TESTS = auto()
    NO_LEADER = auto()
    COST = auto()
    CLIENTS_DOWN = auto()
    WRITE_OUTAGE = auto()
    OUTAGE_LEADER = auto()
    RING_OUTAGE = auto()
    ALL_DOWN = auto()
    FLAPS = auto()
    GROWING_BACKLOG = auto()
    MISSED_UPDATES = auto()
    LEAVES = auto()
    UNDELIVERED = auto()
    SPLIT = auto()
    UNHEALTHY_ENTRIES = auto()
    DIVERGED = auto()
    STUCK_LEAVING = auto()
    SPLIT_AT_END = auto()
    TOO_SOON = auto()
    UPDATES = auto()
    TRAFFIC = auto()
    CLIENTS = auto()
    LEADER_CHANGE = auto()
    WRITES = auto()
    REPLAYS = auto()
    DELIVERY = auto()
    END_STATE = auto()
    HEALTH = auto()
    MORE_FLAPS = auto()
    CRASH = auto()
    NO_OTHER_FLAPS = auto()
    RECOVERED = auto()
    NO_FLAPS = auto()
    CRASHES = auto()
    RING = auto()
    COSTS = auto()
    CLOSE_CALLS = auto()
    BACKLOG = auto()
    WARNINGS = auto()
    CONVERGED = auto()
    WRONG_VIEWS = auto()
    REMOVED = auto()
    PARTITION = auto()
    SAME_LEADER = auto()
    REQUESTS = auto()
    FALSE_POSITIVES = auto()
    CAUSE = auto()
    LOGGED = auto()


LABELS: Mapping[Topic, str] = {
    Topic.ERROR: "Errors",
    Topic.TESTS: "Tests",
    Topic.COST: "Worst cost",
    Topic.CLIENTS_DOWN: "Clients",
    Topic.WRITE_OUTAGE: "Writes",
    Topic.NO_LEADER: "Leader",
    Topic.OUTAGE_LEADER: "Leader",
    Topic.CAUSE: "Outage cause",
    Topic.ALL_DOWN: "Nodes",
    Topic.RING_OUTAGE: "Ring",
    Topic.UNHEALTHY_ENTRIES: "Ring",
    Topic.FLAPS: "Flaps",
    Topic.MORE_FLAPS: "Flaps",
    Topic.NO_OTHER_FLAPS: "Flaps",
    Topic.LEAVES: "Leaves",
    Topic.UPDATES: "Updates",
    Topic.MISSED_UPDATES: "Updates",
    Topic.GROWING_BACKLOG: "Queues",
    Topic.UNDELIVERED: "Delivery",
    Topic.SPLIT: "Membership",
    Topic.DIVERGED: "Membership",
    Topic.STUCK_LEAVING: "Membership",
    Topic.SPLIT_AT_END: "Membership",
    Topic.TOO_SOON: "Membership",
    Topic.TRAFFIC: "Traffic",
    Topic.COSTS: "Traffic",
    Topic.LEADER_CHANGE: "Leader",
    Topic.CLIENTS: "Clients",
    Topic.WRITES: "Writes",
    Topic.DELIVERY: "Delivery",
    Topic.REPLAYS: "Delivery",
    Topic.CRASH: "Detection",
    Topic.CRASHES: "Detection",
    Topic.END_STATE: "Membership",
    Topic.HEALTH: "Health",
    Topic.NO_FLAPS: "Flaps",
    Topic.WRONG_VIEWS: "Membership",
    Topic.RECOVERED: "Membership",
    Topic.CLOSE_CALLS: "Close calls",
    Topic.CONVERGED: "Membership",
    Topic.REMOVED: "Membership",
    Topic.RING: "Ring",
    Topic.PARTITION: "Partition",
    Topic.SAME_LEADER: "Leader",
    Topic.REQUESTS: "Client requests",
    Topic.FALSE_POSITIVES: "False positives",
    Topic.BACKLOG: "Queues",
    Topic.WARNINGS: "Logs",
    Topic.LOGGED: "Exceptions",
}
"""The topics in reading order, each with its label outside the headline."""

Clause = tuple[Topic, str]
Clauses = Iterator[Clause]

ITEMS_MAX = 3
"""Maximum number of regions, MTUs, or events and queries that are described."""

NOTABLE_OUTAGE = 1.0
"""Minimum length in seconds of a write outage that gets a cause and enters the headline."""

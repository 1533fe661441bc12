"""The user events and queries of a run, and the errors and warnings of its agents.

Simulated agents count the warnings that they would log.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from functools import reduce
from operator import or_
from typing import Literal, NamedTuple

from swimnomad.errors import DropReason
from swimnomad.protocol.cluster_events import ClaimRefuted, ErrorOccurred, RunEvent
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.facts.timeline import Timeline
from swimnomad.scenario.facts.topic import on
from swimnomad.sim.traffic import MtuCounts

WarningKind = Literal[
    "tcp-only-probe",
    "refutation",
    "name-conflict",
    "dropped-message",
    "queue",
    "queue-depth",
    "stored-keyring",
]


class WarningText(NamedTuple):
    """The display text for one type of warning."""

    log_line: str
    """The corresponding log message in Consul, Nomad or Serf."""
    noun: str
    """Singular noun for the counted item."""
    preposition: str
    """The preposition used before the node name when all warnings involve one node."""
    detail: str = ""


WARNING_TEXTS: Mapping[str, WarningText] = {
    "tcp-only-probe": WarningText(
        "Was able to connect to NODE over TCP but UDP probes failed",
        "probe",
        "to or from",
        " that succeeded only over TCP",
    ),
    "refutation": WarningText("Refuting a suspect or dead message", "refutation", "by"),
    "name-conflict": WarningText("Name conflict for NODE", "name conflict", "over"),
    "dropped-message": WarningText(
        "(an incoming message was discarded)", "discarded message", "at"
    ),
    "queue": WarningText("Queue depth exceeds limit", "broadcast queue overflow", "at"),
    "queue-depth": WarningText("Intent, Query or Event queue depth: N", "deep queue", "at"),
    "stored-keyring": WarningText(
        "Keyring lacks the key given with -encrypt, using keyring",
        "stored keyring",
        "at",
        ", which took precedence over the configured key",
    ),
}


DROP_TEXTS: Mapping[str, str] = {
    "wrong-key": "wrong gossip key",
    "wrong-label": "wrong label",
    "too-old": "older than the event or query buffer",
    "rejected-tags": "a member's tags were rejected",
    "limit": "over a limit",
    "wrong-node": "meant for another node",
    "timeout": "the connection timed out",
    "invalid": "malformed or unexpected",
}
"""Each reason for which a node discards a message, in words."""
ERRORS_KEPT_MAX = 1000
NewsKind = Literal["event", "query"]


class MessageSent(RunEvent, frozen=True):
    """A step sends a user event or a query from each of `nodes`."""

    time: float
    kind: NewsKind
    name: str
    nodes: tuple[str, ...] = ()


class MessageRefused(RunEvent, frozen=True):
    """The user event or query that a step was going to send at `sent_at` has not been sent."""

    time: float
    kind: NewsKind
    name: str
    sent_at: float


class QueryTimedOut(RunEvent, frozen=True):
    """A query accepts no more replies. `running` are the nodes that were running at that time."""

    time: float
    name: str
    running: NodeSet


class MessageArrived(RunEvent, frozen=True):
    """A user event has reached `node`, or the reply of `node` has reached the sender of a query.

    `ltime` and `payload` identify a user event. `ltime` is None if the node reports only its name.
    """

    time: float
    kind: NewsKind
    name: str
    node: str
    ltime: int | None = None
    payload: bytes = b""


class EventSpread(RunEvent, frozen=True):
    """One user event has reached each of `nodes` at one of `times`, which are ascending.

    It has the same effect as a `MessageArrived` for each node. No node appears twice.
    `reached` is the set of the `nodes`.
    """

    time: float
    name: str
    ltime: int
    payload: bytes
    nodes: Sequence[str]
    times: Sequence[float]
    reached: NodeSet


class EventTooOld(RunEvent, frozen=True):
    """A real Serf agent has logged that it discarded a copy of a user event as too old."""

    time: float
    node: str
    name: str
    ltime: int


class MessageDiscarded(RunEvent, frozen=True):
    """A simulated node has discarded an incoming message."""

    time: float
    node: str
    reason: DropReason


class AgentWarned(RunEvent, frozen=True):
    """Agents have logged `count` warnings. `nodes` are the logging node and the one it names."""

    time: float
    kind: WarningKind
    nodes: tuple[str, ...] = ()
    count: int = 1


class ViolationFound(RunEvent, frozen=True):
    """The backend is about to list another violation of an invariant."""

    time: float


class LinksCounted(RunEvent, frozen=True):
    """The UDP packets so far on the links with each MTU."""

    time: float
    mtu_counts: Mapping[int, MtuCounts]


class Messages:
    """The deliveries, errors and warnings of one run."""

    def __init__(self, timeline: Timeline) -> None:
        self._timeline = timeline
        self.sent: dict[tuple[NewsKind, str], float] = {}
        """When each event or query was last sent, by its kind and name."""
        self.senders: dict[tuple[NewsKind, str], tuple[str, ...]] = {}
        """The nodes that sent it then."""
        self.discarded: Counter[str] = Counter()
        """The number of messages that nodes have discarded, by reason."""
        self.errors: list[tuple[float, str, str]] = []
        """The time, node and text of the first errors."""
        self.error_count = self.violation_count = 0
        self.warnings: Counter[str] = Counter()
        self.mtu_counts: Mapping[int, MtuCounts] | None = None
        """None if the backend cannot count packets."""
        self._replies: dict[str, dict[str, list[float]]] = {}
        self._timeouts: dict[str, list[QueryTimedOut]] = {}
        self._deliveries: list[tuple[str, Sequence[str], Sequence[float]]] = []
        """The name of a user event, with some nodes and the times at which it reached them."""
        self._warned_nodes: dict[str, tuple[str, ...]] = {}

    def replies(self, name: str) -> Mapping[str, Sequence[float]]:
        """Return the arrival times of the replies to a query, by node."""
        return self._replies.get(name, {})

    def asked(self, name: str, running: NodeSet, since: float = -math.inf) -> NodeSet:
        """Return the nodes that owe a reply to a query: those that ran when it timed out.

        Until a query with this name has timed out after `since`, they are the `running` nodes.
        """
        timeouts = [one.running for one in self._timeouts.get(name, ()) if one.time > since]
        return reduce(or_, timeouts) if timeouts else running

    @property
    def deliveries(self) -> dict[str, dict[str, list[float]]]:
        """The arrival times of all user events, by name and node."""
        found: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
        for name, nodes, times in self._deliveries:
            for node, time in zip(nodes, times, strict=True):
                found[name][node].append(time)
        return found

    def warned_node(self, kind: str) -> str | None:
        """Return the only node that all warnings of a kind involve, if there is one."""
        common = self._warned_nodes.get(kind, ())
        return common[0] if len(common) == 1 else None

    @on(MessageSent)
    def _on_sent(self, event: MessageSent) -> None:
        self.sent[event.kind, event.name] = event.time
        self.senders[event.kind, event.name] = event.nodes

    @on(QueryTimedOut, "news")
    def _on_timed_out(self, event: QueryTimedOut) -> None:
        self._timeline.append(self._timeouts.setdefault(event.name, []), event)

    @on(MessageDiscarded)
    def _on_discarded(self, event: MessageDiscarded) -> None:
        self.discarded[event.reason] += 1
        self._on_warned(AgentWarned(event.time, "dropped-message", (event.node,)))

    @on(MessageArrived, "news")
    def _on_arrived(self, event: MessageArrived) -> None:
        if event.kind == "event":
            self._deliveries.append((event.name, [event.node], [event.time]))
        else:
            by_node = self._replies.setdefault(event.name, {})
            self._timeline.append(by_node.setdefault(event.node, []), event.time)

    @on(EventSpread, "news")
    def _on_spread(self, event: EventSpread) -> None:
        self._deliveries.append((event.name, event.nodes, event.times))

    @on(ErrorOccurred, "errors")
    def _on_error(self, event: ErrorOccurred) -> None:
        if event.node is not None:  # Otherwise it is the run's own.
            self.error_count += 1
            if len(self.errors) < ERRORS_KEPT_MAX:
                self.errors.append((event.time, event.node, event.text))

    @on(AgentWarned)
    def _on_warned(self, event: AgentWarned) -> None:
        if event.count:
            self.warnings[event.kind] += event.count
            common = self._warned_nodes.get(event.kind, event.nodes)
            self._warned_nodes[event.kind] = tuple(one for one in common if one in event.nodes)

    @on(ClaimRefuted)
    def _on_refuted(self, event: ClaimRefuted) -> None:
        if event.claim != "alive":  # An outdated `alive` after a restart is not an accusation.
            self._on_warned(AgentWarned(event.time, "refutation", (event.node,)))

    @on(ViolationFound, "errors")
    def _on_violation(self, event: ViolationFound) -> None:
        self.violation_count += 1

    @on(LinksCounted)
    def _on_counted(self, event: LinksCounted) -> None:
        self.mtu_counts = event.mtu_counts


OperationOutcome = Literal["ok", "failed", "indeterminate"]


class ClientOperation(RunEvent, frozen=True):
    """Base class for the events with which a feature reports the end of a client's operation."""

    time: float
    server: str

    @property
    def summary(self) -> tuple[float, Literal["read", "write"], OperationOutcome]:
        """The start of the operation, its action and its outcome, as a record stores them."""
        raise NotImplementedError

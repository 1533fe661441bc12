"""The details panel for a node: its member list, suspicions, health score and log."""

from collections.abc import Mapping, Sequence

import msgspec

from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import QueueName
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.scenario.backends.agents.backend import AgentsBackend
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.backends.sim.queue_watch import queues_of
from swimnomad.scenario.facts.events import AppMessage
from swimnomad.scenario.facts.facts import Facts
from swimnomad.sim.cores import find_gossip_node
from swimnomad.tools.report.record import (
    ErrorLine,
    HealthLine,
    LeadsLine,
    LifeLine,
    MeetsLine,
    RecordLine,
    RefutesLine,
    SeesLine,
    SuspicionLine,
)

LOG_MAX = 100
"""Maximum number of log lines shown for a node."""
LINES_READ_MAX = 50_000
"""Maximum number of record lines scanned, newest first, to build a node's log."""
STATUSES = {
    NodeState.ALIVE: "alive",
    NodeState.SUSPECT: "suspect",
    NodeState.DEAD: "failed",
    NodeState.LEFT: "left",
}


class TableRow(Value, frozen=True):
    """An entry in a node's member list. `since` is the time of its last change, if known."""

    name: str
    status: str
    incarnation: int | None
    since: float | None


class RunningSuspicion(Value, frozen=True):
    """An active suspicion, and the time at which it will expire unless it is refuted."""

    name: str
    accuser: str | None
    """The original accuser, or None if the suspicion arrived by push/pull."""
    confirmations: int
    seconds_left: float


class NodeDetails(Value, frozen=True):
    """A snapshot of one node. `health` is None unless it runs a member of swimnomad's gossip."""

    name: str
    life: str
    table: list[TableRow] = msgspec.field(default_factory=list)
    suspicions: list[RunningSuspicion] = msgspec.field(default_factory=list)
    health: int | None = None
    queues: Mapping[QueueName, int] | None = None
    """The depth of each gossip queue that the node reports."""
    ltime: int | None = None
    """The Lamport time of a simulated node whose product has Serf."""
    log: list[tuple[float, str]] = msgspec.field(default_factory=list)
    messages: list[AppMessage] | None = None
    """The application's last messages from and to the node; None without a simulated one."""
    url: str | None = None
    """The base URL of a simulated node's Agent API."""


def inspect_node(
    sim: SimBackend, name: str, life: str, record: RecordView, *, has_serf: bool
) -> NodeDetails:
    """Return the details of a simulated node, read from its protocol core.

    Raises:
        UsageError: If there is no such node.
    """
    host, core = sim.cluster.host(name), sim.cluster.core(name)
    swim, log = find_gossip_node(host.core), record.log_of(name)
    messages = sim.watch.messages.latest(name) if sim.watch and sim.watch.messages.sockets else None
    if swim is None or core is None:
        listed, changes = sim.cluster.app_lists.get(name, {}), record.changes_at(name)
        rows = [TableRow(peer, status, None, changes.get(peer)) for peer, status in listed.items()]
        return NodeDetails(name, life, rows, log=log, messages=messages)
    names = {spec.member_name: one for one, spec in sim.cluster.specs.items()}
    places = {one: place for place, one in enumerate(sim.cluster.specs)}
    ahead = host.clock_time - sim.now
    table: list[TableRow] = []
    suspicions: list[RunningSuspicion] = []
    for entry in swim.table:
        member = names.get(entry.name, entry.name)
        since = round(entry.state_change - ahead, 3)
        table.append(TableRow(member, STATUSES[entry.state], entry.incarnation, since))
        if (suspicion := entry.suspicion) is not None:
            left = round(max(suspicion.deadline - host.clock_time, 0.0), 3)
            accusers = [names.get(one, one) for one in suspicion.accusers]
            suspicions.append(_suspicion_of(member, accusers, left))
    table.sort(key=lambda row: places.get(row.name, len(places)))
    depths = {kind: queue.count for kind, queue in queues_of(core.serf, has_serf=has_serf).items()}
    counts = swim.health_score, depths, core.serf.ltimes.member if has_serf else None
    return NodeDetails(name, life, table, suspicions, *counts, log, messages)


def suspects_of(sim: SimBackend, name: str) -> set[str]:
    """Return the names of the nodes that a simulated node suspects."""
    swim = find_gossip_node(sim.cluster.host(name).core)
    if swim is None:
        listed = sim.cluster.app_lists.get(name, {})
        return {peer for peer, status in listed.items() if status == "suspect"}
    members = {entry.name for entry in swim.table if entry.state == NodeState.SUSPECT}
    return {node for node, spec in sim.cluster.specs.items() if spec.member_name in members}


async def ask_agent(agents: AgentsBackend, name: str, life: str, record: RecordView) -> NodeDetails:
    """Fetch the details of a real agent, which do not include its Lamport time.

    Raises:
        OperationError: If the agent does not respond.
    """
    log, changes = record.log_of(name), record.changes_at(name)
    if life != "running":  # a paused agent would not respond
        return NodeDetails(name, life, log=log)
    gossip = await agents.gossip(name)
    report = agents.outside()
    outside = {member.name for member in report.members} if report else set()
    table: list[TableRow] = []
    suspicions: list[RunningSuspicion] = []
    for node in gossip["Nodes"]:
        member, status = agents.short_name(node["Name"]), STATUSES[NodeState[node["State"].upper()]]
        if node["Name"] in outside:
            member += " (outside)"
        table.append(TableRow(member, status, node["Incarnation"], changes.get(member)))
        if suspicion := node.get("Suspicion"):
            left = round(max(suspicion["Left"], 0.0), 3)
            accusers = list(map(agents.short_name, suspicion["Accusers"]))
            suspicions.append(_suspicion_of(member, accusers, left))
    table.sort(key=lambda row: (len(row.name), row.name))
    depths: dict[QueueName, int] = {"broadcasts": gossip["Queue"]}
    return NodeDetails(name, life, table, suspicions, gossip["HealthScore"], depths, log=log)


def listed_by(name: str, facts: Facts, record: RecordView) -> NodeDetails:
    """Return the details of a node of another program, which tells only its member list."""
    changes, views = record.changes_at(name), facts.lists.views.get(name, {})
    seen = {one: views[one] for one in facts.nodes.lives if views.get(one, "none") != "none"}
    table = [TableRow(one, status, None, changes.get(one)) for one, status in seen.items()]
    life, log = facts.nodes.lives[name], record.log_of(name)
    return NodeDetails(name, life, table if life == "running" else [], log=log)


def _suspicion_of(member: str, accusers: Sequence[str], left: float) -> RunningSuspicion:
    accuser = accusers[0] if accusers else None
    return RunningSuspicion(member, accuser, max(len(accusers) - 1, 0), left)


class RecordView:
    """Per-node queries over the lines of a record."""

    def __init__(self, lines: Sequence[RecordLine], numbers: Mapping[str, int]) -> None:
        self._lines = lines
        self._numbers = numbers
        self._names = {number: name for name, number in numbers.items()}

    def changes_at(self, observer: str) -> dict[str, float]:
        """Return the time at which each entry in the observer's member list last changed."""
        names, number = self._names, self._numbers.get(observer)
        found: dict[str, float] = {}
        for line in reversed(self._lines[-LINES_READ_MAX:]):
            if isinstance(line, SeesLine) and line.observer == number:
                found.setdefault(names[line.subject], line.time)
            elif isinstance(line, MeetsLine) and line.observer == number:
                for subject in line.subjects:
                    found.setdefault(names[subject], line.time)
        return found

    def log_of(self, node: str) -> list[tuple[float, str]]:
        """Return a node's recent events as (time, description) pairs, oldest first."""
        number = self._numbers.get(node)
        found: list[tuple[float, str]] = []
        for line in reversed(self._lines[-LINES_READ_MAX:]):
            if text := _describe_line(line, number, self._names):
                found.append((line.time, text))
                if len(found) == LOG_MAX:
                    break
        return found[::-1]


def _describe_line(line: RecordLine, node: int | None, names: Mapping[int, str]) -> str:
    """Describe a record line for a node's log; return "" if it concerns other nodes."""
    match line:
        case SeesLine(observer=observer) if observer == node:
            member = names.get(line.subject, "?")
            if line.seen == "suspect":
                return f"suspects {member}, accused by {_called(line.accuser, names)}"
            if line.seen == "none":
                return f"removes {member} from its member list"
            return f"marks {member} {line.seen}"
        case MeetsLine(observer=observer, subjects=subjects) if observer == node:
            if len(subjects) == 1:
                return f"marks {names.get(subjects[0], '?')} alive"
            return f"marks {len(subjects)} members alive"
        case SuspicionLine(observer=observer, outcome="refuted") if observer == node:
            return f"{names.get(line.subject)} refuted with {line.seconds_left:.3g} s left"
        case RefutesLine(node=own) if own == node:
            if line.accuser == own:
                return f"corrects its entry in a peer's list with incarnation {line.incarnation}"
            accuser = _called(line.accuser, names)
            return f"refutes a {line.claim} message from {accuser}"
        case HealthLine(node=own) if own == node:
            return f"health score is {line.score}"
        case LeadsLine(node=own) if own == node:
            return f"becomes leader in term {line.term}"
        case LifeLine(node=own) if own == node:
            return "has left" if line.life == "left" else f"is {line.life}"
        case ErrorLine(node=own) if own == node:
            return line.text
    return ""


def _called(accuser: int | str | None, names: Mapping[int, str]) -> str:
    if isinstance(accuser, int):
        return names.get(accuser, "?")
    return accuser or "a push/pull"

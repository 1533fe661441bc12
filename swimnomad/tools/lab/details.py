"""One node as the page shows it on a click: its member table, suspicions, health and log."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from swimnomad.base.names import Value
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.scenario.backends.agents.backend import AgentsBackend
from swimnomad.scenario.backends.sim.backend import SimBackend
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
"""Lines of a node's log that are shown."""
LINES_READ_MAX = 50_000
"""Lines of the record that are read for them, the newest first."""
STATUSES = {
    NodeState.ALIVE: "alive",
    NodeState.SUSPECT: "suspect",
    NodeState.DEAD: "failed",
    NodeState.LEFT: "left",
}


class TableRow(Value, frozen=True):
    """A member as a node sees it; `since`: seconds since the cluster stood, if that is known."""

    name: str
    status: str
    incarnation: int
    since: float | None


class RunningSuspicion(Value, frozen=True):
    """A member that a node suspects, and when it will declare it failed if nothing changes."""

    name: str
    accuser: str | None
    """The first, if it is known: a full exchange does not tell."""
    confirmations: int
    seconds_left: float


class NodeDetails(Value, frozen=True):
    """Everything about one node at one moment; without `health` it does not run."""

    name: str
    life: str
    table: list[TableRow] = msgspec.field(default_factory=list)
    suspicions: list[RunningSuspicion] = msgspec.field(default_factory=list)
    health: int | None = None
    queue: int | None = None
    ltime: int | None = None
    log: list[tuple[float, str]] = msgspec.field(default_factory=list)


def look_into(sim: SimBackend, name: str, life: str, record: RecordView) -> NodeDetails:
    """A simulated node, as its own core has it.

    Raises:
        UsageError: If there is no such node.
    """
    host, core = sim.cluster.host(name), sim.cluster.core(name)
    swim, log = find_gossip_node(host.core), record.log_of(name)
    if swim is None or core is None:
        return NodeDetails(name, life, log=log)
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
    counts = swim.health_score, swim.queue_length, core.serf.ltimes.member
    return NodeDetails(name, life, table, suspicions, *counts, log)


def suspects_of(sim: SimBackend, name: str) -> set[str]:
    """Return the names of the nodes that a simulated node suspects."""
    swim = find_gossip_node(sim.cluster.host(name).core)
    if swim is None:
        return set()
    members = {entry.name for entry in swim.table if entry.state == NodeState.SUSPECT}
    return {node for node, spec in sim.cluster.specs.items() if spec.member_name in members}


async def ask_agent(agents: AgentsBackend, name: str, life: str, record: RecordView) -> NodeDetails:
    """A real agent, as it tells itself; it does not tell its Lamport time here.

    Raises:
        OperationError: If it does not answer.
    """
    log, changes = record.log_of(name), record.changes_at(name)
    if life != "running":  # a frozen one would not answer
        return NodeDetails(name, life, log=log)
    gossip = await agents.gossip(name)
    table: list[TableRow] = []
    suspicions: list[RunningSuspicion] = []
    for node in gossip["Nodes"]:
        member, status = agents.short_name(node["Name"]), STATUSES[NodeState[node["State"].upper()]]
        table.append(TableRow(member, status, node["Incarnation"], changes.get(member)))
        if suspicion := node.get("Suspicion"):
            left = round(max(suspicion["Left"], 0.0), 3)
            accusers = list(map(agents.short_name, suspicion["Accusers"]))
            suspicions.append(_suspicion_of(member, accusers, left))
    table.sort(key=lambda row: (len(row.name), row.name))
    counts = gossip["HealthScore"], gossip["Queue"], None
    return NodeDetails(name, life, table, suspicions, *counts, log)


def _suspicion_of(member: str, accusers: Sequence[str], left: float) -> RunningSuspicion:
    accuser = accusers[0] if accusers else None
    return RunningSuspicion(member, accuser, max(len(accusers) - 1, 0), left)


class RecordView:
    """The lines of a record, as far as they tell of one node."""

    def __init__(self, lines: Sequence[RecordLine], numbers: Mapping[str, int]) -> None:
        self._lines = lines
        self._numbers = numbers
        self._names = {number: name for name, number in numbers.items()}

    def changes_at(self, observer: str) -> dict[str, float]:
        """When a node's view of each other one has changed last."""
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
        """What a node has noticed and done lately, in sentences, in order."""
        number = self._numbers.get(node)
        found: list[tuple[float, str]] = []
        for line in reversed(self._lines[-LINES_READ_MAX:]):
            if text := _tell(line, number, self._names):
                found.append((line.time, text))
                if len(found) == LOG_MAX:
                    break
        return found[::-1]


def _tell(line: RecordLine, node: int | None, names: Mapping[int, str]) -> str:
    """What a line says of a node; empty if it is about others."""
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
                return f"rejoins with incarnation {line.incarnation}"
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

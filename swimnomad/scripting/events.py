"""The lines of a record as flat rows with node names, for tables and assertions."""

import math
from collections.abc import Iterable, Iterator, Mapping
from typing import Literal, TypedDict

from swimnomad.tools.report import record

EventKind = Literal[
    "step",
    "fault-ended",
    "process",
    "network",
    "member",
    "suspicion",
    "refutation",
    "health",
    "leader",
    "user-event",
    "operation",
    "check",
    "error",
    "log",
]


class EventRecord(TypedDict):
    """One event. Every record has all keys; those that do not apply are None.

    | `kind` | Meaning | `status` | `value` | `detail` |
    |---|---|---|---|---|
    | `step` | a step acted on `node` | its name | | description |
    | `fault-ended` | a fault was healed or expired | | | step ID |
    | `process` | the process of `node` changed | `running`, `paused`, `killed`, `left` | | |
    | `network` | `node` lost or regained its peers | `isolated`, `connected` | | |
    | `member` | `node` lists `member` with a new status | `alive`, `suspect`, `failed`, `left`, `none` | incarnation | accuser |
    | `suspicion` | `node` stopped suspecting `member` | `refuted`, `failed`, `left` | seconds left | |
    | `refutation` | `node` refuted a claim about itself | the claim | incarnation | accuser |
    | `health` | the health score of `node` changed | | score | |
    | `leader` | `node` became leader; None: there is none | | term | region |
    | `user-event` | `node` received a user event | | | its name |
    | `operation` | a client called the server `node` | `ok`, `failed`, `indeterminate` | latency in seconds | `read`, `write` |
    | `check` | a check ended | `passed`, `failed`, `unknown` | | what was measured |
    | `error` | `node` reported an error | | | message |
    | `log` | the application on `node` logged a line | level | | logger and message |
    """  # noqa: E501 - a table cannot be wrapped

    time: float
    kind: EventKind
    node: str | None
    member: str | None
    status: str | None
    value: float | None
    detail: str | None


def event_records(
    lines: Iterable[record.RecordLine],
    deliveries: Mapping[str, Mapping[str, list[float]]] | None = None,
) -> list[EventRecord]:
    """Return the events in a record's lines and `Facts.deliveries`, in chronological order."""
    names: dict[int, str] = {}
    events: list[EventRecord] = []
    for line in lines:
        if isinstance(line, record.NodeLine):
            names[line.number] = line.name
        else:
            events.extend(_events(line, names))
    # Round to milliseconds exactly as records do, so that no delivery precedes its step.
    events += [
        EventRecord(
            time=math.floor(time * 1e3 + 0.5) / 1e3,
            kind="user-event",
            node=node,
            member=None,
            status=None,
            value=None,
            detail=name,
        )
        for name, by_node in (deliveries or {}).items()
        for node, times in by_node.items()
        for time in times
    ]
    # Steps and operations are written when they end, with the time at which they started.
    return sorted(events, key=_order)


def _order(event: EventRecord) -> tuple[float, str]:
    """Put checks after simultaneous events, since a script may add them much later."""
    return event["time"], f"{event['status']} {event['detail']}" if event["kind"] == "check" else ""


def _events(line: record.RecordLine, names: Mapping[int, str]) -> Iterator[EventRecord]:
    def name(node: int | str | None) -> str | None:
        return names[node] if isinstance(node, int) else node

    def row(
        kind: EventKind,
        node: int | None = None,
        status: str | None = None,
        value: float | None = None,
        detail: str | None = None,
        member: int | None = None,
    ) -> EventRecord:
        return EventRecord(
            time=line.time,
            kind=kind,
            node=name(node),
            member=name(member),
            status=status,
            value=value,
            detail=detail,
        )

    match line:
        case record.SeesLine(_, observer, subject, seen, incarnation, accuser):
            yield row("member", observer, seen, incarnation, name(accuser), subject)
        case record.MeetsLine(_, int(observer), subjects):
            yield from (row("member", observer, "alive", member=one) for one in subjects)
        case record.SuspicionLine(_, observer, subject, _, seconds_left, outcome):
            yield row("suspicion", observer, outcome, seconds_left, member=subject)
        case record.RefutesLine(_, node, claim, accuser, incarnation):
            yield row("refutation", node, claim, incarnation, name(accuser))
        case record.HealthLine(_, node, score):
            yield row("health", node, value=score)
        case record.StepLine(_, _, word, text, nodes):
            yield from (row("step", one, word, detail=text) for one in nodes or (None,))
        case record.OverLine(_, step):
            yield row("fault-ended", detail=step)
        case record.LifeLine(_, node, life):
            yield row("process", node, life)
        case record.CutLine(_, node, is_cut):
            yield row("network", node, "isolated" if is_cut else "connected")
        case record.LeadsLine(_, leader, term, region):
            yield row("leader", leader, value=term, detail=region)
        case record.OperationLine(_, server, action, result, latency):
            yield row("operation", server, result, latency, action)
        case record.CheckLine():
            yield row("check", status=line.outcome, detail=line.measured)
        case record.AppLogLine(_, node, level, text):
            yield row("log", node, level, detail=text)
        case record.ErrorLine(_, source, text):
            yield row("error", source, detail=text)
        case _:
            pass  # Packets, traffic samples and the initial member lists are not events.

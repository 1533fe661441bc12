"""Draw the timeline and the suspicion matrix of the diagnosis report."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Final
from xml.etree.ElementTree import Element

from swimnomad.base.prose import natural_order, plural
from swimnomad.products.logs.messages import MessageKind
from swimnomad.products.logs.timestamps import rfc3339
from swimnomad.tools.diagnose.descriptions import message_of, period
from swimnomad.tools.diagnose.findings import Finding
from swimnomad.tools.diagnose.model import ACCUSATIONS, LogEvent, Logs
from swimnomad.tools.report.axes import Axis, Frame, Plot
from swimnomad.tools.report.markup import tag

NODES_MAX: Final = 40
"""Nodes in a chart; those at fault and those with the most symptoms are shown."""
_WIDTH, _LANE, _TOP, _NAME_CHARS = 1100, 34, 22, 30
_STEPS: Final = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 10800, 21600, 86400)
_FAILURES = (MessageKind.MARKED_FAILED, MessageKind.FAILED, MessageKind.GONE)
_CONFLICTS = (MessageKind.ADDRESS_CONFLICT, MessageKind.NAME_CONFLICT)
_REJECTIONS = (MessageKind.WRONG_KEY, MessageKind.WRONG_LABEL, MessageKind.UNEXPECTED_PING)
MARKS: Final = {
    "seen-suspect": ("suspected", (MessageKind.SUSPECT,)),
    "seen-failed": ("marked failed", _FAILURES),
    "is-paused": ("reached only over TCP", (MessageKind.TCP_ONLY,)),
    "is-running": ("joined", (MessageKind.JOINED,)),
    "seen-left": ("left or stopped", (MessageKind.LEFT, MessageKind.STOPPING)),
    "refutation": ("refuted a claim", (MessageKind.REFUTED,)),
    "is-cut": ("conflict or rejected packet", (*_CONFLICTS, *_REJECTIONS)),
}
"""The CSS class of each timeline mark, with its legend and its messages."""
_CLASSES: Final = {kind: name for name, (_, kinds) in MARKS.items() for kind in kinds}
_ROWS: Final = {"seen-suspect": 0, "is-paused": 0, "seen-failed": 1, "is-cut": 1, "refutation": 1}


def _lane_of(event: LogEvent) -> str:
    is_about_subject = event.subject and event.kind is not MessageKind.UNEXPECTED_PING
    return event.subject if is_about_subject else event.writer


def shown_nodes(logs: Logs, findings: Sequence[Finding]) -> list[str]:
    """Return the nodes to draw, in order."""
    symptoms = Counter(_lane_of(event) for event in logs.events if event.kind in _CLASSES)
    faulty = [node for finding in findings for node in finding.nodes]
    names = [*faulty, *(name for name, _ in symptoms.most_common())]
    names += [*(log.name for log in logs.logs), *logs.members]
    return sorted(list(dict.fromkeys(names))[:NODES_MAX], key=natural_order)


def _label(name: str) -> str:
    half = _NAME_CHARS // 2
    return name if len(name) <= _NAME_CHARS else f"{name[: half - 1]}…{name[-half:]}"


def timeline(logs: Logs, findings: Sequence[Finding], pool: str) -> Element:
    """Draw a lane for each node: logged messages as marks, inferred faults as dashed boxes."""
    nodes = shown_nodes(logs, findings)
    start, end = _window(logs, findings)
    left = 16 + 8 * max(len(_label(name)) for name in nodes)
    height = _TOP + _LANE * len(nodes)
    frame = Frame(_WIDTH, height, left, right=_WIDTH - 30, top=_TOP - 4, floor=height)
    plot = Plot(frame, _time_axis(start, end), Axis(0, 1, {}))
    x, parts = plot.x, list(plot.axes(has_columns=True, label_y=12)) if logs.timed else []
    by_lane = defaultdict(list)
    for event in logs.events:
        is_shown = event.kind in _CLASSES and event.pool == pool and not event.startup
        if is_shown and start <= event.time <= end:
            by_lane[_lane_of(event)].append(event)
    for row, name in enumerate(nodes):
        top = _TOP + row * _LANE
        label = tag("text", _label(name), tag("title", name), x=left - 8, y=top + 20, class_="name")
        parts.append(label)
        for log in logs.logs_of(name):
            title = f"log of {name}: {period(log.first, log.last)}"
            parts.append(_box("has-log", x(log.first), x(log.last), top + 26, 3, title))
        for finding in findings:
            if finding.nodes and name not in finding.nodes:
                continue
            for since, until in finding.fault.intervals[:200]:
                title = f"inferred: {finding.cause}, {period(since, until or end)}"
                parts.append(_box("inferred", x(since), x(until or end), top + 1, 30, title))
        parts += _marks(by_lane[name], x, top)
    picture = plot.picture(*parts, role="img", description="Timeline")
    picture.set("class", "lanes")
    return picture


def _window(logs: Logs, findings: Sequence[Finding]) -> tuple[float, float]:
    """Return the period to draw: the findings with a margin, or else all logs."""
    first, last = min(log.first for log in logs.logs), logs.end
    ends = (time for finding in findings for time in (finding.start, finding.end))
    times = [time for time in ends if time is not None]
    starts = [start for finding in findings for start, _ in finding.fault.intervals]
    if times:
        margin = max(60.0, (max(times) - min(times)) / 5)
        first, last = max(first, min(times) - margin), min(last, max(times) + margin)
    return min([first, *starts]) - 1, last + 1


def _time_axis(start: float, end: float) -> Axis:
    def show(time: float) -> str:
        stamp = rfc3339(time)
        return stamp[11:19] if end - start < 86400 else f"{stamp[5:10]} {stamp[11:16]}"

    wanted = (end - start) / 10
    step = next((step for step in _STEPS if step >= wanted), 86400 * (int(wanted / 86400) + 1))
    return Axis.between(start, end, step, show)


def _box(kind: str, left: float, right: float, top: float, height: float, title: str) -> Element:
    width = max(right - left, 3)
    return tag("rect", tag("title", title), x=left, y=top, width=width, height=height, class_=kind)


def _marks(events: Sequence[LogEvent], x: Callable[[float], float], top: int) -> Iterator[Element]:
    """Yield one mark for the messages of one kind that fall on the same few pixels."""
    groups = defaultdict(list)
    for event in events:
        groups[_CLASSES[event.kind], int(x(event.time) // 4)].append(event)
    for (kind, _), (first, *more) in groups.items():
        title = f"{first.file}:{first.line}: {message_of(first)}"
        title += f" (and {plural(len(more), 'similar line')})" if more else ""
        at = x(first.time)
        yield _box(kind, at - 2, at + 2, top + 3 + 7.5 * _ROWS.get(kind, 2), 7, title)


def matrix(logs: Logs, findings: Sequence[Finding], pool: str) -> Element | None:
    """Return a table of how often each node accused each other node, or None if none did."""
    logged: dict[tuple[str, str], Counter[MessageKind]] = defaultdict(Counter)
    reported: Counter[tuple[str, str]] = Counter()
    for event in (event for event in logs.events if event.pool == pool and not event.startup):
        if event.kind in ACCUSATIONS:
            logged[event.writer, event.subject][event.kind] += 1
        elif event.kind is MessageKind.REFUTED and event.other not in ("", event.writer):
            reported[event.other, event.writer] += 1
    if not logged and not reported:
        return None
    nodes = shown_nodes(logs, findings)
    faulty = {node for finding in findings for node in finding.nodes}
    writers = {log.name for log in logs.logs}

    def heading(name: str, scope: str) -> Element:
        note = " (no log)" if scope == "row" and name not in writers else ""
        text = tag("span", _label(name) + note, class_="bad" if name in faulty else None)
        return tag("th", text, scope=scope, title=name)

    def row(accuser: str) -> Element:
        pairs = ((accuser, target) for target in nodes)
        cells = (_cell(*pair, logged.get(pair), reported[pair]) for pair in pairs)
        return tag("tr", heading(accuser, "row"), *cells)

    head = tag("tr", tag("td"), *(heading(name, "col") for name in nodes))
    return tag("table", tag("thead", head), tag("tbody", *map(row, nodes)), class_="matrix")


def _cell(accuser: str, target: str, counts: Counter[MessageKind] | None, refuted: int) -> Element:
    if not counts:
        if not refuted:
            return tag("td", class_="seen-self" if accuser == target else None)
        title = f"inferred from {plural(refuted, 'refutation')} by {target} that name {accuser}"
        return tag("td", str(refuted), class_="inferred", title=title)
    failed, tcp_only, expired = (counts[kind] for kind in ACCUSATIONS)
    kind = "seen-failed" if expired else "seen-suspect" if failed else "is-paused"
    title = (
        f"{accuser} about {target}: {plural(failed, 'failed probe')}, "
        f"{tcp_only} answered only over TCP, {plural(expired, 'expired suspicion')}"
    )
    return tag("td", str(failed + tcp_only or expired), class_=kind, title=title)

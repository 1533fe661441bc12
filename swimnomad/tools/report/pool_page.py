"""The report of a run on the model, which charts the whole pool instead of each node."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from xml.etree.ElementTree import Element

import msgspec

from swimnomad.base.prose import plural
from swimnomad.scenario.results.check_text import CHECK_STATUS
from swimnomad.scenario.results.result import Result, result_of
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.report.axes import Axis
from swimnomad.tools.report.epidemic import spread_charts
from swimnomad.tools.report.figures import DrawnLane, drawn_lanes, shown_figures
from swimnomad.tools.report.line_chart import lane_chart, line_chart
from swimnomad.tools.report.markup import document, table, tag, with_code
from swimnomad.tools.report.record import CheckLine, PoolLine, RunRecord, StepLine

ROWS_MAX = 50
"""Maximum number of steps or periods in a table."""
VALUE_MAX = 1e15
"""Limit on the values of a chart, since a record may come from anywhere."""
_LOOKS = {"passed": "good", "failed": "bad", "unknown": "unknown"}
_QUEUE_COLOURS = {"broadcasts": 2, "intents": 0, "events": 4, "updates": 1}
_STATUS_COLOURS = {"alive": 2, "leaving": 1, "failed": 3, "left": 5}
_COUNT = "{:,.0f}".format
_Values = Mapping[str, tuple[int, Sequence[float]]]
"""The colour of each line, and its value in each sample."""


def pool_page(record: RunRecord, style: str) -> str:
    """Return the HTML report for a run on the model."""
    header, fields = record.header, (record.ending and record.ending.result) or {}
    result = None
    with suppress(msgspec.ValidationError):
        result = result_of(fields)
    title = header.scenario or "Unnamed run"
    about = f"{plural(header.nodes, 'node')} on the model, seed {header.seed}"
    figures = (tag("div", tag("dt", name), tag("dd", text)) for name, text in shown_figures(fields))
    return document(
        title,
        style,
        tag(
            "section",
            tag("h1", title),
            tag("p", f"{header.description} {about}.".strip(), class_="faint"),
            _summary(result) if result else tag("p", "The run has no result.", class_="bad"),
        ),
        _section("Charts", tag("div", *_charts(record), *spread_charts(fields), class_="charts")),
        _section("Outages and unhealthy periods", *_periods(record, drawn_lanes(fields))),
        _section("Failures", *_failures(record)),
        _section("Figures", tag("dl", *figures)),
        _section("Queues", _queues(result) if result else None),
        _section("Checks", _checks(record)),
        _section("Steps", *_steps(record)),
    )


def _section(title: str, *parts: Element | None) -> Element | None:
    if all(part is None or not len(part) for part in parts):
        return None
    return tag("section", tag("h2", title), *parts, id=title.split()[0].lower())


def _summary(result: Result) -> Element:
    facts = (
        (tag("dt", label), tag("dd", *with_code(text)))
        for label, text in (result.facts or {}).items()
    )
    verdict = tag("b", result.outcome.capitalize())
    return tag(
        "div",
        tag("p", *with_code(result.headline), class_="headline"),
        tag("dl", *(element for pair in facts for element in pair)),
        tag("p", *with_code(" ".join(result.notes)), class_="faint"),
        tag("p", verdict, class_=_LOOKS[result.outcome]) if result.checks else None,
        class_="result-summary",
        id="summary",
    )


def _samples(record: RunRecord) -> list[PoolLine]:
    """Return the samples of the pool, or none if they span no time."""
    samples = [line for line in record.lines if isinstance(line, PoolLine)]
    return samples if any(_bounded(sample.time) for sample in samples) else []


def _chart(
    record: RunRecord, caption: str, lines: _Values, least: float, show: Callable[[float], str]
) -> Element:
    """Draw values against the times of the samples, on an axis that reaches at least `least`."""
    times = [_bounded(sample.time) for sample in _samples(record)]
    across = Axis.up_to(max(times), 6, show_seconds)
    steps = [line.time for line in record.lines if isinstance(line, StepLine)]
    marks = [time for time in steps if 0 <= time <= across.high]
    bounded = {label: list(map(_bounded, values)) for label, (_, values) in lines.items()}
    most = max([least, *map(max, bounded.values())])
    points = {
        label: (colour, list(zip(times, bounded[label], strict=True)))
        for label, (colour, _) in lines.items()
    }
    return line_chart(caption, points, across, Axis.up_to(most, 4, show), marks)


def _charts(record: RunRecord) -> Iterator[Element]:
    if not (samples := _samples(record)):
        return
    chart = partial(_chart, record)
    depths = _lines([sample.depths for sample in samples], _QUEUE_COLOURS)
    yield chart("Messages in the deepest queue of any node", depths, 4, _COUNT)
    statuses = _lines([sample.statuses for sample in samples], _STATUS_COLOURS)
    yield chart("Members by status, in the list of an average node", statuses, 4, _COUNT)
    stale = {"": (3, [100 * sample.stale for sample in samples])}
    yield chart("Stale entries in the member lists", stale, 0.0004, "{:g}%".format)
    sent = {"": (0, [sample.bytes / 1000 for sample in samples])}
    yield chart("Traffic that each node sends", sent, 0.1, "{:,g} kB/s".format)


def _periods(record: RunRecord, lanes: Sequence[DrawnLane]) -> Iterator[Element]:
    """Yield the lanes of the features, as a chart and as a table."""
    if not (lanes and record.ending):
        return
    across = Axis.up_to(_bounded(record.ending.end), 6, show_seconds)
    yield lane_chart(lanes, across, record.ending.end)
    periods = [(period, lane.label) for lane in lanes for period in lane.periods]
    periods.sort(key=lambda pair: pair[0].start)
    rows = [(show_seconds(one.start), one.length, label, one.text) for one, label in periods]
    yield table(("Start", "Duration", "Lane", "Problem"), rows[:ROWS_MAX])
    if rows[ROWS_MAX:]:
        yield tag("p", f"The record has {len(rows) - ROWS_MAX:,} more.", class_="faint")


def _failures(record: RunRecord) -> Iterator[Element]:
    """Yield when members were listed as failed, and by how many peers.

    The list of an average node hides a member that only a few of its peers list as failed.
    """
    samples = _samples(record)
    listing = [sample for sample in samples if sample.failed_members]
    if not listing:
        return
    peak = max(listing, key=lambda sample: sample.failed_members or 0)
    moments = {
        "First seen": listing[0],
        "Most members": peak,
        "Most peers": max(listing, key=lambda sample: sample.most_peers or 0),
        "End of the run" if listing[-1] is samples[-1] else "Last seen": listing[-1],
    }
    rows = [
        (label, show_seconds(_bounded(one.time)), f"{one.failed_members:,}", _peers_text(one))
        for label, one in sorted(moments.items(), key=lambda moment: moment[1].time)
    ]
    yield table(("Sample", "Time", "Members listed as failed", "Peers that list each"), rows)
    members = {"": (3, [sample.failed_members or 0 for sample in samples])}
    peers = {
        "fewest": (1, [sample.fewest_peers or 0 for sample in samples]),
        "most": (3, [sample.most_peers or 0 for sample in samples]),
    }
    yield tag(
        "div",
        _chart(record, "Members that at least one peer lists as failed", members, 4, _COUNT),
        _chart(record, "Peers that list one such member as failed", peers, 4, _COUNT),
        class_="charts",
    )
    note = "A member that is marked failed and corrected between two samples does not appear here."
    yield tag("p", note, class_="faint")


def _peers_text(sample: PoolLine) -> str:
    """Return how many peers list each failed member, such as `1 to 7 of 1,800 running nodes`."""
    counts = dict.fromkeys(f"{count or 0:,}" for count in (sample.fewest_peers, sample.most_peers))
    return f"{' to '.join(counts)} of {plural(sample.running or 0, 'running node')}"


def _lines(samples: Sequence[Mapping[str, float]], colours: Mapping[str, int]) -> _Values:
    """Return the lines whose values are not all 0."""
    lines = {name: [sample.get(name, 0) for sample in samples] for name in colours}
    return {name: (colours[name], values) for name, values in lines.items() if any(values)}


def _bounded(value: float) -> float:
    return min(value, VALUE_MAX) if value > 1 / VALUE_MAX else 0.0


def _queues(result: Result) -> Element | None:
    rows = [
        (
            name,
            f"{queue.peak:,}",
            "not drained" if queue.drained_s is None else show_seconds(queue.drained_s),
            f"{queue.dropped or 0:,}",
        )
        for name, queue in msgspec.structs.asdict(result.queues).items()
        if queue.peak
    ]
    return (
        table(("Queue", "Peak", "Drained after the last step", "Dropped"), rows) if rows else None
    )


def _checks(record: RunRecord) -> Element | None:
    rows = [
        (
            tag("b", CHECK_STATUS[line.outcome], class_=_LOOKS[line.outcome]),
            line.name,
            show_seconds(line.time),
            tag(
                "span",
                *with_code(line.measured),
                *with_code("" if line.passed else f"; expected: {line.expected}"),
            ),
        )
        for line in record.lines
        if isinstance(line, CheckLine)
    ]
    return table(("Result", "Check", "Time", "Measured"), rows) if rows else None


def _steps(record: RunRecord) -> Iterator[Element]:
    steps = sorted(
        (line for line in record.lines if isinstance(line, StepLine)), key=lambda line: line.time
    )
    if steps:
        yield table(
            ("Time", "Step"), [(show_seconds(one.time), one.text) for one in steps[:ROWS_MAX]]
        )
        more = f" The record has {len(steps) - ROWS_MAX:,} more." if steps[ROWS_MAX:] else ""
        yield tag("p", f"The marks below the charts are the starts of steps.{more}", class_="faint")

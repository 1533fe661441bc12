"""Render the answer of `tune` as a self-contained HTML report that needs no JavaScript."""

import math
from collections.abc import Iterator
from xml.etree.ElementTree import Element

from swimnomad.scenario.results.measures import Quantity
from swimnomad.tools.report.markup import document, tag, with_code
from swimnomad.tools.report.markup import table as html_table
from swimnomad.tools.sweep.tradeoff import Point, scatter_chart, sweep_style
from swimnomad.tools.tune.advice import Advice, row_name
from swimnomad.tools.tune.conclusion import changes_text, time_text
from swimnomad.tools.tune.limits import rounded
from swimnomad.tools.tune.showing import table
from swimnomad.tools.tune.targets import PERIODS

_STYLE = """
.tradeoff circle.current { fill: var(--bad); stroke: var(--bad); r: 7px; }
.tradeoff circle.recommended { fill: var(--good); stroke: var(--good); r: 7px; }
"""


def advice_page(advice: Advice) -> str:
    """Return the report."""
    targets = advice.targets
    title = f"Settings for {targets.definition.title}"
    first, *others = advice.conclusion or (None,)
    headings, *rows = table(advice)
    return document(
        title,
        sweep_style() + _STYLE,
        tag("h1", title),
        tag("p", *with_code(first or ""), class_="conclusion"),
        tag("ul", *(tag("li", *with_code(one)) for one in others), class_="conclusion"),
        tag("pre", advice.configuration) if advice.configuration else None,
        _chart(advice),
        html_table(headings, rows),
        tag("h2", "Assumptions and limits"),
        tag("ul", *(tag("li", *with_code(one)) for one in advice.notes[len(advice.conclusion) :])),
    )


def _chart(advice: Advice) -> Element | None:
    what = "false positives per day"
    if advice.targets.scenario is not None:
        what = "flaps and elections per run" if advice.targets.has_servers else "flaps per run"
    if not (points := list(_points(advice, what))):
        return None
    caption = (
        "Each point is one candidate; point at it for its settings. Lower left is better."
        " Unlabelled points have only a few runs, which can miss a rare flap."
    )
    across = "typical detection time", Quantity.SECONDS
    return scatter_chart(points, across, (what, Quantity.COUNT), caption)


def _points(advice: Advice, what: str) -> Iterator[Point]:
    targets = advice.targets
    for one in advice.candidates:
        figures = one.figures
        rate = figures.false_positives * PERIODS["day"]
        if figures.flaps is not None:
            rate = figures.flaps + (figures.leader_changes or 0.0) + (figures.clients_down or 0.0)
        is_measured = figures.trials or not one.is_rough
        if is_measured and math.isfinite(rate + figures.typical_detection):
            label = "" if one.name == "candidate" else row_name(one, targets)
            kind = {targets.baseline: "current", "recommended": "recommended"}.get(label, "")
            title = (
                f"{changes_text(targets, one.timings)}: {time_text(figures.typical_detection)},"
                f" {rounded(rate)} {what} in {figures.trials} runs"
            )
            yield Point(figures.typical_detection, rate, label, title, kind=kind)

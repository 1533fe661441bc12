"""Render `index.html` for `sweep --limit --report`, as a single file without JavaScript."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple
from xml.etree.ElementTree import Element

from swimnomad.tools.batch.check_measures import measures_of_check
from swimnomad.tools.batch.measures import NEVER, TRAFFIC
from swimnomad.tools.report.markup import document, table, tag, with_code
from swimnomad.tools.sweep.charts import BARS_LEGEND, Picture, curves
from swimnomad.tools.sweep.limit.results import Limit, LimitTable
from swimnomad.tools.sweep.limit.runs import LimitSweep
from swimnomad.tools.sweep.limit.text import LEGEND, limit_rows
from swimnomad.tools.sweep.outcomes import Combination
from swimnomad.tools.sweep.settings import Setting
from swimnomad.tools.sweep.tradeoff import sweep_style


class LinkedRun(NamedTuple):
    """A run that the page links to. `limit` is the index of its search."""

    limit: int
    value: str
    seed: int
    outcome: str


def linked_runs(limits: LimitTable, sweep: LimitSweep) -> Iterator[LinkedRun]:
    """Yield the run that each conclusion quotes, and a run that passed at the limit."""
    for number, (limit, question) in enumerate(zip(limits.limits, sweep.questions, strict=True)):
        if check := limit.check:
            yield LinkedRun(
                number, check.value, check.seed, "unknown" if check.unknown else "failed"
            )
        if limit.passing is not None:
            results = question.results[question.values.index(limit.passing)]
            seed = min(seed for seed, result in results.items() if result.passed)
            yield LinkedRun(number, limit.passing, seed, "passed")


def limit_page(
    limits: LimitTable,
    combinations: Sequence[Combination],
    headings: Mapping[str, str],
    command: str,
    description: str,
    pages: Mapping[LinkedRun, str],
) -> str:
    """Render the report.

    Args:
        limits: The results.
        combinations: The measures at each value that was run.
        headings: Display name of each setting and of the searched key, by key.
        command: The command line that repeats the search.
        description: The scenario's description.
        pages: The URL of the report of each of the `linked_runs` that has one.
    """
    answer, *details = limits.conclusion
    if len(limits.limits) > 1:  # No combination's answer is more important than another's.
        answer = f"The limit of `{limits.key}` for {len(limits.limits)} combinations of settings."
        details = list(limits.conclusion)
    rows = limit_rows(limits, headings)
    runs = sum(combination.runs for combination in combinations)
    sections: list[Element] = []
    for number, limit in enumerate(limits.limits):
        links = {run: page for run, page in pages.items() if run.limit == number}
        sections += (
            _section(limit, limits.key, combinations, headings, links) if limit.tried else ()
        )
    return document(
        f"{limits.scenario}: the limit of {headings[limits.key]} from {runs} runs",
        sweep_style(),
        tag("h1", limits.scenario),
        tag("p", description, class_="about") if description else None,
        tag("p", *with_code(answer), class_="conclusion"),
        tag("ul", *(tag("li", *with_code(detail)) for detail in details), class_="conclusion"),
        table(list(rows[0]), [list(row.values()) for row in rows]),
        tag("p", LEGEND, class_="quiet"),
        tag("p", "Repeat: ", tag("code", command)),
        *sections,
    )


def _section(
    limit: Limit,
    key: str,
    combinations: Sequence[Combination],
    headings: Mapping[str, str],
    pages: Mapping[LinkedRun, str],
) -> Iterator[Element]:
    """Yield the charts of the deciding check's figures, and the outcomes at each value."""
    choices = ", ".join(f"{headings[name]}={value}" for name, value in limit.settings.items())
    yield tag("h2", f"Runs with {choices}" if choices else "Runs")
    for run, page in pages.items():
        text = f"The run at {headings[key]}={run.value} with seed {run.seed}"
        verb = "is unknown" if run.outcome == "unknown" else run.outcome
        yield tag("p", tag("a", text, href=page), f" {verb}.")
    by_value: dict[tuple[str, ...], Combination] = {
        (one.settings[key],): one
        for one in combinations
        if limit.settings.items() <= one.settings.items()
    }
    along = Setting(key, tuple(tally.value for tally in limit.tried))
    deciding = measures_of_check(limit.check.name) if limit.check else ()
    first = combinations[0]
    names = [name for name in (*deciding, *first.figure_definitions) if name in first.measures]
    # A chart of a figure that is always 0 would show nothing but its intervals.
    charted = [
        name for name in names if any(0 < one.value(name) < NEVER for one in by_value.values())
    ]
    marked = limit.passing if limit.status == "limit" else None
    pictures = (
        Picture(name, [along], headings, by_value, {}, marked) for name in charted or [TRAFFIC]
    )
    charts = [
        tag(
            "section",
            tag("h3", first.measure(picture.name).title),
            tag("p", first.measure(picture.name).about, class_="quiet"),
            tag("div", curves(picture), class_="wide"),
        )
        for picture in pictures
    ]
    yield tag("div", *charts, class_="measures")
    yield tag("p", BARS_LEGEND, class_="quiet")
    rows = [
        [
            tally.value,
            f"{tally.passed} of {tally.runs}",
            str(tally.unknown),
            *(by_value[tally.value,].show(name) for name in names),
        ]
        for tally in limit.tried
    ]
    titles = [headings[key], "passed", "unknown", *(first.measure(name).title for name in names)]
    yield table(titles, rows)

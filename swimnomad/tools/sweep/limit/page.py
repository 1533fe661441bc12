"""Render `index.html` for `sweep --limit --report`, as a single file without JavaScript."""

from collections.abc import Iterator, Mapping, Sequence
from xml.etree.ElementTree import Element

from swimnomad.tools.batch.check_measures import measures_of_check
from swimnomad.tools.batch.measures import TRAFFIC
from swimnomad.tools.report.markup import document, table, tag, with_code
from swimnomad.tools.sweep.charts import Picture, curves
from swimnomad.tools.sweep.limit.results import Limit, LimitTable
from swimnomad.tools.sweep.limit.text import LEGEND, limit_rows
from swimnomad.tools.sweep.outcomes import Combination
from swimnomad.tools.sweep.settings import Setting
from swimnomad.tools.sweep.tradeoff import sweep_style


def limit_page(
    limits: LimitTable,
    combinations: Sequence[Combination],
    headings: Mapping[str, str],
    command: str,
    description: str,
) -> str:
    """Render the report.

    Args:
        limits: The results.
        combinations: The measures at each value that was run.
        headings: Display name of each setting and of the searched key, by key.
        command: The command line that repeats the search.
        description: The scenario's description.
    """
    answer, *details = limits.conclusion
    if len(limits.limits) > 1:  # No combination's answer is more important than another's.
        answer = f"The limit of `{limits.key}` for {len(limits.limits)} combinations of settings."
        details = list(limits.conclusion)
    rows = limit_rows(limits, headings)
    runs = sum(combination.runs for combination in combinations)
    sections = (
        element
        for limit in limits.limits
        if limit.tried
        for element in _section(limit, limits.key, combinations, headings)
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
    limit: Limit, key: str, combinations: Sequence[Combination], headings: Mapping[str, str]
) -> Iterator[Element]:
    """Yield the charts of the deciding check's figures, and the outcomes at each value."""
    choices = ", ".join(f"{headings[name]}={value}" for name, value in limit.settings.items())
    yield tag("h2", f"Runs with {choices}" if choices else "Runs")
    by_value: dict[tuple[str, ...], Combination] = {
        (one.settings[key],): one
        for one in combinations
        if limit.settings.items() <= one.settings.items()
    }
    along = Setting(key, tuple(tally.value for tally in limit.tried))
    deciding = measures_of_check(limit.check.name) if limit.check else ()
    first = combinations[0]
    names = [name for name in (*deciding, *first.figure_definitions) if name in first.measures]
    charts = [
        tag(
            "section",
            tag("h3", first.measure(name).title),
            tag("p", first.measure(name).about, class_="quiet"),
            tag("div", curves(Picture(name, [along], headings, by_value, {})), class_="wide"),
        )
        for name in names or [TRAFFIC]
    ]
    yield tag("div", *charts, class_="measures")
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

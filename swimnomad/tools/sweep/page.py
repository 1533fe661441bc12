"""Render `index.html` for `sweep --report`.

The page is a single file without JavaScript. It contains the conclusion, a trade-off chart, charts
for each measure that is not always zero, and a table that links to each combination's slowest run.
"""

from collections.abc import Iterator, Mapping, Sequence
from math import prod
from xml.etree.ElementTree import Element

from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.tools.batch.measures import NEVER
from swimnomad.tools.report.epidemic import P99_FIELDS, TITLES, curve_of, epidemic_chart
from swimnomad.tools.report.markup import document, tag, with_code
from swimnomad.tools.sweep.charts import BARS_LEGEND, MAPS_MAX, Picture, draw
from swimnomad.tools.sweep.outcomes import Combination, SweepTable
from swimnomad.tools.sweep.settings import Setting
from swimnomad.tools.sweep.tradeoff import sweep_style, tradeoff_chart

ROWS_MAX = 2_000
"""Maximum number of table rows; browsers are slow to lay out more."""


def sweep_page(
    table: SweepTable,
    headings: Mapping[str, str],
    pages: Mapping[int, str],
    command: str,
    description: str = "",
) -> str:
    """Render the report for a sweep with at least one combination.

    Args:
        table: The results.
        headings: Display name of each setting, by key.
        pages: URL of each combination's slowest run, by table index.
        command: The command line that reproduces the sweep.
        description: The scenario's description.
    """
    by_size = sorted(table.settings, key=lambda one: -len(one.values))  # the sort is stable
    varied = [one for one in by_size if len(one.values) > 1]
    keys = [setting.key for setting in varied]
    places = [tuple(one.settings[key] for key in keys) for one in table.combinations]
    by_values = dict(zip(places, table.combinations, strict=True))
    addresses = {places[number]: address for number, address in pages.items()}
    measures = [
        tag(
            "section",
            tag("h2", table.measure(name).title),
            tag("p", f"{table.measure(name).about}", class_="quiet"),
            *(
                tag("div", one, class_="wide")
                for one in draw(Picture(name, varied, headings, by_values, addresses))
            ),
            id=name,
        )
        for name in table.shown
        if varied and table.is_nonzero(name)
    ]
    has_curves = any(section.find(".//figure") is not None for section in measures)
    answer, *details = table.conclusion
    first, last = table.seeds
    count = len(table.combinations)
    return document(
        f"{table.scenario}: {count} combinations",
        sweep_style(),
        tag("h1", table.scenario),
        tag("p", description, class_="about") if description else None,
        tag("p", *with_code(answer), class_="conclusion"),
        tag("ul", *(tag("li", *with_code(detail)) for detail in details), class_="conclusion"),
        *_epidemics(table, {key: headings[key] for key in keys}),
        tradeoff_chart(table, headings, pages),
        tag(
            "dl",
            _pair("Combinations", f"{count:,}"),
            _pair(
                "Simulator",
                "large-cluster model" if capabilities(table.backend).is_approximate else "exact",
            ),
            _pair("Seeds", f"{first} to {last}"),
            _pair("Runs", f"{sum(one.runs for one in table.combinations):,}"),
        ),
        tag("p", "Repeat: ", tag("code", command)),
        _left_out(varied),
        tag("div", *measures, class_="measures"),
        tag("p", BARS_LEGEND, class_="quiet") if has_curves else None,
        tag("h2", "All combinations"),
        _table(table, headings, pages),
        tag("p", table.legend, class_="quiet"),
    )


def _epidemics(table: SweepTable, varied: Mapping[str, str]) -> Iterator[Element]:
    for field in TITLES:
        curves = {}
        for combination in table.combinations:
            if field in combination.spreads:
                values = (f"{name}={combination.settings[key]}" for key, name in varied.items())
                p99 = combination.measures.get(P99_FIELDS.get(field, ""))
                time = p99.value if p99 and p99.value < NEVER else None
                curves[" ".join(values)] = curve_of(combination.spreads[field], time)
        if curves:
            yield epidemic_chart(field, curves)


def _pair(name: str, value: str) -> Element:
    return tag("div", tag("dt", name), tag("dd", value))


def _left_out(varied: Sequence[Setting]) -> Element | None:
    maps = prod(len(one.values) for one in varied[2:])
    if maps <= MAPS_MAX:
        return None
    text = f"Showing {MAPS_MAX} of {maps:,} heat maps per measure; see the table for the rest."
    return tag("p", text, class_="quiet")


def _table(table: SweepTable, headings: Mapping[str, str], pages: Mapping[int, str]) -> Element:
    names = table.shown
    titles = [*(headings[one.key] for one in table.settings), "rank", "passed"]
    titles += [*(table.measure(name).title for name in names), "slowest run"]
    rows = [
        tag(
            "tr",
            *(
                tag("td", cell, data_name=title)
                for title, cell in zip(titles, _cells(one, names, pages.get(number)), strict=True)
            ),
        )
        for number, one in enumerate(table.combinations[:ROWS_MAX])
    ]
    rest = len(table.combinations) - len(rows)
    head = tag("tr", *(tag("th", title, scope="col") for title in titles))
    return tag(
        "div",
        tag("table", tag("thead", head), tag("tbody", *rows), class_="all"),
        tag("p", f"{rest:,} more not shown; use --csv to export all") if rest else None,
        class_="wide",
    )


def _cells(one: Combination, names: Sequence[str], page: str | None) -> list[Element | str]:
    cells: list[Element | str] = [*one.settings.values(), str(one.rank)]
    has_failed = one.runs_passed + one.runs_unknown < one.runs
    look = "failed" if has_failed else "unknown" if one.runs_unknown else None
    cells.append(tag("span", f"{one.runs_passed} of {one.runs}", class_=look))
    for name in names:
        value, *below = one.cell(name)
        cells.append(tag("div", value, *(tag("small", line) for line in below)))
    seed = f"seed {one.slowest_seed}"
    cells.append(tag("a", seed, href=page) if page else seed)
    return cells

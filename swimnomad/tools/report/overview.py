"""Render the summary page, `index.html`, for `run --seeds … --report`.

The page is built from results alone and needs no JavaScript. It shows a square for each run,
histograms of durations, the checks, and links to the reports of notable runs.
"""

from collections import Counter
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote
from xml.etree.ElementTree import Element

from swimnomad.base.prose import plural
from swimnomad.scenario.expect.flap_text import flap_rows
from swimnomad.scenario.facts.events import Outcome
from swimnomad.scenario.results.check_text import RUN_STATUS
from swimnomad.scenario.results.measures import Figure, Quantity
from swimnomad.scenario.results.result import Result, declared_figures
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.tools.batch.measures import show_figure
from swimnomad.tools.batch.runs_summary import show_interval, summarize_runs
from swimnomad.tools.batch.sample import first_unpassed
from swimnomad.tools.batch.statistics import Estimate, wilson_interval
from swimnomad.tools.report.distributions import distributions_of, histogram
from swimnomad.tools.report.markup import document, table, tag, with_code
from swimnomad.tools.report.page import page_style

SQUARES_MAX = 2000
"""Maximum number of squares; beyond this, each square represents several runs."""
NUMBERED_MAX = 200
"""Maximum number of squares that can be labelled with their seed."""
FLAP_ROWS_MAX = 10
DETAIL_MAX = 600
"""Maximum length of one run's failure description, in characters."""
LEGEND = (
    "Ranges in parentheses are 95% confidence intervals (Wilson score for the pass rate, order"
    " statistics for percentiles)."
)


@dataclass(frozen=True)
class RunSet:
    """The runs of one scenario.

    Attributes:
        name: The scenario's name.
        description: The scenario's description.
        backend: The backend that ran it.
        total: Number of runs requested; there are fewer results after Ctrl-C.
        results: The results, ordered by seed.
        reasons: Why each notable seed was selected, worst first.
        pages: Seeds of the runs that have an HTML report.
        address_of: Returns the URL of a run's HTML or text report.
        repeat: Returns the command that reproduces a run.
        is_rollout: Whether the scenario has a rollout.
    """

    name: str
    description: str
    backend: str
    total: int
    results: Sequence[Result]
    reasons: Mapping[int, Sequence[str]]
    pages: Container[int]
    address_of: Callable[[int], str]
    repeat: Callable[[int], str]
    is_rollout: bool = False

    @property
    def outcomes(self) -> Counter[Outcome]:
        """The number of runs with each outcome."""
        return Counter(result.outcome for result in self.results)


def overview_page(runs: RunSet) -> str:
    """Render the summary of one scenario across seeds. There must be at least one result."""
    charts = [
        tag(
            "figure",
            tag("figcaption", one.title),
            histogram(one, runs.pages, runs.address_of),
            _percentiles(one.percentiles),
        )
        for one in distributions_of(runs.results)
    ]
    return document(
        f"{runs.name}: {len(runs.results)} runs",
        overview_style(),
        tag("h1", runs.name),
        tag("p", runs.description, class_="about"),
        tag(
            "p",
            *with_code(" ".join(summarize_runs(runs.results, is_rollout=runs.is_rollout))),
            id="summary",
        ),
        _figures(runs),
        tag("h2", "All runs"),
        _key(),
        _squares(runs),
        *_flaps(runs.results),
        tag("h2", "Distributions") if charts else None,
        tag("div", *charts, class_="charts") if charts else None,
        tag("h2", "Notable runs") if runs.reasons else None,
        _worst(runs) if runs.reasons else None,
        tag("h2", "Checks"),
        _checks(runs.results),
        tag("p", LEGEND, class_="quiet"),
    )


def scenarios_page(sets: Sequence[RunSet], addresses: Sequence[str]) -> str:
    """Render an index of several scenarios, with a link to each one's report."""
    rows = []
    for runs, address in zip(sets, addresses, strict=True):
        unpassed = first_unpassed(runs.results)
        rows.append(
            (
                tag("a", runs.name, href=address),
                _outcome_of(runs),
                _errors([result.flaps for result in runs.results]),
                _errors([result.false_positives for result in runs.results]),
                _longest(result.detection.max_s for result in runs.results),
                _nearest(runs.results),
                tag("span", *with_code(_what_decided(unpassed))) if unpassed else runs.description,
            )
        )
    headline = f"{len(sets)} scenarios"
    for outcome in ("failed", "unknown"):
        if count := sum(runs.outcomes[outcome] > 0 for runs in sets):
            headline += f", {count} with {outcome} runs"
    figures = ("Flaps", "False positives", "Slowest detection", "Closest call")
    headings = ("Scenario", "Outcome", *figures, "")
    return document(
        f"{len(sets)} scenarios", overview_style(), tag("h1", headline), table(headings, rows)
    )


def _outcome_of(runs: RunSet) -> Element:
    """Return the outcome of a scenario's runs. A batch that was interrupted has not passed."""
    outcomes, count = runs.outcomes, len(runs.results)
    worst = _worst_outcome(outcomes)
    text = RUN_STATUS[worst] if count else "not finished"
    if runs.total > 1:
        text = f"{outcomes['passed']} of {count} passed{_unknown_suffix(outcomes)}"
    return tag("span", text, class_="failed" if count < runs.total else worst)


def _worst_outcome(outcomes: Counter[Outcome]) -> Outcome:
    return "failed" if outcomes["failed"] else "unknown" if outcomes["unknown"] else "passed"


def _unknown_suffix(outcomes: Counter[Outcome]) -> str:
    return f", {outcomes['unknown']} unknown" if outcomes["unknown"] else ""


def overview_style() -> str:
    """Return the CSS for the summary page, including the shared styles."""
    return page_style() + Path(__file__).with_name("overview.css").read_text(encoding="utf-8")


def _figures(runs: RunSet) -> Element:
    outcomes = runs.outcomes
    passed, count = outcomes["passed"], len(runs.results)
    low, high = wilson_interval(passed, count)
    rate = f"{passed} of {count} ({passed / count:.1%}; {low:.1%} to {high:.1%})"
    pairs = [
        ("Passed", tag("dd", rate + _unknown_suffix(outcomes), class_=_worst_outcome(outcomes)))
    ]
    if count < runs.total:
        pairs.append(("Interrupted", tag("dd", f"after {count} of {runs.total} runs")))
    for field, figure in declared_figures().items():
        known = [run for run in runs.results if getattr(run, field) is not None]
        if any(getattr(run, field) >= figure.shown_from for run in known):
            pairs.append((figure.title, tag("dd", _figure(field, figure, known))))
    pairs.append(("Backend", tag("dd", runs.backend)))
    return tag("dl", *(tag("div", tag("dt", name), value) for name, value in pairs))


def _figure(field: str, figure: Figure, results: Sequence[Result]) -> Element | str:
    """Return the total of a count, or the highest value of any other figure."""
    values = [getattr(result, field) for result in results]
    if figure.quantity is not Quantity.COUNT:
        is_bound = any(getattr(result, figure.lower_bound, False) for result in results)
        worst = show_figure(max(values), figure.quantity, is_lower_bound=is_bound)
        return f"{worst} in the worst run" if len(results) > 1 else worst
    if field == "close_calls" and any(values):
        hit = plural(sum(map(bool, values)), "run")
        return f"{sum(values)} in {hit}, smallest margin {_nearest(results)}"
    return _errors(values) if field in ("flaps", "false_positives") else _total(values)


def _errors(counts: Sequence[int]) -> Element:
    """Return a total in red, for what no scenario intends. A killed node is meant to fail."""
    return tag("span", _total(counts), class_="failed" if any(counts) else None)


def _total(counts: Sequence[int]) -> str:
    """Return the total of a count across runs, and the number of affected runs."""
    total = sum(counts)
    if not total:
        return "none"
    runs = "" if len(counts) == 1 else f" in {plural(sum(map(bool, counts)), 'run')}"
    return f"{total}{runs}"


def _flaps(results: Sequence[Result]) -> Iterator[Element]:
    """Yield the section that lists the nodes with the most flaps, if any node flapped."""
    rows = flap_rows(
        [flap for result in results for flap in result.flap_episodes if not flap.across_partition]
    )
    if not rows:
        return
    shown = [(node, str(count), *rest) for node, count, *rest in rows[:FLAP_ROWS_MAX]]
    yield tag("h2", "Flaps in all runs")
    yield table(("Node", "Flaps", "Longest", "Most common cause"), shown)
    if len(rows) > len(shown):
        yield tag("p", f"{plural(len(rows) - len(shown), 'more node')} flapped.", class_="quiet")


def _nearest(results: Sequence[Result]) -> str:
    left = [result.closest_call.left_s for result in results if result.closest_call is not None]
    return show_seconds(min(left)) if left else "–"


def _longest(found: Iterator[float | None]) -> str:
    times = [time for time in found if time is not None]
    return show_seconds(max(times)) if times else "–"


def _key() -> Element:
    flapped = "passed with flaps or false positives"
    words = (("passed", "passed"), ("failed", "failed"), ("unknown", "unknown"), ("false", flapped))
    parts: list[Element | str] = []
    for kind, text in words:
        parts += [tag("i", class_=kind), f"{text} "]
    return tag(
        "p",
        *parts,
        tag("span", "Outlined runs link to an HTML report; the rest link to a text summary."),
        class_="key",
    )


def _squares(runs: RunSet) -> Element:
    """Draw a square for each run, or for each group of consecutive runs."""
    size = -(-len(runs.results) // SQUARES_MAX)
    groups = [runs.results[at : at + size] for at in range(0, len(runs.results), size)]
    is_numbered = len(groups) <= NUMBERED_MAX
    squares = [_square(runs, group, is_numbered=is_numbered) for group in groups]
    return tag("div", *squares, class_="squares numbered" if is_numbered else "squares")


def _square(runs: RunSet, group: Sequence[Result], *, is_numbered: bool) -> Element:
    shown = first_unpassed(group) or max(group, key=lambda one: (one.flaps, one.false_positives))
    kind: str = shown.outcome
    if not shown.passed:
        outcome = f"{RUN_STATUS[shown.outcome]}: {_what_decided(shown).replace('`', '')}"
    elif shown.flaps or shown.false_positives:
        counts = plural(shown.flaps, "flap"), plural(shown.false_positives, "false positive")
        kind, outcome = "false", f"passed with {' and '.join(counts)}"
    else:
        outcome = "passed"
    title = f"seed {shown.seed}: {outcome}"
    if len(group) > 1:
        outcomes = Counter(result.outcome for result in group)
        failed = f"{outcomes['failed']} of seeds {group[0].seed} to {group[-1].seed} failed"
        title = f"{failed}{_unknown_suffix(outcomes)}; {title}"
    has_page = shown.seed in runs.pages
    return tag(
        "a",
        str(shown.seed) if is_numbered else None,
        class_=f"{kind} paged" if has_page else kind,
        href=runs.address_of(shown.seed),
        title=title,
        tabindex=None if has_page else "-1",  # thousands of tab stops would block keyboard users
    )


def _worst(runs: RunSet) -> Element:
    by_seed = {result.seed: result for result in runs.results}
    rows = []
    for seed, reasons in runs.reasons.items():
        result = by_seed[seed]
        what = [] if result.passed else [tag("div", *with_code(_what_decided(result)))]
        rows.append(
            (
                tag("a", f"seed {seed}", href=runs.address_of(seed)),
                tag("span", ", ".join(reasons), class_=None if result.passed else result.outcome),
                str(result.flaps),
                _longest(iter((result.detection.max_s,))),
                "–" if result.convergence_s is None else show_seconds(result.convergence_s),
                _nearest((result,)),
                tag("div", *what, tag("code", runs.repeat(seed))),
            )
        )
    figures = ("Flaps", "Detection", "Convergence", "Closest call")
    return table(("Run", "Reason", *figures, "Checks and command to reproduce"), rows)


def _what_decided(result: Result) -> str:
    found = "; ".join(
        f"{check.name}: expected {check.expected}, measured {check.measured}"
        for check in result.deciding_checks
    )
    return found if len(found) <= DETAIL_MAX else f"{found[: DETAIL_MAX - 1]}…"


def _checks(results: Sequence[Result]) -> Element:
    """Return a table of the checks and how often each passed.

    Checks are matched by name and text, not position, because the list includes failed steps.
    """
    checks: dict[tuple[str, str], Counter[Outcome]] = {}
    for result in results:
        for check in result.checks:
            checks.setdefault((check.name, check.expected), Counter())[check.outcome] += 1
    rows = []
    for (name, expected), outcomes in checks.items():
        text = f"{outcomes['passed']} of {outcomes.total()}{_unknown_suffix(outcomes)}"
        rows.append((name, expected, tag("span", text, class_=_worst_outcome(outcomes))))
    return table(("Check", "Expected", "Passed"), rows)


def _percentiles(found: Mapping[str, Estimate]) -> Element:
    parts = (tag("span", tag("b", name), f" {show_interval(one)}") for name, one in found.items())
    return tag("p", *parts, class_="percentiles")


def run_address(directory: str, path: str) -> str:
    """Return the relative URL of a file in a sibling directory, escaping the directory name."""
    return f"{quote(directory)}/{path}"

"""States the results of `sweep --limit` in sentences and as a table."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby

from swimnomad.base.prose import listed, plural
from swimnomad.scenario.results.measures import Quantity
from swimnomad.tools.batch.measures import show_number
from swimnomad.tools.batch.statistics import CONFIDENCE
from swimnomad.tools.sweep.limit.results import DecidingCheck, Limit, LimitTable, Tally, limit_of
from swimnomad.tools.sweep.limit.runs import LimitSweep
from swimnomad.tools.sweep.limit.search import TARGET_RATE

LEGEND = (
    f"With {CONFIDENCE:.0%} confidence, at least the proved fraction of the runs pass at the limit."
    " The margin is the limit divided by the file's value. Bytes and CPU are per node, in the"
    " median run at the limit, or at the high end if the whole range passes. CPU is an estimate,"
    " and – where there is none."
)
_SHORTAGES = {
    "time": ("The time limit was reached", "Repeat the command to continue, or raise --time."),
    "seeds": ("The seeds ran out", "Add seeds with --seeds."),
}
"""The cause and the remedy for each value of `Limit.stopped_by`."""
_STATUS = {
    "passes": "whole range",
    "fails": "all fail",
    "not-monotonic": "not monotonic",
}
"""The text in the table's column for the limit, where that is not the status itself."""


def limit_table(sweep: LimitSweep) -> LimitTable:
    """Summarize the searches so far."""
    limits = tuple(limit_of(sweep, question) for question in sweep.questions)
    *names, name = sweep.grid.headings
    ends = sweep.span.ends.values
    conclusion: list[str] = []
    for limit in limits:
        first, *others = _sentences(limit, name, ends)
        pairs = zip(names, limit.settings.values(), strict=True)
        if choices := ", ".join(f"{heading}={value}" for heading, value in pairs):
            first = f"With {choices}, {first[0].lower()}{first[1:]}"
        conclusion += [first, *others]
    return LimitTable(
        scenario=sweep.questions[0].scenario(0).name,
        seeds=(sweep.seeds[0], sweep.seeds[-1]),
        key=sweep.span.key,
        range=ends,
        confidence=CONFIDENCE,
        settings=tuple(setting.masked for setting in sweep.grid.settings[:-1]),
        limits=limits,
        backend=sweep.grid.on,
        conclusion=tuple(conclusion),
    )


def brackets(sweep: LimitSweep) -> str:
    """Say where the limit of the first open search seems to be, and how many others are open."""
    questions = [question for question in sweep.questions if not question.has_ended]
    if not questions:
        return "done"
    first, *others = questions
    passing, failing = (None if at is None else first.values[at] for at in first.search.bracket)
    text = "trying the ends of the range"
    if passing is not None:
        text = f"{sweep.grid.headings[-1]}={passing} seems to pass"
        text += "" if failing is None else f", but not {failing}"
    return f"{text}, in the first of {len(questions)} open searches" if others else text


def _sentences(limit: Limit, name: str, ends: Sequence[str]) -> Iterator[str]:
    whole = f"the whole range of {name}, from {ends[0]} to {ends[1]}"
    runs = plural(sum(tally.runs for tally in limit.tried), "run")
    passed = sum(tally.passed for tally in limit.tried)
    tried = f"{runs} at {plural(len(limit.tried), 'value')}"
    if limit.passing is not None:
        yield from _bounded(limit, name, ends)
        return
    match limit.status:
        case "passes":
            yield f"At least {limit.pass_rate:.0%} of the runs pass over {whole}."
            yield from _proof(limit, "both ends")
            yield "To find a limit, widen the range."
        case "fails":
            yield f"The checks fail over {whole}: {passed or 'none'} of {tried} passed."
        case "unknown":
            yield f"The checks are unknown over {whole}: {passed or 'none'} of {tried} passed."
        case "not-monotonic":
            yield f"The checks are not monotonic in {name}, so there is no single limit."
            yield f"{_stretches(limit.tried)} Search a range that passes at one end only."
        case "unconfirmed" if limit.stopped_by:
            cause, remedy = _SHORTAGES[limit.stopped_by]
            yield f"The limit of {name} is unconfirmed. {cause} after {tried}."
            yield f"{_stretches(limit.tried)} {remedy}".lstrip()
        case "unconfirmed":
            yield f"The limit of {name} is unconfirmed, because no value passed reliably."
            yield f"{_stretches(limit.tried)} Widen the range, or relax the checks."
        case _:
            yield f"The search for the limit of {name} has not finished, after {tried}."
            yield f"{_stretches(limit.tried)} Repeat the command to continue.".lstrip()
    if limit.check is not None:
        yield _quoted(limit.check)


def _quoted(check: DecidingCheck, subject: str = "") -> str:
    subject = subject or f"`{check.name}`"
    verb = "is unknown" if check.unknown else "failed"
    run = f"At {check.value} with seed {check.seed}"
    return f"{run}, {subject} {verb}: {check.measured.rstrip('.')}."


def _bounded(limit: Limit, name: str, ends: Sequence[str]) -> Iterator[str]:
    """Describe a search that has proved a value, and has seen a run beyond it that did not pass."""
    passing, failing, check = limit.tally(limit.passing), limit.tally(limit.failing), limit.check
    assert check is not None
    is_upper = limit.passes_at == "low"
    outwards = limit.tried if is_upper else limit.tried[::-1]
    reach = f"{'up to' if is_upper else 'down to'} {name}={passing.value}"
    yield f"At least {limit.pass_rate:.0%} of the runs pass {reach}{_margin(limit)}."
    yield from _proof(limit, passing.value)
    if check.unknown:
        yield "The limit itself is unknown, because a check is undecided beyond that value."
        yield _quoted(check)
    else:
        between = outwards[outwards.index(passing) + 1 : outwards.index(failing)]
        if undecided := [tally.value for tally in between if tally.unknown]:
            yield f"At {listed(undecided)}, the outcome of a run was unknown."
        yield f"At {failing.value}, {failing.passed} of {plural(failing.runs, 'run')} passed."
        yield f"The first check to fail is `{check.name}`. {_quoted(check, 'it')}"
    if (furthest := outwards[-1].value) not in ends:
        yield f"Values {'above' if is_upper else 'below'} {furthest} were not run."


def _proof(limit: Limit, where: str) -> Iterator[str]:
    """Say on what the proved pass rate rests, and why it is below the target if it is."""
    assert limit.proof is not None
    evidence = f"{limit.proof.passed} of {limit.proof.seeds} new seeds passed at {where}"
    yield f"This has {CONFIDENCE:.0%} confidence: {evidence}."
    if limit.stopped_by:
        cause, remedy = _SHORTAGES[limit.stopped_by]
        yield f"{cause} before a pass rate of {TARGET_RATE:.0%} was proved. {remedy}"


def _margin(limit: Limit) -> str:
    if limit.margin is None:
        return ""
    if limit.margin == 1:
        return ", which is the file's value, so there is no margin"
    text = f", which is {_factor(limit.margin)} times the file's {limit.own}"
    has_margin = limit.margin > 1 if limit.passes_at == "low" else limit.margin < 1
    return text if has_margin else f"{text}, so the file has no margin"


def _factor(margin: float) -> str:
    return f"{margin:,.0f}" if margin >= 100 else f"{margin:.3g}"


def _stretches(tried: Sequence[Tally]) -> str:
    """Say how many runs passed in each stretch of values that have the same majority."""
    parts = []
    for _, group in groupby(tried, key=lambda tally: 2 * tally.passed > tally.runs):
        tallies = list(group)
        first, last = tallies[0].value, tallies[-1].value
        passed, runs = sum(one.passed for one in tallies), sum(one.runs for one in tallies)
        where = f"at {first}" if first == last else f"from {first} to {last}"
        parts.append(f"{passed} of {runs} {where}")
    return f"The runs that passed are {listed(parts)}." if parts else ""


def limit_rows(table: LimitTable, headings: Mapping[str, str]) -> list[dict[str, str]]:
    """Return the cells of one row for each combination of settings, by column title."""
    rows = []
    for limit in table.limits:
        is_found = limit.status == "limit"
        reach = "≤" if limit.passes_at == "low" else "≥"
        status = _STATUS.get(limit.status, limit.status)
        cells = {
            "limit": f"{reach} {limit.passing}" if is_found else status,
            "proved": "–" if limit.pass_rate is None else f"{limit.pass_rate:.0%}",
            "margin": f"{_factor(limit.margin)}×" if is_found and limit.margin else "–",
            "check": limit.check.name if limit.check else "–",
            "bytes": show_number(limit.bytes_per_node_second, Quantity.BYTES),
            "CPU": "–" if limit.cpu is None else f"{limit.cpu:.2%}",
        }
        # A key such as `broadcast.bytes` must not replace the column of the same name.
        settings = {
            key if headings[key] in cells else headings[key]: value
            for key, value in limit.settings.items()
        }
        rows.append(settings | cells)
    return rows

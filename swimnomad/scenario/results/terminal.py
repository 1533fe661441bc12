"""Formats a result for the terminal."""

import re
import textwrap
from collections import Counter
from collections.abc import Iterable, Iterator

from msgspec.structs import replace
lazy from rich.console import Console
lazy from rich.text import Text

from swimnomad.base.prose import plural
from swimnomad.base.texts import printable
from swimnomad.scenario.expect.flap_text import flap_rows
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.messages import DROP_TEXTS, WARNING_TEXTS
from swimnomad.scenario.results.check_text import CHECK_STATUS, INDENT, RUN_STATUS, check_lines
from swimnomad.scenario.results.result import NOT_REACHED, NOT_SET_UP, Result, figures_in
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.units import show_seconds

WIDTH = 80
FLAP_ROWS_MAX = 10
_BEFORE_UNIT = re.compile(r"(?<=\d) (?=(?:ms|s|min|h)\b)")
_DURATION = re.compile(r"[\d.]+ (?:ms|s|min|h)\b")
_NO_BREAK = "\N{NO-BREAK SPACE}"


def print_report(result: Result, console: Console | None = None, *, verbose: bool = False) -> None:
    """Print the summary, the checks and the figures of a run.

    `verbose` adds the main counts, detection percentiles, traffic totals and the journal's hash.
    """
    console = console or Console()
    lines = report_lines(result, min(console.width, WIDTH), verbose=verbose)
    headline_end = lines.index("") if result.headline else 0
    for number, line in enumerate(lines):
        # Names may contain what rich would read as markup.
        text = Text(line, "bold" if number < headline_end else "")
        text.highlight_regex("^PASS(?=  )", "green")
        text.highlight_regex("^FAIL(?=  )|^FAILED(?=:)", "bold red")
        text.highlight_regex("^UNKNOWN(?=  |:)", "bold yellow")
        console.print(text, soft_wrap=True)


def report_lines(result: Result, width: int = WIDTH, *, verbose: bool = False) -> list[str]:
    """Return the lines that `print_report` prints, wrapped at `width` columns."""

    def wrap(texts: Iterable[str], indent: str = "") -> list[str]:
        return [line for text in texts for line in _wrap(text, width, indent)]

    facts = result.facts or {}
    column = len("  ") + max(map(len, facts), default=0) + len("  ")
    rows = [f"  {label}".ljust(column) + text for label, text in facts.items()]
    blocks = [
        wrap([result.headline]),
        wrap(rows, " " * column),
        wrap(result.notes),
        wrap(_check_list(result), INDENT),
        _traceback(result),
        wrap(_flap_table(result), INDENT),
        wrap(_warning_list(result), INDENT + "  "),
        wrap(_figures(result, verbose), "  "),
    ]
    lines: list[str] = []
    for block in blocks:
        if lines and block:
            lines.append("")
        lines += block
    return lines


def _wrap(text: str, width: int, indent: str) -> list[str]:
    """Wrap a paragraph, but not before the unit of a number or at the hyphen in a node's name."""
    text = _BEFORE_UNIT.sub(_NO_BREAK, text)
    lines = textwrap.wrap(text, max(width, 20), subsequent_indent=indent, break_on_hyphens=False)
    return [line.replace(_NO_BREAK, " ") for line in lines]


def _claim(check: CheckResult) -> tuple[str, str]:
    """Return what a check claims, apart from its times and what they count from."""
    return check.name, _DURATION.sub("", check.expected.removesuffix(check.limit_from or ""))


def _check_list(result: Result) -> Iterator[str]:
    """Yield the lines of the checks, without the times that the summary has stated."""
    summary = " ".join([result.headline, *(result.facts or {}).values()])
    stated = set(_DURATION.findall(summary))
    skipped = [check for check in result.checks if check.measured in (NOT_REACHED, NOT_SET_UP)]
    claims = Counter(map(_claim, result.checks))
    for check in result.checks:
        if check in skipped:
            continue
        if check.step and claims[_claim(check)] > 1:
            check = replace(check, measured=f'after "{printable(check.step)}", {check.measured}')
        time = show_seconds(check.after_s or 0.0)
        if check.passed and time in stated:
            measured = re.sub(f" (after|at) {re.escape(time)}", " in time", check.measured)
            check = replace(check, measured=measured)
        yield from check_lines(check)
    if skipped:
        names = ", ".join(dict.fromkeys(check.name for check in skipped))
        yield f"{CHECK_STATUS['unknown']}  {names}: not checked, because the run ended early"


def _traceback(result: Result) -> list[str]:
    if result.app_errors:
        return result.app_errors[0].traceback.splitlines()
    return [line for figures in figures_in(result) for line in figures.traceback()]


def _flap_table(result: Result) -> Iterator[str]:
    rows = flap_rows([flap for flap in result.flap_episodes if not flap.across_partition])
    if len(rows) < 2:  # The summary already says everything about a single node.
        return
    shown = [("Node", "Flaps", "Longest", "Cause"), *rows[:FLAP_ROWS_MAX]]
    node_width = max(len(node) for node, _, _, _ in shown)
    longest_width = max(len(longest) for _, _, longest, _ in shown)
    for node, count, longest, cause in shown:
        yield printable(f"{node:{node_width}}  {count:>5}  {longest:>{longest_width}}  {cause}")
    if len(rows) > FLAP_ROWS_MAX:
        yield f"and {plural(len(rows) - FLAP_ROWS_MAX, 'more node')}; --json lists every flap"


def _warning_list(result: Result) -> Iterator[str]:
    if result.warnings:
        logged = "would have logged" if capabilities(result.backend).is_simulated else "logged"
        yield f"Warnings that agents {logged}:"
        for kind, count in result.warnings.items():
            if kind == "dropped-message" and result.dropped_messages:
                for reason, dropped in result.dropped_messages.items():
                    yield f"{dropped:>6,}  Discarded a message: {DROP_TEXTS[reason]}"
            else:
                yield f"{count:>6,}  {WARNING_TEXTS[kind].log_line}"


def _figures(result: Result, verbose: bool) -> Iterator[str]:
    if verbose:
        yield from _details(result)
    if result.busy_seconds:
        saturated = show_seconds(result.busy_seconds)
        yield f"warning: the CPU was saturated for {saturated}; timings may be inflated"
    status = "no checks" if result.passed and not result.checks else RUN_STATUS[result.outcome]
    length = show_seconds(result.cluster_seconds)
    if capabilities(result.backend).is_simulated:
        length = f"{length} simulated in {show_seconds(result.wall_seconds)}"
    where = "the attached cluster" if capabilities(result.backend).is_attached else result.backend
    yield printable(f"{status}: {result.scenario} on {where}, seed {result.seed}, {length}")


def _details(result: Result) -> Iterator[str]:
    counts = f"flaps: {result.flaps:,}, false positives: {result.false_positives:,}"
    yield counts if result.close_calls is None else f"{counts}, close calls: {result.close_calls:,}"
    for figures in figures_in(result):
        yield from figures.details()
    detection = result.detection
    if detection.p50_s is not None and detection.p99_s is not None and detection.max_s is not None:
        yield (
            f"detection: {plural(detection.count, 'failure event')}, "
            f"p50 {show_seconds(detection.p50_s)}, p99 {show_seconds(detection.p99_s)}, "
            f"max {show_seconds(detection.max_s)}"
        )
    if result.excused_reports:
        events = plural(result.excused_reports, "failure event")
        yield f"during a fault: {events} that a pause, crash or partition explains"
    if result.messages is not None:
        how = " (partly computed)" if result.skipped and result.skipped.jumps else ""
        yield f"sent: {result.messages} messages, {result.bytes} bytes{how}"
    if result.journal_sha256:
        yield f"journal: sha256 {result.journal_sha256}"

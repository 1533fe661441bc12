"""Runs put into words: the page docs/explanation/reproduction.md, and lines for the terminal."""

from collections.abc import Iterable
from textwrap import fill

from reproduce.expectations import EXPECTATIONS
from reproduce.reasons import REASONS, UNKNOWN
from reproduce.rows import Measurement, Verdict, judge
from reproduce.setups import SETUPS
from swimnomad.base.values import Value
from swimnomad.errors import UsageError

HEAD = """\
# Published results

`make reproduce` generates this page by repeating published experiments in the simulator. The
expected values and their tolerance bands were fixed in advance, in `reproduce/expectations.py`.
Rows that miss their band are kept and explained. `python -m reproduce NAME` runs one section, and
the same seed always gives the same figures.
"""


class Run(Value, frozen=True):
    """What one experiment yielded, and what it took: seconds on the wall and of processors.

    What else runs on the machine lengthens the one and not the other. `jobs` processes shared the
    work.
    """

    name: str
    measurements: tuple[Measurement, ...]
    wall: float
    cpu: float
    jobs: int


class Session(Value, frozen=True):
    """Runs that belong together: all with one seed, and `quick` if too small to judge by."""

    runs: tuple[Run, ...]
    seed: int
    quick: bool = False

    def renewed(self, newer: Session) -> Session:
        """This with the runs of another in place of its own, in the order of the page.

        Raises:
            UsageError: If the two do not belong together.
        """
        if (self.seed, self.quick) != (newer.seed, newer.quick):
            raise UsageError(
                f"results of seed {newer.seed} cannot stand beside those of seed {self.seed}, "
                "nor those of a quick run beside those of a full one"
            )
        runs = {run.name: run for run in (*self.runs, *newer.runs)}
        ordered = tuple(runs[name] for name in SETUPS if name in runs)
        return Session(ordered, self.seed, self.quick)


def verdict_of(measurement: Measurement) -> Verdict:
    """A measurement against the table."""
    return judge(EXPECTATIONS[measurement.key], measurement)


def misses(runs: Iterable[Run]) -> list[Measurement]:
    """The rows outside their bands."""
    return [one for run in runs for one in run.measurements if verdict_of(one) is Verdict.MISS]


def page(session: Session) -> str:
    """The whole page in Markdown."""
    runs = session.runs
    rows = sum(len(run.measurements) for run in runs)
    missed = misses(runs)
    size = "Quick runs, too small to judge by" if session.quick else "Full runs"
    lines = [
        HEAD,
        f"{rows} rows, {rows - len(missed)} in band, {len(missed)} missed. {size}, "
        f"seed {session.seed}.",
    ]
    for run in runs:
        lines += _section(run)
    return "\n".join(lines) + "\n"


def _section(run: Run) -> list[str]:
    rows = [EXPECTATIONS[one.key] for one in run.measurements]
    # What all rows have in common is stated once, above the table.
    source = _common(row.source for row in rows)
    remark = _common(row.remark for row in rows)
    intro = [SETUPS[run.name], remark and f"Note: {remark}.", source and f"Source: {source}."]
    columns = ["Quantity", "Source", "Expected", "Band", "Measured", "Result", "Trials"]
    if source:
        columns.remove("Source")
    lines = [
        "",
        f"## {run.name}",
        "",
        fill(" ".join(" ".join(intro).split()), 100),
        "",
        f"| {' | '.join(columns)} |",
        "|" + "---|" * len(columns),
    ]
    lines += [_row(one, not source, not remark) for one in run.measurements]
    for one in misses([run]):
        reason = " ".join(REASONS.get(one.key, UNKNOWN).split())
        lines += ["", f"**MISS** {EXPECTATIONS[one.key].quantity}: {reason}."]
    return lines


def _common(values: Iterable[str]) -> str:
    """Return the value if all are equal, and an empty string otherwise."""
    distinct = set(values)
    return distinct.pop() if len(distinct) == 1 else ""


def _row(measurement: Measurement, with_source: bool, with_remark: bool) -> str:
    row = EXPECTATIONS[measurement.key]
    verdict = verdict_of(measurement)
    quantity = f"{row.quantity} ({row.remark})" if row.remark and with_remark else row.quantity
    measured = f"{measurement.shown}; {measurement.note}" if measurement.note else measurement.shown
    marked = f"**{verdict.value}**" if verdict is Verdict.MISS else verdict.value
    cells = (
        quantity,
        *([row.source] if with_source else []),
        row.expected,
        str(row.band),
        measured,
        marked,
        measurement.trials,
    )
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |"


def terminal_lines(run: Run) -> list[str]:
    """One experiment for the terminal."""
    lines = [f"{run.name}  {run.wall:.1f} s, {run.cpu:.1f} s of CPU time"]
    for one in run.measurements:
        row = EXPECTATIONS[one.key]
        note = f"; {one.note}" if one.note else ""
        lines.append(
            f"  {verdict_of(one).value:8} {one.key:26} {one.shown}{note}"
            f"  [expected {row.expected}, band {row.band}; {one.trials}]"
        )
    return lines

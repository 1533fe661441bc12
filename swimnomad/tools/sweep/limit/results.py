"""The results of `sweep --limit`, as plain data."""

import math
from collections import Counter
from collections.abc import Sequence
from statistics import median
from typing import Literal

import msgspec

from swimnomad.base.values import Value
from swimnomad.scenario.results.result import Result
from swimnomad.tools.batch.measures import MEASURES, NEVER, TRAFFIC
from swimnomad.tools.sweep.limit.runs import LimitSweep, Question
from swimnomad.tools.sweep.limit.search import UNCONFIRMED, Finding, Proof, Shape
from swimnomad.tools.sweep.settings import Setting

Status = Shape | Literal["unknown", "unfinished"]
Shortage = Literal["time", "seeds"]


class Tally(Value, frozen=True):
    """The outcomes of the runs at one value."""

    value: str
    runs: int
    passed: int
    unknown: int


class DecidingCheck(Value, frozen=True):
    """The check that most often kept runs from passing, and what it measured in one of them."""

    name: str
    unknown: bool
    measured: str
    value: str
    seed: int


class Limit(Value, frozen=True):
    """The answer for one combination of settings.

    Attributes:
        settings: The value of each `--set`, by key.
        passes_at: The end of the range at which the checks pass; null unless that is one end.
        passing: The limit: the value at which `pass_rate` is proved.
        failing: The nearest value beyond it at which a run failed, or else was unknown.
        pass_rate: The proved lower bound of the fraction of runs that pass at `passing`, or at
            both ends if the whole range passes.
        proof: The outcomes that prove it. Their seeds were not used to choose the value.
        stopped_by: What has run out, if the search has ended for that reason.
        own: The file's own value; null if it has none.
        margin: `passing` divided by `own`.
        bytes_per_node_second: The traffic in the median run at `passing`.
        cpu: The estimated cores per node in that run; null if there is no estimate.
        tried: The values that were run, in ascending order.
    """

    settings: dict[str, str]
    status: Status
    passes_at: Literal["low", "high"] | None
    passing: str | None
    failing: str | None
    pass_rate: float | None
    proof: Proof | None
    stopped_by: Shortage | None
    own: str | None
    margin: float | None
    check: DecidingCheck | None
    bytes_per_node_second: float | None
    cpu: float | None
    tried: tuple[Tally, ...]

    @property
    def is_answered(self) -> bool:
        """Whether there is a confirmed limit, or the checks pass over the whole range."""
        return self.status in ("limit", "passes")

    def tally(self, value: str | None) -> Tally:
        """Return the outcomes at a value that was run."""
        return next(tally for tally in self.tried if tally.value == value)


class LimitTable(Value, frozen=True):
    """The results of all searches, as written by `sweep --limit --json`."""

    scenario: str
    seeds: tuple[int, int]
    key: str
    range: tuple[str, ...]
    confidence: float
    settings: tuple[Setting, ...]
    limits: tuple[Limit, ...]
    backend: str
    conclusion: tuple[str, ...]

    def to_json(self) -> bytes:
        """Encode the table as JSON, with keys in field order."""
        return msgspec.json.encode(self)


def limit_of(sweep: LimitSweep, question: Question) -> Limit:
    """Summarize one search, which need not have ended."""
    is_interrupted = not (question.has_ended or sweep.is_out_of_time)
    finding = UNCONFIRMED if is_interrupted else question.search.finding
    passing, failing = (
        None if position is None else question.values[position]
        for position in (finding.passing, finding.failing)
    )
    check = _deciding_check(question, finding)
    status: Status = "unfinished" if is_interrupted else finding.shape
    if status in ("limit", "fails") and check is not None and check.unknown:
        status = "unknown"
    own = sweep.grid.own_value(sweep.span.key, question.choices)
    own_number, number = sweep.span.number(own or ""), sweep.span.number(passing or "")
    # Over a range that passes throughout, the cost is that of its high end.
    costed = len(question.values) - 1 if status == "passes" else finding.passing
    runs = [] if costed is None else list(question.results[costed].values())
    return Limit(
        settings={
            setting.key: setting.masked.values[setting.values.index(choice)]
            for setting, choice in zip(sweep.grid.settings[:-1], question.choices, strict=True)
        },
        status=status,
        passes_at=None if finding.passes_low is None else "low" if finding.passes_low else "high",
        passing=passing,
        failing=failing,
        # Rounded down, because it is a lower bound.
        pass_rate=None if finding.pass_rate is None else math.floor(finding.pass_rate * 100) / 100,
        proof=finding.proof,
        stopped_by=_stopped_by(sweep, question),
        own=None if own_number is None else own,
        margin=number / own_number if own_number and number is not None else None,
        check=None if status == "passes" else check,
        bytes_per_node_second=_median([MEASURES[TRAFFIC].value(run) for run in runs]),
        cpu=_median([run.load.cpu if run.load else None for run in runs]),
        tried=tuple(
            _tally(question.values[position], list(results.values()))
            for position, results in sorted(question.results.items())
        ),
    )


def _stopped_by(sweep: LimitSweep, question: Question) -> Shortage | None:
    if question.has_ended:
        return "seeds" if question.search.lacks_seeds else None
    return "time" if sweep.is_out_of_time else None


def _tally(value: str, runs: Sequence[Result]) -> Tally:
    outcomes = Counter(run.outcome for run in runs)
    return Tally(value, len(runs), outcomes["passed"], outcomes["unknown"])


def _median(numbers: Sequence[float | None]) -> float | None:
    known = [number for number in numbers if number is not None and number < NEVER]
    return median(known) if known else None


def _deciding_check(question: Question, finding: Finding) -> DecidingCheck | None:
    """Return the check that decides the most runs up to the failing value, or in all runs."""
    positions = sorted(question.results)
    skips_unknown = False
    if finding.failing is not None:
        runs = question.results[finding.failing].values()
        skips_unknown = any(run.outcome == "failed" for run in runs)
        # Start at the failing value, which is the one to quote, and go towards the passing end.
        positions.sort(reverse=bool(finding.passes_low))
        positions = positions[positions.index(finding.failing) :]
    checks = [
        DecidingCheck(check.name, check.unknown, check.measured, question.values[position], seed)
        for position in positions
        for seed, run in sorted(question.results[position].items())
        for check in run.deciding_checks
        if not (check.unknown and skips_unknown)
    ]
    counts = Counter((check.name, check.unknown) for check in checks)
    return max(checks, key=lambda check: counts[check.name, check.unknown], default=None)

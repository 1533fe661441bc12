"""Runs a scenario on the real program, and keeps what the simulator is compared with."""

from collections.abc import Iterable
from pathlib import Path

import msgspec

from swimnomad.errors import SwimnomadError
from swimnomad.scenario.facts.events import Outcome
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.real_programs import with_real_version
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result, figure_of
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.steps.base.scenario import Scenario

RECORDED = Path(__file__).with_name("recorded.jsonl")
OUTAGES = ("write_outage_s", "ring_write_outage_s", "ring_read_outage_s")
"""The figures that are compared."""


class Verdicts(msgspec.Struct):
    """The outcome of each check of one run, and its outages.

    The first outcome says whether all steps succeeded.
    """

    outcomes: list[Outcome]
    outages: dict[str, float]


class RealRun(msgspec.Struct):
    """One scenario on a real program. Without `verdicts`, `measured` says why it did not run."""

    name: str
    product: str
    text: str
    version: str = ""
    verdicts: Verdicts | None = None
    measured: list[str] = []


def verdicts_of(scenario: Scenario, result: Result) -> Verdicts:
    """Return what is compared of a result."""
    first = len(result.checks) - len(scenario.expect)  # Failed steps precede the checks.
    steps: Outcome = "passed" if all(one.passed for one in result.checks[:first]) else "failed"
    figures = {name: figure_of(result, name) for name in OUTAGES}
    outages = {name: round(value, 2) for name, value in figures.items() if value is not None}
    return Verdicts([steps, *(check.outcome for check in result.checks[first:])], outages)


def run_real(name: str, product: str, text: str, logs: Path | None = None) -> RealRun:
    """Run a scenario on `hosts`. With `logs`, the files of the nodes stay in that directory."""
    try:
        scenario = with_real_version(load_text(text, "hosts", program=product))
        result = run_scenario(scenario, 1, RunOptions(on="hosts", keep_in=logs and logs / name))
    except SwimnomadError as error:
        return RealRun(name, product, text, measured=[str(error)])
    measured = [check.measured for check in result.checks]
    verdicts = verdicts_of(scenario, result)
    return RealRun(name, product, text, scenario.cluster.version, verdicts, measured)


def read_runs(path: Path) -> list[RealRun]:
    """Return the runs in a file of JSON lines."""
    return msgspec.json.Decoder(RealRun).decode_lines(path.read_bytes())


def append_runs(path: Path, runs: Iterable[RealRun]) -> None:
    """Add runs to a file of JSON lines."""
    with path.open("ab") as file:
        file.write(msgspec.json.Encoder().encode_lines(runs))

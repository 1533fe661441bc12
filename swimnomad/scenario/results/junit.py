"""The checks of a run as a JUnit test suite."""

from pathlib import Path

from swimnomad.base.junit import Case, Suite
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.results.check_text import check_lines
from swimnomad.scenario.results.result import Result


def suite_of(result: Result, name: str, file: Path | None, repeat_command: str) -> Suite:
    """Return a suite with one case for each check. A run without checks proves nothing."""
    cases = [_case_of(check, repeat_command) for check in result.checks]
    if not cases:
        cases.append(Case("run", "skipped", "the scenario has no checks"))
    return Suite(
        name=f"{name} seed {result.seed}",
        classname=f"{name}.seed {result.seed}",
        cases=cases,
        seconds=result.wall_seconds,
        output="\n".join(result.summary),
        file=file,
    )


def _case_of(check: CheckResult, repeat_command: str) -> Case:
    name = f"{check.name}: {check.expected}"
    if check.passed:
        return Case(name, "passed", check.measured)
    details = "\n".join([*check_lines(check), f"repeat: {repeat_command}"])
    return Case(name, "error" if check.unknown else "failure", check.measured, details)

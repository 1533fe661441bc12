"""The lines with which every output states the result of a check."""

from collections.abc import Mapping

from swimnomad.scenario.facts.events import CheckResult, Outcome
from swimnomad.scenario.spec.units import show_seconds

CHECK_STATUS: Mapping[Outcome, str] = {"passed": "PASS", "failed": "FAIL", "unknown": "UNKNOWN"}
RUN_STATUS: Mapping[Outcome, str] = {"passed": "passed", "failed": "FAILED", "unknown": "UNKNOWN"}
INDENT = " " * len("PASS  ")


def check_lines(check: CheckResult) -> list[str]:
    """Return a check's status with what was measured and, unless it passed, what was expected."""
    status = CHECK_STATUS[check.outcome]
    if not check.passed:
        return [f"{status}  {check.name}: {check.measured}", f"{INDENT}expected: {check.expected}"]
    origin = f" from {check.limit_from}" if check.limit_from else ""
    limit = "" if check.limit_s is None else f" (limit {show_seconds(check.limit_s)}{origin})"
    return [f"{status}  {check.measured}{limit}"]

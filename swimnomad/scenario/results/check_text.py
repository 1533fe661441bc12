"""The lines with which every output states the result of a check."""

from __future__ import annotations

from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.spec.units import show_seconds

INDENT = " " * len("PASS  ")


def check_lines(check: CheckResult) -> list[str]:
    """Return a check's status with what was measured and, unless it passed, what was expected."""
    if not check.passed:
        status = "UNKNOWN" if check.unknown else "FAIL"
        return [f"{status}  {check.name}: {check.measured}", f"{INDENT}expected: {check.expected}"]
    origin = f" from {check.limit_from}" if check.limit_from else ""
    limit = "" if check.limit_s is None else f" (limit {show_seconds(check.limit_s)}{origin})"
    return [f"PASS  {check.measured}{limit}"]

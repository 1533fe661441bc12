"""The checks that every run of the user's own code has."""

from swimnomad.scenario.facts.applications import AppError
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.scenario import Scenario

APP_PASSED = CheckResult(
    "app",
    True,
    "no failed assertion or uncaught exception",
    "the application had no failed assertion or uncaught exception",
)
NO_MEMBER_LIST = CheckResult(
    "members",
    False,
    "a member list for the scenario's checks",
    "no node's member list could be read; say in `members` how to read it",
    unknown=True,
)


def app_check(error: AppError, seed: int | str) -> CheckResult:
    """Return the failed check that an exception counts as."""
    where = f"{error.node} at {show_seconds(error.time_s)}, seed {seed}"
    return CheckResult(APP_PASSED.name, False, APP_PASSED.expected, f"{where}: {error.error}")


def lacks_member_lists(scenario: Scenario, facts: Facts) -> bool:
    """Return whether the nodes run commands, none of which has shown a member list."""
    return not facts.lists.has_membership and scenario.cluster.runs_commands


def app_checks(scenario: Scenario, facts: Facts, seed: int) -> list[CheckResult]:
    """Return the checks that the scenario does not name. The first exception decides them."""
    for error in facts.apps.errors:
        return [app_check(error, seed)]
    checks = [APP_PASSED] if facts.apps.is_simulated else []
    needs_lists = any(check.args.NEEDS_LISTS for check in scenario.expect)
    if needs_lists and lacks_member_lists(scenario, facts):
        checks.append(NO_MEMBER_LIST)  # A check such as `flaps: 0` would pass without evidence.
    return checks


def crashed_task_checks(facts: Facts, seed: int) -> list[CheckResult]:
    """Return the check that would fail if the run ended while a crashed task is not awaited."""
    first = next(iter(facts.apps.crashed_tasks.values()), None)
    if first is None or facts.apps.errors:
        return []
    measured = f"{app_check(first, seed).measured}; nothing has awaited this task yet"
    return [CheckResult("tasks", False, "each task that raises is awaited", measured)]

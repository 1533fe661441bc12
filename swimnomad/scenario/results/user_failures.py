"""The checks that fail when the user's own code raises an exception, or shows no member list."""

from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.user_errors import AppError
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

"""The `invariants` check in scenario files."""

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.run import run_scenario

MOVED = """
cluster: {nodes: 3, compat: %s}
steps:
  - after: converged
    leave: node-3
  - restart: {target: node-3, address: new}
expect:
  - invariants:
    always: true
"""


def test_safe_rules_do_not_revive_a_departed_member_at_a_new_address() -> None:
    result = run_scenario(load_text(MOVED % "safe", on="sim"), 1)
    assert [(check.name, check.passed) for check in result.checks] == [("invariants", True)]
    assert result.checks[0].measured == "no invariant was violated"


def test_check_reports_the_first_violated_invariant() -> None:
    result = run_scenario(load_text(MOVED % "upstream", on="sim"), 1)
    (check,) = result.checks
    assert (check.name, check.passed) == ("invariants", False)
    assert check.expected == "no invariant is violated, always"
    assert check.measured.startswith("revival at node-")


def test_invariants_are_checked_only_on_request() -> None:
    text = (MOVED % "upstream").replace("invariants:", "no-errors:")
    assert run_scenario(load_text(text, on="sim"), 1).passed


def test_invariants_check_with_a_time_limit_is_rejected() -> None:
    text = "duration: 5s\nsteps: [kill: node-1]\nexpect: [{invariants: , within: 5s}]"
    with pytest.raises(ConfigError, match="within"):
        load_text(text, on="sim")


def test_invariants_check_is_rejected_on_the_live_backend() -> None:
    with pytest.raises(ConfigError, match="not supported on live"):
        load_text("duration: 5s\nexpect: [invariants: ]", on="live")

"""Suspicions of living members that were refuted, as a run's result counts them."""

from __future__ import annotations

import msgspec
import pytest

from swimnomad.protocol.swim.remarks import SuspicionEnded
from swimnomad.scenario.results.terminal import report_lines
from swimnomad.scenario.runtime.close_calls import CloseCall
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.result import Result, detection_of

GRACE = 10.0


@pytest.fixture
def facts() -> Facts:
    facts = Facts(GRACE)
    facts.set_lives(0.0, dict.fromkeys("abc", "running"))
    return facts


def test_each_refuted_suspicion_counts_and_the_closest_is_kept(facts: Facts) -> None:
    facts.suspicion_ended(4.0, "a", SuspicionEnded("c", 0, 9.5, "refuted"))
    facts.suspicion_ended(5.0, "b", SuspicionEnded("c", 2, 1.25, "refuted"))
    facts.suspicion_ended(6.0, "a", SuspicionEnded("b", 1, 3.0, "refuted"))
    assert facts.close_calls.count == 3
    assert facts.close_calls.closest == CloseCall(5.0, "b", "c", 1.25, 2)


def test_the_reserve_is_what_more_confirmations_would_have_left(facts: Facts) -> None:
    assert facts.close_calls.reserve is None
    facts.suspicion_ended(4.0, "a", SuspicionEnded("c", 0, 9.5, "refuted", 2.5))
    assert facts.close_calls.reserve == 9.5  # nobody confirmed it
    facts.suspicion_ended(5.0, "b", SuspicionEnded("c", 1, 3.5, "refuted", -1.5))
    facts.suspicion_ended(6.0, "b", SuspicionEnded("c", 0, 0.0, "failed", -3.0))
    assert facts.close_calls.reserve == -1.5


def test_a_frozen_member_is_alive(facts: Facts) -> None:
    facts.set_lives(1.0, {"c": "paused"})
    facts.set_lives(8.0, {"c": "running"})
    facts.suspicion_ended(8.1, "a", SuspicionEnded("c", 1, 0.5, "refuted"))
    assert facts.close_calls.count == 1


@pytest.mark.parametrize("outcome", ["failed", "left"])
def test_other_ends_are_no_close_calls(facts: Facts, outcome: str) -> None:
    facts.suspicion_ended(4.0, "a", SuspicionEnded("c", 0, 0.0, outcome))
    assert facts.close_calls.count == 0


def test_who_died_and_came_back_was_suspected_rightly(facts: Facts) -> None:
    facts.set_lives(1.0, {"c": "killed"})
    facts.set_lives(5.0, {"c": "running"})
    facts.suspicion_ended(5.5, "a", SuspicionEnded("c", 1, 2.0, "refuted"))
    assert facts.close_calls.count == 0
    facts.suspicion_ended(5.0 + GRACE, "a", SuspicionEnded("c", 1, 2.0, "refuted"))
    assert facts.close_calls.count == 1


def test_a_deadline_that_has_passed_leaves_no_time(facts: Facts) -> None:
    """A timer may be late; the refutation came first all the same."""
    facts.suspicion_ended(4.0, "a", SuspicionEnded("c", 0, -0.01, "refuted"))
    assert facts.close_calls.closest == CloseCall(4.0, "a", "c", 0.0, 0)


def outcome(**fields: object) -> Result:
    result = Result("lab", "sim", 1, True, (), 0.1, 30.0, 5, None, detection_of([]), 0, None, None)
    return msgspec.structs.replace(result, **fields)


def test_the_result_names_their_number() -> None:
    closest = CloseCall(14.0, "node-3", "node-1", 1.2, 2)
    lines = report_lines(outcome(close_calls=4, closest_call=closest))
    assert lines[0].endswith("close calls: 4")
    assert report_lines(outcome(close_calls=0))[0].endswith("close calls: 0")
    assert "close calls" not in "\n".join(report_lines(outcome()))


def test_the_summary_names_reports_that_are_excused() -> None:
    lines = "\n".join(report_lines(outcome(excused_reports=4), verbose=True))
    assert "false positives: 0\nduring a fault: 4 failure events" in lines
    assert "during a fault" not in "\n".join(report_lines(outcome(), verbose=True))

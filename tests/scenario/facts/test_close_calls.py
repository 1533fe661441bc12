"""Close calls (refuted suspicions of live nodes) in a run's result."""

import msgspec
import pytest

from swimnomad.scenario.facts.failures import CloseCall
from swimnomad.scenario.results.result import Result, detection_of
from swimnomad.scenario.results.terminal import report_lines
from tests.scenario.feed import TIMING, Feed


@pytest.fixture
def feed() -> Feed:
    return Feed("abc")


def test_each_refuted_suspicion_counts_and_the_closest_is_kept(feed) -> None:
    feed.resolve(4.0, "a", "c", 0, 9.5, "refuted")
    feed.resolve(5.0, "b", "c", 2, 1.25, "refuted")
    feed.resolve(6.0, "a", "b", 1, 3.0, "refuted")
    assert feed.facts.failures.close_calls.count == 3
    assert feed.facts.failures.close_calls.closest == CloseCall(5.0, "b", "c", 1.25, 2)


def test_reserve_is_remaining_time_at_maximum_confirmations(feed) -> None:
    assert feed.facts.failures.close_calls.reserve is None
    feed.resolve(4.0, "a", "c", 0, 9.5, "refuted", 2.5)
    assert feed.facts.failures.close_calls.reserve == 9.5  # No peer confirmed the suspicion.
    feed.resolve(5.0, "b", "c", 1, 3.5, "refuted", -1.5)
    feed.resolve(6.0, "b", "c", 0, 0.0, "failed", -3.0)
    assert feed.facts.failures.close_calls.reserve == -1.5


def test_paused_member_counts_as_alive(feed) -> None:
    feed.lives(1.0, "c", "paused")
    feed.lives(8.0, "c", "running")
    feed.resolve(8.1, "a", "c", 1, 0.5, "refuted")
    assert feed.facts.failures.close_calls.count == 1


@pytest.mark.parametrize("outcome", ["failed", "left"])
def test_unrefuted_suspicions_are_not_close_calls(feed, outcome: str) -> None:
    feed.resolve(4.0, "a", "c", 0, 0.0, outcome)
    assert feed.facts.failures.close_calls.count == 0


def test_suspicion_of_a_crashed_and_restarted_node_is_not_a_close_call(feed) -> None:
    feed.lives(1.0, "c", "killed")
    feed.lives(5.0, "c", "running")
    feed.resolve(5.5, "a", "c", 1, 2.0, "refuted")
    assert feed.facts.failures.close_calls.count == 0
    feed.resolve(5.1 + TIMING.grace, "a", "c", 1, 2.0, "refuted")
    assert feed.facts.failures.close_calls.count == 1


def test_refutation_after_the_deadline_has_zero_time_left(feed) -> None:
    """A refutation can still arrive first if the timer fires late."""
    feed.resolve(4.0, "a", "c", 0, -0.01, "refuted")
    assert feed.facts.failures.close_calls.closest == CloseCall(4.0, "a", "c", 0.0, 0)


def outcome(**fields: object) -> Result:
    result = Result("lab", "sim", 1, True, (), 0.1, 30.0, 5, None, detection_of({}), 0, None, None)
    return msgspec.structs.replace(result, **fields)


def test_result_reports_the_number_of_close_calls() -> None:
    closest = CloseCall(14.0, "node-3", "node-1", 1.2, 2)
    lines = report_lines(outcome(close_calls=4, closest_call=closest), verbose=True)
    assert lines[0].endswith("close calls: 4")
    assert report_lines(outcome(close_calls=0), verbose=True)[0].endswith("close calls: 0")
    assert "close calls" not in "\n".join(report_lines(outcome(), verbose=True))


def test_summary_reports_failure_events_during_a_fault() -> None:
    lines = "\n".join(report_lines(outcome(excused_reports=4), verbose=True))
    assert "false positives: 0\nduring a fault: 4 failure events" in lines
    assert "during a fault" not in "\n".join(report_lines(outcome(), verbose=True))

"""A fault excuses a failure event only if it can have caused the accusation behind it."""

import pytest

from tests.scenario.feed import Feed


@pytest.fixture
def feed():
    return Feed("abcd", traces=True)


def counts(feed):
    return feed.facts.failures.false_positives, feed.facts.failures.during_faults


def test_stale_failure_from_a_partition_is_excused_however_late(feed):
    heal = feed.fault("partition", 1.0, {"a"}, {"b", "c", "d"})
    feed.accuse(2.0, "a", "b")
    heal(3.0)
    feed.see(500.0, "c", "b", "suspect", 1, "b")  # From a state exchange.
    feed.see(505.0, "cd", "b", "failed", 1)
    assert counts(feed) == (0, 2)
    assert feed.facts.flaps.episodes[0].fault == "partition"


def test_accusation_just_after_a_pause_is_not_excused(feed):
    feed.lives(1.0, "b", "paused")
    feed.lives(3.0, "b", "running")
    feed.accuse(4.6, "a", "b", told="c")
    feed.see(9.0, "ac", "b", "failed", 1)
    assert counts(feed) == (2, 0)


def test_probe_that_was_sent_during_a_pause_is_excused(feed):
    feed.lives(1.0, "b", "paused")
    feed.lives(3.0, "b", "running")
    feed.accuse(3.5, "a", "b")
    feed.see(9.0, "a", "b", "failed", 1)
    assert counts(feed) == (0, 1)


def test_accusation_within_one_side_is_not_excused(feed):
    feed.fault("partition", 1.0, {"a"}, {"b", "c", "d"})
    feed.accuse(2.0, "a", "b")
    feed.accuse(3.0, "c", "b", told="d")
    feed.see(9.0, "acd", "b", "failed", 1)
    assert counts(feed) == (2, 1)


@pytest.mark.parametrize(("length", "expected"), [(0.001, (1, 0)), (3.0, (0, 1))])
def test_partition_that_keeps_a_refutation_away_excuses(feed, length, expected):
    feed.accuse(2.0, "a", "b")
    feed.fault("partition", 3.0, {"b"}, {"a", "c", "d"})(3.0 + length)
    feed.see(6.5, "a", "b", "failed", 1)
    assert counts(feed) == expected


def test_flap_is_blamed_on_the_accuser_and_not_on_the_first_observer(feed):
    feed.fault("starve", 1.0, {"a"})
    feed.accuse(2.0, "a", "b", told="c")
    feed.see(7.0, "c", "b", "failed", 1)
    (flap,) = feed.facts.flaps.episodes
    assert (flap.first_observer, flap.fault, flap.fault_node) == ("c", "starve", "a")


@pytest.mark.parametrize(("accused_at", "count"), [(2.0, 0), (7.0, 1)])
def test_close_call_needs_an_accusation_of_the_new_process(feed, accused_at, count):
    feed.lives(1.0, "b", "killed")
    feed.lives(5.0, "b", "running")
    feed.accuse(accused_at, "a", "b")
    feed.resolve(7.5, "a", "b", 0, 3.0, "refuted")
    assert feed.facts.failures.close_calls.count == count


def test_without_suspicions_a_short_fault_still_excuses_nothing():
    feed = Feed("abc")
    feed.fault("partition", 1.0, {"b"}, {"a", "c"})(1.001)
    feed.see(5.0, "a", "b", "failed")
    assert counts(feed) == (1, 0)


@pytest.mark.parametrize(("pause", "end"), [(0.001, 9.0), (2.0, 6.0)])
def test_only_a_notable_pause_of_its_last_observer_ends_a_flap(feed, pause, end):
    feed.see(5.0, "a", "b", "failed")
    feed.lives(6.0, "a", "paused")
    feed.lives(6.0 + pause, "a", "running")
    feed.see(9.0, "a", "b", "alive")
    assert [flap.end_s for flap in feed.facts.flaps.episodes] == [end]


def test_fault_as_long_as_the_probe_timeout_counts_despite_rounding(feed):
    assert 2.3 - 1.8 < feed.facts.faults.timing.timeout == 0.5
    feed.fault("partition", 1.8, {"b"}, {"a", "c", "d"})(2.3)
    feed.accuse(2.5, "a", "b")
    feed.see(6.5, "a", "b", "failed", 1)
    assert counts(feed) == (0, 1)

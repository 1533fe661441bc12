import math
import random

import pytest

from swimnomad.errors import UsageError
from swimnomad.scenario.results.result import detection_of
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.targets import resolve
from swimnomad.scenario.spec.units import parse_duration, parse_share
from tests.scenario.feed import Feed, Rule


@pytest.fixture
def feed() -> Feed:
    """Three running nodes that see each other as alive."""
    feed = Feed("abc", is_converged=False)
    for subject in "abc":
        feed.see(1.0, "abc", subject, "alive")
    return feed


def test_convergence_time_is_set_by_the_last_missing_update(feed) -> None:
    assert feed.facts.lists.converged_since == 1.0
    assert feed.facts.lists.converged.wrong == 0


def test_detection_time_is_measured_per_observer_from_the_kill(feed) -> None:
    feed.lives(5.0, "c", "killed")
    assert feed.facts.lists.converged.wrong == 2
    feed.see(8.0, "a", "c", "failed")
    feed.see(9.5, "b", "c", "failed")
    feed.see(9.9, "b", "c", "failed")  # Only the first event counts.
    assert feed.facts.detection.delay_counts == {3.0: 1, 4.5: 1}
    assert sorted(feed.facts.detection.kills[0].failed.delays("c")) == [3.0, 4.5]
    assert feed.facts.lists.converged_since == 9.5
    assert feed.facts.failures.false_positives == 0


def test_failure_event_for_a_running_member_is_a_false_positive(feed) -> None:
    feed.see(5.0, "a", "b", "failed")
    assert [
        (one.observer, one.subject, one.time) for one in feed.facts.failures.examples.values()
    ] == [("a", "b", 5.0)]
    assert feed.facts.detection.delay_counts == {}


def test_paused_member_is_exempt_until_grace_period_ends_and_views_agree(feed) -> None:
    feed.lives(2.0, "b", "paused")
    feed.see(5.0, "a", "b", "failed")
    feed.lives(6.0, "b", "running")
    feed.see(7.0, "c", "b", "failed")
    feed.see(20.0, "c", "b", "alive")
    feed.see(20.5, "c", "b", "failed")  # The grace period is over, but node a's view is stale.
    assert feed.facts.failures.false_positives == 0
    assert feed.facts.failures.during_faults == 3
    feed.see(21.0, "c", "b", "alive")
    feed.see(21.0, "a", "b", "alive")
    feed.see(22.0, "a", "b", "failed")
    assert feed.facts.failures.false_positives == 1


def test_failure_is_a_false_positive_unless_the_member_is_partitioned(feed) -> None:
    feed.fault("partition", 2.0, {"b"}, {"d"})
    feed.see(100.0, "a", "b", "failed")
    feed.see(100.0, "a", "c", "failed")
    assert [one.subject for one in feed.facts.failures.examples.values()] == ["c"]


def test_events_from_dead_or_paused_observers_are_ignored(feed) -> None:
    feed.lives(2.0, "a", "paused")
    feed.lives(2.0, "b", "killed")
    feed.see(3.0, "a", "c", "failed")
    feed.see(3.0, "b", "c", "failed")
    assert feed.facts.failures.false_positives == 0


def test_late_failure_event_after_a_restart_is_not_a_false_positive(feed) -> None:
    feed.lives(2.0, "c", "killed")
    feed.lives(3.0, "c", "running")
    feed.see(4.0, "a", "c", "failed")
    assert feed.facts.failures.false_positives == 0
    assert feed.facts.lists.views["c"] == {}


def test_later_node_is_an_observer_only_if_it_lists_the_killed_node_as_alive(feed) -> None:
    feed.lives(2.0, "c", "killed")
    feed.lives(3.0, "d", "running")
    feed.lives(3.0, "e", "running")
    feed.see(3.5, "e", "c", "alive")
    (observers,) = feed.facts.detection.observers(feed.facts.detection.kills[0], "c")
    assert list(observers.peers) == ["a", "b", "e"]
    feed.see(4.0, "de", "c", "failed")
    assert feed.facts.detection.delay_counts == {2.0: 1}


def test_left_member_may_have_any_status_except_alive(feed) -> None:
    feed.lives(2.0, "c", "left")
    assert feed.facts.lists.converged.wrong == 2
    feed.see(3.0, "a", "c", "left")
    feed.see(3.0, "b", "c", "none")
    assert feed.facts.lists.converged_since == 3.0


def test_incremental_watch_matches_a_full_recount() -> None:
    rng, names = random.Random(4), "abcde"
    feed = Feed(names, is_converged=False)
    lists = feed.facts.lists
    watch = feed.watch(Rule(feed.correct.allowed), 0.0)
    for step in range(2000):
        if rng.random() < 0.1:
            feed.lives(step, rng.choice(names), rng.choice(["running", "paused", "killed", "left"]))
        seen = rng.choice(["alive", "failed", "left", "none"])
        feed.see(step, rng.choice(names), rng.choice(names), seen)
        assert watch.wrong == lists.converged.wrong == len(list(watch.differences(names)))
        assert (watch.holds_since is None) == (watch.wrong > 0)


def test_percentiles_use_nearest_rank() -> None:
    detection = detection_of({float(n): 1 for n in range(100, 0, -1)})
    assert (detection.count, detection.p50_s, detection.p90_s) == (100, 50.0, 90.0)
    assert (detection.p99_s, detection.max_s) == (99.0, 100.0)
    assert detection_of({1.0: 89, 2.0: 1, 3.0: 10}).p90_s == 2.0
    assert detection_of({}).p50_s is None


def test_convergence_bound_is_the_sum_of_its_terms() -> None:
    bound = ScenarioCluster(profile="local").bound(5)
    assert bound.probing == 4.0
    assert bound.suspicion_max == 18.0  # 6 * 3 * max(1, log10 5) * 1 s
    assert bound.spread == pytest.approx(0.5)  # ceil(log_4 5 + ln 5 / 3 + 3) = 5 rounds of 0.1 s
    assert bound.push_pull == 15.0
    assert bound.push_pull_delay == 15.0
    assert bound.total == pytest.approx(4 + 18 + 0.5 + 15 + 15 + 30)
    assert ScenarioCluster(profile="lan").bound(100).suspicion_max == pytest.approx(48.0)
    assert ScenarioCluster(profile="local", scale=0.5).bound(5).suspicion_max == 9.0
    assert ScenarioCluster(profile="nomad").bound(1).spread == pytest.approx(0.5 * 3)


def test_push_pull_interval_scales_with_cluster_size() -> None:
    bounds = map(ScenarioCluster(profile="lan").bound, (1, 32, 33, 64, 65, 128, 1000))
    assert [bound.push_pull for bound in bounds] == [30, 30, 60, 60, 90, 90, 180]


@pytest.mark.parametrize(
    ("text", "seconds"), [("200ms", 0.2), ("5s", 5.0), ("1.5m", 90.0), ("1h", 3600.0), ("0", 0.0)]
)
def test_durations_are_parsed(text: str, seconds: float) -> None:
    assert parse_duration(text) == seconds


@pytest.mark.parametrize("text", ["5", "s", "-1s", "8d", "9999h", "", "1e3s", "5 s s"])
def test_invalid_duration_is_rejected(text: str) -> None:
    with pytest.raises(UsageError, match="expected a duration"):
        parse_duration(text)


def test_rates_are_parsed_with_and_without_a_percent_sign() -> None:
    assert (parse_share("5%"), parse_share("0.05"), parse_share("100%")) == (0.05, 0.05, 1.0)
    for text in ("101%", "1.1", "-1", "half"):
        with pytest.raises(UsageError, match="expected a percentage"):
            parse_share(text)


def test_targets_are_names_globs_or_random_counts() -> None:
    names = ["node-1", "node-2", "node-3", "eu-1"]
    rng = random.Random(1)
    assert resolve(["node-2"], names, [], rng) == ["node-2"]
    assert resolve(["node-*", "node-1"], names, names, rng) == names[:3]
    assert resolve(["node-*"], names, ["node-3", "eu-1"], rng) == ["node-3"]
    chosen = resolve(["random 3"], names, names, rng)
    assert len(set(chosen)) == 3
    assert set(resolve(["node-1", "random 3"], names, names, rng)) == set(names)
    with pytest.raises(UsageError, match="only 1 nodes"):
        resolve(["random 2"], names, ["eu-1"], rng)
    with pytest.raises(UsageError, match="no matching node"):
        resolve(["us-*"], names, names, rng)


def test_durations_must_be_finite() -> None:
    assert math.isfinite(ScenarioCluster(profile="wan").bound(10_000).total)


def test_check_may_refer_to_a_node_started_later(feed) -> None:
    watch = feed.watch(Rule(lambda _, subject: {"alive"} if subject == "late" else None), 1.0)
    assert (watch.pairs, watch.wrong) == (0, 0)
    feed.set_life(2.0, "late", "running")
    assert (watch.pairs, watch.wrong) == (
        4,
        4,
    )  # Includes the node's view of itself; checks omit it.
    for observer in "abc":
        feed.see(3.0, observer, "late", "alive")
    assert (watch.pairs, watch.wrong) == (4, 1)

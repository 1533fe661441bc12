"""Counting member views by group gives the same result as counting them pairwise."""

import random

import pytest

from tests.scenario.feed import Feed, Rule


def running(size, is_converged=True):
    names = [f"node-{number}" for number in range(size)]
    return Feed(names, labels=dict.fromkeys(names[:4], "apart"), is_converged=is_converged), names


@pytest.mark.seeds(6)
def test_grouped_count_matches_pairwise_count(seed):
    rng = random.Random(seed)
    feed, names = running(14, is_converged=seed % 2)
    for now in range(80):
        if rng.random() < 0.3:
            life = rng.choice(("running", "paused", "killed", "left"))
            feed.lives(now, rng.sample(names, rng.randint(1, 6)), life)
        else:
            observer, subject = rng.sample(names, 2)
            feed.see(now, [observer], subject, rng.choice(("alive", "failed", "none")))
        counted = [
            (one, other, feed.facts.lists.views[one].get(other, "none"), allowed)
            for one in names
            for other in names
            if (allowed := feed.correct.allowed(one, other)) is not None
        ]
        wrong = [(one, other, seen) for one, other, seen, allowed in counted if seen not in allowed]
        assert (feed.facts.lists.converged.pairs, feed.facts.lists.converged.wrong) == (
            len(counted),
            len(wrong),
        )
        assert list(feed.facts.lists.converged.differences(names)) == wrong


def test_rule_is_evaluated_only_a_few_times_per_node():
    feed, names = running(2000)
    feed.set_life(1.0, "node-9", "killed")
    asked = []

    def allowed(observer, subject):
        asked.append(observer)
        return feed.correct.allowed(observer, subject)

    watch = feed.watch(Rule(allowed, feed.correct.kind_of), 1.0)
    assert (watch.pairs, watch.wrong) == (1999 * 1999, 1995)
    assert len(list(watch.differences(names))) == 1995
    assert len(asked) < 10 * len(names)

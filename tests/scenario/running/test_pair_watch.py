"""Counting member views by group gives the same result as counting them pairwise."""

from __future__ import annotations

import random

import pytest

from swimnomad.scenario.facts.facts import Facts


def running(size):
    facts = Facts(10.0)
    names = [f"node-{number}" for number in range(size)]
    for name in names[:4]:
        facts.set_label(0.0, name, "apart")
    facts.set_lives(0.0, dict.fromkeys(names, "running"))
    return facts, names


@pytest.mark.seeds(6)
def test_grouped_count_matches_pairwise_count(seed):
    rng = random.Random(seed)
    facts, names = running(14)
    if seed % 2:
        facts.all_see_all(0.0)
    for now in range(80):
        if rng.random() < 0.3:
            life = rng.choice(("running", "paused", "killed", "left"))
            facts.set_lives(now, dict.fromkeys(rng.sample(names, rng.randint(1, 6)), life))
        else:
            facts.saw(now, *rng.sample(names, 2), rng.choice(("alive", "failed", "none")))
        counted = [
            (one, other, facts.views[one].get(other, "none"), allowed)
            for one in names
            for other in names
            if (allowed := facts.expected_view(one, other)) is not None
        ]
        wrong = [(one, other, seen) for one, other, seen, allowed in counted if seen not in allowed]
        assert (facts.converged.pairs, facts.converged.wrong) == (len(counted), len(wrong))
        assert list(facts.converged.differences(names)) == wrong


def test_rule_is_evaluated_only_a_few_times_per_node():
    facts, names = running(2000)
    facts.all_see_all(0.0)
    facts.set_lives(1.0, {"node-9": "killed"})
    asked = []

    def allowed(observer, subject):
        asked.append(observer)
        return facts.expected_view(observer, subject)

    watch = facts.watch(allowed, 1.0, facts.kind_of)
    assert (watch.pairs, watch.wrong) == (1999 * 1999, 1995)
    assert len(list(watch.differences(names))) == 1995
    assert len(asked) < 10 * len(names)

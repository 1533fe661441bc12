"""Journals depend on every random number, so the fast shuffle must match `random.shuffle`."""

import random

from swimnomad.protocol.swim.shuffle import shuffle


def test_shuffle_matches_stdlib_order_and_rng_state():
    ours, theirs = random.Random(1), random.Random(1)
    for size in (*range(140), 1023, 1024, 1025, 70_000):
        found, expected = list(range(size)), list(range(size))
        shuffle(found, ours)
        theirs.shuffle(expected)
        assert found == expected
        assert ours.getstate() == theirs.getstate()

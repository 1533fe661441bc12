"""A tally agrees with a counter."""

import random
from collections import Counter

from swimnomad.scenario.facts.node_set import Numbering
from swimnomad.scenario.facts.tally import Tally


def test_tally_has_the_counts_of_a_counter():
    numbering, rng = Numbering(), random.Random(1)
    numbering.extend("abcdefghij")
    tally, counter, asked = Tally(), Counter(), numbering.set_of("bcdefghij")
    for _ in range(40):
        names = rng.sample("abcdefghi", rng.randrange(9))
        tally = tally.plus(numbering.set_of(names))
        counter.update(names)
        assert Counter({name: tally.count(name) for name in numbering.names}) == counter
        groups = tally.groups(asked).items()
        assert {name: count for count, group in groups for name in group} == {
            name: counter[name] for name in asked
        }
        assert list(tally.at_least(5, asked)) == [name for name in asked if counter[name] >= 5]

"""A `NodeSet` behaves like a set of names, and like their list in order of first boot."""

import random

import pytest

from swimnomad.scenario.facts.node_set import Numbering


@pytest.mark.parametrize("size", [1, 7, 8, 9, 200])
def test_operations_equal_those_of_python_sets(size):
    rng, numbering = random.Random(size), Numbering()
    names = [f"node-{number}" for number in range(size)]
    numbering.extend(names)
    for _ in range(30):
        one, other = (set(rng.sample(names, rng.randint(0, size))) for _ in range(2))
        first, second = numbering.set_of(one), numbering.set_of(other)
        for found, expected in [
            (first & second, one & other),
            (first | second, one | other),
            (first - second, one - other),
            (first.without(names[0]), one - {names[0]}),
        ]:
            ordered = [name for name in names if name in expected]
            assert list(found) == ordered
            assert [name for name in names if name in found] == ordered
            assert [found[place] for place in range(len(found))] == ordered
            assert {found} == {numbering.set_of(expected)}
            assert bool(found) == bool(expected)


def test_unknown_names_are_ignored_and_later_nodes_come_last():
    numbering = Numbering()
    numbering.extend(["b", "a"])
    before = numbering.everyone()
    assert list(numbering.set_of(["client-1", "a"])) == ["a"]
    assert (numbering.add("c"), numbering.add("b")) == (2, 0)
    assert (list(before), list(numbering.everyone())) == (["b", "a"], ["b", "a", "c"])

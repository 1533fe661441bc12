"""The helpers that build sentences."""

from swimnomad.scenario.spec.prose import abbreviated, plural


def test_plurals_may_be_irregular():
    assert [plural(count, "node") for count in (0, 1, 1200)] == ["0 nodes", "1 node", "1,200 nodes"]
    assert [plural(count, "reply", "replies") for count in (1, 2)] == ["1 reply", "2 replies"]


def test_only_a_list_above_the_limit_is_abbreviated():
    assert abbreviated(["a", "b", "c"], 3) == "a, b and c"
    assert abbreviated(["a", "b", "c", "d"], 3) == "a, b and 2 more"

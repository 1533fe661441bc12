"""Sentence-building helpers."""

from swimnomad.base.prose import abbreviated, plural


def test_irregular_plurals_are_supported():
    assert [plural(count, "node") for count in (0, 1, 1200)] == ["0 nodes", "1 node", "1,200 nodes"]
    assert [plural(count, "reply", "replies") for count in (1, 2)] == ["1 reply", "2 replies"]


def test_list_is_abbreviated_only_above_the_limit():
    assert abbreviated(["a", "b", "c"], 3) == "a, b and c"
    assert abbreviated(["a", "b", "c", "d"], 3) == "a, b and 2 more"

"""Suggestions for unknown words."""

import pytest

from swimnomad.base.suggestions import did_you_mean

KNOWN = ("kill", "restart", "force-leave", "probe_interval")


@pytest.mark.parametrize(
    ("word", "meant"),
    [("kil", "kill"), ("Restart", "restart"), ("force_leve", "force-leave")],
)
def test_closest_known_word_is_suggested(word, meant):
    assert did_you_mean(word, KNOWN) == f"; did you mean {meant!r}?"


def test_dissimilar_word_gets_no_suggestion():
    assert did_you_mean("bandwidth", KNOWN) == ""


def test_name_differing_only_in_number_is_not_suggested():
    names = [f"node-{number}" for number in range(1, 6)]
    assert did_you_mean("node-9", names) == ""
    assert did_you_mean("node4", names) == "; did you mean 'node-4'?"
    assert did_you_mean("nod-4", names) == "; did you mean 'node-4'?"


def test_huge_word_skips_similarity_check():
    compared = []
    assert did_you_mean("kill" * 250_000, (compared.append(name) or name for name in KNOWN)) == ""
    assert not compared

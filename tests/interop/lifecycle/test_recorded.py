"""Simulated and real agents answer as Nomad 1.11.3 did in the recorded sequences."""

import json
from pathlib import Path

import pytest

from tests.interop.lifecycle.answers import play
from tests.interop.lifecycle.comparison import differences
from tests.interop.lifecycle.known import AGENTS, simulated, unlisted_differences

RECORDED = Path(__file__).with_name("recorded")
NUMBERS = [2, 7, 11]


def nomad(number):
    return json.loads((RECORDED / f"nomad-{number}.json").read_text())


@pytest.mark.long
@pytest.mark.parametrize("number", NUMBERS)
def test_simulated_agents_answer_as_nomad(number):
    assert unlisted_differences(number, nomad(number)) == []


@pytest.mark.long
@pytest.mark.live
@pytest.mark.real_clock
@pytest.mark.parametrize("number", NUMBERS)
def test_real_agents_answer_as_nomad(number):
    """One recording has no range of times, so the simulator supplies that."""
    assert unlisted_differences(number, play(number, **AGENTS), [nomad(number)]) == []


@pytest.mark.slow
def test_comparison_finds_a_cluster_that_keeps_a_crashed_server():
    kept = play(11, product="nomad", cleanup=False)
    found = {(one.kind, one.answer) for one in differences(11, kept, [nomad(11), simulated(11, 0)])}
    assert ("missing", "200 other alive, other alive, victim left") in found

"""The `recorded-transitions` scenario matches the recording of real Nomad."""

import json
from itertools import accumulate
from pathlib import Path

import pytest

from swimnomad.scenario.expect.views import TransitionsCheck
from swimnomad.scenario.files.loader import load_scenario
from tests.scenario.builtin.test_shipped_scenarios import SCENARIOS

(RUN,) = json.loads((Path(__file__).parents[2] / "vectors" / "nomad-transitions.json").read_text())[
    "runs"
]
SCENARIO = load_scenario(SCENARIOS / "recorded-transitions.yaml")
LEAVING = "leaving"
"""A status that Nomad shows briefly and that scenarios count as alive."""


def test_step_times_match_the_recording() -> None:
    _, begin, *others, _ = [step["t"] for step in RUN["steps"]]  # Skip the first and last entries.
    pauses = [step.after or 0.0 for step in SCENARIO.steps[1:]]
    assert list(accumulate(pauses)) == pytest.approx([time - begin for time in others])


@pytest.mark.parametrize("watcher", ["s1", "s2"])
def test_expected_transitions_match_the_recording(watcher: str) -> None:
    seen = [one["members"]["s3.global"] for one in RUN["seen"] if one["by"] == watcher]
    (expected,) = [e.args for e in SCENARIO.expect if isinstance(e.args, TransitionsCheck)]
    assert watcher in expected.by
    assert list(expected.seen) == [status for status in seen if status != LEAVING]

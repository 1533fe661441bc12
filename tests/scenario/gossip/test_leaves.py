"""A node that has left is not live, and results count the peers that took its leave for a crash."""

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.tools.batch.measures import MISTAKEN_LEAVES
from swimnomad.tools.batch.runs_summary import summarize_runs
from swimnomad.tools.batch.sample import sample_of
from swimnomad.tools.tune.simulation import Trial, run_trial
from tests.scenario.gossip.runs import converged, run, scenario_text, text_of

# The partitioned node hears no announcement.
MISSED_BY_ONE = ("at: 1s, partition: {side: node-5, for: 1m}", "at: 1s, leave: node-1")
MASS_LEAVE = converged(300, "consul"), "at: 1s, leave: random 100"


@pytest.mark.parametrize("on", ["sim", "model"])
def test_fraction_counts_each_peer_that_noticed_the_leave(on):
    result = run(converged(5), *MISSED_BY_ONE, seconds=60, on=on)
    assert (result.leave_failure_events, result.leaves_taken_for_crashes) == (1, 0.25)
    assert "node-1" not in {flap.node for flap in result.flap_episodes}
    clause = "25% of the peers took a graceful leave for a crash"
    assert f"{clause} (1 failure event about node-1)" in text_of(result)
    assert f"{clause}." in summarize_runs([result])
    assert sample_of([result]).values(MISTAKEN_LEAVES) == [0.25]


def test_fraction_is_null_without_a_leave_and_0_after_a_clean_one():
    assert run(converged(3), "kill: node-1", seconds=20).leaves_taken_for_crashes is None
    assert run(converged(3), "leave: node-1", seconds=20).leaves_taken_for_crashes == 0


def test_tune_sees_no_flap_in_a_mass_leave():
    assert run(*MASS_LEAVE, seconds=30, on="model").leave_failure_events > 0
    scenario = load_text(scenario_text(*MASS_LEAVE, seconds=30), "model")
    assert run_trial(Trial("scenario", scenario, 1, "model")).flaps == ()

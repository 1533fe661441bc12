"""Random scripts produce the same events as their saved scenario files."""

import random
from contextlib import suppress

import pytest

from swimnomad import ExpectationFailed, Simulation, checks, steps
from swimnomad.errors import UsageError
from tests.scripting.test_simulation import assert_replays

CALLS = [
    lambda sim, seconds: sim.run(seconds),
    lambda sim, seconds: sim.run(until=checks.converged(), timeout=seconds),
    lambda sim, seconds: sim.kill("random"),
    lambda sim, seconds: sim.restart("random", after=seconds),
    lambda sim, seconds: sim.pause("random", duration=seconds),
    lambda sim, seconds: sim.leave("random"),
    lambda sim, seconds: sim.partition("random", duration=seconds, every=5, times=2),
    lambda sim, seconds: sim.loss(0.3, target="random", duration=seconds),
    lambda sim, seconds: sim.heal(),
    lambda sim, seconds: sim.query("load"),
    lambda sim, seconds: sim.repeat(2, steps.loss(duration=seconds), every=1, background=True),
    lambda sim, seconds: sim.expect(checks.flaps(0)),
    lambda sim, seconds: sim.expect(checks.detected(), within=seconds),
    lambda sim, seconds: sim.expect(checks.converged(), within=seconds),
]


def test_step_after_a_check_that_a_background_step_decided_replays(tmp_path):
    sim = Simulation(5, seed=1, start="converged")
    sim.repeat(2, steps.loss(duration=3), every=1, background=True)
    sim.heal()
    sim.expect(checks.converged(), within=0.25)
    sim.pause("node-2", duration=1)
    sim.run(5)
    assert_replays(sim, 1, tmp_path)


@pytest.mark.slow
@pytest.mark.seeds(15)
def test_a_random_script_replays(seed, tmp_path):
    rng = random.Random(seed)
    sim = Simulation(5, seed=seed, start=rng.choice(["empty", "converged"]))
    for _ in range(8):
        with suppress(UsageError, ExpectationFailed):
            rng.choice(CALLS)(sim, rng.choice([0.25, 1, 3]))
    with suppress(ExpectationFailed):
        sim.run(30)
    if any(check.name.startswith("step") for check in sim.result().checks):
        return  # A scenario file stops at a failed step, but a script can continue.
    assert_replays(sim, seed, tmp_path)

"""Starts runs on the model."""

from functools import partial

from swimnomad.scenario.backends.shared.feature_parts import backend_for
from swimnomad.scenario.launching.building import DEFAULTS, Launcher, RunOptions, build_run
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.collector import release_arrays
lazy from swimnomad.scenario.backends.model.backend import ModelBackend


def modelled_run(
    scenario: Scenario, seed: int, options: RunOptions = DEFAULTS
) -> Run[ModelBackend]:
    """Build a run on `model`. Pass its coroutines to `ModelBackend.tasks.run`."""
    # Validation has refused the steps that would call the methods which it lacks.
    make_backend = partial(backend_for(ModelBackend, scenario.cluster), scenario, seed=seed)  # type: ignore[type-abstract]
    return build_run(scenario, seed, options, make_backend)


class ModelLauncher(Launcher):
    """Runs a scenario on the model, and then frees its arrays."""

    def run(self, scenario: Scenario, seed: int, options: RunOptions) -> Result:
        run = modelled_run(scenario, seed, options)
        state = run.backend.cluster.state
        options.on_clock(lambda: state.now)
        result = run.backend.tasks.run(Player(run, is_stopped=options.is_stopped).play())
        size = run.backend.cluster.tables.size
        del run
        release_arrays(size)
        return result

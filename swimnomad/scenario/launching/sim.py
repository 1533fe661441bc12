"""Starts runs on `sim`."""

from functools import partial

from msgspec.structs import replace

from swimnomad.errors import OperationError, error_text
from swimnomad.scenario.facts.events import CheckDecided
from swimnomad.scenario.launching.building import DEFAULTS, Launcher, RunOptions, build_run
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.summary import with_notes
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.scenario.backends.shared.feature_parts import backend_for
lazy from swimnomad.scenario.backends.sim.backend import SimBackend
lazy from swimnomad.scenario.running.isolation import isolated
lazy from swimnomad.scenario.running.repeatability import USUAL_CAUSES, Trace, repeat_check


class SimLauncher(Launcher):
    """Runs a scenario in virtual time, and twice if it must prove to be repeatable."""

    def run(self, scenario: Scenario, seed: int, options: RunOptions) -> Result:
        run = _run_twice if options.checks_repeatable else _run_simulated
        return run(scenario, seed, options)


def simulated_run(scenario: Scenario, seed: int, options: RunOptions = DEFAULTS) -> Run[SimBackend]:
    """Build a run on `sim`. Pass its coroutines to `SimBackend.complete`."""
    report = options.on_unwritten
    make_backend = partial(
        backend_for(SimBackend, scenario.cluster),
        seed=seed,
        features=scenario.cluster.features,
        journal_path=options.journal_path,
        observe=options.observe,
        has_journal=options.has_journal,
        on_journal_lines=options.on_journal_lines,
        on_disk_full=(lambda error: report(_journal_error(options, error))) if report else None,
        has_invariants=options.has_invariants or expects_invariants(scenario),
        logs=options.logs,
        trace=options.trace,
    )
    return build_run(scenario, seed, options, make_backend)


def expects_invariants(scenario: Scenario) -> bool:
    """Return whether the scenario checks the protocol's invariants."""
    return any(check.word == "invariants" for check in scenario.expect)


def _run_twice(scenario: Scenario, seed: int, options: RunOptions) -> Result:
    """Run a scenario silently and then with its options, and check that both runs are the same."""

    def traced(options: RunOptions) -> tuple[Result, Trace]:
        trace = Trace()
        options = replace(options, has_journal=True, trace=trace)
        return _run_simulated(scenario, seed, options), trace

    first = isolated(scenario.cluster, partial(traced, DEFAULTS))
    result, trace = traced(options)
    check = repeat_check(first, (result, trace))
    options.watched_by(CheckDecided(scenario.settle + result.cluster_seconds, check))
    result = result.with_checks(check)
    return (
        result if check.passed else with_notes(result, f"The run is not repeatable. {USUAL_CAUSES}")
    )


def _run_simulated(scenario: Scenario, seed: int, options: RunOptions) -> Result:
    try:
        run = simulated_run(scenario, seed, options)
        options.on_clock(lambda: run.backend.now)
        player = Player(
            run, stops_if_hopeless=options.stops_if_hopeless, is_stopped=options.is_stopped
        )
        return run.backend.complete(player.play())
    except OSError as error:  # A simulation touches no other file.
        if options.journal_path is None:
            raise
        raise OperationError(_journal_error(options, error), may_have_happened=False) from None


def _journal_error(options: RunOptions, error: OSError) -> str:
    return f"the journal {options.journal_path} cannot be written: {error_text(error)}"

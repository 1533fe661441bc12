"""Save a lab session as a scenario file with passing checks."""

import math
from collections.abc import Sequence

import msgspec
import trio
import trio.lowlevel

from swimnomad.base.texts import printable
from swimnomad.errors import ConfigError
from swimnomad.features.servers.checks import LeaderCheck
from swimnomad.protocol.cluster_events import RunEvent, RunObserver
from swimnomad.scenario.expect.failures import DetectedCheck, FalsePositivesCheck, FlapsCheck
from swimnomad.scenario.expect.views import ConvergedCheck
from swimnomad.scenario.facts.events import CheckDecided, CheckResult
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.files.loader import check_scenario
from swimnomad.scenario.files.masking import shareable_yaml
from swimnomad.scenario.files.programs import permission_option
from swimnomad.scenario.files.real_programs import without_programs
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.user_failures import lacks_member_lists
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.spec.capabilities import DEFAULT, capabilities
from swimnomad.scenario.steps.base.check import Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.lab.sim_stage import MOMENT
from swimnomad.tools.lab.stage import Stage
from swimnomad.tools.pacing import SLICE

LIMIT_FACTOR = 2.0
"""Ratio of a saved time limit to the observed time, which allows for slower real agents."""


async def save(stage: Stage, name: str = "") -> str:
    """Return the session so far as the text of a scenario file.

    Candidate checks are run in a simulation, and only those that pass are written.

    Raises:
        ConfigError: If the session is not a valid scenario.
    """
    scenario = stage.to_scenario()
    if scenario.attached or not capabilities(stage.backend.name).runs_python:
        scenario = without_programs(scenario)
    end = math.ceil(scenario.duration * 1000) / 1000
    scenario = msgspec.structs.replace(
        scenario, name=printable(name or scenario.name), duration=round(end, 3)
    )
    proposals = (
        [] if lacks_member_lists(scenario, stage.facts) else _proposals(scenario, stage.facts)
    )
    wanted = [one for one in (*scenario.expect, *proposals) if _is_possible(scenario, one)]
    if not wanted:
        check_scenario(msgspec.structs.replace(scenario, expect=()), "sim")
    kept: list[Expectation] = []
    for one, after in await _passing(scenario, wanted, stage):
        if not any(_implies(other, one) for other in kept):
            kept.append(one if one in scenario.expect else _narrowed(one, after))
    # Rerun with the tighter limits: a failure event may have become moot only much later.
    kept = [one for one, _ in await _passing(scenario, kept, stage)]
    where = "" if stage.backend.name == DEFAULT else f" --on {stage.backend.name}"
    if stage.scenario.attached:
        where = " --attach TARGET"
    comment = (
        f"Saved from `swimnomad lab`. To replay: swimnomad run FILE{where} --seed {stage.seed}"
    )
    comment += permission_option(scenario)
    for action in stage.actions:
        if action.problem and action.ended > action.at:  # it failed midway, which would abort a run
            comment += f"\nOmitted because it failed: {printable(action.step.planned_text())}"
    for step in stage.steps_left:
        comment += f"\nOmitted because it had not run yet: {printable(step.planned_text())}"
    return shareable_yaml(msgspec.structs.replace(scenario, expect=tuple(kept)), comment)


async def _passing(
    scenario: Scenario, wanted: Sequence[Expectation], stage: Stage
) -> list[tuple[Expectation, float | None]]:
    """Return the passing expectations, each with its elapsed time in seconds.

    Timed expectations that are still pending at the end are omitted, because they would extend the
    run beyond the lab session.
    """
    if not wanted:
        return []
    late = _LateChecks(stage.run.origin + scenario.duration)
    result = await _try_out(
        msgspec.structs.replace(scenario, expect=tuple(wanted)), stage.seed, late
    )
    checks = result.checks[-len(wanted) :]  # failed steps come first
    return [
        (one, check.after_s)
        for one, check in zip(wanted, checks, strict=True)
        if check.passed and not (check in late.results and (one.within or one.at))
    ]


class _LateChecks:
    """A collector for the results of checks that complete after a given time."""

    def __init__(self, end: float) -> None:
        self._end = end
        self.results: list[CheckResult] = []

    def __call__(self, event: RunEvent) -> None:
        if isinstance(event, CheckDecided) and event.time > self._end + MOMENT:
            self.results.append(event.result)


def _narrowed(one: Expectation, after: float | None) -> Expectation:
    """Replace a check's open-ended time limit with one based on the observed time."""
    if one.within is None or after is None:
        return one
    return msgspec.structs.replace(one, within=float(max(math.ceil(after * LIMIT_FACTOR), 1)))


def _implies(kept: Expectation, one: Expectation) -> bool:
    """Return whether `kept` makes `one` redundant; the scenario's own checks take precedence."""
    return kept == one or (kept.word == one.word and one.of in ("", kept.of))


def _proposals(scenario: Scenario, facts: Facts) -> list[Expectation]:
    """Return candidate checks, using the observed counts as limits."""
    detections = [
        Expectation(DetectedCheck(), within=round(scenario.duration - step.at, 3), of=step.id)
        for step in scenario.steps
        if step.args.DETECTED_NODES and step.id
        if step.at is not None and scenario.duration > step.at
    ]
    return [
        Expectation(FalsePositivesCheck(max=facts.failures.false_positives)),
        Expectation(FlapsCheck(max=facts.flaps.count)),
        Expectation(ConvergedCheck()),
        *([Expectation(LeaderCheck())] if scenario.cluster.raft else ()),
        *detections,
    ]


def _is_possible(scenario: Scenario, expectation: Expectation) -> bool:
    """Return whether the scenario is still valid with this check added."""
    try:
        check_scenario(msgspec.structs.replace(scenario, expect=(expectation,)), "sim")
    except ConfigError:
        return False
    return True


async def _try_out(scenario: Scenario, seed: int, observer: RunObserver) -> Result:
    """Run a scenario, yielding to other tasks periodically."""
    options = RunOptions(has_journal=False, watched_by=observer)
    run = simulated_run(scenario, seed, options)
    tasks, results = run.backend.tasks, []

    async def keep_result() -> None:
        results.append(await Player(run).play())

    def is_enough() -> bool:
        return bool(results) or trio.current_time() > stop

    tasks.start(keep_result())
    while not results:
        stop = trio.current_time() + SLICE
        tasks.advance(math.inf, is_enough)
        await trio.lowlevel.checkpoint()
    return results[0]

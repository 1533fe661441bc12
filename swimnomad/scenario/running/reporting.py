"""Assembles the result of a run from its checks, its facts and its backend's counters."""

from collections.abc import Sequence
from itertools import islice

from msgspec.structs import replace

from swimnomad.base.unicode import encodable
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.figures import figures_of
from swimnomad.scenario.results.reporter import Ending, Reporter
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.skipping import skipped_sentences, skipped_time
from swimnomad.scenario.results.summary import summarize, with_notes
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.running.unsimulated import gaps_of
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.backend import Backend
lazy from swimnomad.scenario.results.outside import with_outside
lazy from swimnomad.scenario.results.user_failures import app_check


def result_so_far(run: Run[Backend]) -> Result:
    """Return the result with the checks that are decided, without waiting for the backend."""
    reporters = run.reporters()
    result = _figures(run, reporters, run.checker.results())
    return _with_summary(run, reporters, result, is_over=False)


async def complete_result_so_far(run: Run[Backend]) -> Result:
    """Return `result_so_far` with the backend's counters, and the figures that need those."""
    return await _complete(run, run.checker.results(), "preview")


async def preview(run: Run[Backend]) -> Result:
    """Return the result as if the run ended now. The run can continue afterwards."""
    return await _complete(run, await run.checker.preview(run.rest(), run.remedy), "preview")


async def final_result(run: Run[Backend], ending: Ending = "over") -> Result:
    """Return the result of a run that has ended."""
    return await _complete(run, run.checker.results(), ending)


async def stopped_result(run: Run[Backend]) -> Result:
    """Return the result of a run that the user has stopped. It has not passed."""
    measured = f"the run was stopped after {show_seconds(run.backend.now)}, before its end"
    stop = CheckResult("run", False, "the run finishes", measured, unknown=True)
    return await _complete(run, [*await run.checker.results_if_stopped(), stop], "preview")


async def _complete(run: Run[Backend], expected: Sequence[CheckResult], ending: Ending) -> Result:
    backend = run.backend
    await backend.collect_warnings()
    total, reporters = await backend.total_usage(), run.reporters()
    await run.ask_nodes(reporters, ending)
    result = replace(
        _figures(run, reporters, expected),
        journal_sha256=backend.journal_sha256(),
        messages=total.messages if total is not None else None,
        bytes=total.bytes if total is not None else None,
        load=await run.load(),
        busy_seconds=backend.busy_seconds(),
    )
    for reporter in reporters:
        result = reporter.completed(result)
    return _with_summary(run, reporters, result, is_over=ending != "preview")


def _figures(
    run: Run[Backend], reporters: Sequence[Reporter], expected: Sequence[CheckResult]
) -> Result:
    """Return the result without its summary, or anything that requires asking the nodes."""
    scenario, backend, facts = run.scenario, run.backend, run.facts
    checks = (
        *(app_check(error, run.seed) for error in islice(facts.user_errors.all, 1)),
        *(check for reporter in reporters for check in reporter.checks()),
        *run.log.failures,
        *run.lateness.failures,
        *expected,
    )
    backend.report_counters()
    result = figures_of(
        scenario, facts, checks, reporters, on=backend.name, seed=run.seed, now=backend.now
    )
    idle = run.loop.idle
    skipped = skipped_time(idle, backend.now) if scenario.skip_idle or idle else None
    gaps = gaps_of(scenario.cluster, backend.name, facts, backend.now)
    unsimulated = tuple(gap.text for gap in gaps if gap.area != "traffic")
    return replace(result, skipped=skipped, late_steps=run.lateness.steps, unsimulated=unsimulated)


def _with_summary(
    run: Run[Backend], reporters: Sequence[Reporter], result: Result, *, is_over: bool
) -> Result:
    observed = ObservedRun(
        scenario=run.scenario,
        result=result,
        facts=run.facts,
        steps=run.log.executed,
        now=run.backend.now,
        is_over=is_over,
        has_failed_step=bool(run.log.failures),
    )
    result = with_notes(summarize(observed, reporters), *skipped_sentences(result))
    if run.scenario.has_outside and (report := run.backend.outside()):
        result = with_outside(result, report)
    return encodable(result)

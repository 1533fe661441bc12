"""Assembles the result of a run from its checks, its facts and its backend's counters."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from swimnomad.base.names import encodable
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.raft import OutageCause
from swimnomad.scenario.results.app_failures import app_checks, crashed_task_checks
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.figures import figures_of
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.skipping import skipped_sentences, skipped_time
from swimnomad.scenario.results.summary import summarize, with_notes
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.steps.base.backend import Backend
lazy from swimnomad.scenario.results.outside import with_outside


def result_so_far(run: Run[Backend]) -> Result:
    """Return the result with the checks that are decided, without waiting for the backend."""
    result = _figures(run, run.checker.results())
    return _with_summary(run, result, {}, is_over=False)


async def preview(run: Run[Backend]) -> Result:
    """Return the result as if the run ended now. The run can continue afterwards."""
    checks = await run.checker.preview(run.rest(), run.remedy)
    crashed = crashed_task_checks(run.facts, run.seed)
    return await _complete(run, checks, crashed, is_over=False)


async def final_result(run: Run[Backend]) -> Result:
    """Return the result of a run that is over."""
    return await _complete(run, run.checker.results(), (), is_over=True)


async def _complete(
    run: Run[Backend],
    expected: Sequence[CheckResult],
    crashed: Sequence[CheckResult],
    *,
    is_over: bool,
) -> Result:
    backend = run.backend
    await backend.collect_warnings()
    total = await backend.total_usage()
    result = replace(
        _figures(run, expected, crashed),
        journal_sha256=backend.journal_sha256(),
        messages=total.messages if total is not None else None,
        bytes=total.bytes if total is not None else None,
        load=await run.load(),
        busy_seconds=backend.busy_seconds(),
    )
    return _with_summary(run, result, await run.loop.outages.leaderless_causes(), is_over=is_over)


def _figures(
    run: Run[Backend], expected: Sequence[CheckResult], crashed: Sequence[CheckResult] = ()
) -> Result:
    """Return the result without its summary, or anything that requires asking the nodes."""
    scenario, backend, facts = run.scenario, run.backend, run.facts
    checks = (
        *app_checks(scenario, facts, run.seed),
        *crashed,
        *run.log.failures,
        *run.lateness.failures,
        *expected,
    )
    backend.report_counters()
    result = figures_of(scenario, facts, checks, on=backend.name, seed=run.seed, now=backend.now)
    idle = run.loop.idle
    skipped = skipped_time(idle, backend.now) if scenario.skip_idle or idle else None
    return replace(
        result, skipped=skipped, late_steps=run.lateness.steps, fault_costs=run.fault_costs()
    )


def _with_summary(
    run: Run[Backend], result: Result, causes: Mapping[str, OutageCause], *, is_over: bool
) -> Result:
    if any(cause.lost_quorum for cause in causes.values()):
        result = replace(result, lost_quorum=True)
    observed = ObservedRun(
        scenario=run.scenario,
        result=result,
        facts=run.facts,
        steps=run.log.executed,
        now=run.backend.now,
        is_over=is_over,
        has_failed_step=bool(run.log.failures),
        leaderless_causes=causes,
    )
    result = with_notes(summarize(observed), *skipped_sentences(result), *run.notes())
    if run.scenario.has_outside and (report := run.backend.outside()):
        result = with_outside(result, report)
    return encodable(result)

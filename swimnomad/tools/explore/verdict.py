"""Says what a search has shown: what it checked, what it injected, and what remains unknown."""

from collections.abc import Iterator

from swimnomad.base.prose import listed, plural
from swimnomad.features.apps.isolation import CAN_ISOLATE
from swimnomad.scenario.expect.nodes import NEVER_DUE
from swimnomad.scenario.results.executed import describe_timings
from swimnomad.scenario.running.repeatability import USUAL_CAUSES
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.settings import profile_of
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.invariants import INVARIANTS, NEED_CALM, RAFT_INVARIANTS
from swimnomad.tools.explore.repertoire import Repertoire, own_invariants
from swimnomad.tools.explore.search import SearchReport
from swimnomad.tools.explore.trial import UNRECOVERED

CONVERGES = "member lists converge"


def doubts(report: SearchReport, claim: str = "") -> list[str]:
    """Return the reasons why finding no violation of a claim, or of any, would prove nothing."""
    runs = plural(report.runs, "run")
    reasons = ["the search was interrupted"] if report.was_interrupted else []
    if report.cut_short:
        reasons.append(f"{report.cut_short} of {runs} ended early")
    elif report.repertoire and not any(map(report.injected.get, report.repertoire.faults)):
        reasons.append("no fault was injected")
    if report.undecided and claim in ("", *NEED_CALM, CONVERGES):
        reasons.append(f"in {report.undecided} of {runs}, convergence was never due")
    if report.excessive_failures and claim in ("", *RAFT_INVARIANTS, UNRECOVERED):
        reasons.append(f"{report.excessive_failures} of {runs} lost data")
    if report.unconfirmed:
        reasons.append("a violation did not happen again in a replay")
    if report.difference:
        reasons.append("two runs with the same seed differed")
    return reasons


def closing_lines(report: SearchReport, scenario: Scenario) -> Iterator[str]:
    """Yield the lines that follow the violations. Without any, the last one is the outcome."""
    cluster, kept = scenario.cluster, own_invariants(scenario)
    if kept:
        yield f"also checked: {listed(list(dict.fromkeys(one.word for one in kept)))}"
    if dropped := {one.word: None for one in scenario.expect if one.args.code and one not in kept}:
        yield f"not checked: {listed(list(dropped))}; a search needs `always: true`, without `of`"
    for failure in report.unconfirmed:
        yield f"not confirmed by a replay: {failure.text}"
    if report.difference:
        yield f"not repeatable: {report.difference}"
    if report.difference or report.unconfirmed:
        yield f"  {USUAL_CAUSES}"
    if report.log_difference:
        yield f"warning: only the text of a log line is not repeatable: {report.log_difference}"
    if report.cut_short:
        yield f"ended early, first at {report.first_cut_short}"
    if report.undecided:
        yield f"not evaluated: convergence, because {NEVER_DUE}"
    yield from describe_timings(
        [(cluster.product, None if cluster.runs_function else profile_of(cluster))]
    )
    if report.repertoire and report.runs:
        if cluster.runs_own_code and not report.found:
            yield from _coverage(report, report.repertoire, cluster)
        yield from _faults(report, report.repertoire)
    if not report.found:
        reasons = doubts(report)
        if reasons:
            yield f"outcome unknown: {'; '.join(reasons)}"
        elif report.stayed_down:
            runs = f"{report.stayed_down} of {plural(report.runs, 'run')}"
            yield f"no violations found; {runs} lost a quorum and stayed down, as designed"
        else:
            yield "no violations found"


def checked_claims(report: SearchReport, scenario: Scenario) -> list[str]:
    """Return what each run of a search was checked for: invariants, or claims about the code."""
    cluster, own = scenario.cluster, dict.fromkeys(one.word for one in own_invariants(scenario))
    if cluster.runs_own_code:
        return [*_claims_about_code(report.repertoire, cluster), *own]
    names = [name for name in INVARIANTS if cluster.raft or name not in RAFT_INVARIANTS]
    has_recovery = any(step.args.RECOVERS_CLUSTER for step in scenario.steps)
    return [*names, *[UNRECOVERED] * has_recovery, *own]


def _claims_about_code(repertoire: Repertoire | None, cluster: ScenarioCluster) -> list[str]:
    checked = ["no assertion fails", "no exception is uncaught"]
    for test in repertoire.tests if repertoire else ():
        assert isinstance(test.within, float)
        checked.append(f"the tests finish within {show_seconds(test.within)} of the last fault")
    if cluster.declares_members:
        checked.append(CONVERGES)
    return list(dict.fromkeys(checked))


def _coverage(
    report: SearchReport, repertoire: Repertoire, cluster: ScenarioCluster
) -> Iterator[str]:
    yield f"checked: {listed(_claims_about_code(repertoire, cluster))}"
    if not repertoire.tests:
        remedy = "a `finished` check" if cluster.runs_function else "a program with `test: true`"
        yield f"not checked: that the application still works after a fault; add {remedy}"
    if cluster.runs_function and not CAN_ISOLATE:
        yield "not isolated: on this platform, runs share the modules that the app imports"
    if report.logged_errors:
        yield f"logged: {plural(report.logged_errors, 'exception')}, which faults may cause"


def _faults(report: SearchReport, repertoire: Repertoire) -> Iterator[str]:
    counts = sorted(repertoire.faults, key=lambda name: -report.injected[name])
    yield "injected: " + ", ".join(f"{name} {report.injected[name]}" for name in counts)
    if repertoire.left_out:
        yield f"not injected, unless you --include them: {', '.join(repertoire.left_out)}"
    if report.stayed_down:
        yield f"stayed down until an operator acts: {plural(report.stayed_down, 'run')}"
    if report.excessive_failures:
        yield (
            "lost data after a fault that no server can notice:"
            f" {plural(report.excessive_failures, 'run')}"
        )
    if report.dropped_steps:
        yield f"left out: {plural(report.dropped_steps, 'step')} that could not be applied"

"""Words the result of a check. The judges in `running` decide it."""

from msgspec.structs import replace

from swimnomad.base.texts import printable
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.check import Expectation
from swimnomad.scenario.steps.base.check_context import since_text
from swimnomad.scenario.steps.base.evidence import Evidence
from swimnomad.scenario.steps.base.step import TimedStep

START_OF_RUN = "the start of the run"
END_OF_FAULTS = "the end of the last step or fault"
AT_THE_END = "at the end"


def verdict(
    expectation: Expectation, evidence: Evidence, when: str, *, passed: bool
) -> CheckResult:
    """Describe the latest evaluation, which is unknown if the check has examined nothing."""
    check = evidence.check
    result = CheckResult(
        name=expectation.word,
        passed=passed,
        expected=printable(f"{check.expected()}, {when}"),
        measured=_measured(evidence) if evidence.examined else check.without_data(),
        step=expectation.of or None,
    )
    is_decided = evidence.examined and not evidence.latest.is_unknown
    return result if is_decided else result.as_unknown(result.measured)


def _measured(evidence: Evidence) -> str:
    check, since = evidence.check, evidence.since
    text = "no node was running" if evidence.is_down else printable(check.measured())
    lacks_time = check.KIND == "state" and evidence.latest.since is None
    if lacks_time and since is not None and since > check.scene.start and evidence.has_changed:
        return f"{text} {since_text(since, check.scene)}"
    return text


def of_period(
    result: CheckResult, evidence: Evidence, now: float, *, is_always: bool
) -> CheckResult:
    """Return a `verdict` as that of a check which covers all the time since its start."""
    check, judgement = evidence.check, evidence.latest
    if result.passed and (gap := check.first_gap()):
        return result.as_unknown(printable(f"{gap.text}; repeat the run"))
    if result.passed and is_always and not evidence.has_changed:
        result = replace(result, measured=printable(check.measured_throughout()))
    if result.passed and check.scene.facts.samples.aspects.intersection(check.READS):
        return with_remark(result, "the time between samples was not observed")
    if result.outcome != "failed" or not is_always:
        return result
    time = show_seconds(now if judgement.broken is None else judgement.broken)
    if judgement.holds:  # The current state would read as a pass.
        breach = printable(judgement.breach or "it failed briefly")
        return replace(result, measured=f"{breach} at {time}")
    event = "seen" if check.IS_SAMPLED else "first wrong"
    return replace(result, measured=f"{result.measured} ({event} at {time})")


def with_remark(result: CheckResult, text: str) -> CheckResult:
    """Append a clause to what a check has measured."""
    return replace(result, measured=f"{result.measured}; {text}")


def changed_after_limit(result: CheckResult, evidence: Evidence, took: float) -> CheckResult:
    """Explain the failure of a check that still passed at its limit, `took` after its step."""
    if evidence.since is None:
        return with_remark(result, f"the step took {show_seconds(took)} to have this effect")
    # The measured state alone would read as a pass.
    when = show_seconds(evidence.since)
    return with_remark(result, f"but it changed again after the limit, at {when}")


def passed_late(result: CheckResult, evidence: Evidence, late: float) -> CheckResult:
    """Add to a missed limit that the check has passed `late` seconds after it."""
    measured = f"{_measured(evidence)}, {show_seconds(late)} late; at the limit, {result.measured}"
    return replace(result, measured=measured, late_s=round(late, 6))


def moment_text(step: TimedStep, *, is_end: bool) -> str:
    """Name the start or the end of a step, as in `the end of the fault`."""
    args, edge = step.args, "end" if is_end else "start"
    if args.DISTURBS and args.period and not args.RUNS_STEPS:
        return f"the {edge} of the {'last' if is_end else 'first'} fault"
    if args.DISTURBS and args.length and not (args.RUNS_STEPS or args.TAKES_TIME):
        return f"the {edge} of the fault"
    if args.RUNS_STEPS or args.TAKES_TIME or args.length:
        return f"the {edge} of the {step.word} step"
    return f"the {step.word} step"

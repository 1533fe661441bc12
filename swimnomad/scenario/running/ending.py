"""Decides what the end of a run means for a check without a time limit."""

from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.results.verdicts import with_remark
from swimnomad.scenario.running.rest import Rest
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.check_context import Judgement


class Trend:
    """Notes when a check that is judged at the end has last become worse."""

    def __init__(self) -> None:
        self.worsened_at: float | None = None
        self._before: Judgement | None = None

    def add(self, now: float, judgement: Judgement) -> None:
        """Compare an evaluation with the previous one."""
        before, self._before = self._before, judgement
        if before and (before.holds > judgement.holds or before.count < judgement.count):
            self.worsened_at = now


def at_the_end(
    result: CheckResult, check: CheckKind, rest: Rest, trend: Trend, remedy: str
) -> CheckResult:
    """Return the result that a check has earned if the run ends now.

    If a longer run could change the result, it says for how long the check was observed. A pass
    becomes unknown if that was too short. `remedy` says how to get a longer run.
    """
    if result.unknown or check.is_final(has_passed=result.passed):
        return result
    now, disturbance = check.scene.backend.now, rest.disturbance
    if awaited := rest.cut_short(check, has_passed=result.passed):
        calm = show_seconds(now - rest.calm_since)
        text = f"the run ended {calm} after {rest.last_change}, without waiting for {awaited}"
        if result.passed:
            return result.as_unknown(f"{result.measured}, but {text}; {remedy}")
        return with_remark(result, f"{text}; {remedy}")
    if result.passed and (doubt := _doubt(check, rest, trend, remedy)):
        return result.as_unknown(f"{result.measured}, but {doubt}")
    start = max(disturbance.start, check.scene.start) if disturbance else check.scene.start
    observed = f"observed for {show_seconds(now - start)}"
    if disturbance:
        return with_remark(result, f"{observed} with {disturbance.noun}")
    if remaining := rest.remaining(check, has_passed=result.passed):
        return with_remark(result, f"{observed}, without waiting longer for {remaining[0].text}")
    return with_remark(result, observed) if check.IS_AVERAGE or check.time_to_decide() else result


def _doubt(check: CheckKind, rest: Rest, trend: Trend, remedy: str) -> str:
    """Return why a run that was long enough does not prove a check; empty if it does."""
    if rest.disturbance and trend.worsened_at is not None:
        noun, when = rest.disturbance.noun, show_seconds(trend.worsened_at)
        return f"{noun} still changed that at {when}; end the fault, or set `duration`"
    return check.doubt_at_the_end(remedy)

"""Decides what the end of a run means for a check without a time limit."""

from __future__ import annotations

from msgspec.structs import replace

from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.running.effects import Effect, Effects
from swimnomad.scenario.running.pending import Pending
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.check import CheckKind


def at_the_end(result: CheckResult, pending: Pending, effects: Effects, remedy: str) -> CheckResult:
    """Return the result that a check has earned if the run ends now.

    A pass becomes unknown if a longer run could undo it. `remedy` says how to get such a run.
    """
    check, expectation = pending.check, pending.expectation
    if check is None or result.unknown or (expectation.at, expectation.within) != (None, None):
        return result
    if not result.passed:
        if effect := _awaited_by_failure(check, pending, effects):
            return _with_text(result, f"{_ended_early(effects, effect.text)}; {remedy}")
        return result
    if check.IS_FINAL:
        return result
    if doubt := _doubt(check, pending, effects, remedy):
        return result.as_unknown(f"{result.measured}, but {doubt}")
    if fault := effects.lasting_fault:
        observed = show_seconds(effects.now - max(fault.start, check.scene.start))
        return _with_text(result, f"observed for {observed} with {fault.noun}")
    return result


def _awaited_by_failure(check: CheckKind, pending: Pending, effects: Effects) -> Effect | None:
    """Return an effect after which a check that has failed could pass."""
    if pending.expectation.always or check.KIND in ("count", "") or not check.may_need_time():
        return None
    return effects.pending(check) if check.KIND == "news" else effects.cut_short(check)


def _doubt(check: CheckKind, pending: Pending, effects: Effects, remedy: str) -> str:
    """Return why the end of the run does not prove a check that passes; empty if it does."""
    if effect := effects.cut_short(check):
        return f"{_ended_early(effects, effect.text)}; {remedy}"
    if (fault := effects.lasting_fault) and pending.worsened_at is not None:
        when = show_seconds(pending.worsened_at)
        return f"{fault.noun} still changed that at {when}; end the fault, or set `duration`"
    return check.doubt_at_the_end(remedy)


def _ended_early(effects: Effects, awaited: str) -> str:
    passed = show_seconds(effects.now - effects.calm_since)
    return f"the run ended {passed} after {effects.last_change}, without waiting for {awaited}"


def _with_text(result: CheckResult, text: str) -> CheckResult:
    return replace(result, measured=f"{result.measured}; {text}")

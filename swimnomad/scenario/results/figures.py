"""Computes the figures of a result from a run's facts."""

from __future__ import annotations

from collections.abc import Sequence

from swimnomad.scenario.expect.nodes import EventDeliveredCheck
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.results.outages import with_availability
from swimnomad.scenario.results.result import Result, Spread, detection_of, spread_of
from swimnomad.scenario.results.skipping import skipped_time
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.kinds import Scenario
from swimnomad.scenario.steps.requests import EventStep
from swimnomad.sim.idle import IdleSkipper


def figures_of(
    scenario: Scenario,
    backend: Backend,
    facts: Facts,
    checks: Sequence[CheckResult],
    *,
    seed: int,
    nodes: int,
    convergence_s: float | None,
    idle: IdleSkipper | None,
) -> Result:
    """Return the result so far, without its summary or anything that requires asking the nodes."""
    calls = facts.close_calls
    result = Result(
        scenario=scenario.name,
        backend=backend.name,
        seed=seed,
        passed=all(check.passed for check in checks),
        checks=tuple(checks),
        wall_seconds=0.0,
        cluster_seconds=round(backend.now - scenario.settle, 6),
        nodes=nodes,
        journal_sha256=None,
        detection=detection_of(facts.detections),
        false_positives=len(facts.false_positives),
        messages=None,
        bytes=None,
        close_calls=calls.count if calls.is_followed else None,
        closest_call=calls.closest,
        convergence_s=convergence_s,
        excused_reports=facts.excused_reports,
        reserve_s=calls.reserve if capabilities(backend.name).is_simulated else None,
        flaps=facts.flaps.count,
        skipped=skipped_time(idle, backend.now) if scenario.skip_idle else None,
        flap_episodes=facts.flaps.episodes,
        warnings=dict(facts.warnings.counts.most_common()),
        app_errors=tuple(facts.app_errors),
        app_messages=facts.app_traffic.sendings if facts.has_app else None,
        app_bytes=facts.app_traffic.bytes_sent if facts.has_app else None,
        logged_errors=facts.caught.logged if facts.has_app else None,
        first_logged_error=facts.caught.first_logged,
        has_membership=facts.has_membership,
        event_spread=_event_spread(scenario, facts),
        failure_spread=_failure_spread(facts),
    )
    return with_availability(result, scenario, facts, backend.now)


def _event_spread(scenario: Scenario, facts: Facts) -> Spread | None:
    """Return the spread of the first event that is not merely a marker for other checks."""
    checks = [expectation.args for expectation in scenario.expect]
    checked = {check.name for check in checks if isinstance(check, EventDeliveredCheck)}
    for (kind, name), sent in facts.asked.items():
        if kind is EventStep and (name in checked or not checks):
            arrivals = {
                node: min(time for time in times if time >= sent)
                for node, times in facts.deliveries.get(name, {}).items()
                if times and max(times) >= sent
            }
            return spread_of(list(arrivals.values()), len({*arrivals, *facts.running}), sent)
    return None


def _failure_spread(facts: Facts) -> Spread | None:
    if (kill := facts.outages.first_kill) is None:
        return None
    peers = set(kill.observers).intersection(facts.running).union(kill.reported)
    return spread_of(list(kill.reported.values()), len(peers))

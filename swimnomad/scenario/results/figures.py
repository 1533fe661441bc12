"""Computes the figures of a result from a run's facts."""

from collections.abc import Sequence

from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.results.convergence import convergence_of, member_faults
from swimnomad.scenario.results.deliveries import event_deliveries, event_spread, tag_spread
from swimnomad.scenario.results.queues import deepest_queue, queue_growth, queue_results
from swimnomad.scenario.results.reporter import Reporter
from swimnomad.scenario.results.result import Result, Spread, detection_of, spread_of, with_figures
from swimnomad.scenario.results.traffic import mtu_traffic
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.settings import changed_settings, profile_of
from swimnomad.scenario.steps.base.scenario import Scenario


def figures_of(
    scenario: Scenario,
    facts: Facts,
    checks: Sequence[CheckResult],
    reporters: Sequence[Reporter],
    *,
    on: str,
    seed: int,
    now: float,
) -> Result:
    """Return the result so far, without its summary or anything that requires asking the nodes."""
    calls, convergence = facts.failures.close_calls, convergence_of(facts, now)
    events, queues = event_deliveries(facts, scenario.cluster), queue_results(facts)
    replays = [one.replayed for one in events if one.replayed is not None]
    warnings = facts.messages.warnings.most_common()
    result = Result(
        scenario=scenario.name,
        backend=on,
        seed=seed,
        passed=True,
        checks=(),
        wall_seconds=0.0,
        cluster_seconds=round(max(now - scenario.settle, 0.0), 6),
        nodes=facts.nodes.peak_count,
        journal_sha256=None,
        detection=detection_of(facts.detection.delay_counts),
        false_positives=facts.failures.false_positives,
        messages=None,
        bytes=None,
        close_calls=calls.count if facts.lists.show_suspicions else None,
        closest_call=calls.closest,
        convergence_s=convergence.seconds if convergence else None,
        excused_reports=facts.failures.during_faults,
        reserve_s=calls.reserve if capabilities(on).is_simulated else None,
        flaps=facts.flaps.count,
        flap_episodes=tuple(facts.flaps.episodes),
        warnings=dict(warnings) if capabilities(on).runs_protocol else None,
        app_errors=tuple(facts.user_errors.all),
        has_membership=facts.lists.has_membership,
        event_spread=event_spread(scenario, facts, events),
        failure_spread=_failure_spread(facts),
        unobserved=facts.lists.unobserved,
        user_events=events,
        events_lost=sum(one.lost for one in events) if events else None,
        events_replayed=sum(replays) if events and len(replays) == len(events) else None,
        tag_spread_s=tag_spread(facts),
        queues=queues,
        queue_peak=deepest_queue(queues),
        queue_growth=queue_growth(facts),
        dropped_messages=(
            dict(facts.messages.discarded.most_common())
            if capabilities(on).counts_dropped_messages
            else None
        ),
        leave_failure_events=sum(facts.leaves.mistaken.values()),
        ineffective_steps=tuple(facts.steps.ineffective.values()),
        leaves_taken_for_crashes=facts.leaves.fraction_mistaken,
        all_down_s=round(facts.nodes.all_down_time(now), 6) or None,
        failed_members=len(facts.lists.tables.failed_members()),
        mtu=mtu_traffic(scenario.network, facts),
        settings=changed_settings(scenario.cluster) if scenario.cluster.product else None,
        product=scenario.cluster.product or None,
        profile=profile_of(scenario.cluster) if facts.lists.has_membership else None,
        ends_in_fault=any(
            fault.kind.hinders_live_nodes and fault.end > now for fault in member_faults(facts)
        ),
    ).with_checks(*checks)
    return with_figures(result, *filter(None, (reporter.figures(result) for reporter in reporters)))


def _failure_spread(facts: Facts) -> Spread | None:
    if not facts.detection.kills:
        return None
    kill = facts.detection.kills[0]
    (observers,) = facts.detection.observers(kill, kill.subjects)
    subject, expected = observers.subject, observers.peers
    for peers in kill.given_up.get(subject, {}).values():
        expected -= peers
    delays = kill.failed.delays(subject)
    return spread_of(delays, len(expected | kill.failed.observers(subject)))

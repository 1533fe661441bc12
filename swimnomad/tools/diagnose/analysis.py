"""Applies the rules to logs, and ranks their findings."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain, filterfalse, islice, zip_longest

from msgspec.structs import replace

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.checks import check_nodes
from swimnomad.tools.diagnose.findings import (
    EVIDENCE_MAX,
    Alternative,
    Confidence,
    Finding,
    Impact,
    Unexplained,
)
from swimnomad.tools.diagnose.model import LogEvent, Logs
from swimnomad.tools.diagnose.next_step import next_step
from swimnomad.tools.diagnose.reasoning.attribution import explain_faint, explain_nodes
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.consequences import take_consequences
from swimnomad.tools.diagnose.reasoning.events import BY_TIME, between, by_writer, has_id, last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.impact import Costs
from swimnomad.tools.diagnose.reasoning.injected import explain_injected
from swimnomad.tools.diagnose.reasoning.leadership import leaderless_periods
from swimnomad.tools.diagnose.reasoning.planned import mark_starts_and_stops
from swimnomad.tools.diagnose.reasoning.rule import SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import SEVERAL
from swimnomad.tools.diagnose.reasoning.wording import capitalised, fill_template
from swimnomad.tools.diagnose.rules import RULES
from swimnomad.tools.diagnose.rules.address_change import as_one_restart, rollouts

_CONFIDENCE: dict[Fit, Confidence] = {Fit.CERTAIN: "high", Fit.LIKELY: "medium"}
_ROUTINE = (MessageKind.PING_TIMEOUT, MessageKind.RECONNECT, MessageKind.JOIN_FAILED)
"""Lines that say little, and that may continue long after an incident."""


def analyse(logs: Logs) -> list[Finding]:
    """Return the incidents in the logs, most important first."""
    return list(examine(logs)[0])


def examine(
    logs: Logs, *, has_state: bool = False
) -> tuple[tuple[Finding, ...], tuple[Unexplained, ...]]:
    """Return the incidents, most important first, and the warnings that support none of them.

    `has_state` says whether the cluster's current state has been read too. If it has not, a finding
    whose cause or repair is still open suggests the command that reads the state.
    """
    cases = [PoolCase(logs, pool) for pool in sorted({event.pool for event in logs.events})]
    ranked: list[tuple[Finding, int]] = []
    all_costs = [_search(case, cases[0]) for case in cases]
    combined: set[Explanation] = set()
    for changes in rollouts(_address_changes(cases)):
        restart = as_one_restart(cases[0], changes)
        finding = _finding(cases[0], restart, all_costs[0].impact_of(*changes))
        ranked.append((finding, len(restart.events)))
        combined.update(changes)
    for case, costs in zip(cases, all_costs, strict=True):
        for explanation in filterfalse(combined.__contains__, case.explanations):
            finding = _finding(case, explanation, costs.impact_of(explanation))
            ranked.append((finding, len(explanation.events)))
    ranked.sort(key=lambda entry: (importance(entry[0]), -entry[1]))
    findings = _with_checks([finding for finding, _ in ranked], logs)
    if not has_state:
        findings = _with_next_step(findings, logs)
    unexplained = _unexplained(cases, is_timed=logs.timed)
    return tuple(sorted(findings, key=importance)), tuple(unexplained)


def _address_changes(cases: Sequence[PoolCase]) -> list[Explanation]:
    """Return the clear address changes of this datacenter's nodes, from all pools."""
    return [
        incident
        for case in cases
        for incident in case.explanations
        if incident.cause == "address-change" and incident.fit is Fit.CERTAIN
        if case is cases[0] or incident.nodes[0] in cases[0].members
    ]


def _with_next_step(findings: list[Finding], logs: Logs) -> list[Finding]:
    """Add the command that reads the cluster's state to the findings that need it.

    A finding needs it if its cause is uncertain, if the quorum was lost, or if its outage lasts.
    """
    step = next_step(logs, {node for finding in findings for node in finding.nodes})
    for index, finding in enumerate(findings):
        if not step or finding.is_harmless:
            continue
        if finding.confidence != "high":
            findings[index] = replace(finding, decide=f"{step} {finding.decide}".rstrip())
        elif finding.cause == "no-quorum" or (finding.impact and finding.impact.ongoing):
            findings[index] = replace(finding, advice=(step, *finding.advice))
    return findings


def _with_checks(findings: list[Finding], logs: Logs) -> list[Finding]:
    """Add the findings of the consistency checks to the findings from log lines.

    The checks use what the nodes state about themselves, such as their settings. A check can also
    select another of a finding's possible causes, or rule a finding out.
    """
    stated, doubts = check_nodes(logs.nodes)
    for doubt in doubts:
        for index, finding in enumerate(findings):
            is_possible = Alternative(doubt.cause, doubt.nodes) in finding.alternatives
            if finding.cause == "inbound-blocked" and is_possible:
                findings[index] = replace(
                    finding,
                    cause=doubt.cause,
                    summary=f"{doubt.summary} Its peers have not reached it there since it joined.",
                    evidence=(*doubt.evidence, *finding.evidence)[:EVIDENCE_MAX],
                    alternatives=(Alternative(finding.cause, finding.nodes),),
                    advice=doubt.advice,
                )
    # Nodes with two labels that join each other are one cluster.
    labels = {node.label for node in logs.nodes for finding in stated if node.name in finding.nodes}
    if len(labels) > 1:
        findings = [finding for finding in findings if finding.cause != "foreign-cluster"]
    confident_causes = {finding.cause for finding in findings if finding.confidence != "low"}
    return findings + [finding for finding in stated if finding.cause not in confident_causes]


def importance(finding: Finding) -> tuple[bool, ...]:
    """Return a sort key that puts outages first and harmless findings last."""
    impact, level = finding.impact or Impact(""), finding.confidence
    return (
        finding.is_harmless,
        not impact.ongoing,
        not impact.outage,
        level == "low",
        level != "high",
    )


def _search(case: PoolCase, lan: PoolCase) -> Costs:
    """Run the rules, which fill `case.explanations`. Return the impact of the incidents."""
    case.leaderless = leaderless_periods(case)
    mark_starts_and_stops(case)
    if case is not lan:
        _set_aside_wan_duplicates(case, lan)
    rules, costs = list(RULES.values()), Costs(case)
    settled = 0  # The number of explanations already passed to `take_consequences`.
    for stage in SearchStage:
        searches = [search for rule in rules for when, search in rule.searches if when is stage]
        if stage is SearchStage.INJECTED and case is lan:
            searches.append(explain_injected)
        if stage is SearchStage.NODES:
            searches.append(lambda case: explain_nodes(case, rules))
        if stage is SearchStage.OUTAGES:
            searches.append(lambda case: explain_faint(case, rules))
        for search in searches:
            if stage >= SearchStage.SERVERS:
                take_consequences(case, case.explanations[settled:])
                settled = len(case.explanations)
            if stage is SearchStage.OUTAGES:
                costs.assign()
            for explanation in search(case):
                case.take(explanation.events)
                case.explanations.append(explanation)
    take_consequences(case, case.explanations[settled:])
    costs.assign()
    return costs


def _set_aside_wan_duplicates(wan: PoolCase, lan: PoolCase) -> None:
    """Set aside the lines of Consul's WAN pool that belong to an incident of the LAN pool.

    The WAN pool has slower timers, so it logs the same incident later. A line that involves a
    server of another datacenter belongs to the incident only if it also involves a node at fault.
    """
    local = {"", *lan.members, *lan.writers, *lan.nodes}
    for incident in lan.explanations:
        if not RULES[incident.cause].is_harmless:
            (start, end), nodes = incident.span, set(incident.nodes)
            for event in between(wan.events, start - lan.gap, end + wan.reach):
                ends = {event.writer, event.other, wan.peer_of(event)}
                is_shared = (not nodes or bool(incident.fault.sides)) and ends <= local
                if is_shared or ends & nodes:
                    wan.take([event])


def _finding(case: PoolCase, explanation: Explanation, impact: Impact | None) -> Finding:
    rule = RULES[explanation.cause]
    events = sorted(explanation.events, key=BY_TIME)
    significant = [event for event in events if event.kind not in _ROUTINE] or events
    fit, alternatives = explanation.fit, list(explanation.alternatives)
    if rule.lookalike:
        alternatives.insert(0, Alternative(rule.lookalike, tuple(explanation.nodes)))
    if alternatives or case.logs.clocks_disagree:
        fit = min(fit, Fit.LIKELY)
    if rule.needs_two_views and case.has_one_view and not explanation.injected:
        fit = min(fit, Fit.PLAUSIBLE)
    own_check = explanation.check or fill_template(case, rule.check, explanation.nodes)
    candidates = [(rule.cause, own_check)]
    candidates += [
        (other.cause, fill_template(case, RULES[other.cause].check, other.nodes))
        for other in alternatives
    ]
    checks = [f"For {cause}, {check}." for cause, check in candidates if check]
    if any(RULES[cause].is_probed for cause, _ in candidates):
        command = f"swimnomad probe ADDRESS --product {case.product.name}"
        checks.append(f"While the fault lasts, `{command}` tests every link.")
    return Finding(
        cause=rule.cause,
        nodes=tuple(explanation.nodes),
        confidence=_CONFIDENCE.get(fit, "low"),
        start=significant[0].time if case.logs.timed else None,
        end=last_time(significant) if case.logs.timed else None,
        summary=f"{capitalised(explanation.summary)}.",
        evidence=tuple(sorted(_representative(events), key=BY_TIME)),
        alternatives=tuple(alternatives),
        decide="" if fit is Fit.CERTAIN else " ".join(checks),
        advice=_advice(case, explanation) if fit in _CONFIDENCE else (),
        fault=explanation.fault,
        pool=case.pool,
        is_tunable=rule.is_tunable and fit in _CONFIDENCE and not explanation.injected,
        impact=impact,
        is_harmless=rule.is_harmless,
    )


def _advice(case: PoolCase, explanation: Explanation) -> tuple[str, ...]:
    """Return the remedies for a cause. Show them only if the cause is established.

    A remedy for the wrong cause may do harm.
    """
    rule = RULES[explanation.cause]
    advice = explanation.advice or [
        fill_template(case, text, explanation.nodes) for text in rule.advice
    ]
    if rule.may_merge and not explanation.injected and _has_led(case, explanation):
        advice = [fill_template(case, "{reunite}."), *advice]
    return tuple(filter(None, advice))


def _has_led(case: PoolCase, explanation: Explanation) -> bool:
    """Return whether a node that cannot join has been a leader, and so may have its own data."""
    outsiders = explanation.nodes or by_writer(explanation.events)
    return any(event.writer in outsiders for event in case.of_kind(MessageKind.LEADER_WON))


def _representative(events: Sequence[LogEvent]) -> Iterator[LogEvent]:
    """Yield the lines to cite as evidence, with as much variety as possible.

    The first line of each kind comes first. Lines of the same kinds from other logs follow.
    """
    by_kind: dict[MessageKind, dict[tuple[int, str], LogEvent]] = defaultdict(dict)
    for event in events:
        voter = event.address if has_id(event, "raft-vote-failed") else ""
        by_kind[event.kind].setdefault((event.log, voter), event)
    kinds = sorted(by_kind, key=lambda kind: kind in _ROUTINE)
    rounds = zip_longest(*(islice(by_kind[kind].values(), SEVERAL) for kind in kinds))
    chosen = {id(event): event for event in chain(*rounds) if event is not None}
    if len(chosen) < EVIDENCE_MAX // 2:
        chosen.update((id(event), event) for event in events[: EVIDENCE_MAX // 2])
    return islice(chosen.values(), EVIDENCE_MAX)


def _unexplained(cases: Sequence[PoolCase], *, is_timed: bool) -> list[Unexplained]:
    """Return the groups of remaining lines: harmless ones last, otherwise the largest first."""
    groups: dict[tuple[str, str, bool], list[LogEvent]] = defaultdict(list)
    peers: dict[int, str] = {}
    for case in cases:
        for event, is_transient in case.remaining():
            groups[event.topic, event.meaning, is_transient and not event.harmless].append(event)
            # The address in such a line may not belong to a node.
            is_other = event.kind is MessageKind.OTHER
            peers[id(event)] = event.subject if is_other else case.peer_of(event)
    unexplained = [
        Unexplained(
            message=topic,
            count=sum(event.count for event in events),
            writers=tuple(by_writer(events)),
            start=min(event.time for event in events) if is_timed else None,
            end=last_time(events) if is_timed else None,
            example=events[0],
            meaning=meaning,
            check=events[0].check,
            is_harmless=is_transient or all(event.harmless for event in events),
            is_transient=is_transient,
            peers=tuple(sorted({peers[id(event)] for event in events} - {""})),
        )
        for (topic, meaning, is_transient), events in groups.items()
    ]
    return sorted(unexplained, key=lambda group: (group.is_harmless, -group.count))

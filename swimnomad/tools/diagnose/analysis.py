"""Applies the rules to logs, and ranks their findings."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain, islice, zip_longest

from swimnomad.scenario.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import Confidence, Finding
from swimnomad.tools.diagnose.model import LogEvent, Logs
from swimnomad.tools.diagnose.reasoning.attribution import explain_faint, explain_nodes
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.hints import hints_for
from swimnomad.tools.diagnose.reasoning.planned import explain_planned_stops
from swimnomad.tools.diagnose.reasoning.rule import Explanation, Fit, SearchStage
from swimnomad.tools.diagnose.reasoning.wording import nodes_text, sentence
from swimnomad.tools.diagnose.rules import RULES

EVIDENCE_MAX = 8
_CONFIDENCE: dict[Fit, Confidence] = {Fit.CERTAIN: "high", Fit.LIKELY: "medium"}
_ROUTINE = (MessageKind.PING_TIMEOUT, MessageKind.RECONNECT, MessageKind.JOIN_FAILED)
"""Lines that say little, and that may continue long after an incident."""


def analyse(logs: Logs) -> list[Finding]:
    """Return the incidents in the logs, most important first."""
    ranked: list[tuple[bool, bool, int, Finding]] = []
    lan: list[Finding] = []
    for pool in sorted({event.pool for event in logs.events}):
        case = PoolCase(logs, pool)
        for explanation in _explanations(case):
            finding = _finding(case, explanation)
            if pool == "lan":
                lan.append(finding)
            elif any(_is_same_incident(finding, other) for other in lan):
                continue
            level = finding.confidence
            ranked.append((level == "low", level != "high", -len(explanation.events), finding))
    return [entry[-1] for entry in sorted(ranked, key=lambda entry: entry[:-1])]


def _explanations(case: PoolCase) -> list[Explanation]:
    rules = list(RULES.values())
    found: list[Explanation] = []
    explain_planned_stops(case)
    for stage in SearchStage:
        if stage is SearchStage.NODES:
            found += explain_nodes(case, rules)
        for rule in rules:
            for when, search in rule.searches:
                found += search(case) if when is stage else ()
    return found or list(explain_faint(case, rules))


def _is_same_incident(wan: Finding, lan: Finding) -> bool:
    """Return whether a finding in Consul's WAN pool only repeats one in the LAN pool.

    The WAN pool has fewer members and slower timers, so it notices later and shows less.
    """
    if wan.start and lan.start and lan.end and not lan.start - 60 <= wan.start <= lan.end + 180:
        return False
    is_shared = lan.cause in ("cluster-wide", "partition") or not lan.nodes
    return is_shared or wan.confidence != "high" or bool(set(wan.nodes) & set(lan.nodes))


def _finding(case: PoolCase, explanation: Explanation) -> Finding:
    rule = RULES[explanation.cause]
    events = sorted(explanation.events, key=lambda event: event.time)
    telling = [event for event in events if event.kind not in _ROUTINE] or events
    fit = explanation.fit
    if explanation.alternatives or case.logs.clocks_disagree:
        fit = min(fit, Fit.LIKELY)

    def filled(text: str, nodes: Sequence[str]) -> str:
        node = nodes_text(case, nodes) if nodes else "each node"
        return text.format(node=node, **hints_for(case)._asdict())

    candidates = [(rule.cause, explanation.nodes)]
    candidates += [(other.cause, other.nodes) for other in explanation.alternatives]
    checks = [f"For {cause}, {filled(RULES[cause].check, nodes)}." for cause, nodes in candidates]
    return Finding(
        cause=rule.cause,
        nodes=tuple(explanation.nodes),
        confidence=_CONFIDENCE.get(fit, "low"),
        start=telling[0].time if case.logs.timed else None,
        end=telling[-1].time if case.logs.timed else None,
        summary=sentence(explanation.summary),
        evidence=tuple(sorted(_representative(events), key=lambda event: event.time)),
        alternatives=tuple(explanation.alternatives),
        decide="" if fit is Fit.CERTAIN else " ".join(checks),
        advice=tuple(filled(text, explanation.nodes) for text in rule.advice),
        fault=explanation.fault,
        pool=case.pool,
        is_tunable=rule.is_tunable,
    )


def _representative(events: Sequence[LogEvent]) -> Iterator[LogEvent]:
    """Yield the first line of each kind, then the first of each kind from other logs."""
    by_kind: dict[MessageKind, dict[int, LogEvent]] = defaultdict(dict)
    for event in events:
        by_kind[event.kind].setdefault(event.log, event)
    kinds = sorted(by_kind, key=lambda kind: kind in _ROUTINE)
    rounds = zip_longest(*(islice(by_kind[kind].values(), 3) for kind in kinds))
    chosen = {id(event): event for event in chain(*rounds) if event is not None}
    if len(chosen) < EVIDENCE_MAX // 2:
        chosen.update((id(event), event) for event in events[: EVIDENCE_MAX // 2])
    return islice(chosen.values(), EVIDENCE_MAX)

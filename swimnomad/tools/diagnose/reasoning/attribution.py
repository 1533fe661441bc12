"""Decides which node each symptom is about, and lets the rules judge each node's trouble.

A symptom has two ends. The node that shares symptoms with the most peers takes them first, so a
node that accuses five healthy peers is blamed instead of them.
"""

from __future__ import annotations

import heapq
import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from statistics import median

from swimnomad.tools.diagnose.findings import Alternative
from swimnomad.tools.diagnose.reasoning.case import Case
from swimnomad.tools.diagnose.reasoning.rule import Explanation, Fit, Judgement, Rule
from swimnomad.tools.diagnose.reasoning.symptoms import (
    PROBE_FAILURES,
    WARNINGS,
    Sign,
    Symptom,
    accusers,
    bursts,
    having,
    targets,
)
from swimnomad.tools.diagnose.reasoning.trouble import Trouble

_Opinions = list[tuple[Rule, Judgement]]
"""The rules that fit a trouble, best first."""
NEARBY_GAPS = 8
"""Bursts within this many gaps of each other may be one intermittent fault."""


def explain_nodes(case: Case, rules: Sequence[Rule]) -> Iterator[Explanation]:
    """Yield an explanation for each node and cause, leaving only scattered symptoms unexplained."""
    for node, found in _attribute(case).items():
        for trouble in _merged(case, node, sorted(found, key=lambda one: one[0].time), rules):
            if explanation := explain_trouble(trouble, rules):
                yield explanation


def explain_trouble(trouble: Trouble, rules: Sequence[Rule]) -> Explanation | None:
    """Return the cause that fits best, with those that fit nearly as well as alternatives."""
    opinions = _opinions(trouble, rules)
    if not opinions:
        return None
    (rule, best), *others = opinions
    fit, node = best.fit, trouble.node
    rival = _rival(trouble)
    if len({one.event.log for one in trouble.symptoms}) == 1 and not _has_witnesses(trouble):
        fit = min(fit, Fit.LIKELY)
    if rival:
        fit = min(fit, Fit.PLAUSIBLE)
    alternatives = [
        Alternative(other.cause, () if other.cause == "cluster-wide" else (node,))
        for other, judgement in others
        if judgement.fit >= fit - (1 if fit is Fit.CERTAIN else 2)
    ]
    if rival:
        alternatives.append(Alternative("inbound-blocked", (rival,)))
    events = [*(one.event for one in trouble.symptoms), *best.events]
    return Explanation(rule.cause, (node,), fit, best.summary, events, best.fault, alternatives)


def _has_witnesses(trouble: Trouble) -> bool:
    """Return whether the logs of other nodes rule out that the only writer is at fault."""
    return len(trouble.case.writers) > 1 and any(one.is_confirmed for one in trouble.symptoms)


def _rival(trouble: Trouble) -> str:
    """Return the only accuser, if nothing shows that the fault is not on its side."""
    names = accusers(trouble.symptoms)
    if len(names) != 1 or names[0] == trouble.node or trouble.restarts:
        return ""
    if trouble.inbound(Sign.REFUSED, Sign.UNANSWERED, Sign.TCP_ONLY):
        return ""
    return "" if any(one.is_confirmed for one in trouble.symptoms) else names[0]


def _opinions(trouble: Trouble, rules: Sequence[Rule]) -> _Opinions:
    found = [(rule, rule.judge(trouble)) for rule in rules if rule.judge]
    return sorted(((rule, one) for rule, one in found if one), key=lambda pair: -pair[1].fit)


def _attribute(case: Case) -> dict[str, list[list[Symptom]]]:
    """Return each node's bursts of symptoms, taking the most convincing burst first."""
    heap: list[tuple[float, str, float, float]] = []

    def offer(node: str, symptoms: list[Symptom]) -> None:
        for burst in _node_bursts(case, node, symptoms):
            heapq.heappush(heap, (-_score(node, burst), node, burst[0].time, burst[-1].time))

    for node in case.nodes:
        offer(node, own_symptoms(case, node))
    found: dict[str, list[list[Symptom]]] = defaultdict(list)
    while heap:
        score, node, start, end = heapq.heappop(heap)
        burst = own_symptoms(case, node, start, end)
        if burst and _score(node, burst) < -score:  # Another node took some in the meantime.
            offer(node, burst)
        elif burst and _stands_out(case, node, burst):
            case.explain_with_aftermath(burst, node)
            _explain_anonymous(case, burst)
            found[node].append(burst)
    return found


def own_symptoms(
    case: Case, node: str, start: float = -math.inf, end: float = math.inf
) -> list[Symptom]:
    """Return the unexplained symptoms that may be the fault of `node`, optionally in a period."""
    return [
        one
        for one in case.unexplained(start, end, node)
        if one.target == node or not one.is_confirmed
    ]


def _node_bursts(case: Case, node: str, symptoms: list[Symptom]) -> list[list[Symptom]]:
    """Split a node's symptoms at quiet periods, but not while it is marked failed."""
    found: list[list[Symptom]] = []
    back = -math.inf
    for burst in bursts(symptoms, case.gap):
        is_soft = not having(burst, Sign.SUSPECT, Sign.FAILED)
        # With few logs, the warnings about a lasting fault are far apart.
        is_near = bool(found) and burst[0].time - found[-1][-1].time <= NEARBY_GAPS * case.gap
        if burst[0].time <= back + case.gap or (is_soft and is_near):
            found[-1] += burst
        else:
            found.append(burst)
        if failures := [one for one in having(burst, Sign.FAILED) if one.target == node]:
            join = case.next_join(node, failures[-1].time - case.slack)
            back = join.time if join else math.inf
    return found


def _score(node: str, burst: Sequence[Symptom]) -> float:
    """Return how strongly a burst points at `node`: roughly the number of peers involved."""
    warnings = having(burst, *WARNINGS)
    if not warnings:
        return min(len(accusers(burst)) + len(targets(burst)), 99) / 1000
    inbound = [one for one in warnings if one.target == node]
    outbound = Counter(one.target for one in warnings if one.target != node)
    score = len(accusers(inbound)) + len(outbound) + (0.5 if inbound else 0.0)
    if any(one.sign is Sign.FAILED and one.is_confirmed for one in inbound):
        score += 2
    # Merged logs do not say who wrote a line, but each line has a writer.
    score += sum(not one.accuser for one in having(inbound, *PROBE_FAILURES)) / 2
    # Peers are probed in turn, so a node at fault accuses them all equally often.
    if outbound and max(outbound.values()) >= 4 * median(outbound.values()) + 2 and not inbound:
        score = 1.0
    # A suspicion spreads to a healthy node rarely, unless its accuser keeps renewing it.
    if len(outbound) == 1 and len(having(warnings, Sign.REFUTED)) > 2 and not inbound:
        score += 1
    return score


def _stands_out(case: Case, node: str, burst: Sequence[Symptom]) -> bool:
    """Return whether a burst is more than the node's share of occasional loss everywhere."""
    if any(one.target == node for one in having(burst, Sign.FAILED, Sign.UNANSWERED)):
        return True
    count = len(having(burst, *PROBE_FAILURES, Sign.REFUTED))
    nearby = case.unexplained(burst[0].time - case.gap, burst[-1].time + case.gap)
    others = [
        one for one in having(nearby, *PROBE_FAILURES) if node not in (one.accuser, one.target)
    ]
    # Counting nodes instead of lines keeps a second faulty node from hiding this one.
    pairs = {(one.accuser, one.target) for one in others}
    spread = min(len(accusers(others)) or len(pairs), len(targets(others)))
    background = 2 * spread / max(len(case.members), 2)
    return count >= 3 + 3 * background or any(
        one.is_confirmed for one in having(burst, Sign.SUSPECT)
    )


def _explain_anonymous(case: Case, burst: Sequence[Symptom]) -> None:
    """Explain lines of unknown writers during a burst, which the blamed node probably wrote."""
    nearby = case.unexplained(burst[0].time - case.gap, burst[-1].time + case.gap)
    unknown = [one for one in nearby if case.log_of(one.event).mixed and not one.is_confirmed]
    counts = Counter(one.target for one in having(unknown, *PROBE_FAILURES))
    limit = max(len(having(burst, *PROBE_FAILURES)) / 2, 1)
    case.explain([one for one in unknown if counts[one.target] <= limit])


def _merged(
    case: Case, node: str, found: Sequence[list[Symptom]], rules: Sequence[Rule]
) -> Iterator[Trouble]:
    """Join the bursts that have the same cause, and inconclusive ones with their neighbours."""
    groups: list[tuple[str, list[Symptom]]] = []
    for burst in found:
        trouble = Trouble(case, node, burst)
        opinions = _opinions(trouble, rules)
        is_clear = bool(opinions) and (
            opinions[0][1].fit is Fit.CERTAIN or bool(trouble.inbound(Sign.FAILED))
        )
        cause = opinions[0][0].cause if is_clear else ""
        if groups and burst[0].time - groups[-1][1][-1].time <= NEARBY_GAPS * case.gap:
            previous, symptoms = groups[-1]
            if not cause or not previous:
                groups[-1] = cause or previous, symptoms + burst
                continue
        groups.append((cause, burst))
    by_cause: dict[str, list[Symptom]] = defaultdict(list)
    for cause, symptoms in groups:
        if not cause and (opinions := _opinions(Trouble(case, node, symptoms), rules)):
            cause = opinions[0][0].cause
        by_cause[cause] += symptoms
    for symptoms in by_cause.values():
        yield Trouble(case, node, sorted(symptoms, key=lambda one: one.time))


def explain_faint(case: Case, rules: Sequence[Rule]) -> Iterator[Explanation]:
    """Yield a tentative explanation of the strongest leftover, for logs that show nothing else."""
    candidates = [(node, own) for node in case.nodes if (own := own_symptoms(case, node))]
    # A healthy cluster loses a ping or a connection now and then.
    candidates = [pair for pair in candidates if having(pair[1], *WARNINGS) or len(pair[1]) > 2]
    candidates.sort(key=lambda pair: (-_score(*pair), pair[0] in case.writers))
    for node, own in candidates:
        if explanation := explain_trouble(Trouble(case, node, own), rules):
            yield explanation._replace(fit=min(explanation.fit, Fit.PLAUSIBLE))
            return

"""Decides which node each symptom is about, and lets the rules judge each node's trouble.

A symptom involves two nodes, and either may be at fault. Symptoms are assigned first to the node
that has symptoms with the most peers. So if one node accuses five healthy peers, that node is
blamed, and not the peers.
"""

import math
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from swimnomad.tools.diagnose.findings import Alternative, Cause
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import BY_TIME, bursts
from swimnomad.tools.diagnose.reasoning.explanation import Assessment, Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule
from swimnomad.tools.diagnose.reasoning.symptoms import (
    MOST,
    PLENTY,
    PROBE_FAILURES,
    SEVERAL,
    STRAY,
    WARNINGS,
    Sign,
    Symptom,
    about,
    accusers,
    events_of,
    having,
    involvement,
    targets,
)
from swimnomad.tools.diagnose.reasoning.trouble import Trouble

_Opinions = list[tuple[Rule, Assessment]]
"""The rules that fit a trouble, best first."""
STRAY_MAX = 8
"""Maximum size of a burst that may be unrelated to a clear incident of the same node."""
NEARBY_GAPS = 8
"""Maximum distance between two bursts of one intermittent fault, in units of `PoolCase.gap`."""
RECENT = 20
"""Number of a burst's last symptoms that show what kind of trouble it is now."""
ALTERNATIVE_LEVELS = 2
"""Number of `Fit` levels by which an alternative may be worse than the best cause.

If the best cause is certain, an alternative must be certain too.
"""
FULL_FAILURE = 2
"""Weight of a probe that failed over both UDP and TCP. One that failed only over UDP weighs 1.

Light loss often fails only the UDP part.
"""
TARGET_BONUS, REBUTTAL_BONUS = 0.5, 0.4
"""Additions to a node's score that break ties. Each is less than the score for one peer.

The first is for being accused, because the accused is at fault more often than the accuser. The
second is for making accusations that were refuted.
"""


class _ClearBurst(NamedTuple):
    cause: Cause
    start: float
    end: float


def explain_nodes(case: PoolCase, rules: Sequence[Rule]) -> Iterator[Explanation]:
    """Yield an explanation for each node and cause, leaving only scattered symptoms unexplained."""
    _set_congestion_aside(case)
    for node, node_bursts in _attribute(case).items():
        troubles = (Trouble(case, node, burst) for burst in node_bursts)
        parts = [part for trouble in troubles for part in _split_off_end(trouble)]
        for trouble in _merged(case, node, sorted(parts, key=lambda part: part[0].time), rules):
            if explanation := explain_trouble(trouble, rules):
                yield explanation
            else:
                for symptom in trouble.symptoms:
                    symptom.is_explained = False


def _set_congestion_aside(case: PoolCase) -> None:
    """Mark as explained the false suspicions that an unreachable node causes in dskit.

    dskit sends packets with only a few writers. Packets for the unreachable node block those
    writers until they time out, which delays the probes of all other nodes.
    """
    if not case.product.dskit:
        return
    failures = having(case.unexplained(), Sign.FAILED)
    failed = set(targets(failures))
    for burst in bursts(failures, case.gap):
        nearby = case.around(burst)
        if len(having(nearby, Sign.UNREACHABLE)) >= PLENTY:
            claims = having(nearby, Sign.SUSPECT, Sign.REFUTED)
            case.explain(claim for claim in claims if failed.isdisjoint(claim.pair))


def explain_trouble(trouble: Trouble, rules: Sequence[Rule]) -> Explanation | None:
    """Return the cause that fits best, with those that fit nearly as well as alternatives."""
    opinions = _opinions(trouble, rules)
    if not opinions or _is_hearsay(trouble):
        return None
    (rule, best), *others = opinions
    fit, node = best.fit, trouble.node
    if fit is Fit.POSSIBLE:  # No evidence supports any cause, so the lines stay unexplained.
        return None
    rival = _rival(trouble)
    events = events_of(trouble.symptoms)
    if len({event.log for event in events}) == 1 and len(trouble.case.writers) <= 1:
        fit = min(fit, Fit.LIKELY)
    if rival:
        fit = min(fit, Fit.PLAUSIBLE)
    alternatives = [
        Alternative(other.cause, () if other.cause == "cluster-wide" else (node,))
        for other, assessment in others
        if assessment.fit >= (fit if fit is Fit.CERTAIN else fit - ALTERNATIVE_LEVELS)
    ]
    if rival:
        alternatives.append(Alternative("inbound-blocked", (rival,)))
    # If only the node's own log shows the failures, it may be the only healthy node.
    is_self_accused = {event.writer for event in events} == {node}
    if not best.is_shown or (is_self_accused and rule.cause != "udp-blocked"):
        fit = min(fit, Fit.PLAUSIBLE)
    events += best.events
    events += [trouble.late_exchange.event] if trouble.late_exchange else []
    return Explanation(rule.cause, (node,), fit, best.summary, events, best.fault, alternatives)


def _is_hearsay(trouble: Trouble) -> bool:
    """Return whether the only symptoms are refutations between the node and one or two peers.

    Such symptoms do not show where the fault is: on the node, on the peers, or on the paths.
    """
    refutations = trouble.both(Sign.REFUTED)
    peers = involvement(refutations).keys() - {trouble.node}
    return len(refutations) == len(trouble.symptoms) and len(peers) < SEVERAL


def _rival(trouble: Trouble) -> str:
    """Return the node's only accuser, if that accuser may be the one at fault. Otherwise ""."""
    names = accusers(trouble.symptoms)
    if len(names) != 1 or names[0] == trouble.node or trouble.restarts:
        return ""
    if trouble.is_refused or trouble.inbound(Sign.UNANSWERED, Sign.TCP_ONLY):
        return ""
    return "" if trouble.is_confirmed else names[0]


def _opinions(trouble: Trouble, rules: Sequence[Rule]) -> _Opinions:
    judged = [(rule, rule.judge(trouble)) for rule in rules if rule.judge]
    fitting = [(rule, assessment) for rule, assessment in judged if assessment]
    return sorted(fitting, key=lambda opinion: -opinion[1].fit)


def _attribute(case: PoolCase) -> dict[str, list[list[Symptom]]]:
    """Assign each burst of symptoms to a node, and return the bursts of each node.

    The burst with the highest score is assigned first, and takes its symptoms from all other nodes.
    """
    ranked = sorted(
        (-_score(case, node, burst), node, burst[0].time, burst[-1].time)
        for node in case.nodes
        for burst in _node_bursts(case, node, case.own_symptoms(node))
    )
    attributed: dict[str, list[list[Symptom]]] = defaultdict(list)
    for _, node, start, end in ranked:
        burst = case.own_symptoms(node, start, end)
        if burst and _stands_out(case, node, burst):
            case.explain_with_aftermath(burst, node)
            _explain_side_effects(case, burst)
            attributed[node].append(burst)
    return attributed


def _node_bursts(case: PoolCase, node: str, symptoms: list[Symptom]) -> list[list[Symptom]]:
    """Split a node's symptoms at quiet periods, but not while it is marked failed."""
    joined: list[list[Symptom]] = []
    back = -math.inf
    for burst in bursts(symptoms, case.gap):
        # With few logs, the warnings about a lasting fault are far apart.
        is_near = joined and burst[0].time - joined[-1][-1].time <= NEARBY_GAPS * case.gap
        is_soft = is_near and not having((*joined[-1][-RECENT:], *burst), Sign.SUSPECT, Sign.FAILED)
        if burst[0].time <= back + case.gap or is_soft:
            joined[-1] += burst
        else:
            joined.append(burst)
        if failures := about(burst, node, Sign.FAILED):
            back = case.rejoin_time(node, failures[-1].time - case.slack)
    return joined


def _score(case: PoolCase, node: str, burst: Sequence[Symptom]) -> float:
    """Return how strongly a burst points at `node`: roughly the number of peers involved."""
    warnings = having(burst, *WARNINGS)
    inbound = about(warnings, node, *WARNINGS)
    outbound = [warning for warning in warnings if warning.target != node]
    weights: Counter[tuple[str, str]] = Counter()
    for warning in warnings:
        if warning.accuser:
            weights[warning.pair] += 1 if warning.sign is Sign.TCP_ONLY else FULL_FAILURE
    # Peers are probed in turn, so a fault shows about equally often with each of them.
    full = max(max(weights.values(), default=0) / SEVERAL, FULL_FAILURE)
    score = sum(min(weight / full, 1) for weight in weights.values())
    score += TARGET_BONUS if inbound else 0.0
    # In merged logs the accuser is unknown, so add to the score for each such line.
    score += sum(not probe.accuser for probe in having(inbound, *PROBE_FAILURES)) / FULL_FAILURE
    if having(inbound, Sign.FAILED):
        # A healthy node would have refuted, or at least not refused connections.
        is_mute = node in case.writers and not outbound and not having(inbound, Sign.REFUTED)
        score += 1.0 if is_mute or about(burst, node, Sign.REFUSED) else 0.0
    # Peers that refute its accusations can receive. Many refutations show a lasting fault here.
    if rebuttals := having(outbound, Sign.REFUTED):
        score += 1.0 if len(rebuttals) >= SEVERAL else REBUTTAL_BONUS
    return score


def _stands_out(case: PoolCase, node: str, burst: Sequence[Symptom]) -> bool:
    """Return whether a burst has more failures than random loss in the whole pool would explain."""
    if about(burst, node, Sign.FAILED, Sign.UNANSWERED):
        return True
    count = len(having(burst, *PROBE_FAILURES, Sign.REFUTED))
    nearby = having(case.around(burst), *PROBE_FAILURES)
    others = [failure for failure in nearby if node not in failure.pair]
    # Counting nodes instead of lines keeps a second faulty node from hiding this one.
    spread = len(targets(others))
    background = 2 * spread / max(len(case.members), 2)  # A failure has two ends.
    return count >= SEVERAL * (1 + background)


def _explain_side_effects(case: PoolCase, burst: Sequence[Symptom]) -> None:
    """Mark as explained the minor symptoms of other nodes that this burst can have caused."""
    nearby = case.around(burst)
    failures = len(having(burst, *PROBE_FAILURES))
    # In merged logs, the blamed node probably wrote the accusations that no peer confirms.
    unsigned = [symptom for symptom in nearby if case.log_of(symptom.event).mixed]
    counts = Counter(failure.target for failure in having(unsigned, *PROBE_FAILURES))
    rare = (symptom for symptom in unsigned if counts[symptom.target] <= max(MOST * failures, 1))
    case.explain(claim for claim in rare if not (claim.sign is Sign.FAILED and claim.is_confirmed))
    # A small cluster has lost one of its few helpers for indirect pings.
    if len(tcp_only := having(nearby, Sign.TCP_ONLY)) <= STRAY * failures:
        case.explain(tcp_only)


def _split_off_end(trouble: Trouble) -> list[list[Symptom]]:
    """Split a node's symptoms before its last outage, if the node never returned from that outage.

    The earlier outages may have another cause.
    """
    has_worked = trouble.inbound(Sign.UNANSWERED, Sign.REFUTED)
    if len(trouble.outages) <= 1 or not trouble.is_gone or not has_worked:
        return [list(trouble.symptoms)]
    start = trouble.outages[-1].start
    last = [symptom for symptom in trouble.symptoms if symptom.time >= start]
    if trouble.node in accusers(last):
        return [list(trouble.symptoms)]
    return [[symptom for symptom in trouble.symptoms if symptom.time < start], last]


def _merged(
    case: PoolCase, node: str, parts: Sequence[list[Symptom]], rules: Sequence[Rule]
) -> Iterator[Trouble]:
    """Merge the bursts that have the same cause, and add inconclusive bursts to nearby ones."""

    def best(symptoms: Sequence[Symptom]) -> tuple[Cause, Fit]:
        opinions = _opinions(Trouble(case, node, symptoms), rules)
        return (opinions[0][0].cause, opinions[0][1].fit) if opinions else ("", Fit.POSSIBLE)

    by_cause: dict[Cause, list[Symptom]] = defaultdict(list)
    clear: list[_ClearBurst] = []
    weak: list[Symptom] = []
    for burst in parts:
        cause, fit = best(burst)
        if fit is Fit.CERTAIN or about(burst, node, Sign.FAILED):
            clear.append(_ClearBurst(cause, burst[0].time, burst[-1].time))
            by_cause[cause] += burst
        else:
            weak += burst
    reach = NEARBY_GAPS * case.gap
    for burst in bursts(weak, reach):
        index = bisect_left(clear, burst[0].time - reach, key=lambda other: other.end)
        if index == len(clear) or clear[index].start > burst[-1].time + reach:
            by_cause[best(burst)[0]] += burst
        # A stray warning must not weaken a clear finding next to it.
        elif len(burst) > STRAY_MAX:
            by_cause[clear[index].cause] += burst
    for symptoms in by_cause.values():
        yield Trouble(case, node, sorted(symptoms, key=BY_TIME))


def explain_faint(case: PoolCase, rules: Sequence[Rule]) -> Iterator[Explanation]:
    """Yield a tentative explanation for the node with the strongest unexplained symptoms.

    Yield nothing if the logs have another incident, or an unexplained period without a leader.
    """
    if case.explanations or case.open_periods():
        return
    candidates = {}
    for node in case.nodes:
        symptoms = case.own_symptoms(node)
        # A healthy cluster loses a ping or a connection now and then.
        errors = having(symptoms, Sign.REFUSED, Sign.UNREACHABLE)
        if having(symptoms, *WARNINGS) or len(errors) >= SEVERAL:
            candidates[node] = symptoms
    scores = {node: _score(case, node, symptoms) for node, symptoms in candidates.items()}
    for node in sorted(candidates, key=lambda node: (-scores[node], node in case.writers)):
        if explanation := explain_trouble(Trouble(case, node, candidates[node]), rules):
            yield replace(explanation, fit=min(explanation.fit, Fit.PLAUSIBLE))
            return

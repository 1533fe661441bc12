"""The network is split.

Failed probes cross between two sides and never stay within one, and nothing is refuted until the
split ends. A side may be a single node.

Where packets travel over TCP, those for the other side occupy dskit's few writers until they time
out, so some probes within a side fail too. The failed connections still show the two sides.
"""

import math
from collections.abc import Iterator, Sequence
from itertools import chain
from statistics import median

from swimnomad.base.prose import plural, times
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import Alternative, InferredFault
from swimnomad.tools.diagnose.model import FAILED_PROBES
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import (
    BY_TIME,
    Exchange,
    between,
    bursts,
    by_writer,
    last_time,
)
from swimnomad.tools.diagnose.reasoning.explanation import Assessment, Explanation, Fit
from swimnomad.tools.diagnose.reasoning.impact import RING_LAG
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.sides import Split, split_of
from swimnomad.tools.diagnose.reasoning.symptoms import (
    MOST,
    Sign,
    Symptom,
    accusers,
    events_of,
    having,
    targets,
)
from swimnomad.tools.diagnose.reasoning.trouble import PASSES_MAX, Trouble
from swimnomad.tools.diagnose.reasoning.wording import (
    at_logs_end,
    fill_template,
    in_contact_again,
    lasting,
    lasting_between,
    lasting_each,
    node_text,
    nodes_text,
)

CROSSING_CONGESTED = 0.6
"""Minimum fraction of failed probes that must cross the split if packets travel over TCP.

There, a split also makes some probes within a side fail.
"""
_ISOLATED = (
    "Check that {join} resolves to running instances, then restart {node}.",
    "{rejoin}, so that it rejoins by itself next time.",
    "Do not forget the other instances on the `/ring` page: that only hides the fault.",
)
_ISOLATED_CHECK = (
    "see whether {join} resolves to running instances. If it does, {node} rejoins them only when"
    " it is restarted"
)


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the partitions with at least two nodes on each side."""
    for burst in bursts(having(case.unexplained(), Sign.SUSPECT), case.gap):
        # Both sides suspect a node that crashed, so it belongs to neither.
        down = case.stopped(burst)
        remaining = (probe for probe in burst if not probe.is_explained)
        probes = [probe for probe in remaining if probe.accuser and probe.target not in down]
        if probes and (explanation := _explain(case, probes, down)):
            yield explanation


def search_isolated(case: PoolCase) -> Iterator[Explanation]:
    """Yield the writers that marked all peers failed, and whose ring has failed ever since."""
    errors = by_writer(case.open(MessageKind.RING_FAILED, MessageKind.RING_STALE))
    contacts = by_writer(case.of_kind(MessageKind.JOIN_OK, MessageKind.REFUTED, *FAILED_PROBES))
    for node, marks in by_writer(case.open(MessageKind.MARKED_FAILED)).items():
        lost, last = {mark.subject for mark in marks}, marks[-1]
        # If a peer's log is there, it shows whether that peer kept running.
        if len(lost) < 2 or lost != case.members - {node} or not lost.isdisjoint(case.writers):
            continue
        later = between(errors[node], last.time, math.inf)
        has_peers = last.confirmations or between(contacts[node], last.time + case.gap, math.inf)
        if has_peers or not later or last_time(later) - last.time <= RING_LAG:
            continue
        symptoms = case.explain_writer(node, marks[0].time - case.reach, last.time + case.gap)
        summary = (
            f"{node_text(case, node)} lost all its peers and never rejoined, so it gets no"
            " heartbeats, and even healthy instances look unhealthy in its ring"
        )
        peers = tuple(sorted(lost))
        fault = InferredFault(((marks[0].time, None),), sides=((node,), peers))
        advice = [fill_template(case, text, [node]) for text in _ISOLATED]
        events, others = [*events_of(symptoms), *later], [Alternative("crash", peers)]
        check = fill_template(case, _ISOLATED_CHECK, [node])
        yield Explanation(
            "partition", (node,), Fit.LIKELY, summary, events, fault, others, advice, check
        )


def _explain(case: PoolCase, probes: list[Symptom], down: set[str]) -> Explanation | None:
    start, end = probes[0].time, probes[-1].time
    window = case.unexplained(start - case.slack, end + case.linger)
    healed = _healed(case, window, set(targets(probes)))
    split = _split_by_connections(case, window, probes)
    is_congested = split is not None
    split = split or _split_by_probes(case, window, probes, healed)
    if split is None:
        return None
    complaining = set(accusers(probes))
    if complaining & set(split.small) and complaining & set(split.large):
        if not split.is_proven:
            return None
        small, large = split.small, split.large
        fit, alternatives = Fit.CERTAIN, []
        reason = "each side lost contact with the other"
        if not split.is_certain and not _has_confirmations(case, start, healed or end + case.gap):
            fit, alternatives = Fit.LIKELY, [Alternative("cluster-wide", ())]
    else:
        lost = targets(probes)
        if not _failed_together(case, probes, window):
            return None
        small, large = sorted((sorted(lost), sorted(case.members - set(lost))), key=len)
        small = small or accusers(probes)
        fit, alternatives = Fit.LIKELY, [Alternative("crash", tuple(sorted(lost)))]
        reason = (
            f"{plural(len(lost), 'node')} became unreachable at once, and their logs are missing"
        )
    large = sorted({*large, *case.members} - set(small))
    side = set(small)
    window = [symptom for symptom in window if symptom.target not in down]
    symptoms = window if is_congested else _crossing(window, side)
    if is_congested:
        healed = _last_failed_connection(case, symptoms)
    # Each side continues to mark the other's nodes failed, one by one.
    later = case.unexplained(window[-1].time, (healed or math.inf) + case.gap)
    symptoms += (symptom for symptom in _crossing(later[1:], side) if symptom.target not in down)
    case.explain_with_aftermath(symptoms)
    outcome, events, ended = _outcome(case, side, start, healed), events_of(symptoms), healed
    if healed is None and (exchange := _exchange_across(case, side, window[-1].time)):
        contact = in_contact_again(case, exchange, start)
        outcome = f"The sides did not merge, although the smaller one was {contact}"
        events, ended = [*events, exchange.event], exchange.time
    summary = (
        f"The network split{lasting(case, (healed or start) - start)}, separating"
        f" {nodes_text(case, small)} from the other {plural(len(large), 'node')}; {reason}."
        f" {outcome}"
    )
    fault = InferredFault(((start - case.interval, ended),), sides=(tuple(small), tuple(large)))
    return Explanation("partition", small, fit, summary, events, fault, alternatives)


def _exchange_across(case: PoolCase, side: set[str], after: float) -> Exchange | None:
    """Return the first contact between the two sides after a time."""
    later = (between(case.exchanges[node], after + case.slack, math.inf) for node in side)
    crossing = (exchange for exchange in chain(*later) if exchange.peer not in side)
    return min(crossing, key=BY_TIME, default=None)


def _crossing(symptoms: Sequence[Symptom], side: set[str]) -> list[Symptom]:
    """Return the symptoms that a node of one side logged about one of the other."""
    return [line for line in symptoms if (line.event.writer in side) != (line.target in side)]


def _outcome(case: PoolCase, side: set[str], start: float, healed: float | None) -> str:
    if healed is None:
        return f"It had not healed {at_logs_end(case, start)}"
    if _has_merged(case, side, healed):
        return "It has healed"
    return "The network has recovered, but the logs do not show that the sides merged again"


def _split_by_probes(
    case: PoolCase, window: Sequence[Symptom], probes: Sequence[Symptom], healed: float | None
) -> Split | None:
    # Failed probes may be too few to assign all nodes, so also use the failure events as hints.
    suspected = set(targets(probes))
    failures = [
        (failure.event.writer, failure.target)
        for failure in having(window, Sign.FAILED)
        if failure.target in suspected and failure.time < (healed or math.inf) - case.slack
    ]
    return split_of([probe.pair for probe in probes], failures)


def _split_by_connections(
    case: PoolCase, window: Sequence[Symptom], probes: Sequence[Symptom]
) -> Split | None:
    """Return the sides that failed packets and expired suspicions show, if packets use TCP."""
    if case.product.packets != "tcp":
        return None
    pairs = [
        (error.event.writer, error.target)
        for error in having(window, Sign.UNREACHABLE, Sign.FAILED)
        if error.target in case.members and not case.log_of(error.event).mixed
    ]
    split = split_of(pairs)
    if split is None or not split.is_proven:
        return None
    crossing = sum(split.separates(*probe.pair) for probe in probes)
    return split if crossing >= CROSSING_CONGESTED * len(probes) else None


def _last_failed_connection(case: PoolCase, symptoms: Sequence[Symptom]) -> float | None:
    """Return the time of the last failed connection, or None if the logs end then too."""
    last = max(error.time for error in having(symptoms, Sign.UNREACHABLE) or symptoms)
    return last if case.logs.end > last + case.slack else None


def _has_merged(case: PoolCase, side: set[str], healed: float) -> bool:
    """Return whether the sides list each other again. Only Serf retries failed members."""
    since = healed - case.slack
    rejoins = case.of_kind(MessageKind.JOIN_OK)
    if case.product.serf or any(event.time >= since for event in rejoins):
        return True
    refuting = targets(having(case.symptoms_between(since, healed + case.gap), Sign.REFUTED))
    return len(set(refuting) - side) > MOST * len(case.members - side)


def _healed(case: PoolCase, window: Sequence[Symptom], suspected: set[str]) -> float | None:
    """Return when the suspected nodes first refuted or rejoined."""
    # A refutation within one side does not end a split in which probes still fail.
    first = {probe.pair: probe.time for probe in reversed(having(window, Sign.SUSPECT))}
    since = median(first.values())
    joins = [case.next_join(node, max(since, window[0].time + case.slack)) for node in suspected]
    refutations = having(between(window, since, math.inf), Sign.REFUTED)
    refuted = [refutation.time for refutation in refutations if refutation.target in suspected]
    return min([*(join.time for join in joins if join), *refuted], default=None)


def _has_confirmations(case: PoolCase, start: float, end: float) -> bool:
    """Return whether peers confirmed a suspicion, which a total outage would prevent."""
    marks = case.of_kind(MessageKind.MARKED_FAILED)
    return any(mark.confirmations for mark in between(marks, start, end - case.slack))


def _failed_together(case: PoolCase, probes: Sequence[Symptom], window: Sequence[Symptom]) -> bool:
    """Return whether several nodes without logs failed at once, in the view of several peers."""
    lost = targets(probes)
    confirmed = [probe for probe in probes if probe.is_confirmed]
    if len(targets(confirmed)) < 2 or any(node in case.writers for node in lost):
        return False
    # Logs that do not name their writers may be those of the lost nodes.
    unnamed = {probe.accuser for probe in probes if not case.log_of(probe.event).named}
    if having(window, Sign.REFUSED) or len(unnamed) > max(MOST * len(lost), 1):
        return False
    first = sorted({probe.target: probe.time for probe in reversed(confirmed)}.values())
    # The fewer logs there are, the longer it takes until one of them probes a given node.
    wait = case.interval * len(case.members) / len(accusers(probes))
    return first[1] - first[0] <= case.slack + PASSES_MAX * wait


def _spells(trouble: Trouble) -> Iterator[float]:
    """Yield the length of each outage, from its first suspicion to the next refutation.

    A refutation marks the end better than the node's rejoin, which can come much later.
    """
    start = None
    for symptom in trouble.both(Sign.SUSPECT, Sign.REFUTED):
        if symptom.sign is Sign.SUSPECT:
            start = start or symptom.time
        elif start:
            # A shorter time is only a probe that was already in flight.
            if symptom.time - start > trouble.case.slack:
                yield symptom.time - start + trouble.case.interval
            start = None


def judge(trouble: Trouble) -> Assessment | None:
    """Rate whether the node alone was cut off."""
    case, name = trouble.case, trouble.name
    accused, suspicions = targets(trouble.outbound(Sign.SUSPECT)), trouble.inbound(Sign.SUSPECT)
    if trouble.is_hung or trouble.is_refused or trouble.refutes_throughout:
        return None
    sides = (trouble.node,), tuple(sorted(case.members - {trouble.node}))
    fault = InferredFault(tuple(trouble.outages) or trouble.periods, sides=sides)
    # Peers stop probing a node once it is marked failed, so the symptoms end before the fault.
    duration = "" if trouble.absence else lasting_between(case, trouble.start, trouble.end)
    if len(lengths := list(_spells(trouble))) > 1:
        duration = f" about {times(len(lengths))}{lasting_each(case, lengths)} each"
    summary = f"{name} was cut off from the network{duration}{trouble.absence}"
    if trouble.heard_accusations and not trouble.cannot_send:
        return None
    if accused and suspicions:
        is_clear = len(suspicions) > 1 and len(accused) > 1
        is_clear &= bool(trouble.inbound(Sign.FAILED)) and trouble.has_log_of_accused
        # A long delay also gives a series of brief outages, each ended by a late refutation.
        is_clear &= len(lengths) <= 1 or max(lengths) >= case.gap
        summary += "; it and its peers suspected each other"
        summary += ", and neither heard the other" if trouble.has_log_of_accused else ""
        return Assessment(
            Fit.CERTAIN if is_clear else Fit.LIKELY, summary, fault, is_shown=is_clear
        )
    # Peers that accept its connections can be reached.
    if len(accused) > 1 and len(trouble.outbound(Sign.UNANSWERED)) < MOST * len(accused):
        return Assessment(Fit.PLAUSIBLE, summary, fault)
    if trouble.log is None and (trouble.backlash or trouble.outbound(Sign.REFUTED)):
        summary += "; it suspected its peers too, but only its log shows which direction failed"
        return Assessment(Fit.LIKELY, summary, fault, is_shown=False)
    if trouble.log is None and trouble.was_fetched:
        return Assessment(Fit.LIKELY, f"{summary}; it was back once a peer reconnected", fault)
    if trouble.log is None and trouble.inbound(Sign.SUSPECT, Sign.FAILED, Sign.UNREACHABLE):
        return Assessment(Fit.POSSIBLE, summary, fault)
    return None


RULE = Rule(
    cause="partition",
    order=70,
    searches=((SearchStage.GROUPS, search_isolated), (SearchStage.GROUPS, search)),
    judge=judge,
    advice=(
        "Find what separated {node} from the rest: a switch, zone, VPN, route or firewall change.",
        "Compare {members} on both sides. Without Serf's reconnects, the sides of a long partition"
        " stay apart until a node joins again.",
        "{rejoin}, so that the sides merge by themselves.",
        "Do not remove the unreachable nodes, or let each side elect a leader of its own: writes on"
        " one side would be lost when they meet again.",
    ),
    needs_two_views=True,
    is_probed=True,
    check="see whether the log of {node} continues and suspects the other nodes",
)

"""Tell stalls and packet loss from chance."""

import math
from bisect import bisect
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, groupby, pairwise
from typing import Final, NamedTuple

from swimnomad.tools.probe.survey import Attempt, ClusterSurvey, Pair, count, link_of, rtts

STALL_MIN: Final = 2.0
"""The shortest stall that is reported, in seconds."""
_LATE: Final = 0.5
"""Seconds beyond a member's fastest ack after which a ping counts as missed."""
_CHANCE: Final = 0.01
"""The accepted probability that a run reports a stall, or blames a node, by chance."""
_NACKS_MIN: Final = 4
_LOSS_MIN: Final = 0.01
"""Fewer nacks, or a lower rate of them, are no finding."""

Span = tuple[float, float]


class Loss(NamedTuple):
    """Failed round trips on the links of a member, on one link, or (no nodes) on all others."""

    nodes: tuple[str, ...]
    nacks: int
    answered: int


def find_stalls(survey: ClusterSurvey) -> tuple[dict[str, list[Span]], set[str]]:
    """Return the stalls of each member, and the members that only this machine lost for a while."""
    if not survey.is_watched:
        return {}, set()
    watched = [node for node in survey.members.values() if count(node.pings, "ack")]
    total = sum(len(node.pings) for node in watched)
    stalls, ours = defaultdict(list), set()
    for node in filter(survey.answers, watched):
        for start, end in _gaps(node.pings, total, survey.end):
            direct = chain(*(other.pings for other in watched if other is not node))
            times = sorted([start, end, *_acked(direct, start, end)])
            # If the other members were silent for most of that time too, this machine was away.
            silence = max(later - earlier for earlier, later in pairwise(times))
            is_shared = len(watched) > 1 and silence > (end - start) / 2
            indirect = chain(*(survey.links[pair] for pair in survey.links if pair[1] == node.name))
            if is_shared or _acked(indirect, start, end - STALL_MIN):
                ours.add(node.name)
            else:
                stalls[node.name].append((start, end))
    return dict(stalls), ours


def late_acks(survey: ClusterSurvey) -> dict[str, list[Attempt]]:
    """Return the pings that each member answered late, while another answered promptly."""
    late, prompt = defaultdict(list), []
    for name, node in survey.members.items():
        limit = _LATE + min([*rtts(node.pings), _LATE])
        for ping in (ping for ping in node.pings if ping.outcome == "ack"):
            if ping.rtt > limit:
                late[name].append(ping)
            else:
                prompt.append(ping.time + ping.rtt)
    prompt.sort()
    for pings in late.values():
        overdue = ((ping, ping.time + ping.rtt - _LATE / 2) for ping in pings)
        pings[:] = [
            ping for ping, end in overdue if bisect(prompt, ping.time) < bisect(prompt, end)
        ]
    return late


def absences(survey: ClusterSurvey) -> dict[str, list[Span]]:
    """Return the periods in which a member answered neither us nor its peers, as in a restart."""
    pings = {
        name: list(node.pings) for name, node in survey.members.items() if survey.answers(node)
    }
    for (source, target), attempts in survey.links.items():
        replies = [attempt for attempt in attempts if attempt.outcome != "silent"]
        pings.get(target, []).extend(replies)
        # Even a nack proves that its sender was running.
        pings.get(source, []).extend(Attempt(reply.time, "ack") for reply in replies)
    periods = defaultdict(list)
    for name, history in pings.items():
        history.sort(key=lambda ping: ping.time)
        for _, group in groupby(history, lambda ping: ping.outcome == "ack"):
            if count(run := list(group), "nack") >= _NACKS_MIN and count(run, "silent") > 1:
                periods[name].append((run[0].time, run[-1].time))
    return periods


def congested_members(survey: ClusterSurvey) -> set[str]:
    """Return the members that may drop packets to any peer, because one peer is unreachable.

    dskit has three writers, and drops a packet if all of them are waiting for a connection. A
    stopped or paused peer blocks no writer, because its kernel still answers.
    """
    if not survey.is_tcp:
        return set()
    halted = {name for name, node in survey.members.items() if node.tcp in ("refused", "silent")}
    broken = (pair for pair, works in survey.link_states().items() if not works)
    return {name for pair in broken if halted.isdisjoint(pair) for name in pair}


def _acked(attempts: Iterable[Attempt], start: float, end: float) -> list[float]:
    """Return the times of the attempts that were sent and acknowledged within a period."""
    acks = (attempt for attempt in attempts if attempt.outcome == "ack")
    return [ack.time for ack in acks if start < ack.time < end - ack.rtt]


def _gaps(pings: Sequence[Attempt], total: int, last: float) -> Iterator[Span]:
    """Yield the periods with more missed pings in a row than loss explains among `total` pings."""
    late = _LATE + min(rtts(pings))
    missed = [ping.outcome != "ack" or ping.rtt > late for ping in pings]
    stop, misses = 0, sum(missed)
    for is_missed, run in groupby(missed):
        first, length = stop, len(list(run))
        stop += length
        loss = (misses - length + 1) / (len(pings) - length + 1)
        if is_missed and length > 1 and total * loss**length < _CHANCE:
            acks = (ping for ping in pings[first : stop + 1] if ping.outcome == "ack")
            start, end = pings[first].time, min((ack.time + ack.rtt for ack in acks), default=last)
            if end - start >= STALL_MIN:
                yield start, end


def relevant_links(
    survey: ClusterSurvey, stalls: Mapping[str, list[Span]]
) -> dict[Pair, list[Attempt]]:
    """Return the indirect pings that say something about a link as it is now.

    A stall is one fault, and must not also count as loss. Nor does it matter that a link worked
    before one of its members stopped answering.
    """
    absent, late = absences(survey), late_acks(survey)
    ignored: dict[str, list[Span]] = {}
    excused: dict[str, list[Span]] = {}  # A nack while a member was slow or restarting is no loss.
    for name, node in survey.members.items():
        # A stall starts before it is noticed.
        ignored[name] = [(start - STALL_MIN, end) for start, end in stalls.get(name, ())]
        slow = [(ping.time - STALL_MIN, ping.time + ping.rtt) for ping in late.get(name, ())]
        excused[name] = slow + absent[name]
        acks = [ping.time for ping in node.pings if ping.outcome == "ack"]
        if acks and not survey.answers(node):
            ignored[name].append((0.0, acks[-1] + (STALL_MIN if survey.is_watched else 0.0)))

    def is_relevant(attempt: Attempt, source: str, target: str) -> bool:
        spans = ignored[source] + ignored[target]
        if attempt.outcome != "ack":
            spans += excused[source] + excused[target]
        return not any(start <= attempt.time <= end for start, end in spans)

    return {
        pair: [attempt for attempt in attempts if is_relevant(attempt, *pair)]
        for pair, attempts in survey.links.items()
        if set(pair) <= survey.members.keys()
    }


def find_losses(links: Mapping[Pair, Sequence[Attempt]]) -> list[Loss]:
    """Return the members and links that lose more than the others, then the rest of the loss."""
    counts = {pair: Counter(ping.outcome for ping in pings) for pair, pings in links.items()}
    losses: list[Loss] = []
    while True:
        # The outcomes of all links, of each link, and of each member's links.
        totals: dict[tuple[str, ...], Counter[str]] = defaultdict(Counter, {(): Counter()})
        for (source, target), outcomes in counts.items():
            for nodes in ((), link_of((source, target)), (source,), (target,)):
                totals[nodes].update(outcomes)
        whole, *parts = (
            Loss(nodes, total["nack"], total["nack"] + total["ack"])
            for nodes, total in totals.items()
        )
        worst = max(parts, key=lambda part: _evidence(part, whole), default=whole)
        if not parts or _evidence(worst, whole) < math.log(len(parts) / _CHANCE):
            return [*losses, whole]
        losses.append(worst)
        counts = {pair: counts[pair] for pair in counts if not set(worst.nodes) <= set(pair)}


def is_significant(loss: Loss) -> bool:
    """Return whether a loss is a finding."""
    return loss.nacks >= max(_NACKS_MIN, _LOSS_MIN * loss.answered)


def _evidence(part: Loss, whole: Loss) -> float:
    """Return the log-likelihood ratio of a higher loss rate in `part` against one rate for all."""
    if not is_significant(part) or part.nacks * whole.answered <= whole.nacks * part.answered:
        return 0.0
    rest = Loss((), whole.nacks - part.nacks, whole.answered - part.answered)
    return _likelihood(part) + _likelihood(rest) - _likelihood(whole)


def _likelihood(loss: Loss) -> float:
    counts = (loss.nacks, loss.answered - loss.nacks)
    return sum(number * math.log(number / loss.answered) for number in counts if number)

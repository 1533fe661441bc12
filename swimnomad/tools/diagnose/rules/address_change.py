"""A node came back at a new address while its peers still knew the old one.

The messages are those of a name conflict, but the old address has stopped answering.
"""

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import NAMES_SHOWN_MAX, listed
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.conflicts import (
    claimed_addresses,
    conflicts_by_name,
    vacated_host,
)
from swimnomad.tools.diagnose.reasoning.events import BY_TIME
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import events_of

ROLLOUT_STEP_MAX = 300.0
"""Maximum seconds between the returns of two nodes in the same rollout."""


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield each member that moved without leaving first."""
    conflicts = conflicts_by_name(case)
    for node in sorted({*conflicts, *case.members}):
        rejections = conflicts.get(node, [])
        moves = _moves(case, node)
        if not rejections and not moves:
            continue
        events = sorted([*rejections, *(join for _, join in moves)], key=BY_TIME)
        if rejections:
            old, new = claimed_addresses(case, node, rejections)
        else:
            old, new = moves[0][0].address, moves[0][1].address
        start = min([events[0].time, *(failure.time for failure, _ in moves)])
        symptoms = case.explain_node(node, start - case.reach, events[-1].time + case.linger)
        summary = (
            f"{node} came back at {host_of(new)} while its peers still listed it at {host_of(old)}"
        )
        fit = Fit.CERTAIN
        if rejections and (vacated := vacated_host(case, node, rejections)):
            # The restart was no fault, but the errors need an explanation.
            fit = Fit.PLAUSIBLE
            old, new = (old, new) if host_of(old) == vacated else (new, old)
            summary = (
                f"{node} left gracefully at {vacated} and came back at {host_of(new)}, but at"
                " least one peer missed the leave and still lists the old address"
            )
        elif rejections:
            summary += ", so they rejected the new address as a name conflict"
        else:
            summary += ", and they marked it failed in between"
        down = symptoms[0].time - case.interval if symptoms else start
        fault = InferredFault(((min(down, start), events[0].time),), addresses=(old, new))
        events += events_of(symptoms)
        yield Explanation("address-change", (node,), fit, summary, events, fault)


def rollouts(changes: Sequence[Explanation]) -> Iterator[list[Explanation]]:
    """Yield the groups of address changes in which several nodes moved soon after each other."""
    groups: list[list[Explanation]] = []
    for change in sorted(changes, key=_return_time):
        if groups and _return_time(change) - _return_time(groups[-1][-1]) <= ROLLOUT_STEP_MAX:
            groups[-1].append(change)
        else:
            groups.append([change])
    return (group for group in groups if len({change.nodes[0] for change in group}) > 1)


def as_one_restart(case: PoolCase, changes: Sequence[Explanation]) -> Explanation:
    """Return one explanation for a group from `rollouts`."""
    nodes = list(dict.fromkeys(change.nodes[0] for change in changes))
    moves = []
    for change in changes[:NAMES_SHOWN_MAX]:
        old, new = map(host_of, change.fault.addresses)
        moves.append(f"{change.nodes[0]} came back at {new} (was {old})")
    if len(changes) > len(moves):
        moves.append(f"{len(changes) - len(moves):,} more moved")
    is_rolling = _return_time(changes[-1]) - _return_time(changes[0]) > case.slack
    summary = (
        f"In {'a rolling' if is_rolling else 'one'} restart, {listed(moves)}, while their peers"
        " still listed the old addresses"
    )
    events = [event for change in changes for event in change.events]
    start = min(change.fault.intervals[0][0] for change in changes)
    fault = InferredFault(((start, _return_time(changes[-1])),))
    return Explanation("address-change", nodes, Fit.CERTAIN, summary, events, fault)


def _return_time(change: Explanation) -> float:
    start, end = change.fault.intervals[0]
    return end or start


def _moves(case: PoolCase, node: str) -> list[tuple[LogEvent, LogEvent]]:
    """Return the failures of a node that were soon followed by a join at another address."""
    moves = []
    for symptom in case.unexplained(node=node):
        failure = symptom.event
        join = case.next_join(node, failure.time) if failure.kind is MessageKind.FAILED else None
        if join and join.address and failure.address not in ("", join.address):
            moves.append((failure, join))
    return moves


RULE = Rule(
    cause="address-change",
    order=4,
    searches=((SearchStage.MESSAGES, search),),
    advice=(
        "Give {node} a stable address. Until then, restart one node at a time, and wait until"
        " {members} shows its new address everywhere.",
        "{forget}.",
    ),
    check="see whether a process still runs at the old address of {node}",
)

"""Relates the convergence of the member lists to the change that it followed."""

import math
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from swimnomad.scenario.expect.flap_text import fault_noun
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import CRASH, NEGLIGIBLE, Fault, FaultKind

EPSILON = 1e-6


class MembershipChange(NamedTuple):
    """An event that may have changed membership, with its name in a sentence."""

    time: float
    name: str
    stopped_by: FaultKind | None = None
    """The fault, if the event is the crash or leave of a node that was not replaced."""
    starts_fault: bool = False
    """Whether the event is the start of a fault that leaves the processes alive."""


class Convergence(NamedTuple):
    """Member lists that have been correct from `since` on.

    Attributes:
        changes: The changes until then, in order of time.
        seconds: The time from the last of them. Without one, it is the time since the start, or 0
            if a change came later.
    """

    since: float
    changes: Sequence[MembershipChange]
    seconds: float


def convergence_of(facts: Facts, now: float) -> Convergence | None:
    """Return when and after what the member lists became correct; None if they are not."""
    if (since := facts.lists.converged_since) is None:
        return None
    changes = membership_changes(facts, now)
    earlier = [change for change in changes if change.time <= since + EPSILON]
    start = earlier[-1].time if earlier else since if changes else facts.faults.origin
    return Convergence(since, earlier, round(max(since - start, 0.0), 6))


def membership_changes(facts: Facts, now: float) -> list[MembershipChange]:
    """Return the changes so far in order of time, without the faults that are negligible."""
    faults = [
        fault
        for fault in member_faults(facts)
        if fault.kind.affects_gossip
        and (fault.kind.ends_process or not fault.is_too_short(now, facts.faults.timing))
    ]
    least = NEGLIGIBLE * max((fault.kind.severity for fault in faults), default=0.0)
    changes = [MembershipChange(step.time, step.word) for step in facts.faults.member_changes]
    for fault in faults:
        kind, start = fault.kind, fault.start
        if kind.ends_process and set(fault.nodes or ()) <= facts.nodes.successors.keys():
            changes.append(MembershipChange(start, "replacement"))
        elif kind.ends_process:
            changes.append(MembershipChange(start, "crash" if kind == CRASH else "leave", kind))
            changes.append(MembershipChange(fault.end, "restart"))
        elif kind.severity >= least and -math.inf < start < fault.end:
            noun = fault_noun(kind.word).removeprefix("a ")
            changes.append(MembershipChange(start, f"{noun} started", starts_fault=True))
            changes.append(MembershipChange(fault.end, f"{noun} ended"))
    past = (change for change in changes if change.time <= now)
    return sorted(past, key=lambda change: (change.time, not change.starts_fault, change.name))


def member_faults(facts: Facts) -> Iterator[Fault]:
    """Yield the faults, except for those that affect only Nomad's clients."""
    clients = facts.nodes.clients.keys()
    for fault in facts.faults.all:
        if not fault.nodes or not clients >= set(fault.nodes):
            yield fault

"""Reads the lines about two addresses for one name, which have two possible causes."""

from collections import defaultdict
from collections.abc import Sequence
from itertools import chain
from operator import itemgetter

from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.model import LogEvent, NodeLog
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import BY_TIME
from swimnomad.tools.diagnose.reasoning.symptoms import Sign, having

_CONFLICTS = (MessageKind.ADDRESS_CONFLICT, MessageKind.NAME_CONFLICT)


def conflicts_by_name(case: PoolCase) -> dict[str, list[LogEvent]]:
    """Return the conflict lines about each name."""
    conflicts: dict[str, list[LogEvent]] = defaultdict(list)
    last_subject: dict[int, str] = {}
    for event in case.events:
        if event.kind in _CONFLICTS and case.is_open(event):
            # Serf omits the writer's own name, but memberlist has just logged it.
            name = event.subject or last_subject.get(event.log, event.writer)
            last_subject[event.log] = name
            conflicts[name].append(event)
    return conflicts


def claimed_addresses(case: PoolCase, node: str, events: Sequence[LogEvent]) -> tuple[str, str]:
    """Return the address that the cluster knew, and the one that it rejected."""
    event = events[0]
    log = case.log_of(event)
    # The first address is the one that the writer knew: its own, if it is the node itself.
    claimants = case.writers.get(node, []) if log.named else [log]
    starts = [(start, claimant) for claimant in claimants for start in claimant.starts]
    recent = [pair for pair in starts if -case.slack <= event.time - pair[0] <= case.gap]
    is_reversed = False
    if recent:
        _, newcomer = max(recent, key=itemgetter(0))
        is_reversed = newcomer is log or newcomer.address == host_of(event.address)
    if is_reversed and event.address:
        return event.other_address, event.address
    return event.address, event.other_address


def vacated_host(case: PoolCase, node: str, events: Sequence[LogEvent]) -> str:
    """Return the host of a conflict that the node had left gracefully and for good, if any."""
    changes = (MessageKind.JOINED, MessageKind.FAILED, MessageKind.LEFT)
    history = sorted(chain(*(case.about(node, kind) for kind in changes)), key=BY_TIME)
    claimed = {host_of(address) for address in claimed_addresses(case, node, events)}
    latest: dict[int, MessageKind] = {}
    vacated = ""
    for event in history:
        if event.kind is MessageKind.JOINED and event.address == vacated:
            vacated = ""
        elif event.kind is MessageKind.LEFT and event.time < events[0].time:
            is_forced = event.detail == "forced" or latest.get(event.log) is MessageKind.FAILED
            if not is_forced and event.address in claimed:
                vacated = event.address
        latest[event.log] = event.kind
    return vacated


def is_old_address_dead(case: PoolCase, node: str, events: Sequence[LogEvent]) -> bool:
    """Return whether the node had stopped answering at its known address, or soon did."""
    first = events[0]
    if first.detail in ("suspect", "dead", "left") or vacated_host(case, node, events):
        return True
    nearby = case.symptoms_between(first.time - case.reach, first.time + case.linger, node)
    # A peer may learn the second address first, and suspect it after it loses the name vote.
    known, rejected = claimed_addresses(case, node, events)
    addresses = (failure.event.address for failure in having(nearby, Sign.FAILED))
    if any(address and address in known for address in addresses):
        return True
    # After a rollout, no log may show the old address failing. The new logs list only the new one.
    joins = (join for join in case.about(node, MessageKind.JOINED) if join.writer != node)
    hosts = {join.address for join in joins}
    return not witnesses(case, node, first.time) and hosts == {host_of(rejected)}


def witnesses(case: PoolCase, node: str, time: float) -> list[str]:
    """Return the peers of a node whose logs may cover a time: they did not start after it."""

    def starts_later(log: NodeLog) -> bool:
        return bool(log.starts) and log.first > time + case.slack

    peers = ((name, logs) for name, logs in case.writers.items() if name != node)
    return [name for name, logs in peers if not all(map(starts_later, logs))]

"""Compares the states of Serf nodes, to find what a push/pull between them would change."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Literal

from swimnomad.protocol.serf.events import Status
from swimnomad.protocol.serf.node import SerfNode

Difference = Literal["status", "news", "version"]
"""How two views of a member differ: in its status or address, in something else that the member or
its peers would react to, or only in an incarnation or a Lamport time."""


def differing_members(
    one: SerfNode, other: SerfNode, owners: Mapping[str, SerfNode]
) -> Iterator[tuple[str, Difference]]:
    """Yield the members that at least one of two nodes has as live, and on which they differ.

    Only the entries that have changed since a converged start are read. `owners` are the members
    that both nodes can reach, by name.
    """
    names = {*one.swim.table.changed_names(), *other.swim.table.changed_names()}
    names.update(one.table.changed_names(), other.table.changed_names())
    for name in names:
        if kind := _difference(name, one, other, owners.get(name)):
            yield name, kind


def _difference(
    name: str, one: SerfNode, other: SerfNode, owner: SerfNode | None
) -> Difference | None:
    first, second = one.swim.table.get(name), other.swim.table.get(name)
    if not (first and first.is_live):
        return "status" if second and second.is_live else None
    if not (second and second.is_live) or first.address != second.address:
        return "status"
    ours, theirs = one.table.get(name), other.table.get(name)
    ltimes = {ours.status_ltime, theirs.status_ltime} if ours and theirs else set()
    is_departing = not (ours and theirs and ours.status is theirs.status is Status.ALIVE)
    # A leave or a prune is still to be refuted. In Serf, only a newer join can end a leave.
    if is_departing and (len(ltimes) > 1 or one.swim.config.compat == "safe"):
        return "status"
    if first.meta != second.meta:
        return "news"
    # A member refutes a version of itself that is newer than its own.
    if first.incarnation != second.incarnation:
        newest = max(first.incarnation, second.incarnation)
        return "news" if owner and newest > owner.swim.own.incarnation else "version"
    if one.speaks_serf and len(ltimes) > 1:
        return "news" if owner and max(ltimes) > owner.local_member.status_ltime else "version"
    return None


def access_of(node: SerfNode) -> object:
    """Return the settings that decide which peers a node understands."""
    config, keyring = node.swim.config, node.keyring
    keys = keyring and (keyring.primary, set(keyring.keys))
    return config.label, keys, config.verify_incoming, config.verify_outgoing


def updates_of(node: SerfNode) -> object:
    """Return the application's updates that a node passes on in a push/pull, without a ring's."""
    held = node.updates.held if node.updates and node.updates.rules.has_state else {}
    return {key: update for key, update in held.items() if key >= 0}


def disputed_departures(pool: Sequence[SerfNode]) -> int:
    """Return the number of entries that list a member as failed which a peer lists as left."""
    left = {name for node in pool for name in node.table.left}
    return sum(name in left for node in pool for name in node.table.failed) if left else 0


def agree_on_ltimes(pool: Sequence[SerfNode]) -> bool:
    """Return whether no push/pull can change the Lamport time of a failed member, or a clock.

    A node that joined later never learns of such a member, so only those that list it are compared.
    Each push/pull raises the Lamport time of a member that left, and with it the member clock, so
    those never become equal.
    """
    failed = {
        (name, node.members[name].status_ltime) for node in pool for name in node.table.failed
    }
    if len({name for name, _ in failed}) < len(failed):
        return False
    has_left = any(node.table.left_count for node in pool)
    return has_left or len({node.ltimes.member for node in pool}) == 1


def missed_events(pool: Sequence[SerfNode]) -> int:
    """Return the number of deliveries of user events that a push/pull can still make."""
    held = [
        {(slot.ltime, event) for slot in filter(None, node.event_buffer) for event in slot.events}
        for node in pool
    ]
    everything = set().union(*held)
    newest = max((ltime for ltime, _ in everything), default=0)
    return sum(
        ltime >= node.event_buffer.ltime_min and ltime > newest - node.config.event_buffer
        for node, own in zip(pool, held, strict=True)
        for ltime, _ in everything - own
    )

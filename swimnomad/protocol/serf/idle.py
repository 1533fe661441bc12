"""The conditions under which the periodic work of a pool changes nothing.

In such a pool every probe succeeds, every push/pull merges nothing new, and every reconnect attempt
is refused. A simulator may then withhold the `ROUTINE_TIMERS` until `next_reap`, and report them
with `TimerSkipped`. Whether packets arrive in time is for the simulator to judge.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Final

from swimnomad.base.names import Address, address_at
from swimnomad.protocol.serf.events import Lifecycle, Status
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.timers import HeartbeatTick, QueueCheckTick, ReapTick, ReconnectTick
from swimnomad.protocol.swim.timers import GossipTick, ProbeTick, PushPullTick
from swimnomad.protocol.wire.messages import NodeState

ROUTINE_TIMERS: Final = (
    *(ProbeTick, PushPullTick, GossipTick),
    *(ReapTick, ReconnectTick, QueueCheckTick, HeartbeatTick),
)


def is_quiet(node: SerfNode) -> bool:
    """Return whether a node is healthy, is not leaving and has nothing to gossip."""
    has_news = node.has_broadcasts if node.speaks_serf else node.swim.queue_length
    is_busy = has_news or node.swim.health_score or node.swim.is_probe_overdue
    return node.lifecycle is Lifecycle.ALIVE and not is_busy


def next_reap(node: SerfNode) -> float:
    """Return the local time after which the node reaps a member, or infinity.

    This assumes that the node has no `reap_timeout` callback.
    """
    config, table = node.config, node.table
    limits = (table.failed, config.reconnect_timeout), (table.left, config.tombstone_timeout)
    times = (
        since + limit
        for names, limit in limits
        for name in names
        if config.reap_interval and (since := table.members[name].leave_time) is not None
    )
    return min(times, default=math.inf)


def next_compaction(node: SerfNode) -> float:
    """Return the local time by which the node has dropped a dead member's entry, or infinity.

    Its push/pulls are smaller from then on.
    """
    swim, config = node.swim, node.swim.config
    if swim.live_count == len(swim.table) or not config.probe_interval:
        return math.inf
    died = min(entry.state_change for entry in swim.table if not entry.is_live)
    return died + config.gossip_to_the_dead_time + len(swim.table) * config.probe_interval


def is_settled(nodes: Mapping[Address, SerfNode]) -> bool:
    """Return whether quiet nodes, by the address they listen on, have nothing to tell each other.

    They may form several pools. This takes quadratic time if it is true.
    """
    if any(node.swim.address != at or _can_reconnect(node, nodes) for at, node in nodes.items()):
        return False
    unvisited = dict(nodes)
    while unvisited:
        first = next(iter(unvisited.values()))
        live = [entry for entry in first.swim.table if entry.is_live]
        pool = [unvisited.pop(entry.address) for entry in live if entry.address in unvisited]
        if len(pool) < len(live) or any(entry.state is NodeState.SUSPECT for entry in live):
            return False
        view = _view(first)
        if any(_view(node) != view for node in pool):
            return False
        if first.speaks_serf and not (_agree_on_departures(pool) and _agree_on_events(pool)):
            return False
    return True


def _can_reconnect(node: SerfNode, nodes: Mapping[Address, SerfNode]) -> bool:
    failed = (node.members[name] for name in node.table.failed if node.config.reconnect_interval)
    return any(address_at(member.ip, member.port) in nodes for member in failed)


def _view(node: SerfNode) -> object:
    """Return the state that must be equal on all members, including what lets them communicate."""
    config, keyring, member_of = node.swim.config, node.keyring, node.table.get
    live = {}
    for entry in node.swim.table:
        if entry.is_live:
            member = member_of(entry.name)
            if member is None or member.status is not Status.ALIVE:
                return object()  # A leave or prune is still to be refuted. This equals no view.
            ltime = member.status_ltime if node.speaks_serf else None
            live[entry.name] = entry.address, entry.incarnation, entry.state, entry.meta, ltime
    keys = keyring and (keyring.primary, set(keyring.keys))
    held = node.updates.held if node.updates and node.updates.rules.has_state else {}
    updates = [update for key, update in sorted(held.items()) if key >= 0]
    return live, updates, config.label, keys, config.verify_incoming, config.verify_outgoing


def _agree_on_departures(pool: Sequence[SerfNode]) -> bool:
    """Return whether no push/pull can change the status of a member that is gone.

    A node that joined later never learns of such a member, so only those that list it are compared.
    Each push/pull raises the Lamport time of a member that left, and with it the member clock, so
    those never become equal.
    """
    failed = {
        (name, node.members[name].status_ltime) for node in pool for name in node.table.failed
    }
    names = {name for name, _ in failed}
    left = {name for node in pool for name in node.table.left}
    if len(names) < len(failed) or names & left:
        return False
    return bool(left) or len({node.ltimes.member for node in pool}) == 1


def _agree_on_events(pool: Sequence[SerfNode]) -> bool:
    """Return whether no push/pull can deliver a user event that gossip missed."""
    held = [
        {(slot.ltime, event) for slot in filter(None, node.event_buffer) for event in slot.events}
        for node in pool
    ]
    everything = set().union(*held)
    newest = max((ltime for ltime, _ in everything), default=0)
    return not any(
        ltime >= node.event_buffer.ltime_min and ltime > newest - node.config.event_buffer
        for node, own in zip(pool, held, strict=True)
        for ltime, _ in everything - own
    )

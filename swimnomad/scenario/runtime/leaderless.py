"""Explains why a region has no leader."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from swimnomad.base.prose import plural, some_names
from swimnomad.clusters.views import RaftInfo
from swimnomad.scenario.runtime.backend import Backend, RaftAccess, ability
from swimnomad.scenario.runtime.facts import Facts


async def leaderless_causes(backend: Backend, facts: Facts) -> dict[str, str]:
    """Return the cause for each region that has no leader now, as far as it is known."""
    causes = {}
    for servers in facts.groups(name for name in facts.lives if name in facts.places.servers):
        pool = facts.pool_of(servers[0])
        region = facts.leadership.regions.get(pool)
        if region is None or region.leaderless_since is not None:
            running = [name for name in servers if facts.lives[name] == "running"]
            views = await ability(backend, RaftAccess).raft_views(running)
            if cause := _cause(running, views, facts):
                causes[pool] = cause
    return causes


def _cause(running: Sequence[str], views: Mapping[str, RaftInfo], facts: Facts) -> str:
    if not running:
        return "no server is running"
    configured = [view for view in views.values() if view.peers]
    if not configured:
        return ""
    # Any running server could be elected under its own configuration, so take the most hopeful.
    view = min(configured, key=lambda one: _quorum(one) - len(set(one.voters) & set(running)))
    voters, quorum = view.voters, _quorum(view)
    up = [name for name in running if name in voters]
    of_voters = f"of {plural(len(voters), 'voter')}"
    if len(up) < quorum:
        count = f"only {len(up)}" if up else "none"
        text = f"{count} {of_voters} {'are' if len(up) > 1 else 'is'} running"
        if new := [name for name in running if name not in view.peers]:
            text += f", and {some_names(new)} cannot be added without a leader"
        return text
    active = [fault for fault in facts.faults.all if fault.end == math.inf]
    reach = max(
        sum(not any(fault.separates(name, other) for fault in active) for other in up)
        for name in up
    )
    if reach < quorum:
        return f"no side of the partition has {quorum} {of_voters} running"
    return ""


def _quorum(view: RaftInfo) -> int:
    return len(view.voters) // 2 + 1

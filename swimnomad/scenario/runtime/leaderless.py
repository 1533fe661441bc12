"""Explains why a region has no leader."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from swimnomad.base.prose import listed, plural, some_names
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
    if (view := _most_hopeful(running, views)) is None:
        return ""
    voters, quorum = view.voters, _quorum(view)
    up = [name for name in running if name in voters]
    of_voters = f"of {plural(len(voters), 'voter')}"
    if len(up) < quorum:
        count = f"only {len(up)}" if up else "none"
        text = f"{count} {of_voters} {'are' if len(up) > 1 else 'is'} running"
        if any(voter not in facts.lives for voter in voters):  # No node has its address now.
            text += " at an address that Raft knows"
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


async def why_no_quorum(backend: Backend, facts: Facts, former_hosts: Mapping[str, str]) -> str:
    """Say in the past tense which voters are missing for a quorum; nothing if there is one.

    `former_hosts` has the node that had each IP address before it was restarted.
    """
    running = facts.running_servers
    view = _most_hopeful(running, await ability(backend, RaftAccess).raft_views(running))
    if view is None:
        return "no running server had any data" if running else "no server was running"
    present = [name for name in view.voters if name in running]
    if len(present) >= _quorum(view):
        return ""
    # A voter whose address no node has any longer is listed as `host:port`.
    missing = (voter for voter in view.voters if voter not in running)
    absent = {former_hosts.get(voter.rpartition(":")[0], voter) for voter in missing}
    states = {
        "stopped": sorted(absent - set(running)),
        "at a new address that Raft did not have yet": sorted(absent & set(running)),
        "not a voter yet": [name for name in running if name not in {*absent, *present}],
    }
    parts = [
        f"{some_names(names)} {'was' if len(names) == 1 else 'were'} {state}"
        for state, names in states.items()
        if names
    ]
    count = f"only {len(present)}" if present else "none"
    verb = "were" if len(present) > 1 else "was"
    return f"{count} of {plural(len(view.voters), 'voter')} {verb} reachable: {listed(parts)}"


def _most_hopeful(running: Sequence[str], views: Mapping[str, RaftInfo]) -> RaftInfo | None:
    """Return the configuration that is closest to a quorum. Any server may win under its own."""
    configured = (view for view in views.values() if view.peers)
    return min(
        configured, key=lambda one: _quorum(one) - len({*one.voters} & {*running}), default=None
    )


def _quorum(view: RaftInfo) -> int:
    return len(view.voters) // 2 + 1

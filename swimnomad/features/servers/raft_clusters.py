"""Refuses the steps that would form a further Raft cluster, or merge two.

Only the initial servers have `bootstrap_expect`, so servers that start later never elect a leader
among themselves. The facts follow one leader for each region and label, so they would describe two
Raft clusters with the same label as one. `validation.py` finds the cases that
are certain before the run.
"""

from collections.abc import Iterable, Sequence

from swimnomad.base.prose import some_names
from swimnomad.errors import UsageError
from swimnomad.features.servers.facts import RaftStates
from swimnomad.scenario.steps.base.step_context import StepContext


def second_cluster_text(servers: Iterable[str]) -> str:
    """Return the error for servers that were started by a step, and form their own cluster."""
    return (
        f"{some_names(sorted(servers))} would form a second Raft cluster, but only the initial "
        "servers can elect a first leader; join each new server to the existing cluster, or list "
        "both clusters in `cluster.nodes` and separate them with `cluster.labels`"
    )


def merge_text(server: str, other: str) -> str:
    """Return the error for a server that takes its Raft log to the label of the server `other`."""
    return (
        f"{server} would bring the log of its own Raft cluster to the cluster of {other}, and "
        "merging two Raft clusters is not supported; add `data: empty` to move the server, or "
        "remove the servers from `cluster` to merge only the member lists"
    )


def check_join(run: StepContext, names: Sequence[str]) -> None:
    """Raise `UsageError` if a join of these nodes with each other forms a second Raft cluster."""
    facts, cluster = run.facts, run.cluster
    if any(run.settings[name].joins for name in names):
        return
    members = {*names, *(one for name in names for one in facts.lists.views.get(name, ()))}
    members &= facts.nodes.lives.keys()
    if not members.isdisjoint(cluster.node_regions):
        return
    if any(run.settings[name].joins for name in members):  # It will find the existing cluster.
        return
    servers = members & facts.nodes.places.servers
    if servers and not any(_peers(run, name) for name in servers):
        raise UsageError(second_cluster_text(servers))


def check_relabel(run: StepContext, name: str, label: str) -> None:
    """Raise `UsageError` if a node that keeps its Raft log would merge two Raft clusters."""
    nodes = run.facts.nodes
    if name not in nodes.places.servers or label == run.settings[name].label:
        return
    others = [
        other
        for other in sorted(nodes.places.servers)
        if nodes.regions[other] == nodes.regions[name] and run.settings[other].label == label
    ]
    if any(name in _peers(run, other) for other in others):  # Its own cluster changes its label.
        return
    for other in others:
        if _first_label(run, other) != _first_label(run, name):
            raise UsageError(merge_text(name, other))


def _peers(run: StepContext, server: str) -> Sequence[str]:
    """Return the Raft peers of a server; none if it does not respond."""
    view = run.facts.of(RaftStates).views.get(server)
    return view.peers if view else ()


def _first_label(run: StepContext, name: str) -> str:
    """Return the label with which a node started, or the node that it has replaced."""
    return run.cluster.label_of(run.facts.nodes.origins.get(name, name))

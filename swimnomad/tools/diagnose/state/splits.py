"""The rule for a datacenter or region that has more than one Raft cluster."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.base.prose import listed
from swimnomad.products.logs.messages import host_of
from swimnomad.products.state.views import NodeView
from swimnomad.tools.diagnose.findings import Finding, Repair, RepairStep
from swimnomad.tools.diagnose.state.raft_cluster import Presence, RaftCluster, names_of
from swimnomad.tools.diagnose.state.repairs import (
    NOTHING_LOST,
    RaftSteps,
    either,
    finding,
    manual,
    raft_evidence,
)


def splits_in(clusters: Sequence[RaftCluster]) -> list[list[RaftCluster]]:
    """Return the sides of each pool that has several."""
    by_pool: dict[str, list[RaftCluster]] = {}
    for cluster in clusters:
        if cluster.reference.raft and cluster.voters:
            by_pool.setdefault(cluster.pool, []).append(cluster)
    return [sides for sides in by_pool.values() if len(sides) > 1]


def split_finding(sides: Sequence[RaftCluster]) -> Finding:
    """Describe a split, with one repair for each side that could be kept."""
    parts = [
        f"one of {listed(names_of(side.voters))}"
        f" ({f'leader {side.leader.name}' if side.leader else 'no leader'})"
        for side in sides
    ]
    summary = f"There are {len(sides)} clusters named {sides[0].pool}, each with its own data:"
    summary += f" {listed(parts)}."
    repairs = [_recover_first(side) for side in sides if side.leader is None]
    repairs += [
        _merge(kept, [side for side in sides if side is not kept]) for kept in sides if kept.leader
    ]
    hints = sides[0].product.hints
    advice = [
        "The Raft logs do not show which side has the data that you need, so look at both. With"
        " ACLs, each command needs a token of the side that it addresses.",
        "Do not join them without emptying one: that silently discards one side's data.",
        f"Afterwards, correct {hints.join} so that it names all servers.",
        f"If they are separate on purpose, nothing is broken. {hints.isolate}.",
    ]
    for side in sides:
        if stopped := names_of(side.having(Presence.DOWN)):
            name = side.reference.name
            advice.append(f"Once {name} is emptied, never start {either(stopped)} with old data.")
    evidence = [item for side in sides for item in raft_evidence(side)]
    nodes = [name for side in sides for name in names_of(side.voters)]
    return finding("split-cluster", nodes, summary, evidence, repairs=repairs, advice=advice)


def kept_apart(found: Finding, side: RaftCluster, sides: Sequence[RaftCluster]) -> Finding:
    """Make the repairs of one side safe: a node that starts may find and join the other side."""
    own = listed([host_of(voter.peer.address) for voter in side.voters])
    voters = (voter for other in sides if other is not side for voter in other.voters)
    others = listed([host_of(voter.peer.address) for voter in voters])
    block = manual(
        side.reference.name,
        f"Block {side.product.hints.port} and {side.product.hints.rpc} between this cluster ({own})"
        f" and the other ({others}), until the servers of one of them are stopped to be emptied."
        " If the two meet before that, one loses its data.",
    )
    repairs = (replace(repair, steps=(block, *repair.steps)) for repair in found.repairs)
    return replace(found, repairs=tuple(repairs))


def _recover_first(side: RaftCluster) -> Repair:
    name = side.reference.name
    text = "Give this cluster a leader, as its own finding says. Then run `diagnose` again."
    return Repair(f"the cluster of {name} has data to keep", NOTHING_LOST, (manual(name, text),))


def _merge(kept: RaftCluster, others: Sequence[RaftCluster]) -> Repair:
    """Return the repair that keeps one cluster, and moves the servers of the others into it."""
    builder, target = RaftSteps(kept), kept.reference
    tools = builder.tools
    steps = [
        builder.run(tools.save_snapshot, view, builder.backup_file(view, "snapshot", ".snap"))
        for view in (target, *(side.reference for side in others))
    ]
    moves_keys = bool(tools.export_data) and len(others) == 1 and others[0].leader is not None
    exports, imports = _key_steps(builder, others[0].reference, target) if moves_keys else ([], [])
    own = {*names_of(kept.voters), *names_of(kept.servers)}
    servers: list[tuple[str, NodeView | None]] = []
    for side in others:
        servers += [(view.name, view) for view in side.servers if view.peers]
        servers += [(name, None) for name in side.unread_servers if name not in own]
    steps += [*exports, *builder.empty_and_join(servers, target), *imports]
    emptied = listed([name for name, _ in servers])
    risk = f"All data of {emptied} remains only in the backups."
    if moves_keys:
        risk = (
            f"The {tools.not_exported} of {emptied} remain only in the backups. The keys of both"
            f" are merged; where both have a key, the value of {target.name} wins. Stop all writes"
            " first, and do not continue after an error."
        )
    condition = f"they should be one cluster, and that of {target.name} has the data to keep"
    return Repair(condition, risk, tuple(steps))


def _key_steps(
    builder: RaftSteps, source: NodeView, target: NodeView
) -> tuple[list[RepairStep], list[RepairStep]]:
    """Return the steps that export a side's keys, and those that import them after the join.

    An import overwrites keys. So the target's keys are first laid over those of the source, which
    is about to be emptied, and the target never sees another value for one of its own.
    """
    tools = builder.tools
    kept, merged = (builder.backup_file(source, name, ".json") for name in ("kept", "merged"))
    *exports, last = (
        RepairStep(source.name, "run", command=builder.command(template, via, file))
        for template, via, file in (
            (tools.export_data, target, kept),
            (tools.import_data, source, kept),
            (tools.export_data, source, merged),
            (tools.import_data, target, merged),
        )
    )
    return exports, [last]

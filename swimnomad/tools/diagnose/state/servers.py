"""Rules for the servers of Raft clusters that have a leader."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from swimnomad.base.prose import listed, plural
from swimnomad.products.state.views import NodeView
from swimnomad.tools.diagnose.findings import Finding, Repair, RepairStep
from swimnomad.tools.diagnose.state.raft_cluster import (
    Presence,
    RaftCluster,
    Voter,
    misses,
    names_of,
)
from swimnomad.tools.diagnose.state.repairs import (
    NOTHING_LOST,
    RaftSteps,
    either,
    finding,
    manual,
    raft_evidence,
    start_again,
)

RESTART_TIME = 60.0
"""Seconds for which an unhealthy server may be part of a rollout, and gets no repair."""
BACKOFF_TIME = 15.0
"""Seconds after which a leader has tried a follower again, even after many failures."""


def find_dead_voters(cluster: RaftCluster) -> Iterator[Finding]:
    """Yield each voter that has stopped, and still counts towards the quorum."""
    if cluster.leader is None:
        return
    for voter in cluster.having(Presence.DOWN, Presence.HUNG):
        yield _dead_voter(cluster, voter)


def _dead_voter(cluster: RaftCluster, voter: Voter) -> Finding:
    name, count = voter.name, len(cluster.voters)
    spare = count - len(cluster.having(Presence.DOWN, Presence.HUNG)) - cluster.quorum
    tolerated = plural(spare, "more failure") if spare > 0 else "no further failure"
    state = "hangs" if voter.presence is Presence.HUNG else "is down"
    summary = f"{name} {state}, but is still one of {count} voters, so the cluster tolerates"
    summary += f" {tolerated}."
    removal = _removal(cluster, voter)
    restore = start_again([name], f"{name} still has its data")
    if voter.presence is Presence.HUNG:
        step = manual(name, "Resume the process, or else restart it.")
        restore = Repair(f"{name} is paused or overloaded", NOTHING_LOST, (step,))
    risk = f"Nothing is lost, and the cluster then has {plural(count - 1, 'voter')}."
    repairs = [restore, Repair(f"{name} is gone for good", risk, (removal,))]
    advice = [] if spare > 0 else ["Do not stop another server: the cluster would lose its leader."]
    # Servers come in odd numbers, so an even number above the planned one has a replacement.
    is_replaced = count % 2 == 0 and count > cluster.reference.bootstrap_expect > 0
    if not is_replaced and cluster.unhealthy_for(voter.peer.address) < RESTART_TIME:
        repairs = []
        advice.append(
            f"If {name} is being restarted, wait for it. Otherwise start it or, if it is gone for"
            f" good, run `{removal.command}`."
        )
    evidence = raft_evidence(cluster)
    return finding("dead-voter", [name], summary, evidence, repairs=repairs, advice=advice)


def _removal(cluster: RaftCluster, voter: Voter) -> RepairStep:
    steps, member, via = RaftSteps(cluster), voter.member, cluster.reference
    if member is not None and member.status == "failed":
        return steps.run(steps.tools.force_leave, via, member.full_name or member.name)
    if voter.peer.id:
        return steps.run(steps.tools.remove_peer_by_id, via, voter.peer.id)
    return steps.run(steps.tools.remove_peer_by_address, via, voter.peer.address)


def find_unreplicated(cluster: RaftCluster) -> Iterator[Finding]:
    """Yield each server that gossips with the leader, but does not hear from it over Raft."""
    leader = cluster.leader_view
    if leader is None or leader.raft is None:
        return
    for view in cluster.servers:
        assert view.raft is not None
        if view.leader == leader.raft_address or view is leader or misses(leader, view):
            continue
        silence = view.raft.last_contact
        is_lasting = (silence or 0.0) > BACKOFF_TIME
        is_lasting |= cluster.unhealthy_for(view.raft_address) > RESTART_TIME
        since = "since it started" if silence is None else f"for {silence:,.0f} s"
        summary = f"{view.name} gets no replication: it has not heard from the leader {since}."
        step = RaftSteps(cluster).open_raft_port(view.name, view.raft_address)
        repair = Repair(f"{leader.name} cannot connect to {view.name}", NOTHING_LOST, (step,))
        advice = [
            "" if is_lasting else "After a restart, this can last 15 s. Run this command again.",
            f"The log of {leader.name} says why it cannot reach {view.raft_address}. If that port"
            f" is open, compare {cluster.product.hints.tls}.",
            f"Restarting {view.name} does not help. Do not stop another server meanwhile.",
        ]
        yield finding(
            "rpc-failure",
            [view.name],
            summary,
            raft_evidence(cluster),
            repairs=[repair] if is_lasting else [],
            advice=advice,
            confidence="high" if is_lasting else "medium",
        )


def find_splits(clusters: Sequence[RaftCluster]) -> Iterator[Finding]:
    """Yield each datacenter or region that has more than one Raft cluster."""
    by_pool: dict[str, list[RaftCluster]] = {}
    for cluster in clusters:
        if cluster.reference.raft and cluster.voters:
            by_pool.setdefault(cluster.pool, []).append(cluster)
    for pool, sides in by_pool.items():
        if len(sides) > 1:
            yield _split(pool, sides)


def _split(pool: str, sides: Sequence[RaftCluster]) -> Finding:
    parts = [
        f"one of {listed(names_of(side.voters))}"
        f" ({f'leader {side.leader.name}' if side.leader else 'no leader'})"
        for side in sides
    ]
    summary = (
        f"There are {len(sides)} clusters named {pool}, each with its own data: {listed(parts)}."
    )
    repairs = [
        _merge(kept, [side for side in sides if side is not kept]) for kept in sides if kept.leader
    ]
    advice = [
        "Do not simply join them: the join succeeds, and silently discards one side's data.",
        f"Afterwards, correct {sides[0].product.hints.join} so that it names all servers.",
        f"If they are separate on purpose, nothing is broken. {sides[0].product.hints.isolate}.",
    ]
    if stopped := [name for side in sides for name in names_of(side.having(Presence.DOWN))]:
        advice.append(f"If its side is emptied, never start {either(stopped)} with its old data.")
    evidence = [item for side in sides for item in raft_evidence(side)]
    nodes = [name for side in sides[1:] for name in names_of(side.voters)]
    return finding("split-cluster", nodes, summary, evidence, repairs=repairs, advice=advice)


def _merge(kept: RaftCluster, others: Sequence[RaftCluster]) -> Repair:
    """Return the repair that keeps one cluster, and moves the servers of the others into it."""
    builder, target = RaftSteps(kept), kept.reference
    tools = builder.tools
    steps = [
        builder.run(tools.save_snapshot, view, builder.backup_file(view, "snapshot", ".snap"))
        for view in (target, *(side.reference for side in others))
    ]
    imports = []
    for view in (side.reference for side in others):
        if tools.export_data:
            file = builder.backup_file(view, "export", ".json")
            steps.append(builder.run(tools.export_data, view, file))
            command = builder.command(tools.import_data, target, file)
            imports.append(RepairStep(view.name, "run", command=command))
    servers: list[tuple[str, NodeView | None]] = []
    for side in others:
        servers += [(view.name, view) for view in side.servers if view.peers]
        servers += [(name, None) for name in side.unread_servers if name not in _names_in(kept)]
    steps += [*builder.empty_and_join(servers, target), *imports]
    emptied = listed([name for name, _ in servers])
    risk = f"The {tools.not_exported} of {emptied} remain only in the backups."
    if tools.export_data:
        risk += (
            " Their keys are imported, and overwrite those with the same name. Stop writes to them"
            " first, and do not continue if the export fails."
        )
    condition = f"they should be one cluster, and that of {target.name} has the data to keep"
    return Repair(condition, risk, tuple(steps))


def _names_in(cluster: RaftCluster) -> list[str]:
    return [*names_of(cluster.voters), *names_of(cluster.servers)]

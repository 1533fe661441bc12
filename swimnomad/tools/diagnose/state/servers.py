"""Rules for the servers of Raft clusters that have a leader."""

from __future__ import annotations

from collections.abc import Iterator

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
    finding,
    manual,
    promote_again,
    raft_evidence,
    start_again,
)

RESTART_TIME = 60.0
"""Seconds for which an unhealthy server may be part of a rollout, and gets no repair."""
BACKOFF_TIME = 15.0
"""Seconds after which a leader has tried a follower again, even after many failures."""
STALL_TIME = 11.0
"""Seconds without a new entry that exceed the leader's longest pause between two attempts."""
STALLED = "stalled-follower"
_NOT_VOTING = {
    Presence.DOWN: "is down",
    Presence.HUNG: "hangs",
    Presence.DEMOTED: "runs as a client",
}


def find_dead_voters(cluster: RaftCluster) -> Iterator[Finding]:
    """Yield each voter that has stopped, and still counts towards the quorum."""
    if cluster.leader is None:
        return
    for voter in cluster.having(*_NOT_VOTING):
        yield _dead_voter(cluster, voter)


def _dead_voter(cluster: RaftCluster, voter: Voter) -> Finding:
    name, count = voter.name, len(cluster.voters)
    spare = count - len(cluster.having(*_NOT_VOTING)) - cluster.quorum
    tolerated = plural(spare, "more failure") if spare > 0 else "no further failure"
    summary = f"{name} {_NOT_VOTING[voter.presence]}, but is still one of {count} voters, so the"
    summary += f" cluster tolerates {tolerated}."
    removal = _removal(cluster, voter)
    restore = start_again([name], f"{name} still has its data")
    if voter.presence is Presence.HUNG:
        step = manual(name, "Resume the process, or else restart it.")
        restore = Repair(f"{name} is paused or overloaded", NOTHING_LOST, (step,))
    elif voter.presence is Presence.DEMOTED:
        restore = promote_again([name])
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
    for view in cluster.without_clones(cluster.servers):
        assert view.raft is not None
        if view.leader == leader.raft_address or view is leader or misses(leader, view):
            continue
        if view.raft_address not in (peer.address for peer in leader.peers or ()):
            yield _not_in_raft(cluster, view, leader)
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


def _not_in_raft(cluster: RaftCluster, view: NodeView, leader: NodeView) -> Finding:
    summary = f"{view.name} gossips with the leader, but is not in its Raft configuration."
    advice = [
        "The leader adds live servers within a minute. If this lasts, the log of"
        f" {leader.name} says why."
    ]
    evidence = raft_evidence(cluster)
    return finding(
        "not-in-raft", [view.name], summary, evidence, advice=advice, confidence="medium"
    )


def find_stalled(cluster: RaftCluster) -> Iterator[Finding]:
    """Yield each follower that hears from the leader, but has stored nothing since earlier."""
    leader = cluster.leader_view
    if leader is None or (leader_index := cluster.earlier_index(leader)) is None:
        return
    for view in cluster.without_clones(cluster.servers):
        assert view.raft is not None
        index = view.raft.last_log[1]
        is_stalled = index == cluster.earlier_index(view) and index < leader_index
        if view.leader != leader.raft_address or not is_stalled:
            continue
        disk = f"the disk of {view.raft_directory}" if view.raft_directory else "its disk"
        step = manual(view.name, f"Free space on {disk}, or repair it. Delete no Raft files.")
        repair = Repair("its disk is full or failing", NOTHING_LOST, (step,))
        is_lasting = cluster.time - cluster.earlier_time >= STALL_TIME
        yield finding(
            STALLED,
            [view.name],
            f"{view.name} hears from the leader, but stores no new log entries.",
            raft_evidence(cluster),
            repairs=[repair] if is_lasting else [],
            advice=[
                f"The API does not show why; the logs of {view.name} and {leader.name} do. It may"
                " also be receiving a large snapshot, or packets above some size may be lost.",
                "Do not stop another server meanwhile.",
            ],
            confidence="medium",
        )


def find_clones(cluster: RaftCluster) -> Iterator[Finding]:
    """Yield each pair of running servers that have one node ID."""
    if cluster.leader_view is None:
        return
    for pair in cluster.clones:
        repairs = [_renew(cluster, copy, original) for copy, original in (pair, pair[::-1])]
        yield finding(
            "name-conflict",
            names_of(pair),
            f"{listed(names_of(pair))} have the same node ID, so only one of them can be in Raft.",
            [(view.name, f"has the ID {view.id} at {view.host}") for view in pair]
            + raft_evidence(cluster),
            repairs=filter(None, repairs),
            advice=[
                "A copied disk or image is the usual cause. If the copy's configuration sets"
                " `node_id`, change that too.",
                "Do not stop another server meanwhile.",
            ],
        )


def _renew(cluster: RaftCluster, copy: NodeView, original: NodeView) -> Repair | None:
    """Return the repair that makes a copy a new server, unless its stop would cost the quorum."""
    others = [voter for voter in cluster.voters if voter.view not in (copy, original)]
    healthy = [voter.view for voter in others if not cluster.why_unhealthy(voter) and voter.view]
    if len(healthy) < cluster.quorum:
        return None
    builder = RaftSteps(cluster)
    stop, *renewal, _ = builder.empty_and_join([(copy.name, copy)], healthy[0])
    # The leader has dropped the original, and adds it again only when it rejoins.
    restart = [RepairStep(original.name, "stop"), RepairStep(original.name, "start")]
    # A single `join` would fail while the copy's old entry is in the member lists.
    retry = f"Join {healthy[0].host}, and repeat that for up to two minutes until it succeeds."
    joins = [manual(view.name, retry) for view in (copy, original) if not view.join]
    steps = (stop, builder.move_node_id(copy), *renewal, *restart, *joins)
    return Repair(f"{copy.name} is the copy", NOTHING_LOST, steps)

"""Rules for a Raft cluster that has no leader."""

from __future__ import annotations

from collections.abc import Iterator

from swimnomad.base.prose import listed, plural
from swimnomad.products.state.views import NodeView
from swimnomad.tools.diagnose.findings import Finding, Repair
from swimnomad.tools.diagnose.state.raft_cluster import Presence, RaftCluster, names_of
from swimnomad.tools.diagnose.state.repairs import (
    NOTHING_LOST,
    RaftSteps,
    by_number,
    either,
    finding,
    manual,
    promote_again,
    raft_evidence,
    start_again,
)

ELECTION_TIME = 30.0
"""Seconds without a leader that no election needs, even with Consul's default timeouts."""
CAUSES = ("no-leader", "no-quorum", "address-change", "wrong-raft-id", "not-bootstrapped")
"""The causes of these rules. One can turn into another while a cluster is being read."""


def find_leaderless(cluster: RaftCluster) -> Iterator[Finding]:
    """Yield the reason why there is no leader, if there is none."""
    if cluster.leader is not None or cluster.reference.leader is None:
        return
    if not cluster.voters:
        if cluster.servers:
            yield _not_bootstrapped(cluster)
        return
    in_place, moved = cluster.having(Presence.RUNNING), cluster.having(Presence.MOVED)
    possible = len(in_place) + len(moved) + len(cluster.having(Presence.LISTED))
    if possible < cluster.quorum and (in_place or cluster.servers):
        yield _no_quorum(cluster)
    # A server that has moved can still campaign, but no other can ask for its vote.
    elif moved and possible - len(moved) + 1 < cluster.quorum:
        yield _address_change(cluster)
    elif (newest := _newest(cluster)) and all(map(_has_wrong_id, newest)):
        yield _wrong_id(cluster)
    else:
        yield _no_leader(cluster)


def _no_quorum(cluster: RaftCluster) -> Finding:
    running = names_of(cluster.having(Presence.RUNNING, Presence.MOVED, Presence.LISTED))
    hung = names_of(cluster.having(Presence.HUNG))
    gone = names_of(cluster.having(Presence.DOWN, Presence.SILENT))
    count = f"only {len(running)}" if running else "none"
    summary = (
        f"There is no leader: {count} of {plural(len(cluster.voters), 'voter')}"
        f" {'are' if len(running) > 1 else 'is'} running"
        f"{f' ({listed(running)})' if running else ''}."
    )
    repairs, needed = [], cluster.quorum - len(running)
    if demoted := names_of(cluster.having(Presence.DEMOTED)):
        repairs.append(promote_again(demoted))
    if hung:
        text = "Resume the process, or free the CPU or disk that it waits for, or else restart it."
        steps = tuple(manual(name, text) for name in hung)
        repairs.append(Repair(f"{either(hung)} is paused or overloaded", NOTHING_LOST, steps))
    if gone and needed == 1:
        repairs += [start_again([name], f"{name} still has its data") for name in gone]
    elif gone:
        some = "" if needed >= len(gone) else f"at least {needed} of "
        have = by_number(gone, "still has its", "still have their")
        repairs.append(start_again(gone, f"{some}{listed(gone)} {have} data"))
    advice = ["Do not use force-leave or remove-peer, and do not add servers: all need a leader."]
    if recovery := _recovery(cluster, gone):
        repairs.append(recovery)
        advice.append(
            f"Before you write peers.json, make sure that {listed(gone)}"
            f" {by_number(gone, 'is', 'are')} stopped, and not only unreachable. Afterwards, add"
            " servers only with empty data directories, and run this command again."
        )
    advice += _warnings(cluster, offers_recovery=recovery is not None)
    return finding(
        "no-quorum",
        [*demoted, *hung, *gone],
        summary,
        raft_evidence(cluster),
        repairs=repairs,
        advice=advice,
        confidence="medium" if cluster.having(Presence.SILENT) else "high",
    )


def _recovery(cluster: RaftCluster, gone: list[str]) -> Repair | None:
    """Return the repair with `peers.json`, unless it could omit a log that is still there."""
    running = cluster.having(Presence.RUNNING)
    if not cluster.unread_servers:
        steps = RaftSteps(cluster).recover(_survivors(cluster))
    elif not cluster.servers and len(running) == len(cluster.unread_servers) <= 2:
        # No log could be read. Of two servers, the one with the newer log wins the election.
        steps = RaftSteps(cluster).recover_unread(running)
    else:
        return None
    condition = f"{listed(gone)} {by_number(gone, 'is', 'are')} gone for good"
    risk = f"Writes that only {by_number(gone, 'it', 'they')} had are lost."
    return Repair(condition, risk, tuple(steps))


def _newest(cluster: RaftCluster) -> list[NodeView]:
    """Return the running servers that have the newest log."""
    logs = {view.url: view.raft.last_log for view in cluster.servers if view.raft and view.peers}
    return [view for view in cluster.servers if logs and logs.get(view.url) == max(logs.values())]


def _survivors(cluster: RaftCluster) -> list[NodeView]:
    """Return the servers for `peers.json`, so that only the newest log can win the election."""
    newest = _newest(cluster)
    voters = [view for voter in cluster.voters if (view := voter.view) and view.raft and view.peers]
    behind = [view for view in voters if view not in newest]
    # With all voters listed, Raft's own rule applies: a majority has every committed write.
    if len(voters) < len(cluster.voters):
        behind = behind[: len(newest)]
    return [view for view in cluster.servers if view in newest or view in behind]


def _warnings(cluster: RaftCluster, *, offers_recovery: bool) -> Iterator[str]:
    with_data = [view for view in cluster.servers if view.peers]
    if cluster.unread_servers and not offers_recovery:
        yield (
            f"Do not write peers.json yet: {either(cluster.unread_servers)} may be running with a"
            " newer log, which could not be read."
        )
    elif len({view.raft.last_log for view in with_data if view.raft}) > 1:
        yield (
            f"Do not write a peers.json without {cluster.reference.name}, which has the newest log:"
            " it would elect a leader, and lose writes."
        )
    if cluster.servers:
        yield (
            "A restart does not help. With ACLs, a restarted server refuses every token until there"
            " is a leader."
        )
    else:
        yield (
            "The API does not show the servers' IDs, logs or directories. With ACLs, a restarted"
            " server refuses every token until there is a leader."
        )


def _address_change(cluster: RaftCluster) -> Finding:
    moved, steps = cluster.having(Presence.MOVED), RaftSteps(cluster)
    summary = (
        f"There is no leader: {listed(names_of(moved))} have new addresses, and the Raft"
        " configuration still has the old ones."
    )
    evidence = [
        (voter.name, f"runs at {voter.view.raft_address}; is a voter at {voter.peer.address}")
        for voter in moved
        if voter.view
    ]
    repairs, advice = [], ["A restart does not help, and remove-peer needs a leader."]
    if cluster.product.follows_addresses:
        advice.insert(
            0,
            f"Wait two minutes: once the servers have joined each other, {cluster.product.title}"
            " finds their new addresses by itself.",
        )
    elif cluster.unread_servers:
        advice += _warnings(cluster, offers_recovery=False)
    else:
        gone = names_of(cluster.having(Presence.DOWN))
        risk = f"Writes that only {listed(gone)} had are lost." if gone else NOTHING_LOST
        condition = "the servers keep their new addresses"
        repairs.append(Repair(condition, risk, tuple(steps.recover(_survivors(cluster)))))
    return finding(
        "address-change", names_of(moved), summary, evidence, repairs=repairs, advice=advice
    )


def _has_wrong_id(view: NodeView) -> bool:
    """Return whether a server's own configuration has another ID at its address."""
    ids = [peer.id for peer in view.peers or () if peer.address == view.raft_address]
    return bool(view.raft and ids and ids[0] and view.id != ids[0])


def _wrong_id(cluster: RaftCluster) -> Finding:
    """Describe a server that has the newest log, but cannot campaign."""
    view = cluster.reference
    summary = f"There is no leader: {view.name} is in the Raft configuration under a wrong ID."
    advice = ["A peers.json with a wrong ID, or a new `node-id` file, is the usual cause."]
    repairs = []
    if cluster.unread_servers:
        advice += _warnings(cluster, offers_recovery=False)
    else:
        condition, risk = "no other server has a newer log", NOTHING_LOST
        if gone := names_of(cluster.having(Presence.DOWN)):
            condition = f"{listed(gone)} {by_number(gone, 'is', 'are')} gone for good"
            risk = f"Writes that only {listed(gone)} had are lost."
            repairs.append(start_again(gone, f"{either(gone)} can be started"))
        steps = RaftSteps(cluster).recover(_survivors(cluster))
        repairs.append(Repair(condition, risk, tuple(steps)))
    evidence = [(view.name, f"has the ID {view.id}"), *raft_evidence(cluster)]
    return finding("wrong-raft-id", [view.name], summary, evidence, repairs=repairs, advice=advice)


def _no_leader(cluster: RaftCluster) -> Finding:
    """Describe a cluster in which enough voters seem to run."""
    contacts = [view.raft.last_contact for view in cluster.servers if view.raft]
    duration = min((seconds for seconds in contacts if seconds is not None), default=0.0)
    unverified = names_of(cluster.having(Presence.LISTED, Presence.SILENT))
    stopped = names_of(cluster.having(Presence.DOWN)) + unverified
    running = cluster.having(Presence.RUNNING, Presence.MOVED)
    summary = f"There is no leader, although {len(running)} of {len(cluster.voters)} voters run."
    if len(running) < cluster.quorum:
        summary = f"There is no leader, and the API of {listed(stopped)} does not respond."
        if not_asked := names_of(v for v in cluster.having(Presence.LISTED) if v.view is None):
            summary = f"{cluster.reference.name} knows of no leader, and {listed(not_asked)}"
            summary += f" {by_number(not_asked, 'was', 'were')} not asked."
    steps = RaftSteps(cluster)
    repairs = [start_again([name], f"{name} is stopped, and has its data") for name in stopped]
    ports = tuple(steps.open_raft_port(voter.name, voter.peer.address) for voter in cluster.voters)
    repairs.append(Repair("the servers cannot connect to each other", NOTHING_LOST, ports))
    advice = [
        f"The servers' logs say why their elections fail. Check {cluster.product.hints.rpc} and"
        f" {cluster.product.hints.tls}.",
        "Do not write peers.json: it does not help servers that cannot reach each other.",
    ]
    if duration <= ELECTION_TIME:
        repairs = []
        advice.insert(0, "This may be an election. Wait a minute, and run this command again.")
        advice.insert(1, f"If {either(stopped)} is stopped, start it." if stopped else "")
    evidence = raft_evidence(cluster)
    return finding(
        "no-leader", (), summary, evidence, repairs=repairs, advice=advice, confidence="medium"
    )


def _not_bootstrapped(cluster: RaftCluster) -> Finding:
    """Describe servers of which none has a Raft configuration."""
    servers, expected = cluster.servers, {view.bootstrap_expect for view in cluster.servers} - {0}
    known = {*names_of(servers), *cluster.unread_servers}
    stopped = list(dict.fromkeys(m.name for m in cluster.server_members if m.name not in known))
    summary = f"There is no leader: {listed(names_of(servers))}"
    summary += f" {by_number(servers, 'has', 'have')} never been part of a Raft cluster."
    repairs = [start_again(stopped, f"{either(stopped)} can be started")] if stopped else []
    is_new = "this is a new cluster, and no other server has its data"
    if len(expected) != 1:
        count = max(len(known), 3)
        text = f"Set `bootstrap_expect = {count}` on all {count} servers, and restart them."
        repairs.append(Repair(is_new, NOTHING_LOST, tuple(manual(v.name, text) for v in servers)))
    elif (missing := max(expected) - len(known)) > 0:
        text = f"Start {plural(missing, 'more server')} with `bootstrap_expect = {max(expected)}`,"
        text += f" joined to {servers[0].host}."
        repairs.append(Repair(is_new, NOTHING_LOST, (manual(servers[0].name, text),)))
    evidence = [
        (
            view.name,
            f"bootstrap_expect {view.bootstrap_expect or 'not set'}; sees"
            f" {plural(sum(bool(member.raft_address) for member in view.alive), 'live server')}",
        )
        for view in servers
    ]
    advice = [
        "If these servers should join an existing cluster, pass one of its addresses too.",
        "Do not set `bootstrap_expect = 1` on several servers: each starts a cluster of its own.",
    ]
    return finding(
        "not-bootstrapped", names_of(servers), summary, evidence, repairs=repairs, advice=advice
    )

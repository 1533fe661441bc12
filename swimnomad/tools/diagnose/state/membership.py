"""Rules for the gossip pool of a Raft cluster, and for Nomad's clients."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import PurePosixPath

from swimnomad.base.prose import abbreviated, listed, natural_order, plural
from swimnomad.products.logs.messages import host_of
from swimnomad.products.state.views import NodeView
from swimnomad.tools.diagnose.findings import Finding, Repair
from swimnomad.tools.diagnose.state.raft_cluster import RaftCluster, misses, names_of
from swimnomad.tools.diagnose.state.repairs import (
    NOTHING_LOST,
    RaftSteps,
    by_number,
    finding,
    manual,
    start_again,
)


def _hub(cluster: RaftCluster) -> NodeView | None:
    """Return the node that lists the most live servers, if any member list could be read."""

    def rank(view: NodeView) -> tuple[int, bool]:
        return sum(bool(member.raft_address) for member in view.alive), view is cluster.reference

    return max((view for view in cluster.answered if view.members), key=rank, default=None)


def find_outsiders(cluster: RaftCluster) -> Iterator[Finding]:
    """Yield each running node that does not gossip with the others."""
    hub = _hub(cluster)
    if hub is None or not hub.gossip_port:
        return
    if not any(member.raft_address for member in hub.alive):
        yield _without_servers(cluster, hub)
        return
    for view in cluster.without_clones(cluster.answered):
        if view.gossip_port and view is not hub and (misses(hub, view) or misses(view, hub)):
            yield _outsider(cluster, view, hub)


def _without_servers(cluster: RaftCluster, view: NodeView) -> Finding:
    hints, stopped = cluster.product.hints, sorted(set(names_of(cluster.server_members)))
    text = (
        f"Put their addresses into {hints.join}, allow {hints.port} for TCP and UDP, and restart."
    )
    repairs = [Repair("the servers are running", NOTHING_LOST, (manual(view.name, text),))]
    if stopped:
        repairs.insert(0, start_again(stopped, "the servers are stopped"))
    return finding(
        "isolated",
        [view.name],
        f"{view.name} knows no live server.",
        [(view.name, f"lists {plural(len(view.alive), 'live member')}")],
        repairs=repairs,
        advice=["Pass the address of a server too, to compare the two views."],
    )


def _outsider(cluster: RaftCluster, view: NodeView, hub: NodeView) -> Finding:
    hints, name = cluster.product.hints, view.name
    evidence = [(hub.name, _listing(hub, view)), (name, _listing(view, hub))]
    summary = f"{name} is running, but does not gossip with {hub.name} and its peers"
    if obstacle := _obstacle(cluster, view, hub):
        reason, instruction = obstacle
        repair = Repair(
            f"{name} belongs to this cluster", NOTHING_LOST, (manual(name, instruction),)
        )
        return finding("isolated", [name], f"{summary}: {reason}.", evidence, repairs=[repair])
    steps = RaftSteps(cluster)
    if _has_foreign_data(cluster, view):
        risk = f"The writes that only {name} has remain only in the backup."
        emptying = tuple(steps.empty_and_join([(name, view)], hub))
        return finding(
            "split-cluster",
            [name],
            f"{summary}, and has Raft data that this cluster does not have.",
            evidence,
            repairs=[Repair(f"the cluster of {hub.name} has the data to keep", risk, emptying)],
            advice=["Do not simply join it: one of the two logs would silently be discarded."],
        )
    repairs = _rejoin(cluster, view, hub)
    advice = []
    if not view.join:
        summary += ", and has no address to join"
        advice.append(f"Set {hints.join} on {name}, so that it joins after every restart.")
    elif {member.host for member in hub.alive} & {*map(host_of, view.join)} - {view.host}:
        advice.append(f"{name} has live members in {hints.join}, so its log may say why it fails.")
    else:
        advice.append(f"Check {hints.join} on {name}, which has {abbreviated(view.join)}.")
    return finding("isolated", [name], f"{summary}.", evidence, repairs=repairs, advice=advice)


def _rejoin(cluster: RaftCluster, view: NodeView, hub: NodeView) -> list[Repair]:
    """Return the repairs for a node whose data, if it has any, is from this cluster."""
    steps, name, product = RaftSteps(cluster), view.name, cluster.product
    join = Repair(f"{name} belongs to this cluster", NOTHING_LOST, (steps.join(view, hub),))
    port = f"Allow TCP and UDP port {view.gossip_port} between {view.host} and the other members."
    ports = [manual(name, port)]
    is_following = cluster.leader is not None and view.leader == cluster.leader.peer.address
    if view.raft and not is_following:
        ports.append(steps.open_raft_port(name, view.raft_address))
    repairs = [join, Repair("the two cannot connect to each other", NOTHING_LOST, tuple(ports))]
    # Serf tries to reconnect to failed members by itself, so something must be in its way.
    if any(member.name == hub.name and member.status == "failed" for member in view.members or ()):
        repairs.reverse()
    if view.is_encrypted is not False:
        keyrings = PurePosixPath(product.joining.keyring_file).with_name("*.keyring")
        text = (
            f"Set `encrypt` to the current key of {hub.name}. Stop the process, move `{keyrings}`"
            " out of `data_dir`, since these files override the setting, and start it."
        )
        if is_following:
            text += " It still votes, so check `cluster status --safe-to-stop` first."
        condition = "the join fails because no key can decrypt the message"
        repairs.append(Repair(condition, NOTHING_LOST, (manual(name, text),)))
    return repairs


def _listing(observer: NodeView, node: NodeView) -> str:
    if observer.members is None:
        return "its member list could not be read"
    entries = [member for member in observer.members if member.name == node.name]
    entry = f"lists {node.name} as {entries[0].status} at {entries[0].host}" if entries else ""
    count = plural(len(observer.alive), "live member")
    return f"{entry or f'does not list {node.name}'}; has {count}"


def _obstacle(cluster: RaftCluster, view: NodeView, hub: NodeView) -> tuple[str, str] | None:
    """Return a reason why no join can succeed, and what to change."""
    hints = cluster.product.hints
    if view.pool != hub.pool and hub.pool and not _has_foreign_data(cluster, view):
        setting = "datacenter" if cluster.product.joining.datacenter_at else "region"
        change = f"Set `{setting}` to {hub.pool}, and restart it."
        return f"its {setting} is {view.pool}, but its data is from {hub.pool}", change
    if {view.is_encrypted, hub.is_encrypted} == {True, False}:
        change = (
            f"Give it the gossip encryption of {hub.name}, and restart it. Compare {hints.keys}."
        )
        return "only one of the two encrypts its gossip", change
    for member in hub.alive:
        if member.host != view.host and member.name == view.name:
            change = f"On {view.host}, set a {hints.name} that no other node has, and restart it."
            return f"{member.host} has the same name", change
        if member.name != view.name and member.id == view.id and hints.new_id:
            return f"{member.name} has the same node ID", f"{hints.new_id}. Then restart it."
    return None


def _has_foreign_data(cluster: RaftCluster, view: NodeView) -> bool:
    """Return whether a server's log may not be an earlier part of the leader's."""
    leader = cluster.leader_view
    if not (view.raft and view.peers and leader and leader.raft) or view is leader:
        return False
    if view.leader == leader.raft_address:
        return False
    own_ids, ids = ({peer.id for peer in node.peers or ()} for node in (view, leader))
    return not own_ids & ids or view.raft.last_log > leader.raft.last_log


def find_failed_members(cluster: RaftCluster) -> Iterator[Finding]:
    """Yield the members, other than voters, that have failed and do not respond."""
    hub = _hub(cluster)
    if hub is None or cluster.leader is None:
        return
    known = {*names_of(cluster.voters), *names_of(cluster.answered)}
    failed = [
        member
        for member in hub.members or ()
        if member.status == "failed" and member.pool == cluster.pool and member.name not in known
    ]
    if not failed:
        return
    failed.sort(key=lambda member: natural_order(member.name))
    names, steps = names_of(failed), RaftSteps(cluster)
    template = steps.tools.prune or steps.tools.force_leave
    removals = tuple(steps.run(template, hub, member.full_name or member.name) for member in failed)
    they = by_number(names, "it", "they")
    are = by_number(names, "is", "are")
    risk = f"{by_number(names, 'Its', 'Their')} services and checks are deregistered."
    yield finding(
        "failed-members",
        names,
        f"{abbreviated(names)} {by_number(names, 'has', 'have')} failed, and {are} still listed.",
        [(hub.name, f"lists {member.name} as failed at {member.host}") for member in failed],
        repairs=[
            start_again(names, f"{they} {are} still needed"),
            Repair(
                f"{they} {are} gone for good", risk if steps.tools.prune else NOTHING_LOST, removals
            ),
        ],
        advice=["The API cannot tell a stopped member from one that is cut off by the network."],
    )


def find_lost_clients(cluster: RaftCluster) -> Iterator[Finding]:
    """Yield the Nomad clients whose heartbeats do not reach the servers."""
    servers = sorted({m.raft_address for m in cluster.server_members if m.status == "alive"})
    clients = [client for view in cluster.answered for client in view.clients or ()]
    down = {client.name: client for client in clients if client.is_down}
    ready = {client.name for client in clients if not client.is_down}
    for view in cluster.answered:
        if view.known_servers is None or view.name in ready:
            continue
        if not servers:
            if not cluster.voters:
                yield _stale_servers(cluster, view, [])
        elif not set(view.known_servers) & set(servers):
            yield _stale_servers(cluster, view, servers)
        elif view.name in down:
            yield _blocked_client(cluster, view, servers)
        down.pop(view.name, None)
    if names := sorted(down, key=natural_order):
        are = by_number(names, "is", "are")
        yield finding(
            "failed-members",
            names,
            f"The {by_number(names, 'client', 'clients')} {abbreviated(names)} {are} down.",
            [(name, f"listed as down at {down[name].host}") for name in names],
            repairs=[start_again(names, f"{by_number(names, 'it', 'they')} {are} stopped")],
            advice=[
                "The API cannot tell a stopped client from one that is cut off by the network.",
                "A client that is gone for good needs nothing: garbage collection removes it.",
            ],
        )


def _stale_servers(cluster: RaftCluster, view: NodeView, servers: list[str]) -> Finding:
    steps, known = RaftSteps(cluster), view.known_servers or ()
    if servers:
        step = steps.run(steps.tools.set_servers, view, *servers)
        summary = f"The client {view.name} knows none of the running servers."
    else:
        command = steps.command(steps.tools.set_servers, view, "SERVER:4647")
        step = manual(view.name, f"Run `{command}` with the address of a running server.")
        summary = f"No server of the client {view.name} could be read."
    return finding(
        "stale-server-list",
        [view.name],
        summary,
        [(view.name, f"knows {listed(known) if known else 'no server'}")],
        repairs=[Repair(f"{view.name} belongs to this cluster", NOTHING_LOST, (step,))],
        advice=[f"Correct `client.servers` on {view.name} too, or a restart undoes this."],
        confidence="high" if servers else "medium",
    )


def _blocked_client(cluster: RaftCluster, view: NodeView, servers: list[str]) -> Finding:
    step = manual(view.name, f"Allow TCP connections from {view.host} to {listed(servers)}.")
    return finding(
        "rpc-failure",
        [view.name],
        f"The client {view.name} is running, but its heartbeats do not reach the servers.",
        [(view.name, f"knows {listed(view.known_servers or ['no server'])}; listed as down")],
        repairs=[Repair(f"{view.name} cannot connect to the servers", NOTHING_LOST, (step,))],
        advice=[f"If the port is open, compare {cluster.product.hints.tls}, and read its log."],
    )

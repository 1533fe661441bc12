"""Consul and Nomad clusters in which a firewall blocks one port."""

from functools import partial

from reproduce.repairs.cluster import Cluster
from reproduce.repairs.states import by_hand, leader_and_followers, state

_WAN_PORT = 8302


@state("consul nomad", "degraded", "isolated", "gossip-port")
def gossip_port_closed(cluster: Cluster) -> None:
    """A follower can send gossip, but not receive it. Autopilot removes it.

    It flaps: after 40 s or more it is listed as alive again, and may even vote for a while.
    """
    cluster.form_three()
    leader, _, follower = leader_and_followers(cluster)
    address = cluster.ip(follower)
    cluster.drop(*(f"ip daddr {address} {kind} dport {cluster.port}" for kind in ("tcp", "udp")))
    cluster.wait_listed(leader, "left", follower)
    cluster.until(lambda: len(cluster.voters(leader)) == 2)
    cluster.asked = [leader]
    by_hand(cluster, follower, f"port {cluster.port}", cluster.drop)


@state("consul nomad", "degraded", "rpc-failure", "raft-port")
def leader_raft_port_blocked(cluster: Cluster) -> None:
    """The leader still replicates, but its followers cannot forward requests to it."""
    cluster.form_three()
    leader, follower, other = leader_and_followers(cluster)
    cluster.drop(f"ip daddr {cluster.ip(leader)} tcp dport {cluster.raft_port}")
    cluster.write(leader, "while-blocked")
    cluster.until(lambda: not cluster.accepts_write(follower, "forwarded"))
    # Consul's followers stall other requests too, until their connections to the leader time out.
    for name in (follower, other):
        cluster.until(partial(_still_answers, cluster, name))
    by_hand(cluster, leader, f"port {cluster.raft_port}", cluster.drop)


def _still_answers(cluster: Cluster, name: str) -> bool:
    """Return whether a follower shows its state although it has just failed to forward a write."""
    return not cluster.accepts_write(name, "forwarded") and bool(cluster.raft(name))


@state("consul nomad", "healthy")
def followers_apart(cluster: Cluster) -> None:
    """The followers cannot reach each other's Raft port, and so could not elect a new leader.

    The readings of `diagnose` do not show that.
    """
    cluster.form_three()
    _, first, second = map(cluster.ip, leader_and_followers(cluster))
    cluster.drop(
        f"ip saddr {first} ip daddr {second} tcp dport {cluster.raft_port}",
        f"ip saddr {second} ip daddr {first} tcp dport {cluster.raft_port}",
    )
    cluster.write("n1", "while-apart")
    cluster.until(cluster.is_healthy)


@state("consul", "degraded", "wan-not-joined", "wan-port")
def wan_not_joined(cluster: Cluster) -> None:
    """The server of dc2 has n1 in `retry_join_wan`, but dc1 blocks the WAN gossip port."""
    cluster.form_three()
    cluster.drop(*(f"ip daddr {{0}}-{{2}} {kind} dport {_WAN_PORT}" for kind in ("tcp", "udp")))
    cluster.foreign = {"n4"}
    joining = {"retry_join_wan": [cluster.ip("n1")], "retry_interval_wan": "1s"}
    cluster.launch("n4", join=[], datacenter="dc2", bootstrap_expect=1, **joining)
    cluster.until(lambda: cluster.call("n4", "/v1/operator/autopilot/health"))
    cluster.asked = ["n4", "n1"]

    def open_port() -> None:
        cluster.drop()
        cluster.until(lambda: len(cluster.call("n4", "/v1/catalog/datacenters")) == 2)

    by_hand(cluster, "n4", f"port {_WAN_PORT}", open_port)

"""Broken dskit rings and gossip pools."""

from reproduce.repairs.cluster import THREE, Cluster
from reproduce.repairs.states import (
    by_hand,
    state,
)


def wait_unhealthy(cluster: Cluster, observer: str, count: int) -> None:
    cluster.until(
        lambda: [entry["state"] for entry in cluster.ring(observer)].count("UNHEALTHY") == count
    )


@state("dskit", "down", "stale-ring-entry", "gone:n2,n3")
def killed_instances(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.kill("n2", "n3")
    cluster.launch("n4", "n5", join=["n1"])
    for name in cluster.servers:
        cluster.wait_listed(name, "none", "n2", "n3")
    wait_unhealthy(cluster, "n1", 2)


@state("dskit", "degraded", "stale-ring-entry", "heartbeat:n3")
def slow_heartbeat(cluster: Cluster) -> None:
    """The heartbeat period of n3 is longer than the heartbeat timeout of the ring."""
    cluster.form_three()
    cluster.restart("n3", flags=["-ingester.heartbeat-period=1h"])
    for name in THREE:
        wait_unhealthy(cluster, name, 1)
    by_hand(cluster, "n3", "`heartbeat_period`", lambda: cluster.restart("n3", flags=[]))


@state("dskit", "degraded", "isolated", "not-joined")
def isolated(cluster: Cluster) -> None:
    """A partition outlasts the time for which memberlist gossips to dead members."""
    cluster.form_three(flags=["-memberlist.gossip-to-dead-nodes-time=1s"])
    cluster.drop("ip daddr {2} tcp dport 7946", "ip saddr {2} tcp dport 7946")
    cluster.until(lambda: [len(cluster.members(name)) for name in THREE] == [2, 2, 1])
    wait_unhealthy(cluster, "n1", 1)
    cluster.drop()


@state("dskit", "degraded", "isolated", "label:n3")
def cluster_label(cluster: Cluster) -> None:
    """The rollout of a cluster label stops after one instance, with verification still enabled."""
    cluster.form_three()
    cluster.restart("n3", flags=["-memberlist.cluster-label=prod"])
    cluster.wait_listed("n1", "none", "n3")
    cluster.until(lambda: [entry["state"] for entry in cluster.ring("n3")] == ["ACTIVE"])
    cluster.asked = ["n1", "n3"]
    by_hand(cluster, "n3", "`cluster_label`", lambda: cluster.restart("n3", flags=[]))


@state("dskit", "degraded", "shared-ring-id", "ring-id")
def shared_id(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.launch("n4", flags=["-ingester.lifecycler.ID=n3"])
    cluster.wait_listed("n1", "alive", "n4")
    by_hand(cluster, "n4", "-ingester.lifecycler.ID", lambda: cluster.restart("n4", flags=[]))


@state("dskit", "degraded", "split-ring", "ring-prefix:n3")
def other_ring_prefix(cluster: Cluster) -> None:
    """n3 restarts with another key prefix, so one gossip pool has two rings."""
    cluster.form_three()
    cluster.restart("n3", flags=["-ring.prefix=ingesters/"])
    wanted = [["ACTIVE"] * count for count in (2, 2, 1)]
    cluster.until(lambda: [[entry["state"] for entry in cluster.ring(n)] for n in THREE] == wanted)
    cluster.until(lambda: all(len(cluster.members(name)) == 3 for name in THREE))
    cluster.asked = ["n1", "n3"]
    by_hand(cluster, "n3", "`prefix`", lambda: cluster.restart("n3", flags=[]))


@state("dskit", "healthy")
def merged_rings(cluster: Cluster) -> None:
    """One instance of another installation has an address of this one. No API shows that."""
    cluster.form_three()
    cluster.launch("n4", "n5", join=["n4", "n5"])
    cluster.launch("n6", join=["n4", "n1"])
    cluster.until(cluster.is_healthy)


@state("dskit", "degraded", "stale-ring-entry", "gone:n4,n5")
def leaving(cluster: Cluster) -> None:
    """Two instances are scaled in, and keep their ring entries in the state LEAVING."""
    cluster.form_three()
    cluster.launch("n4", "n5", flags=["-ingester.unregister-on-shutdown=false"])
    cluster.until(cluster.is_healthy)
    cluster.stop("n4", "n5")
    for name in THREE:
        wait_unhealthy(cluster, name, 2)


@state("dskit", "down", "too-few-replicas", "replication-factor")
def too_few_replicas(cluster: Cluster) -> None:
    """One instance has the default replication factor of 3, so every write fails."""
    cluster.launch("n1", join=["n1"])
    cluster.until(cluster.is_healthy)
    flags = ["-distributor.replication-factor=1"]
    by_hand(cluster, "n1", "replication_factor", lambda: cluster.restart("n1", flags=flags))


@state("dskit", "down", "isolated", has_repair=False)
def dead_join_address(cluster: Cluster) -> None:
    """No instance runs at the join address, so each has a ring of its own. Only n1 is asked."""
    cluster.launch(*THREE, join=["n6"])
    wanted = [["ACTIVE"]] * 3
    cluster.until(lambda: [[entry["state"] for entry in cluster.ring(n)] for n in THREE] == wanted)


def zone_flags(zone: str) -> list[str]:
    return ["-distributor.zone-awareness-enabled", f"-ingester.availability-zone={zone}"]


@state("dskit", "down", "too-few-replicas", has_repair=False)
def one_zone(cluster: Cluster) -> None:
    """A write needs two zones, but all instances are in one."""
    cluster.form_three(flags=zone_flags("a"))


@state("dskit", "healthy")
def three_zones(cluster: Cluster) -> None:
    for number in range(6):
        cluster.launch(f"n{number + 1}", flags=zone_flags("abc"[number % 3]))
    cluster.until(cluster.is_healthy)

"""Alertmanager replicas that do not gossip with their peers."""

from functools import partial

from reproduce.repairs.cluster import THREE, Cluster
from reproduce.repairs.states import (
    by_hand,
    state,
)


@state("alertmanager", "degraded", "isolated", "join-address")
def web_port_as_peer(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.stop("n3")
    cluster.moved["n3"] = 3
    cluster.launch("n3", join=["n1", "n2"], join_port=9093)
    cluster.write("n1", "on-n1")
    cluster.write("n3", "on-n3")
    cluster.asked = ["n1", "n3"]
    by_hand(
        cluster, "n3", f"{cluster.ip('n1')}:9094", lambda: cluster.restart("n3", join_port=9094)
    )


@state("alertmanager", "degraded", "isolated", "advertise")
def stale_advertise_address(cluster: Cluster) -> None:
    """n3 moves to another host, and still advertises the address of the old one.

    Its peers mark it failed, and list it again for a few seconds after each state exchange.
    """
    cluster.form_three()
    old = f"{cluster.ip('n3')}:{cluster.port}"
    cluster.stop("n3")
    cluster.wait_listed("n1", "none", "n3")
    cluster.moved["n3"] = 3
    cluster.launch("n3", flags=[f"--cluster.advertise-address={old}"])
    cluster.wait_listed("n3", "alive", "n1", "n2")
    for name in ("n1", "n2"):
        cluster.until(partial(_lists_peers, cluster, name, 3))
    for name in ("n1", "n2"):
        cluster.until(partial(_lists_peers, cluster, name, 2))
    cluster.write("n1", "on-n1")
    cluster.write("n3", "on-n3")
    cluster.asked = ["n1", "n3"]
    cluster.aliases[old] = "n3"
    by_hand(cluster, "n3", "--cluster.advertise-address", lambda: cluster.restart("n3", flags=[]))


def _lists_peers(cluster: Cluster, name: str, count: int) -> bool:
    return len(cluster.call(name, "/api/v2/status")["cluster"]["peers"]) == count


@state("alertmanager", "degraded", "isolated", "clustering")
def clustering_disabled(cluster: Cluster) -> None:
    """n3 restarts with an empty `--cluster.listen-address`, which disables gossip."""
    cluster.form_three()
    cluster.restart("n3", flags=["--cluster.listen-address="])
    cluster.wait_listed("n1", "none", "n3")
    cluster.write("n1", "on-n1")
    cluster.write("n3", "on-n3")
    cluster.asked = ["n1", "n3"]
    by_hand(cluster, "n3", "--cluster.listen-address", lambda: cluster.restart("n3", flags=[]))


@state("alertmanager", "unknown", has_repair=False)
def islands(cluster: Cluster) -> None:
    """All replicas restart at new addresses, with the old ones as peers. Only n1 is asked."""
    cluster.form_three()
    old_peers = [f"--cluster.peer={cluster.ip(name)}:{cluster.port}" for name in THREE]
    cluster.stop(*THREE)
    cluster.moved = {"n1": 3, "n2": 4, "n3": 5}
    cluster.launch(*THREE, join=[], flags=old_peers)
    for name in THREE:
        cluster.until(partial(_has_settled, cluster, name))


def _has_settled(cluster: Cluster, name: str) -> bool:
    return bool(cluster.call(name, "/api/v2/status")["cluster"]["status"] == "ready")

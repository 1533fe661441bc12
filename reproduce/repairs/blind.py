"""A third set of states, chosen without knowledge of the rules that `diagnose` had then."""

from __future__ import annotations

import json

from reproduce.repairs.cluster import THREE, Cluster
from reproduce.repairs.states import state, wait_leaderless


@state("consul", "no-quorum", "still has its data")
def last_to_leave_stays_down(cluster: Cluster) -> None:
    """All servers leave in turn for maintenance. n3 was the last voter, and is not started."""
    cluster.form_three(leave_on_terminate=True)
    cluster.stop("n1")
    cluster.until(lambda: len(cluster.voters("n3")) == 2)
    cluster.write("n3", "after-n1-left")
    cluster.stop("n2")
    cluster.until(lambda: len(cluster.voters("n3")) == 1)
    cluster.write("n3", "after-n2-left")
    cluster.stop("n3")
    cluster.launch("n1", "n2")
    cluster.wait_listed("n1", "alive", "n2")
    wait_leaderless(cluster, "n1", "n2")


@state("nomad", "address-change")
def gossip_port_in_peers_json(cluster: Cluster) -> None:
    """A recovery copies the addresses from `nomad server members`, which have the gossip port."""
    cluster.form_three()
    servers = cluster.call("n1", "/v1/operator/raft/configuration")["Servers"]
    peers = [{"id": s["ID"], "address": s["Address"].replace(":4647", ":4648")} for s in servers]
    cluster.stop(*THREE)
    for name in THREE:
        (cluster.data(name) / "server/raft/peers.json").write_text(json.dumps(peers))
    cluster.launch(*THREE)
    for name in THREE:
        cluster.wait_listed(name, "alive", *THREE)
    wait_leaderless(cluster, *THREE)

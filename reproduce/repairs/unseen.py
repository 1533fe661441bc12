"""A second set of states, chosen without knowledge of the rules that `diagnose` had then."""

from __future__ import annotations

import json
from functools import partial

from reproduce.repairs.cluster import THREE, Cluster, Step
from reproduce.repairs.further import last_index
from reproduce.repairs.states import by_hand, lose_two, state, wait_leaderless

_KEEP_DEAD_SERVERS = {"cleanup_dead_servers": False}


@state("nomad", "no-quorum", "gone for good")
def non_voter_ahead(cluster: Cluster) -> None:
    """Two voters are lost. The third was down for a write, which only a non-voter still has."""
    autopilot = {**_KEEP_DEAD_SERVERS, "server_stabilization_time": "1h"}
    cluster.form_three(autopilot=autopilot)
    cluster.launch("n4", autopilot=autopilot)
    cluster.until(lambda: all("Nonvoter" in _configuration(cluster, n) for n in cluster.servers))
    cluster.kill("n1")
    cluster.write("n2", "while-n1-was-down")
    cluster.until(lambda: last_index(cluster, "n4") == last_index(cluster, cluster.leader()))
    cluster.kill("n2", "n3")
    cluster.launch("n1")
    cluster.wait_listed("n4", "failed", "n2", "n3")
    cluster.wait_listed("n1", "alive", "n4")
    cluster.until(lambda: "alive" not in map(cluster.members("n1").get, ("n2", "n3")))
    wait_leaderless(cluster, "n1", "n4")


def _configuration(cluster: Cluster, name: str) -> str:
    return cluster.raft(name)["latest_configuration"]


@state("consul", "no-quorum")
def servers_restarted_as_clients(cluster: Cluster) -> None:
    """n2 and n3 get the configuration of a client. Only their disks have the last write."""
    cluster.form_three(autopilot=_KEEP_DEAD_SERVERS)
    cluster.kill("n1")
    cluster.write("n2", "while-n1-was-down")
    cluster.kill("n2", "n3")
    cluster.launch("n2", "n3", server=False, bootstrap_expect=0)
    cluster.launch("n1")
    for name in THREE:
        cluster.wait_listed(name, "alive", *THREE)
    wait_leaderless(cluster, "n1")

    def promote(step: Step) -> None:
        if "Restore its server configuration" in step["content"]:
            cluster.restart(step["node"], server=True, bootstrap_expect=3)

    cluster.by_hand = promote


@state("nomad", "wrong-raft-id")
def wrong_id_in_peers_json(cluster: Cluster) -> None:
    """A recovery keeps the example's ID, so the only server is not in its own configuration."""
    cluster.form_three()
    lose_two(cluster)
    cluster.stop("n1")
    peer = {"id": "adf4238a-882b-9ddc-4a9d-5b6758e4159e", "address": f"{cluster.ip('n1')}:4647"}
    (cluster.data("n1") / "server/raft/peers.json").write_text(json.dumps([peer]))
    cluster.launch("n1")
    cluster.until(lambda: "aborting election" in cluster.log(cluster.host("n1")).read_text())


@state("consul", "isolated")
def wrong_datacenter(cluster: Cluster) -> None:
    """n3 returns with its old data and the name of another datacenter."""
    cluster.form_three()
    cluster.kill("n3")
    cluster.until(lambda: len(cluster.voters("n1")) == 2)
    cluster.write("n1", "while-n3-was-out")
    cluster.launch("n3", datacenter="dc2")
    cluster.until(lambda: int(cluster.raft("n3")["term"]) > int(cluster.raft("n1")["term"]) + 1)
    wait_leaderless(cluster, "n3")
    cluster.asked = ["n3", "n1"]
    by_hand(cluster, "n3", "`datacenter` to dc1", lambda: cluster.restart("n3", datacenter="dc1"))


@state("dskit", "split-ring")
def other_ring_prefix(cluster: Cluster) -> None:
    """n3 restarts with another key prefix, so one gossip pool has two rings."""
    cluster.form_three()
    cluster.restart("n3", flags=["-ring.prefix=ingesters/"])
    wanted = [["ACTIVE"] * count for count in (2, 2, 1)]
    cluster.until(lambda: [[entry["state"] for entry in cluster.ring(n)] for n in THREE] == wanted)
    cluster.until(lambda: all(len(cluster.members(name)) == 3 for name in THREE))
    cluster.asked = ["n1", "n3"]
    by_hand(cluster, "n3", "`prefix`", lambda: cluster.restart("n3", flags=[]))


@state("alertmanager", "isolated")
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

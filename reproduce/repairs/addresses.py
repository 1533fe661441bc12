"""Consul and Nomad clusters in which a running node has the address of a stopped server."""

from __future__ import annotations

from reproduce.repairs.cluster import Cluster, Step
from reproduce.repairs.states import KEEP_DEAD_SERVERS, lose_two, state

SPARE_HOST = 5
"""The host for the server that a repair moves to a new address."""


def _return_at_address_of_n2(cluster: Cluster) -> None:
    """Kill all servers, start n1 at the address of n2, and wait until it has elected itself."""
    term = int(cluster.raft("n2")["term"])
    cluster.kill(*cluster.servers)
    cluster.moved = {"n1": cluster.host("n2")}
    cluster.launch("n1")
    cluster.until(lambda: int(cluster.raft("n1")["last_log_term"]) > term)


@state("consul nomad", "down", "no-quorum", "stopped")
def address_taken_by_voter(cluster: Cluster) -> None:
    """n1 misses a write, returns alone at the address of n2, and elects itself with both votes."""
    cluster.form_three(autopilot=KEEP_DEAD_SERVERS)
    cluster.kill("n1")
    cluster.write("n2", "while-n1-was-down")
    _return_at_address_of_n2(cluster)
    cluster.aliases = {f"former-{cluster.ip('n2')}": "n2"}

    def start(step: Step) -> None:
        name, text = step["node"], step["content"]
        if text.startswith("Once there is a leader"):
            cluster.until(cluster.leader)
            cluster.moved[name] = SPARE_HOST
        elif f"old address, {cluster.ip(name)}" not in text:
            raise RuntimeError(f"cannot do {step}")
        cluster.launch(name)

    cluster.by_hand = start


@state("consul nomad", "degraded", "failed-members", "stopped")
def address_taken_by_new_server(cluster: Cluster) -> None:
    """n2 goes down, and a new server gets its address."""
    cluster.form_three(autopilot=KEEP_DEAD_SERVERS)
    cluster.kill("n2")
    for name in ("n1", "n3"):
        cluster.wait_listed(name, "failed", "n2")
    cluster.moved = {"n4": cluster.host("n2")}
    cluster.launch("n4", autopilot=KEEP_DEAD_SERVERS)
    cluster.until(lambda: len(cluster.voters("n4")) == 3)
    cluster.moved["n2"] = SPARE_HOST


@state("consul", "down", "no-quorum", "stopped")
def address_taken_by_client(cluster: Cluster) -> None:
    """n2 and n3 go down, and a client gets the address of n2."""
    cluster.form_three()
    lose_two(cluster)
    cluster.moved = {"c7": cluster.host("n2")}
    cluster.launch("c7")
    cluster.wait_listed("n1", "alive", "c7")
    cluster.asked = ["n1"]
    cluster.moved["n2"] = SPARE_HOST

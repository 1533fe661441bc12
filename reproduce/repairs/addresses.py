"""Consul and Nomad clusters in which a running node has the address of a stopped server."""

from itertools import count

from reproduce.repairs.cluster import Cluster, Step
from reproduce.repairs.states import KEEP_DEAD_SERVERS, lose_two, state

SPARE_HOST = 5
"""The first host for the servers that a repair moves to new addresses."""


def _return_at_other_addresses(cluster: Cluster, **owners: str) -> None:
    """Kill all servers, start some at their `owners`' addresses, and wait for an election."""
    term = int(cluster.raft(cluster.leader())["term"])
    cluster.kill(*cluster.servers)
    cluster.moved = {name: cluster.host(owner) for name, owner in owners.items()}
    cluster.launch(*owners)
    cluster.until(lambda: any(int(cluster.raft(name)["last_log_term"]) > term for name in owners))


def _follow_manual_starts(cluster: Cluster, displaced: list[str]) -> None:
    """Handle the repair steps that start a server at its old address, or at a new one."""
    cluster.aliases = {f"former-{cluster.ip(name)}": name for name in displaced}
    spare_hosts = count(SPARE_HOST)

    def start(step: Step) -> None:
        name, text = step["node"], step["content"]
        if text.startswith("Once there is a leader"):
            cluster.until(cluster.leader)
            cluster.moved[name] = next(spare_hosts)
        elif f"old address, {cluster.ip(name)}" not in text:
            raise RuntimeError(f"cannot do {step}")
        cluster.launch(name)

    cluster.by_hand = start


@state("consul nomad", "down", "no-quorum", "stopped")
def address_taken_by_voter(cluster: Cluster) -> None:
    """n1 misses a write, returns alone at the address of n2, and elects itself with both votes."""
    cluster.form_three(autopilot=KEEP_DEAD_SERVERS)
    cluster.kill("n1")
    cluster.write("n2", "while-n1-was-down")
    _return_at_other_addresses(cluster, n1="n2")
    _follow_manual_starts(cluster, displaced=["n2"])


# In this state, Consul's API hangs at random, so its verdict and steps vary.
@state("nomad", "down", "no-quorum", "stopped")
def addresses_taken_by_two_of_five(cluster: Cluster) -> None:
    """n3 and n4 miss a write. Then all go down, and only n1 and n2 return, at their addresses."""
    cluster.form_three(autopilot=KEEP_DEAD_SERVERS)
    cluster.launch("n4", "n5", autopilot=KEEP_DEAD_SERVERS)
    cluster.until(cluster.is_healthy)
    cluster.kill("n3", "n4")
    cluster.write("n5", "while-n3-and-n4-were-down")
    _return_at_other_addresses(cluster, n1="n3", n2="n4")
    _follow_manual_starts(cluster, displaced=["n3", "n4"])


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

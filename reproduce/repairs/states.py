"""The registry of states, and the setup code that they share.

Each state is a function that breaks a new cluster, and returns once the damage has settled.
"""

import subprocess
from collections.abc import Callable
from typing import Literal, NamedTuple

from reproduce.repairs.cluster import THREE, Cluster, Step
from swimnomad.base.durations import parse_duration

Setup = Callable[[Cluster], None]
Verdict = Literal["down", "degraded", "unknown", "healthy"]
KEEP_DEAD_SERVERS = {"cleanup_dead_servers": False}
_ROOT_TOKEN = "00000000-0000-4000-8000-000000000001"


class State(NamedTuple):
    """A state of one product, and the repair to follow.

    Attributes:
        verdict: The verdict that `diagnose` should give.
        cause: The cause that it should name; empty if it should find nothing.
        premises: Those of the repair that applies, as in `stopped:n2 gone:n3,n4`. A kind without
            nodes matches any nodes. Empty for the first repair.
        then: The cause and premises to follow in a second diagnosis, if one is needed.
        has_repair: False if no printed step repairs the state.
    """

    product: str
    setup: Setup
    verdict: Verdict
    cause: str
    premises: str
    then: tuple[str, str] | None
    has_repair: bool


STATES: dict[str, State] = {}


def state(
    products: str,
    verdict: Verdict,
    cause: str = "",
    premises: str = "",
    *,
    then: tuple[str, str] | None = None,
    has_repair: bool = True,
) -> Callable[[Setup], Setup]:
    """Register a function as the state `PRODUCT-NAME` of each of these products."""

    def register(setup: Setup) -> Setup:
        for product in products.split():
            name = f"{product}-{setup.__name__.replace('_', '-')}"
            STATES[name] = State(product, setup, verdict, cause, premises, then, has_repair)
        return setup

    return register


def by_hand(cluster: Cluster, node: str, words: str, action: Callable[[], object]) -> None:
    """Accept a `manual` step only if it is for this node, and has these words."""

    def do(step: Step) -> None:
        if step["node"] != node or words not in step["content"]:
            raise RuntimeError(f"expected a step on {node} with {words!r}, got {step}")
        action()

    cluster.by_hand = do


def wait_leaderless(cluster: Cluster, *names: str) -> None:
    cluster.until(lambda: not any(cluster.call(name, "/v1/status/leader?stale") for name in names))


def wait_registered(cluster: Cluster) -> None:
    """Wait until each Consul agent has registered itself, which adds its tagged addresses."""

    def registered() -> set[str]:
        nodes = cluster.call(cluster.leader(), "/v1/catalog/nodes")
        return {node["Node"] for node in nodes if node["TaggedAddresses"]}

    cluster.until(lambda: registered() >= cluster.running)


def wait_out_of_contact(cluster: Cluster, name: str, seconds: float) -> None:
    cluster.until(lambda: parse_duration(cluster.raft(name)["last_contact"]) > seconds)


def last_index(cluster: Cluster, name: str) -> int:
    """Return the index of the last entry in a server's Raft log."""
    return int(cluster.raft(name)["last_log_index"])


def form_with_acls(cluster: Cluster, **settings: object) -> None:
    if cluster.product == "consul":
        cluster.environment["CONSUL_HTTP_TOKEN"] = _ROOT_TOKEN
        tokens = {"master": _ROOT_TOKEN, "agent": _ROOT_TOKEN}
        acl = {"enabled": True, "default_policy": "deny", "tokens": tokens}
        cluster.form_three(primary_datacenter="dc1", acl=acl, **settings)
        return
    cluster.launch(*THREE, acl={"enabled": True}, **settings)
    cluster.until(lambda: cluster.call("n1", "/v1/status/leader?stale"))
    cluster.call("n1", "/v1/acl/bootstrap", {"BootstrapSecret": _ROOT_TOKEN})
    cluster.environment["NOMAD_TOKEN"] = _ROOT_TOKEN
    cluster.write("n1", "before")
    cluster.until(cluster.is_healthy)


def lose_two(cluster: Cluster) -> None:
    cluster.kill("n2", "n3")
    cluster.wait_listed("n1", "failed", "n2", "n3")
    wait_leaderless(cluster, "n1")


def leader_and_followers(cluster: Cluster) -> tuple[str, str, str]:
    """Return the leader of three servers, and then its two followers."""
    leader = cluster.leader()
    first, second = (name for name in THREE if name != leader)
    return leader, first, second


def form_with_two_networks(cluster: Cluster) -> None:
    """Form a Nomad cluster whose servers advertise a second address for the RPCs of clients."""
    for name in THREE:
        first, second = cluster.ip(name), f"10.77.1.{cluster.host(name) + 1}"
        cluster.shell(name, f"ip address add {second}/32 dev eth0")
        subprocess.run(["ip", "route", "add", second, "via", first], check=True)
        advertise = {"http": first, "serf": first, "rpc": second}
        cluster.settings[name] = {"bind_addr": "0.0.0.0", "advertise": advertise}
    cluster.form_three()

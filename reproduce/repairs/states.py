"""The states: each function breaks a new cluster, and returns once the damage has settled."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from reproduce.repairs.cluster import THREE, Cluster, Step
from swimnomad.base.durations import parse_duration

Setup = Callable[[Cluster], None]
_ROOT_TOKEN = "00000000-0000-4000-8000-000000000001"


class State(NamedTuple):
    """A state of one product, and the repair to follow.

    Attributes:
        cause: The cause that `diagnose` should name; empty if it should find nothing.
        condition: A part of the condition of the repair that applies. Empty for the first.
        then: The cause and condition to follow in a second diagnosis, if one is needed.
        has_repair: False if no printed step repairs the state. It must still get no all-clear.
    """

    product: str
    setup: Setup
    cause: str
    condition: str
    then: tuple[str, str] | None
    has_repair: bool

    @property
    def is_broken(self) -> bool:
        """Whether an all-clear would be false."""
        return bool(self.cause) or not self.has_repair


STATES: dict[str, State] = {}


def state(
    products: str,
    cause: str = "",
    condition: str = "",
    then: tuple[str, str] | None = None,
    *,
    has_repair: bool = True,
) -> Callable[[Setup], Setup]:
    """Register a function as the state `PRODUCT-NAME` of each of these products."""

    def register(setup: Setup) -> Setup:
        for product in products.split():
            name = f"{product}-{setup.__name__.replace('_', '-')}"
            STATES[name] = State(product, setup, cause, condition, then, has_repair)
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


def wait_out_of_contact(cluster: Cluster, name: str, seconds: float) -> None:
    cluster.until(lambda: parse_duration(cluster.raft(name)["last_contact"]) > seconds)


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


def create_certificates(product: str) -> dict[str, str]:
    """Create a CA and a server certificate, and return the settings that name their files."""
    for words in (["ca", "create"], ["cert", "create", "-server"]):
        subprocess.run([product, "tls", *words], check=True, stdout=subprocess.DEVNULL)
    (ca,) = map(str, Path.cwd().glob("*-ca.pem"))
    key, certificate = map(str, sorted(Path.cwd().glob("*-server-*.pem")))
    return {"ca_file": ca, "cert_file": certificate, "key_file": key}


def lose_two(cluster: Cluster) -> None:
    cluster.kill("n2", "n3")
    cluster.wait_listed("n1", "failed", "n2", "n3")
    wait_leaderless(cluster, "n1")


@state("consul nomad", "no-quorum", "gone for good")
def quorum_lost(cluster: Cluster) -> None:
    cluster.form_three()
    lose_two(cluster)


@state("consul nomad", "no-quorum")
def two_stopped(cluster: Cluster) -> None:
    """The same, but they still have their data. Starting one is enough."""
    quorum_lost(cluster)
    cluster.stays_down = {"n3"}


@state("consul", "no-quorum", "gone for good")
def acl_quorum_lost(cluster: Cluster) -> None:
    form_with_acls(cluster)
    lose_two(cluster)


@state("consul nomad", "no-quorum", "gone for good")
def acl_restarted(cluster: Cluster) -> None:
    """The survivor restarts, and cannot apply the log that has the tokens."""
    form_with_acls(cluster)
    cluster.kill("n2", "n3")
    cluster.restart("n1")

    def follow(step: Step) -> None:
        data, quoted = cluster.data(step["node"]), re.findall("`([^`]+)`", step["content"])
        if step["content"].startswith("Copy"):
            cluster.shell("n1", f"cp -a {data / quoted[0]} {data}.backup")
            return
        path, _, content, id_file, _ = quoted
        (peer,) = json.loads(content)
        peer["id"] = (data / id_file).read_text().strip()
        (data / path).write_text(json.dumps([peer]))

    cluster.by_hand = follow


@state("consul", "no-quorum")
def autopilot_shrank(cluster: Cluster) -> None:
    """n3 dies and is removed, n2 goes down, and n3 returns with an old log."""
    cluster.form_three()
    cluster.kill("n3")
    cluster.until(lambda: len(cluster.voters("n1")) == 2)
    cluster.write("n1", "while-n3-was-out")
    cluster.kill("n2")
    cluster.launch("n3")
    cluster.wait_listed("n1", "failed", "n2")
    cluster.until(lambda: cluster.members("n3").get("n2") != "alive")
    wait_leaderless(cluster, "n1", "n3")
    cluster.asked = ["n3"]


@state("consul", "no-quorum", "gone for good")
def autopilot_shrank_for_good(cluster: Cluster) -> None:
    autopilot_shrank(cluster)
    cluster.stays_down = {"n2"}  # n3 still lists it as failed.


@state("nomad", "address-change")
def new_addresses(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.stop(*THREE)
    cluster.moved = {"n1": 3, "n2": 4, "n3": 5}
    cluster.launch(*THREE)
    cluster.until(lambda: all(len(cluster.members(name)) == 3 for name in THREE))


@state("consul nomad", "dead-voter", "gone for good")
def dead_voter(cluster: Cluster) -> None:
    autopilot = {"cleanup_dead_servers": False}
    cluster.form_three(autopilot=autopilot)
    cluster.kill("n3")
    cluster.launch("n4", autopilot=autopilot)
    cluster.until(lambda: len(cluster.voters("n1")) == 4)
    cluster.until(lambda: all(cluster.members(n).get("n3") != "alive" for n in cluster.servers))


@state("consul", "isolated")
def left_without_retry_join(cluster: Cluster) -> None:
    cluster.launch(*THREE, join=[], leave_on_terminate=True)
    for name in ("n2", "n3"):
        cluster.call(name, f"/v1/agent/join/{cluster.ip('n1')}", {})
    cluster.until(cluster.is_healthy)
    cluster.stop("n3")
    cluster.write("n1", "while-n3-was-out")
    cluster.launch("n3")


@state("consul nomad", "rpc-failure")
def no_replication(cluster: Cluster) -> None:
    cluster.form_three()
    follower = next(name for name in THREE if name != cluster.leader())
    port = 8300 if cluster.product == "consul" else 4647
    leader = cluster.leader()
    cluster.drop(f"ip daddr {cluster.ip(follower)} tcp dport {port}")
    cluster.write(leader, "while-blocked")
    wait_out_of_contact(cluster, follower, 16)
    by_hand(cluster, follower, f"port {port}", cluster.drop)


@state("consul", "split-cluster")
def two_clusters(cluster: Cluster) -> None:
    """Three replacements name only each other in `retry_join`, and bootstrap a second dc1."""
    second = ("n4", "n5", "n6")
    cluster.form_three()
    cluster.launch(*second, join=second)
    cluster.write("n4", "in-second")
    cluster.call("n4", "/v1/kv/before", {"Name": "a value that must not win"})
    cluster.asked = ["n1", "n4"]


@state("consul", "failed-members", "gone for good")
def failed_clients(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.launch("c7", "c8")
    cluster.until(cluster.is_healthy)
    cluster.kill("c7", "c8")
    for name in THREE:
        cluster.wait_listed(name, "failed", "c7", "c8")


@state("nomad", "stale-server-list")
def client_with_replaced_server(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.launch("c7", join=["n3"])
    cluster.until(lambda: cluster.call("n1", "/v1/nodes")[0]["Status"] == "ready")
    cluster.kill("c7", "n3")
    cluster.launch("n4", "c7")
    cluster.until(lambda: cluster.call("n1", "/v1/nodes")[0]["Status"] == "down")
    cluster.until(lambda: cluster.voters("n1") == sorted(map(cluster.ip, cluster.servers)))


def wait_unhealthy(cluster: Cluster, observer: str, count: int) -> None:
    cluster.until(
        lambda: [entry["state"] for entry in cluster.ring(observer)].count("UNHEALTHY") == count
    )


@state("dskit", "stale-ring-entry", "gone for good")
def killed_instances(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.kill("n2", "n3")
    cluster.launch("n4", "n5", join=["n1"])
    for name in cluster.servers:
        cluster.wait_listed(name, "none", "n2", "n3")
    wait_unhealthy(cluster, "n1", 2)


@state("dskit", "isolated")
def isolated(cluster: Cluster) -> None:
    """A partition outlasts the time for which memberlist gossips to dead members."""
    cluster.form_three(flags=["-memberlist.gossip-to-dead-nodes-time=1s"])
    cluster.drop("ip daddr {2} tcp dport 7946", "ip saddr {2} tcp dport 7946")
    cluster.until(lambda: [len(cluster.members(name)) for name in THREE] == [2, 2, 1])
    wait_unhealthy(cluster, "n1", 1)
    cluster.drop()


@state("dskit", "shared-ring-id")
def shared_id(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.launch("n4", flags=["-ingester.lifecycler.ID=n3"])
    cluster.wait_listed("n1", "alive", "n4")
    by_hand(cluster, "n4", "-ingester.lifecycler.ID", lambda: cluster.restart("n4", flags=[]))


@state("dskit")
def merged_rings(cluster: Cluster) -> None:
    """One instance of another installation has an address of this one. No API shows that."""
    cluster.form_three()
    cluster.launch("n4", "n5", join=["n4", "n5"])
    cluster.launch("n6", join=["n4", "n1"])
    cluster.until(cluster.is_healthy)


@state("alertmanager", "isolated")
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

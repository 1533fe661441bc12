"""Consul and Nomad nodes that have failed, or are outside their cluster."""

import base64

from reproduce.repairs.cluster import THREE, Cluster
from reproduce.repairs.states import (
    by_hand,
    leader_and_followers,
    state,
    wait_leaderless,
)

_OLD_KEY, _NEW_KEY = (base64.b64encode(byte * 32).decode() for byte in (b"o", b"n"))


@state("consul", "degraded", "isolated", "not-joined")
def left_without_retry_join(cluster: Cluster) -> None:
    cluster.launch(*THREE, join=[], leave_on_terminate=True)
    for name in ("n2", "n3"):
        cluster.call(name, f"/v1/agent/join/{cluster.ip('n1')}", {})
    cluster.until(cluster.is_healthy)
    cluster.stop("n3")
    cluster.write("n1", "while-n3-was-out")
    cluster.launch("n3")


@state("consul", "degraded", "isolated", "gossip-key:n3")
def missed_key_rotation(cluster: Cluster) -> None:
    """n3 is down during a key rotation. Its keyring files override the new `encrypt` setting."""
    cluster.form_three(encrypt=_OLD_KEY)
    cluster.kill("n3")
    cluster.until(lambda: len(cluster.voters("n1")) == 2)
    for method, key in (("POST", _NEW_KEY), ("PUT", _NEW_KEY), ("DELETE", _OLD_KEY)):
        _change_keyring(cluster, method, key)
    cluster.write("n1", "while-n3-was-out")
    cluster.launch("n3", encrypt=_NEW_KEY)
    cluster.until(lambda: "No installed keys" in cluster.log(cluster.host("n1")).read_text())
    wait_leaderless(cluster, "n3")
    cluster.asked = ["n1", "n3"]

    def remove_keyrings() -> None:
        cluster.stop("n3")
        for keyring in cluster.data("n3").glob("serf/*.keyring"):
            keyring.unlink()
        cluster.launch("n3")

    by_hand(cluster, "n3", "move `serf/*.keyring` out", remove_keyrings)


def _change_keyring(cluster: Cluster, method: str, key: str) -> None:
    """Retry a keyring operation, which fails while either pool lists a dead server as alive."""
    cluster.until(lambda: not cluster.call("n1", "/v1/operator/keyring", {"Key": key}, method))


@state("nomad", "degraded", "isolated", "name")
def duplicate_server_name(cluster: Cluster) -> None:
    """A fourth server has the `name` of n3, and a node ID of its own."""
    cluster.form_three()
    cluster.launch("n4", name="n3")
    cluster.until(lambda: "onflict" in cluster.log(cluster.host("n4")).read_text())
    cluster.asked = ["n1", "n4"]
    words = f"On {cluster.ip('n4')}, set a `name`"
    by_hand(cluster, "n3", words, lambda: cluster.restart("n4", name="n4"))


@state("consul", "degraded", "isolated", "pool:n3")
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


@state("nomad", "degraded", "not-in-raft", "pool:n3")
def wrong_region(cluster: Cluster) -> None:
    """n3 returns with its old data and the name of another region. Only n1 is asked."""
    cluster.form_three()
    cluster.kill("n3")
    cluster.until(lambda: len(cluster.voters("n1")) == 2)
    cluster.write("n1", "while-n3-was-out")
    cluster.launch("n3", region="west")
    cluster.until(lambda: "n3.west" in cluster.log(cluster.host("n1")).read_text())
    by_hand(cluster, "n3", "`region` to global", lambda: cluster.restart("n3", region="global"))


@state("nomad", "degraded", "no-leader", has_repair=False)
def wrong_region_asked_alone(cluster: Cluster) -> None:
    """The same, but only n3 is asked. Its other voters are in a region that is not examined."""
    wrong_region(cluster)
    cluster.wait_listed("n3", "alive", "n1", "n2")
    cluster.until(lambda: cluster.raft("n3")["state"] == "Candidate")
    cluster.asked = ["n3"]


@state("consul", "degraded", "failed-members", "gone:c7,c8")
def failed_clients(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.launch("c7", "c8")
    cluster.until(cluster.is_healthy)
    cluster.kill("c7", "c8")
    for name in THREE:
        cluster.wait_listed(name, "failed", "c7", "c8")


@state("nomad", "degraded", "stale-server-list", "stale-servers:c7")
def client_with_replaced_server(cluster: Cluster) -> None:
    cluster.form_three()
    # A new leader would give the client five more minutes.
    leader, _, replaced = leader_and_followers(cluster)
    cluster.launch("c7", join=[replaced])
    cluster.until(lambda: cluster.call(leader, "/v1/nodes")[0]["Status"] == "ready")
    cluster.kill("c7", replaced)
    cluster.launch("n4", "c7")
    cluster.until(lambda: cluster.call(leader, "/v1/nodes")[0]["Status"] == "down")
    cluster.until(lambda: cluster.voters(leader) == sorted(map(cluster.ip, cluster.servers)))
    cluster.until(lambda: cluster.call("n4", "/v1/status/leader"))

"""Further states, which were chosen without knowledge of the rules that `diagnose` had then."""

from __future__ import annotations

import base64
import contextlib
import shutil
import subprocess

from reproduce.repairs.cluster import THREE, Cluster
from reproduce.repairs.states import by_hand, lose_two, state, wait_leaderless

_OLD_KEY, _NEW_KEY = (base64.b64encode(byte * 32).decode() for byte in (b"o", b"n"))


def last_index(cluster: Cluster, name: str) -> int:
    """Return the index of the last entry in a server's Raft log."""
    return int(cluster.raft(name)["last_log_index"])


@state("consul", "split-cluster", "that of n1 has the data")
def second_bootstrap_server(cluster: Cluster) -> None:
    """A second server copies `bootstrap_expect = 1`, so one gossip pool has two leaders.

    Only n1 has data to keep, but health updates have made the log of n2 longer.
    """
    cluster.launch("n1", join=[], bootstrap_expect=1)
    cluster.write("n1", "before")
    cluster.launch("n2", join=["n1"], bootstrap_expect=1)
    cluster.wait_listed("n1", "alive", "n2")
    cluster.until(lambda: cluster.raft("n2")["state"] == "Leader")
    while last_index(cluster, "n2") < last_index(cluster, "n1") + 20:
        check = {"Name": "load", "Status": "passing", "Output": str(last_index(cluster, "n2"))}
        cluster.call("n2", "/v1/catalog/register", {"Node": "app", "Address": "a", "Check": check})
    by_hand(
        cluster, "n2", "bootstrap_expect", lambda: cluster.settings["n2"].update(bootstrap_expect=0)
    )


@state("nomad", "no-quorum", "gone for good", then=("split-cluster", "that of n1 has the data"))
def empty_replacements(cluster: Cluster) -> None:
    """Two servers are lost, and three new ones bootstrap. Only the leaderless n1 has the data."""
    replacements = ("n4", "n5", "n6")
    cluster.form_three()
    lose_two(cluster)
    cluster.launch(*replacements, join=replacements)
    cluster.until(lambda: all(len(cluster.voters(name)) == 3 for name in replacements))
    cluster.until(lambda: cluster.call("n4", "/v1/operator/autopilot/health"))
    cluster.asked = ["n4", "n1"]
    cluster.settings["n1"]["join"] = (*THREE, *replacements)  # as after discovery by tag
    block = "ip saddr {0} ip daddr {3}-{5}", "ip saddr {3}-{5} ip daddr {0}"
    by_hand(cluster, "n1", "Block port 4648 and TCP port 4647", lambda: cluster.drop(*block))

    def lift_block() -> None:
        if cluster.running == {"n1"}:
            cluster.drop()

    cluster.after_stop = lift_block


@state("consul", "isolated", "no key can decrypt")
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


@state("nomad", "stalled-follower")
def full_disk(cluster: Cluster) -> None:
    """A follower answers heartbeats, but has no space for new log entries."""
    for name in THREE:
        cluster.data(name).mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "-osize=80m", "x", cluster.data(name)], check=True)
    cluster.form_three()
    leader = cluster.leader()
    follower = next(name for name in THREE if name != leader)
    filler = cluster.data(follower) / "filler"
    with contextlib.suppress(OSError), filler.open("wb", buffering=0) as file:
        while file.write(bytes(1 << 20)):
            pass
    while last_index(cluster, leader) < last_index(cluster, follower) + 50:
        cluster.write(leader, f"while-full-{len(cluster.written)}")
    cluster.until(lambda: "no space left" in cluster.log(cluster.host(follower)).read_text())
    by_hand(cluster, follower, "disk", filler.unlink)


@state("consul", "name-conflict", "n4 is the copy")
def cloned_server(cluster: Cluster) -> None:
    """n4 starts from a disk image of n3. The leader may drop n3, which has the same node ID."""
    cluster.form_three()
    cluster.stop("n3")
    shutil.copytree(cluster.data("n3"), cluster.data("n4"))
    cluster.launch("n3")
    cluster.until(cluster.is_healthy)
    cluster.write("n1", "after-the-image")
    cluster.launch("n4")
    cluster.until(lambda: "conflicting node ID" in cluster.log(cluster.host("n4")).read_text())
    cluster.asked = ["n1", "n4"]


@state("dskit", "isolated", "unacceptable label")
def cluster_label(cluster: Cluster) -> None:
    """The rollout of a cluster label stops after one instance, with verification still enabled."""
    cluster.form_three()
    cluster.restart("n3", flags=["-memberlist.cluster-label=prod"])
    cluster.wait_listed("n1", "none", "n3")
    cluster.until(lambda: [entry["state"] for entry in cluster.ring("n3")] == ["ACTIVE"])
    cluster.asked = ["n1", "n3"]
    by_hand(cluster, "n3", "`cluster_label`", lambda: cluster.restart("n3", flags=[]))

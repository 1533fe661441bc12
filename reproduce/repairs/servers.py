"""Consul and Nomad clusters with a leader and a faulty server."""

import contextlib
import json
import shutil
import signal
import subprocess
import time  # noqa: TID251 - real programs

from reproduce.repairs.certificates import create_certificates
from reproduce.repairs.cluster import THREE, Cluster
from reproduce.repairs.states import (
    KEEP_DEAD_SERVERS,
    by_hand,
    last_index,
    leader_and_followers,
    state,
    wait_leaderless,
    wait_out_of_contact,
    wait_registered,
)

_RESTART_TIME = 60.0
"""Seconds for which an outage may be part of a rollout, and so gets no repair."""


@state("consul nomad", "degraded", "dead-voter", "gone:n3")
def dead_voter(cluster: Cluster) -> None:
    autopilot = KEEP_DEAD_SERVERS
    cluster.form_three(autopilot=autopilot)
    cluster.kill("n3")
    cluster.launch("n4", autopilot=autopilot)
    cluster.until(lambda: len(cluster.voters("n1")) == 4)
    cluster.until(lambda: all(cluster.members(n).get("n3") != "alive" for n in cluster.servers))
    cluster.write("n4", "through-n4")  # A new server waits for the dead one before it forwards.


@state("consul", "degraded", "dead-voter", "paused:n3")
def paused_voter(cluster: Cluster) -> None:
    cluster.form_three(autopilot=KEEP_DEAD_SERVERS)
    cluster.send(signal.SIGSTOP, "n3")
    cluster.wait_listed("n1", "failed", "n3")
    cluster.write("n1", "while-n3-was-paused")
    time.sleep(_RESTART_TIME)
    by_hand(cluster, "n3", "Resume", lambda: cluster.send(signal.SIGCONT, "n3"))


@state("consul nomad", "degraded", "dead-voter", "gone")
def extra_voter_in_peers_json(cluster: Cluster) -> None:
    """A recovery lists a fourth server that is in no member list, so it needs `remove-peer`."""
    cluster.form_three(autopilot=KEEP_DEAD_SERVERS)
    port, directory = (8300, "raft") if cluster.product == "consul" else (4647, "server/raft")
    servers = cluster.call("n1", "/v1/operator/raft/configuration")["Servers"]
    peers = [{"id": server["ID"], "address": server["Address"]} for server in servers]
    peers.append(
        {"id": "00000000-0000-4000-8000-000000000004", "address": f"{cluster.ip('n4')}:{port}"}
    )
    cluster.stop(*THREE)
    for name in THREE:
        (cluster.data(name) / directory / "peers.json").write_text(json.dumps(peers))
    cluster.launch(*THREE)
    cluster.write("n1", "after-the-recovery")


@state("consul nomad", "degraded", "rpc-failure", "raft-port")
def no_replication(cluster: Cluster) -> None:
    cluster.form_three()
    follower = next(name for name in THREE if name != cluster.leader())
    port = 8300 if cluster.product == "consul" else 4647
    leader = cluster.leader()
    cluster.drop(f"ip daddr {cluster.ip(follower)} tcp dport {port}")
    cluster.write(leader, "while-blocked")
    wait_out_of_contact(cluster, follower, 16)
    by_hand(cluster, follower, f"port {port}", cluster.drop)


@state("consul", "degraded", "rpc-failure", "tls:n3")
def partial_tls_rollout(cluster: Cluster) -> None:
    """n3 requires TLS for RPC before the other servers have certificates."""
    cluster.form_three()
    files = create_certificates("consul")
    cluster.restart("n3", verify_incoming_rpc=True, verify_outgoing=True, **files)
    cluster.write("n1", "while-n3-was-out")
    cluster.wait_listed("n1", "alive", "n3")
    cluster.until(lambda: int(cluster.raft("n3")["term"]) > int(cluster.raft("n1")["term"]) + 1)
    plain = {"verify_incoming_rpc": False, "verify_outgoing": False}
    by_hand(cluster, "n3", "`verify_*`", lambda: cluster.restart("n3", **plain))


@state("nomad", "degraded", "stalled-follower", "disk")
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


@state("consul", "degraded", "name-conflict", "copy:n4")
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


@state("consul", "degraded", "name-conflict", "copy:n4", then=("dead-voter", "gone"))
def dead_and_cloned(cluster: Cluster) -> None:
    """A follower dies, and its replacement comes from an image with the leader's node ID."""
    cluster.form_three(autopilot=KEEP_DEAD_SERVERS)
    leader, _, dead = leader_and_followers(cluster)
    _replace_with_clone(cluster, dead, leader)
    cluster.wait_listed(leader, "failed", dead)
    cluster.asked = [leader]


@state("consul", "down", "no-quorum", "gone copy:n4")
def dead_and_cloned_follower(cluster: Cluster) -> None:
    """The same with the other follower's ID. The leader removes that one, and loses its quorum."""
    cluster.form_three(autopilot=KEEP_DEAD_SERVERS)
    wait_registered(cluster)  # Without a leader, a pending registration blocks the agent's API.
    leader, follower, dead = leader_and_followers(cluster)
    _replace_with_clone(cluster, dead, follower)
    cluster.wait_listed(leader, "failed", dead)
    wait_leaderless(cluster, leader)
    cluster.asked = [leader]


def _replace_with_clone(cluster: Cluster, dead: str, original: str) -> None:
    """Kill a server, and start n4 with the node ID of another one."""
    cluster.kill(dead)
    cluster.id_file("n4").parent.mkdir(parents=True)
    shutil.copy(cluster.id_file(original), cluster.id_file("n4"))
    cluster.launch("n4", autopilot=KEEP_DEAD_SERVERS)


@state("nomad", "degraded", "too-few-voters", "gone:n3")
def corrupt_log(cluster: Cluster) -> None:
    """A power failure damages the Raft log of n3, which then exits at every start."""
    cluster.form_three()
    cluster.kill("n3")
    log = cluster.raft_directory("n3") / "raft.db"
    content = log.read_bytes()
    log.write_bytes(content[:8192].ljust(len(content), b"\0"))  # BoltDB's meta pages survive.
    cluster.spawn("n3")
    cluster.wait_exited("n3")
    _wait_removed(cluster, "n3")
    by_hand(cluster, cluster.leader(), "Start 1 more server", lambda: cluster.launch("n4"))


@state("consul nomad", "degraded", "too-few-voters", "paused:n3")
def paused_and_removed(cluster: Cluster) -> None:
    """n3 hangs until Autopilot has removed it. Its URL is given too."""
    cluster.form_three()
    cluster.send(signal.SIGSTOP, "n3")
    _wait_removed(cluster, "n3")
    cluster.asked = list(THREE)
    by_hand(cluster, "n3", "Resume", lambda: cluster.send(signal.SIGCONT, "n3"))


def _wait_removed(cluster: Cluster, name: str) -> None:
    """Wait until the other two servers list one as left, and are the only voters."""
    others = [other for other in THREE if other != name]
    for other in others:
        cluster.wait_listed(other, "left", name)
    cluster.until(lambda: all(len(cluster.voters(other)) == 2 for other in others))


@state("consul nomad", "degraded", "not-in-raft", has_repair=False)
def removed_peer(cluster: Cluster) -> None:
    """A running follower is removed with `remove-peer`.

    It votes again after 70 to 80 s, because the leader adds missing members every minute.
    """
    cluster.form_three()
    leader, _, follower = leader_and_followers(cluster)
    cluster.remove_peer(leader, follower)
    cluster.until(lambda: len(cluster.voters(leader)) == 2)
    cluster.asked = [leader]

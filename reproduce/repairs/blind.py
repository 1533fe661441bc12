"""A third set of states, chosen without knowledge of the rules that `diagnose` had then."""

from __future__ import annotations

import json
import signal
import time  # noqa: TID251 - real programs

from reproduce.repairs.cluster import THREE, Cluster, Step
from reproduce.repairs.states import (
    by_hand,
    create_certificates,
    lose_two,
    state,
    wait_leaderless,
    wait_unhealthy,
)
from swimnomad.tools.diagnose.state.servers import RESTART_TIME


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


@state("consul", "rpc-failure", has_repair=False)
def partial_tls_rollout(cluster: Cluster) -> None:
    """n3 requires TLS for RPC before the other servers have certificates."""
    cluster.form_three()
    files = create_certificates("consul")
    cluster.restart("n3", verify_incoming_rpc=True, verify_outgoing=True, **files)
    cluster.write("n1", "while-n3-was-out")
    cluster.wait_listed("n1", "alive", "n3")
    cluster.until(lambda: int(cluster.raft("n3")["term"]) > int(cluster.raft("n1")["term"]) + 1)


@state("consul", "no-quorum", "gone for good")
def rescheduled_without_data(cluster: Cluster) -> None:
    """n2 and n3 return on other hosts, with their old names and empty data directories."""
    cluster.form_three()
    lose_two(cluster)
    cluster.wipe("n2", "n3")
    cluster.moved = {"n2": 3, "n3": 4}
    cluster.launch("n2", "n3")
    for name in THREE:
        cluster.wait_listed(name, "alive", *THREE)
    wait_leaderless(cluster, *THREE)


@state("nomad", "no-quorum", "gone for good")
def old_servers_stopped_at_once(cluster: Cluster) -> None:
    """Three new servers join, and the three old ones are destroyed while they are still voters."""
    new = ("n4", "n5", "n6")
    cluster.form_three()
    cluster.launch(*new, join=(*THREE, *new))
    cluster.until(cluster.is_healthy)
    cluster.write("n4", "with-six")
    cluster.stop(*THREE)
    cluster.wipe(*THREE)
    for name in new:
        cluster.wait_listed(name, "failed", *THREE)
    wait_leaderless(cluster, *new)


@state("nomad", "isolated")
def duplicate_server_name(cluster: Cluster) -> None:
    """A fourth server has the `name` of n3, and a node ID of its own."""
    cluster.form_three()
    cluster.launch("n4", name="n3")
    cluster.until(lambda: "onflict" in cluster.log(cluster.host("n4")).read_text())
    cluster.asked = ["n1", "n4"]
    words = f"On {cluster.ip('n4')}, set a `name`"
    by_hand(cluster, "n3", words, lambda: cluster.restart("n4", name="n4"))


@state("dskit", "stale-ring-entry", has_repair=False)
def slow_heartbeat(cluster: Cluster) -> None:
    """The heartbeat period of n3 is longer than the heartbeat timeout of the ring."""
    cluster.form_three()
    cluster.restart("n3", flags=["-ingester.heartbeat-period=1h"])
    for name in THREE:
        wait_unhealthy(cluster, name, 1)


@state("alertmanager", has_repair=False)
def clustering_disabled(cluster: Cluster) -> None:
    """n3 restarts with an empty `--cluster.listen-address`, which disables gossip."""
    cluster.form_three()
    cluster.restart("n3", flags=["--cluster.listen-address="])
    cluster.wait_listed("n1", "none", "n3")
    cluster.write("n1", "on-n1")
    cluster.write("n3", "on-n3")
    cluster.asked = ["n1", "n3"]


@state("consul nomad", "not-bootstrapped", "new cluster")
def too_few_to_bootstrap(cluster: Cluster) -> None:
    cluster.launch("n1", "n2")
    cluster.wait_listed("n1", "alive", "n2")
    words = f"Start 1 more server with `bootstrap_expect = 3`, joined to {cluster.ip('n1')}"
    by_hand(cluster, "n1", words, lambda: cluster.launch("n3", join=["n1"]))


@state("consul", "not-bootstrapped", "new cluster")
def no_bootstrap_expect(cluster: Cluster) -> None:
    cluster.launch(*THREE, bootstrap_expect=0)
    for name in THREE:
        cluster.wait_listed(name, "alive", *THREE)

    def configure(step: Step) -> None:
        if "Set `bootstrap_expect = 3`" in step["content"]:
            cluster.restart(step["node"], bootstrap_expect=3)

    cluster.by_hand = configure


@state("consul", "dead-voter", "paused")
def paused_voter(cluster: Cluster) -> None:
    cluster.form_three(autopilot={"cleanup_dead_servers": False})
    cluster.send(signal.SIGSTOP, "n3")
    cluster.wait_listed("n1", "failed", "n3")
    cluster.write("n1", "while-n3-was-paused")
    time.sleep(RESTART_TIME)  # A shorter outage may be a rollout, and gets no repair.
    by_hand(cluster, "n3", "Resume", lambda: cluster.send(signal.SIGCONT, "n3"))


@state("nomad", "no-quorum", "paused")
def two_paused(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.send(signal.SIGSTOP, "n2", "n3")
    cluster.wait_listed("n1", "failed", "n2", "n3")
    wait_leaderless(cluster, "n1")

    def resume(step: Step) -> None:
        if "Resume" in step["content"]:
            cluster.send(signal.SIGCONT, step["node"])

    cluster.by_hand = resume


@state("consul nomad", "dead-voter", "gone for good")
def extra_voter_in_peers_json(cluster: Cluster) -> None:
    """A recovery lists a fourth server that is in no member list, so it needs `remove-peer`."""
    cluster.form_three(autopilot={"cleanup_dead_servers": False})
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


@state("nomad", has_repair=False)
def wrong_region(cluster: Cluster) -> None:
    """n3 returns with its old data and the name of another region. Only n1 is asked."""
    cluster.form_three()
    cluster.kill("n3")
    cluster.until(lambda: len(cluster.voters("n1")) == 2)
    cluster.write("n1", "while-n3-was-out")
    cluster.launch("n3", region="west")
    cluster.until(lambda: "n3.west" in cluster.log(cluster.host("n1")).read_text())


@state("nomad", "no-leader", has_repair=False)
def wrong_region_asked_alone(cluster: Cluster) -> None:
    """The same, but only n3 is asked. Its other voters are in a region that is not examined."""
    wrong_region(cluster)
    cluster.asked = ["n3"]

"""Consul and Nomad clusters without a leader."""

import json
import re
import signal

from reproduce.repairs.certificates import create_certificates, expire_certificate
from reproduce.repairs.cluster import THREE, Cluster, Step
from reproduce.repairs.states import (
    KEEP_DEAD_SERVERS,
    by_hand,
    form_with_acls,
    form_with_two_networks,
    last_index,
    lose_two,
    state,
    wait_leaderless,
)


@state("consul nomad", "down", "no-quorum", "gone:n2,n3")
def quorum_lost(cluster: Cluster) -> None:
    cluster.form_three()
    lose_two(cluster)


@state("consul nomad", "down", "no-quorum", "stopped")
def two_stopped(cluster: Cluster) -> None:
    """The same, but they still have their data."""
    quorum_lost(cluster)


@state("consul nomad", "down", "no-quorum", "stopped:n2 gone:n3")
def one_stopped_one_gone(cluster: Cluster) -> None:
    """The same, but only n2 still has its data."""
    quorum_lost(cluster)
    cluster.wipe("n3")


@state("nomad", "down", "no-quorum", "gone:n2,n3")
def two_networks_two_lost(cluster: Cluster) -> None:
    """Raft stores the gossip address, so `peers.json` must not have the advertised RPC address."""
    form_with_two_networks(cluster)
    lose_two(cluster)


@state("nomad", "down", "no-quorum", "paused:n2,n3")
def two_paused(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.send(signal.SIGSTOP, "n2", "n3")
    cluster.wait_listed("n1", "failed", "n2", "n3")
    wait_leaderless(cluster, "n1")

    def resume(step: Step) -> None:
        if "Resume" in step["content"]:
            cluster.send(signal.SIGCONT, step["node"])

    cluster.by_hand = resume


@state("consul", "down", "no-quorum", "gone:n2,n3")
def acl_quorum_lost(cluster: Cluster) -> None:
    form_with_acls(cluster)
    lose_two(cluster)


@state("consul nomad", "down", "no-quorum", "gone")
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


@state("consul", "down", "no-quorum", "stopped:n2")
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


@state("consul", "down", "no-quorum", "gone:n2")
def autopilot_shrank_for_good(cluster: Cluster) -> None:
    autopilot_shrank(cluster)


@state("nomad", "down", "no-quorum", "gone:n2,n3")
def non_voter_ahead(cluster: Cluster) -> None:
    """Two voters are lost. The third was down for a write, which only a non-voter still has."""
    autopilot = {**KEEP_DEAD_SERVERS, "server_stabilization_time": "1h"}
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


@state("consul", "down", "no-quorum", "client-role:n2,n3")
def servers_restarted_as_clients(cluster: Cluster) -> None:
    """n2 and n3 get the configuration of a client. Only their disks have the last write."""
    cluster.form_three(autopilot=KEEP_DEAD_SERVERS)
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


@state("consul", "down", "no-quorum", "stopped")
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


@state("consul", "down", "no-quorum", "gone")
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


@state("nomad", "down", "no-quorum", "gone:n1,n2,n3")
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


@state("nomad", "down", "address-change")
def new_addresses(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.stop(*THREE)
    cluster.moved = {"n1": 3, "n2": 4, "n3": 5}
    cluster.launch(*THREE)
    cluster.until(lambda: all(len(cluster.members(name)) == 3 for name in THREE))


@state("nomad", "down", "address-change")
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


@state("nomad", "down", "wrong-raft-id")
def wrong_id_in_peers_json(cluster: Cluster) -> None:
    """A recovery keeps the example's ID, so the only server is not in its own configuration."""
    cluster.form_three()
    lose_two(cluster)
    cluster.stop("n1")
    peer = {"id": "adf4238a-882b-9ddc-4a9d-5b6758e4159e", "address": f"{cluster.ip('n1')}:4647"}
    (cluster.data("n1") / "server/raft/peers.json").write_text(json.dumps([peer]))
    cluster.launch("n1")
    cluster.until(lambda: "aborting election" in cluster.log(cluster.host("n1")).read_text())


@state("consul nomad", "down", "not-bootstrapped", "new-cluster")
def too_few_to_bootstrap(cluster: Cluster) -> None:
    cluster.launch("n1", "n2")
    cluster.wait_listed("n1", "alive", "n2")
    words = f"Start 1 more server with `bootstrap_expect = 3`, joined to {cluster.ip('n1')}"
    by_hand(cluster, "n1", words, lambda: cluster.launch("n3", join=["n1"]))


@state("consul", "down", "not-bootstrapped", "new-cluster")
def no_bootstrap_expect(cluster: Cluster) -> None:
    cluster.launch(*THREE, bootstrap_expect=0)
    for name in THREE:
        cluster.wait_listed(name, "alive", *THREE)

    def configure(step: Step) -> None:
        if "Set `bootstrap_expect = 3`" in step["content"]:
            cluster.restart(step["node"], bootstrap_expect=3)

    cluster.by_hand = configure


@state("consul nomad", "down", "not-bootstrapped", "stopped")
def only_empty_server_runs(cluster: Cluster) -> None:
    """All servers go down, and only n1 returns, without its data. Its join list has the others."""
    cluster.form_three()
    cluster.kill(*THREE)
    cluster.wipe("n1")
    cluster.launch("n1")
    cluster.wait_listed("n1", "alive", "n1")


@state("nomad", "down", "not-bootstrapped", "not-joined")
def never_met(cluster: Cluster) -> None:
    """Three new servers rely on a discovery that does not work, so none has a join list."""
    cluster.launch(*THREE, join=[])
    for name in THREE:
        cluster.wait_listed(name, "alive", name)
    cluster.asked = list(THREE)


@state("consul", "down", "no-leader", has_repair=False)
def expired_certificates(cluster: Cluster) -> None:
    """The servers restart after their RPC certificate has expired. Only their logs say so."""
    files = create_certificates("consul")
    cluster.form_three(
        verify_incoming_rpc=True, verify_outgoing=True, verify_server_hostname=True, **files
    )
    cluster.stop(*THREE)
    expire_certificate(files)
    cluster.launch(*THREE)
    for name in THREE:
        cluster.wait_listed(name, "alive", *THREE)
    cluster.until(lambda: "certificate has expired" in cluster.log(cluster.host("n1")).read_text())

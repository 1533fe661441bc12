"""Two Raft clusters with one name."""

from reproduce.repairs.cluster import THREE, Cluster
from reproduce.repairs.states import (
    by_hand,
    last_index,
    lose_two,
    state,
)


@state("consul", "degraded", "split-cluster", "keep-data:n1,n2,n3")
def two_clusters(cluster: Cluster) -> None:
    """Three replacements name only each other in `retry_join`, and bootstrap a second dc1."""
    second = ("n4", "n5", "n6")
    cluster.form_three()
    cluster.launch(*second, join=second)
    cluster.write("n4", "in-second")
    cluster.call("n4", "/v1/kv/before", {"Name": "a value that must not win"})
    cluster.asked = ["n1", "n4"]


@state("consul", "degraded", "split-cluster", "keep-data:n1")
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


@state("nomad", "degraded", "split-cluster", "keep-data:n1 gone:n2,n3")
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


@state("nomad", "degraded", "split-cluster", "keep-data:n1,n2,n3")
def merged_environments(cluster: Cluster) -> None:
    """Two installations with one region name are joined.

    They become one Raft cluster of six voters, whose servers have different data at the same index.
    """
    second = ("n4", "n5", "n6")
    cluster.form_three()
    cluster.launch(*second, join=second, datacenter="test")
    cluster.write("n4", "in-second")
    cluster.written.remove("in-second")  # The repair says that it remains only in the backups.
    cluster.call("n4", f"/v1/agent/join?address={cluster.ip('n1')}", {})
    cluster.until(lambda: all(len(cluster.voters(name)) == 6 for name in cluster.servers))
    cluster.until(lambda: cluster.call("n1", "/v1/operator/autopilot/health")["Healthy"])

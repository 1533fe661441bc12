"""A rolling restart that `--safe-to-stop` paces, while `diagnose` watches."""

from concurrent.futures import ThreadPoolExecutor
from itertools import permutations
from typing import Any

from reproduce.repairs.checkout import diagnose, run_swimnomad
from reproduce.repairs.cluster import THREE, Cluster
from reproduce.repairs.states import leader_and_followers
from swimnomad.clusters.state.links import CONNECT

_LINK_CHECK = f"sh -c 'node={{node}}; ip netns exec host$((${{node#n}} - 1)) {CONNECT}'"
"""The suggested link check, which enters the node's network namespace instead of using `ssh`."""


def gate(cluster: Cluster, name: str, *flags: str, has_link_check: bool = True) -> int:
    """Return the exit status of `--safe-to-stop`. Only Consul gets a link check."""
    if has_link_check and cluster.product == "consul":
        flags += ("--link-check", _LINK_CHECK)
    target = ",".join(map(cluster.url, THREE))
    words = ("cluster", "status", "--attach", target, "--safe-to-stop", name)
    return run_swimnomad(cluster, *words, *flags).returncode


def gate_with_followers_apart(product: str, is_raft_only: bool) -> dict[str, int]:
    """Block traffic between the followers, and ask the gate; call this in a sandbox.

    Args:
        product: `consul` or `nomad`.
        is_raft_only: Whether only the Raft port is blocked. Otherwise gossip is blocked too.

    Returns:
        The exit status for the `leader`, for the leader `without link check`, for a `follower`,
        and for the leader once the followers are `reconnected`.
    """
    cluster = Cluster(product)
    cluster.form_three()
    leader, first, second = leader_and_followers(cluster)
    port = f" tcp dport {cluster.raft_port}" if is_raft_only else ""
    directions = permutations(map(cluster.ip, (first, second)))
    cluster.drop(*(f"ip saddr {source} ip daddr {target}{port}" for source, target in directions))
    # A follower is safe only once the cluster has settled, so the leader is refused for its links.
    statuses = {
        "follower": gate(cluster, first, "--wait", "1m"),
        "leader": gate(cluster, leader),
        "without link check": gate(cluster, leader, has_link_check=False),
    }
    cluster.drop()
    return {**statuses, "reconnected": gate(cluster, leader, "--wait", "3m")}


def roll(product: str, leaves: bool) -> dict[str, Any]:
    """Restart each server, the leader last; call this in a sandbox.

    Args:
        product: `consul` or `nomad`.
        leaves: Whether the servers leave gracefully. Otherwise they are killed.

    Returns:
        The exit status of the gate `before` each stop, and for the next server `during` it; the
        `findings` of diagnoses throughout; and the keys `written` while a server was down.
    """
    cluster = Cluster(product)
    cluster.form_three(leave_on_terminate=leaves)
    cluster.asked = list(THREE)
    order = sorted(THREE, key=lambda name: name == cluster.leader())
    before, during, findings = [], [], []
    is_over = False

    def watch() -> None:
        while not is_over:
            findings.extend(diagnose(cluster)["findings"])

    with ThreadPoolExecutor(1) as pool:
        watching = pool.submit(watch)
        try:
            for name, following in zip(order, [*order[1:], order[0]], strict=True):
                before.append(gate(cluster, name, "--wait", "3m"))
                (cluster.stop if leaves else cluster.kill)(name)
                during.append(gate(cluster, following))
                cluster.write(following, f"without-{name}")  # This needs a quorum.
                cluster.launch(name)
            cluster.until(cluster.is_healthy)
        finally:
            is_over = True
        watching.result()
    return {"before": before, "during": during, "findings": findings, "written": cluster.written}

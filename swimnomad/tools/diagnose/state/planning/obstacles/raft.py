"""Why a server may not take part in Raft, or a Nomad client may not reach its servers."""

from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.base.prose import listed
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Layer, Node
from swimnomad.tools.diagnose.state.planning.elections import would_elect
from swimnomad.tools.diagnose.state.planning.obstacles.obstacle import Obstacle
from swimnomad.tools.diagnose.state.wording import named, subject


def _lacks_raft_contact(cluster: Cluster, node: Node) -> bool:
    """Return whether nothing else explains why a server does not take part in Raft."""
    if not node.is_server or node.side != cluster.kept:
        return False
    if cluster.leader is None:
        is_unexplained = would_elect(cluster) and not cluster.may_lack_voters
        return node.key in cluster.seats and not node.raft.leader and is_unexplained
    if cluster.is_outside(node):  # The remedies for its gossip cover Raft too.
        return False
    if node.key == cluster.leader.key:
        # Consul's Autopilot asks even a lone leader for its state through the RPC port.
        is_missed = node.unhealthy_for is not None and not cluster.followers
        return is_missed or cluster.is_leader_unreachable
    return node.key in cluster.seats and node.raft.term is not None and not cluster.follows(node)


class ClientRole(Obstacle):
    """The node is a voter, but runs as a client."""

    kind = "client-role"
    layer = Layer.RAFT
    is_observed = True

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return node.key in cluster.seats and not node.is_server

    def removed_from(self, cluster: Cluster, node: Node) -> Node:
        address = node.raft_address or cluster.seats[node.key].address
        return replace(super().removed_from(cluster, node), is_server=True, raft_address=address)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return subject(nodes, "should not run as a client", "should not run as clients")

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "Restore its server configuration, keep its data directory, and restart it."


class Disk(Obstacle):
    """The server cannot store log entries."""

    kind = "disk"
    layer = Layer.RAFT
    needs_restart = False

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return node.raft.is_stalled and cluster.follows(node)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "its disk is full or failing"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        directory = nodes[0].view.raft_directory
        disk = f"the disk of {directory}" if directory else "its disk"
        return f"Free space on {disk}, or repair it. Delete no Raft files."


class RaftPort(Obstacle):
    """A firewall drops connections to the server's RPC port."""

    kind = "raft-port"
    layer = Layer.RAFT
    needs_restart = False
    is_shared = True

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return _lacks_raft_contact(cluster, node)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "a firewall blocks the RPC port"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        ports = listed(sorted({node.raft_port for node in nodes}))
        hosts = listed([node.host for node in nodes])
        return f"Allow TCP port {ports} of {hosts} from all other servers."


class Tls(Obstacle):
    """The server's TLS settings or certificates are not accepted."""

    kind = "tls"
    layer = Layer.RAFT

    def fits(self, cluster: Cluster, node: Node) -> bool:
        is_used = any(server.view.uses_rpc_tls for server in cluster.live_servers)
        return is_used and _lacks_raft_contact(cluster, node)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "the servers log TLS errors"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        settings = cluster.product.hints.tls
        if len({server.view.uses_rpc_tls for server in cluster.live_servers} - {None}) > 1:
            return f"Give it {settings} of the other servers, and restart it: only some use TLS."
        return f"Renew its certificate if that has expired, check {settings}, and restart it."


def _founders(cluster: Cluster) -> int:
    """Return the right `bootstrap_expect` for a new cluster."""
    return max(len(cluster.live_servers), 3)


class BootstrapExpect(Obstacle):
    """New servers do not agree on how many of them start a cluster."""

    kind = "bootstrap-expect"
    layer = Layer.SIZE
    is_observed = True

    def fits(self, cluster: Cluster, node: Node) -> bool:
        is_wrong = node.is_server and node.bootstrap_expect not in (None, _founders(cluster))
        return cluster.is_new and is_wrong and len(cluster.bootstrap_settings) != 1

    def removed_from(self, cluster: Cluster, node: Node) -> Node:
        return replace(super().removed_from(cluster, node), bootstrap_expect=_founders(cluster))

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return f"Set `bootstrap_expect = {_founders(cluster)}`, and restart it."


class BootstrapDisabled(Obstacle):
    """The server has met a server with data, so it does not bootstrap until it restarts."""

    kind = "bootstrap-disabled"
    layer = Layer.SIZE
    is_observed = True
    is_manual = False

    def fits(self, cluster: Cluster, node: Node) -> bool:
        joined = sum(other.is_server for other in cluster.core)
        is_agreed = cluster.bootstrap_settings == {node.bootstrap_expect}
        return cluster.is_new and is_agreed and joined >= cluster.expected_servers


class StaleServers(Obstacle):
    """A Nomad client knows only servers that no longer exist."""

    kind = "stale-servers"
    layer = Layer.HEARTBEAT
    is_observed = True
    is_manual = False

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return node.known_servers is not None and not cluster.has_server_for(node)


class ClientPort(Obstacle):
    """A firewall keeps a Nomad client from its servers."""

    kind = "client-port"
    layer = Layer.HEARTBEAT
    needs_restart = False

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return node.known_servers is not None and bool(node.is_down)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return f"{named(nodes)} cannot connect to the servers"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        servers = listed([server.rpc_address for server in cluster.live_servers])
        return f"Allow TCP connections from {nodes[0].host} to {servers}."

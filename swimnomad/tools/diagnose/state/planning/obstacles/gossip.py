"""Why a node may not gossip with the others."""

from collections.abc import Sequence
from pathlib import PurePosixPath

from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.base.prose import abbreviated, listed
from swimnomad.tools.diagnose.state.model.cluster import Cluster, alive_in, by_name
from swimnomad.tools.diagnose.state.model.node import Layer, Node
from swimnomad.tools.diagnose.state.planning.obstacles.obstacle import Obstacle
from swimnomad.tools.diagnose.state.wording import named


def _only_sends(cluster: Cluster, node: Node) -> bool:
    """Return whether a node outside the core has the core's member list, or receives nothing."""
    return node.receives_gossip is False or not any(map(node.misses, cluster.core))


def _far_side(cluster: Cluster, nodes: Sequence[Node]) -> list[Node]:
    """Return the core's servers if the fault may be on their side. Otherwise return no nodes.

    That is the case if the core and `nodes` do not list each other.
    """
    if all(_only_sends(cluster, node) for node in nodes):
        return []
    return by_name(node for node in cluster.core if node.is_server)


def _seeds(cluster: Cluster) -> list[str]:
    members = by_name(cluster.select(alive_in(cluster.core[0])))
    return [str(Address(member.host, member.port)) for member in members[:3]]


class Copy(Obstacle):
    """The node has the ID of another node. Only `assumptions.py` assigns this obstacle."""

    kind = "copy"
    layer = Layer.GOSSIP
    is_manual = False

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return f"{named(nodes)} is the copy"


class Displaced(Obstacle):
    """A copy of the node has taken its place. The leader adds the node again only if it rejoins."""

    kind = "displaced"
    layer = Layer.GOSSIP
    is_manual = False


class Clustering(Obstacle):
    """The node runs with gossip turned off."""

    kind = "clustering"
    layer = Layer.GOSSIP
    is_observed = True
    risk = "Their state is merged."

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return cluster.is_outside(node) and node.view.members == ()

    def removed_from(self, cluster: Cluster, node: Node) -> Node:
        return replace(super().removed_from(cluster, node), port=cluster.product.joining.port)

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return (
            f"Give `--cluster.listen-address` an address, set {cluster.product.hints.join} to"
            f" {listed(_seeds(cluster))}, and restart it."
        )


class WrongPool(Obstacle):
    """The node has this cluster's data, but the name of another datacenter or region."""

    kind = "pool"
    layer = Layer.GOSSIP
    is_observed = True

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return bool(node.pool and cluster.pool) and node.pool != cluster.pool

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        setting = "datacenter" if cluster.product.joining.datacenter_at else "region"
        return f"Set `{setting}` to {cluster.pool} instead of {nodes[0].pool}, and restart it."


class Encryption(Obstacle):
    """Only one of the node and the core encrypts its gossip."""

    kind = "encryption"
    layer = Layer.GOSSIP
    is_observed = True

    def fits(self, cluster: Cluster, node: Node) -> bool:
        settings = {one.view.is_encrypted for one in (node, *cluster.core[:1])}
        return cluster.is_outside(node) and settings == {True, False}

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return (
            f"Give it the gossip encryption of {cluster.core[0].name}, and restart it: only one of"
            f" the two encrypts. Compare {cluster.product.hints.keys}."
        )


class TakenName(Obstacle):
    """A live member already has the node's name."""

    kind = "name"
    layer = Layer.GOSSIP
    is_observed = True

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return cluster.is_outside(node) and cluster.namesake_of(node) is not None

    def removed_from(self, cluster: Cluster, node: Node) -> Node:
        return replace(super().removed_from(cluster, node), name=node.host)

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        setting = cluster.product.hints.name
        return f"On {nodes[0].host}, set a {setting} that no other node has, and restart it."


class NotJoined(Obstacle):
    """Nothing keeps the node from joining, but it does not try."""

    kind = "not-joined"
    layer = Layer.GOSSIP
    is_manual = False

    def fits(self, cluster: Cluster, node: Node) -> bool:
        if not cluster.is_outside(node):
            return False
        if not cluster.product.has_raft:  # A restart joins, if that has worked before.
            was_member = any(
                entry.id in cluster.rings.get(entry.ring, ()) for entry in node.entries
            )
            return was_member and not _only_sends(cluster, node)
        # A node that receives gossip may have missed its own leave. A join makes it refute that.
        return not _only_sends(cluster, node) or node.receives_gossip is True

    def subjects(self, cluster: Cluster, nodes: Sequence[Node]) -> Sequence[Node]:
        return [*nodes, *_far_side(cluster, nodes)]

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        if cluster.product.has_raft:
            return "nothing keeps the members from connecting to each other"
        return f"{cluster.product.hints.join} names one of {abbreviated(_seeds(cluster))}"


class Advertise(Obstacle):
    """The node announces an address that is not its own."""

    kind = "advertise"
    layer = Layer.GOSSIP

    def fits(self, cluster: Cluster, node: Node) -> bool:
        is_elsewhere = node.host not in node.view.url
        return cluster.is_outside(node) and _only_sends(cluster, node) and is_elsewhere

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return f"the members cannot reach {listed([node.host for node in nodes])}"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        setting = cluster.product.hints.advertise
        return f"Set {setting} to an address that its peers can reach, and restart it."


class JoinAddress(Obstacle):
    """No address in the node's join list belongs to a member."""

    kind = "join-address"
    layer = Layer.GOSSIP
    risk = "Their state is merged."

    def fits(self, cluster: Cluster, node: Node) -> bool:
        if cluster.product.has_raft or node.sees is None:
            return False
        is_alone = (
            cluster.observers == [node] and len(alive_in(node)) == 1 and bool(node.missing_joins)
        )
        return is_alone or (cluster.is_outside(node) and not _only_sends(cluster, node))

    def removed_from(self, cluster: Cluster, node: Node) -> Node:
        return replace(super().removed_from(cluster, node), missing_joins=())

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return f"they should be one cluster, and {cluster.product.hints.join} names no member"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        is_outside = cluster.is_outside(nodes[0])
        seeds = listed(_seeds(cluster)) if is_outside else "the addresses of the other members"
        return (
            f"Set {cluster.product.hints.join} to {seeds}, allow that gossip port in both"
            " directions, and restart it."
        )


class GossipPort(Obstacle):
    """A firewall drops the node's gossip."""

    kind = "gossip-port"
    layer = Layer.GOSSIP
    needs_restart = False

    def fits(self, cluster: Cluster, node: Node) -> bool:
        # The other products do not reconnect by themselves; see `JoinAddress`.
        reconnects = cluster.product.has_raft or _only_sends(cluster, node)
        return cluster.is_outside(node) and reconnects

    def subjects(self, cluster: Cluster, nodes: Sequence[Node]) -> Sequence[Node]:
        return [*nodes, *_far_side(cluster, nodes)]

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "a firewall blocks the gossip port"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        (node,) = nodes
        text = f"Allow TCP and UDP port {node.port} between {node.host} and the other members."
        if others := [server.host for server in _far_side(cluster, nodes)]:
            text += f" Check the firewall of {abbreviated(others)} too."
        if node.is_server and not cluster.follows(node):
            text += f" Between servers, also allow TCP port {node.raft_port}."
        return text


class GossipKey(Obstacle):
    """The node has missed a key rotation."""

    kind = "gossip-key"
    layer = Layer.GOSSIP

    def fits(self, cluster: Cluster, node: Node) -> bool:
        is_encrypted = cluster.product.has_raft and node.view.is_encrypted is not False
        return cluster.is_outside(node) and is_encrypted and not _only_sends(cluster, node)

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "a join fails because no key can decrypt the message"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        keyrings = PurePosixPath(cluster.product.joining.keyring_file).with_name("*.keyring")
        return (
            f"Set `encrypt` to the current key of {cluster.core[0].name}. Stop the process, move"
            f" `{keyrings}` out of `data_dir`, since they override the setting, and start it."
        )


class Label(Obstacle):
    """The node's cluster label differs from that of the core."""

    kind = "label"
    layer = Layer.GOSSIP
    risk = "Their state is merged."

    def fits(self, cluster: Cluster, node: Node) -> bool:
        is_apart = cluster.is_outside(node) and not _only_sends(cluster, node)
        return is_apart and not cluster.product.has_raft

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "they should be one cluster, and a log says `unacceptable label`"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        label = cluster.product.joining.label_at[0].lstrip("-")
        return f"Give it the same `{label}` as {cluster.core[0].name}, and restart it."


class WanPort(Obstacle):
    """The node's WAN gossip does not reach the other datacenters."""

    kind = "wan-port"
    layer = Layer.WAN
    needs_restart = False
    is_shared = True

    def fits(self, cluster: Cluster, node: Node) -> bool:
        return bool(node.missing_wan_joins) and not node.sees_other_pool

    def removed_from(self, cluster: Cluster, node: Node) -> Node:
        return replace(super().removed_from(cluster, node), missing_wan_joins=())

    def clause(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        return "that datacenter runs, and a firewall blocks the WAN port"

    def instruction(self, cluster: Cluster, nodes: Sequence[Node]) -> str:
        port = next((member.port for member in nodes[0].view.wan_members or ()), 0)
        return f"Allow TCP and UDP port {port} between the servers of all datacenters."

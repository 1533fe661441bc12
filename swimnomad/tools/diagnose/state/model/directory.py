"""Decides which records are about the same node."""

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from swimnomad.products.logs.messages import host_of
from swimnomad.products.state.views import Client, Member, NodeView, Peer, RingEntry
from swimnomad.tools.diagnose.state.model.node import Key, Node, Process, keys_of


class Directory:
    """The nodes of one pool. Each `of_` method returns the node of a record, adding it if needed.

    The first information about a node is kept. So add the nodes that have answered first, then the
    live members, and then the others.
    """

    def __init__(self) -> None:
        self.nodes: dict[Key, Node] = {}
        self._by_name: dict[str, list[Key]] = {}
        self._by_host: dict[str, list[Key]] = {}

    def add(self, name: str, host: str, **fields: Any) -> Node:  # noqa: ANN401 - those of a node
        """Add a node."""
        node = Node(key=len(self.nodes), name=name, host=host, **fields)
        self.nodes[node.key] = node
        self._by_name.setdefault(name, []).append(node.key)
        self._by_host.setdefault(host, []).append(node.key)
        return node

    def change(self, node: Node, **fields: Any) -> Node:  # noqa: ANN401 - those of a node
        """Change some fields of a node."""
        self.nodes[node.key] = changed = replace(self.nodes[node.key], **fields)
        return changed

    def named(self, name: str) -> list[Node]:
        """Return the nodes that were added under a name."""
        return [self.nodes[key] for key in self._by_name.get(name, ())]

    def at(self, host: str) -> list[Node]:
        """Return the nodes that have an IP address."""
        return [self.nodes[key] for key in self._by_host.get(host, ())]

    def of_view(self, view: NodeView, members: Sequence[Member], side: int) -> Node:
        """Add a node that has answered. `members` identify it if it does not do so itself."""
        own = _own_entry(view, view.members or members)
        return self.add(
            own.name if own else view.name,
            view.host,
            port=view.gossip_port or (own.port if own else 0),
            id=view.id,
            pool=view.pool,
            process=Process.RUNNING,
            view=view,
            is_server=view.raft is not None,
            raft_address=view.raft_address,
            rpc_address=view.raft_address,
            side=side,
        )

    def of_member(self, member: Member, side: int) -> Node:
        """Return the node of a member list's entry. It may have moved, or have a new ID."""
        named = self.named(member.name)
        matches = [node for node in named if node.host == member.host]
        matches += [node for node in named if member.id and node.id == member.id]
        node = matches[0] if matches else self.add(member.name, member.host, side=side)
        return node if node.member_name else self._complete(node, member)

    def _complete(self, node: Node, member: Member) -> Node:
        """Fill in what a node has not said itself."""
        return self.change(
            node,
            member_name=member.full_name or member.name,
            port=node.port or (0 if _is_client(node) else member.port),
            id=node.id or member.id,
            pool=node.pool or member.pool,
            is_server=node.is_server or (bool(member.raft_address) and not _is_client(node)),
            raft_address=node.raft_address or member.raft_address,
            is_read_replica=member.is_read_replica,
            rpc_address=member.rpc_address or member.raft_address,
        )

    def of_peers(self, peers: Sequence[Peer], side: int) -> list[Node]:
        """Return a different node for each entry of a Raft configuration.

        IDs are matched first, because a server may have restarted at another entry's address.
        """
        entries = {peer.address: peer for peer in peers}
        owners: dict[Peer, Node] = {}
        for peer in peers:
            matches = [node for node in self.nodes.values() if peer.id and node.id == peer.id]
            # If several nodes have this ID, prefer one that is not at the address of another entry.
            preferred = [node for node in matches if entries.get(node.raft_address, peer) == peer]
            if matches:
                owners[peer] = (preferred or matches)[0]
        taken = set(keys_of(owners.values()))
        for peer in peers:
            if peer not in owners:
                owners[peer] = self._of_address(peer, side, taken)
                taken.add(owners[peer].key)
        return [owners[peer] for peer in peers]

    def _of_address(self, peer: Peer, side: int, taken: set[Key]) -> Node:
        """Return the node at an entry's address, ignoring the nodes in `taken`."""
        holders = [node for node in self.nodes.values() if node.raft_address == peer.address]
        if free := [node for node in holders if node.key not in taken]:
            return free[0]
        host = host_of(peer.address)
        name = f"former-{host}" if holders else host
        # A client that is at this address has merely taken it over.
        neighbours = (node for node in self.at(host) if node.key not in taken)
        unknown = [node for node in neighbours if not node.id and not _is_client(node)]
        node = unknown[0] if unknown else self.add(name, host, side=side)
        addresses = {"raft_address": peer.address, "rpc_address": peer.address}
        return self.change(node, id=peer.id, is_server=True, **addresses)

    def of_client(self, client: Client) -> Node:
        """Return the node of a Nomad client. Its agent may be a server too."""
        matches = [n for n in self.named(client.name) if n.host == client.host or _is_client(n)]
        return matches[0] if matches else self.add(client.name, client.host)

    def of_entry(self, entry: RingEntry, *, is_replaced: bool) -> Node:
        """Return the owner of a ring entry.

        Set `is_replaced` if another entry has taken over the address. Only the name is then
        matched.
        """
        host = host_of(entry.address)
        named, neighbours = self.named(entry.id), [] if is_replaced else self.at(host)
        matches = [node for node in named if node.host == host]
        # Several instances on one host differ only in their names.
        matches += neighbours if len(neighbours) == 1 else ()
        return next(iter(matches + named), None) or self.add(entry.id, host)


def _is_client(node: Node) -> bool:
    """Return whether a node says itself that it is not a server."""
    view = node.view
    return view.known_servers is not None or (bool(view.id) and view.raft is None)


def _own_entry(view: NodeView, members: Sequence[Member]) -> Member | None:
    """Return the entry of a node that does not name itself, if only one can be its own."""
    if view.gossip_port or view.known_servers is not None or not view.uses_gossip:
        return None
    local = [member for member in members if member.host == view.host]
    named = [member for member in local if member.name == view.name]
    if named or len({member.port for member in local}) == 1:
        return (named or local)[0]
    return None

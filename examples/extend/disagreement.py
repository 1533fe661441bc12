"""A check: the peers of one member agree about it."""

from swimnomad import Members, NodeName, check


@check
def agree_about(members: Members, node: NodeName) -> tuple[bool, str]:
    """All peers list the node with the same status."""
    peers = members.peers_by_status(node)
    counts = ", ".join(f"{len(names)} as {status}" for status, names in peers.items())
    return len(peers) <= 1, f"peers list {node}: {counts}"

"""Keeps a server from answering Raft requests that were meant for another server.

Raft sends to addresses, and a container engine gives the address of a stopped server to whichever
container starts next. If that server answered, its vote would count twice, or it would accept the
log of another region. So each request names its recipient. HashiCorp's raft and earlier versions of
swimnomad neither send nor read these fields.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from swimnomad.protocol.raft.servers import Configuration, ServerAddress


class Recipient(NamedTuple):
    """The server that a request is meant for. An empty field matches any server."""

    region: str = ""
    node_id: str = ""


ANY_SERVER: Final = Recipient()


def listed_node_id(configuration: Configuration, address: ServerAddress) -> str:
    """Return the node ID that Raft lists at an address, or "" if it lists none."""
    server = configuration.by_address(address)
    return "" if server is None or server.id == address else server.id


def recipient_problem(wanted: Recipient, own: Recipient, *, is_new: bool) -> str:
    """Return why this server must refuse a request, or "" if it may answer.

    Args:
        wanted: The request's recipient.
        own: This server.
        is_new: Whether this server started without Raft data and is not a peer yet. It then answers
            for its predecessor, or a region of two would never recover from the loss of a disk.
    """
    if wanted.region not in ("", own.region):
        return f"the address now belongs to a server of region {own.region}"
    if wanted.node_id not in ("", own.node_id) and not is_new:
        return f"the address now belongs to server {own.node_id}"
    return ""

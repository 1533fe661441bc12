"""Tracking of the connections from client nodes to this server.

A node registers over a connection that it opened, and servers must use the same connection to send
it requests. A connection belongs to the first node that shows its secret on it.

Source: nomad v1.0.4, nomad/client_rpc.go, addNodeConn, getNodeConn.
"""

from contextlib import AbstractAsyncContextManager
from typing import Any, Protocol

from swimnomad.base.values import Redacted
from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.interfaces.identifiers import key_of
from swimnomad.nomad.interfaces.remote import Pieces


class NodeLink(Protocol):
    """A connection from a client, compared by identity."""

    @property
    def established(self) -> float:
        """The Unix time at which the connection was established."""
        ...

    @property
    def is_open(self) -> bool:
        """Whether the connection is still open."""
        ...

    @property
    def is_callable(self) -> bool:
        """Whether the connection is multiplexed, so that the server can send requests over it."""
        ...

    async def ask[Reply](self, request: Request[Reply]) -> Reply:
        """Send a request to the node.

        Raises:
            OperationError: The node rejected the request or is unreachable.
        """
        ...

    def stream(self, request: AgentMonitor) -> AbstractAsyncContextManager[Pieces]:
        """Return a context manager that streams the node's log.

        Raises:
            RemoteStreamFailed: The stream could not be opened, or failed while being read.
        """
        ...


class _Owner(Redacted, frozen=True):
    key: str
    secret_id: str


class NodeLinks:
    """The open connections of each client node."""

    def __init__(self) -> None:
        self._links: dict[str, list[NodeLink]] = {}
        self._owners: dict[NodeLink, _Owner] = {}

    def note(self, node_id: str, secret_id: str, link: NodeLink) -> None:
        """Record that a registered node sent its secret over this connection."""
        # The connection may have closed while the request ran. It would then never be removed.
        if link not in self._owners and link.is_open:
            key = key_of(node_id)
            self._owners[link] = _Owner(key, secret_id)
            links = self._links.setdefault(key, [])
            links.append(link)
            links.sort(key=lambda each: each.established)

    def forget(self, link: NodeLink) -> None:
        """Remove a connection that has closed."""
        owner = self._owners.pop(link, None)
        if owner is not None:
            links = self._links[owner.key]
            links.remove(link)
            if not links:
                del self._links[owner.key]

    def secret_shown_on(self, link: NodeLink) -> str:
        """Return the secret of the node that owns a connection; empty if no node does."""
        owner = self._owners.get(link)
        return "" if owner is None else owner.secret_id

    def newest(self, node_id: str) -> NodeLink | None:
        """Return the node's most recently established connection, if any."""
        links: list[Any] = self._links.get(key_of(node_id), [])
        return links[-1] if links else None

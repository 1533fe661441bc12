"""The interface for calling other agents, implemented by `rpc` and faked in tests."""

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager
from typing import Protocol

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.nomad.api.events import Streamed
from swimnomad.nomad.api.operations import Request

Pieces = AsyncIterator[bytes | None]
"""The chunks of a stream. None is a keepalive."""


class RemoteStreamFailed(OperationError):
    """A stream from another agent failed.

    Attributes:
        code: The HTTP status of the failure, or None if the remote side sent none.
    """

    def __init__(self, text: str, *, code: int | None, may_have_happened: bool = False) -> None:
        super().__init__(text, may_have_happened=may_have_happened)
        self.code = code


class Remote(Protocol):
    """An RPC client for other agents. Error messages match Nomad's, including the prefix."""

    async def ask[Reply](self, server: Address, region: str, request: Request[Reply]) -> Reply:
        """Send a request to one server and wait for the reply while the connection is open.

        Args:
            server: The server's RPC address.
            region: The server's region, which TLS verifies against its certificate.
            request: The request, sent unchanged.

        Raises:
            OperationError: There was no reply, or the server returned an error.
        """
        ...

    def stream(
        self, server: Address, region: str, request: Streamed
    ) -> AbstractAsyncContextManager[Pieces]:
        """Return a context manager that streams a response from one server.

        The arguments are the same as for `ask`.

        Raises:
            RemoteStreamFailed: The stream could not be opened, or ended with an error.
        """
        ...

    async def offers(self, server: Address, region: str, service: str) -> bool:
        """Return whether a server implements an RPC service. May raise `OperationError`."""
        ...

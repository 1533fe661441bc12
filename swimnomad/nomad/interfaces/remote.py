"""The interface for calling other agents, implemented by `rpc` and faked in tests."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager
from typing import Protocol, TypeVar

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.nomad.api.events import Streamed
from swimnomad.nomad.api.operations import Request

Reply = TypeVar("Reply")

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

    async def ask(self, server: Address, region: str, request: Request[Reply]) -> Reply:
        """Ask one server and wait for its answer, for as long as the connection lives.

        Args:
            server: Its RPC address.
            region: The region it serves; TLS checks the server's name against it.
            request: Sent as it is.

        Raises:
            OperationError: If there was no answer, or the answer is a refusal.
        """
        ...

    def stream(
        self, server: Address, region: str, request: Streamed
    ) -> AbstractAsyncContextManager[Pieces]:
        """A streaming request to one server for the length of the block.

        Arguments are those of `ask`.

        Raises:
            StreamFailed: From the block's entry or from the pieces, if the stream cannot be had or
                ends with an error.
        """
        ...

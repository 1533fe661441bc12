"""Detection of which program and version a server is running.

Neither real Nomad servers nor the first swimnomad release implement the identity RPC. They are
distinguished by the `Job` service, which only Nomad has.
"""

from __future__ import annotations

from typing import Final, Protocol, TypeVar

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.api.status import FIRST_RELEASE, NOMAD, ServerIdentity, SwimnomadIdentity

Reply = TypeVar("Reply")

_UNKNOWN: Final = "rpc: can't find service Swimnomad."
_OF_NOMAD: Final = "Job"


class Neighbours(Protocol):
    """An RPC client for other servers, implemented by `PoolRemote`."""

    async def ask(self, server: Address, region: str, request: Request[Reply]) -> Reply:
        """Send a request to one server; see `Remote.ask`."""
        ...

    async def offers(self, server: Address, region: str, service: str) -> bool:
        """Return whether a server implements an RPC service. May raise `OperationError`."""
        ...


async def identify(neighbours: Neighbours, server: Address, region: str) -> ServerIdentity:
    """Return the identity of the server at an address.

    Raises:
        OperationError: The server did not respond.
    """
    try:
        return await neighbours.ask(server, region, SwimnomadIdentity())
    except OperationError as error:
        if _UNKNOWN not in str(error):
            raise
    return NOMAD if await neighbours.offers(server, region, _OF_NOMAD) else FIRST_RELEASE

"""Finding out who answers at a server's address, whichever program and version that is.

Servers of the first released version do not know the question, and neither does a real Nomad
server. What tells them apart is what a Nomad server is for: it has the service `Job`, which that
version does not have.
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
    """Other servers; `rpc.remote.PoolRemote` provides it."""

    async def ask(self, server: Address, region: str, request: Request[Reply]) -> Reply:
        """As `nomad.remote.Remote.ask`."""
        ...

    async def offers(self, server: Address, region: str, service: str) -> bool:
        """Whether a server has any methods of a service. Raises OperationError."""
        ...


async def identify(neighbours: Neighbours, server: Address, region: str) -> ServerIdentity:
    """Who answers at an address.

    Raises:
        OperationError: Nobody does.
    """
    try:
        return await neighbours.ask(server, region, SwimnomadIdentity())
    except OperationError as error:
        if _UNKNOWN not in str(error):
            raise
    return NOMAD if await neighbours.offers(server, region, _OF_NOMAD) else FIRST_RELEASE

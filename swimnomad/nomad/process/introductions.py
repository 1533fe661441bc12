"""Detection of which program and version a server is running.

Neither real Nomad servers nor the first swimnomad release implement the identity RPC. They are
distinguished by the `Job` service, which only Nomad has.
"""

from typing import Final

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.nomad.api.status import FIRST_RELEASE, NOMAD, ServerIdentity, SwimnomadIdentity
from swimnomad.nomad.interfaces.remote import Remote

_UNKNOWN: Final = "rpc: can't find service Swimnomad."
_OF_NOMAD: Final = "Job"


async def identify(remote: Remote, server: Address, region: str) -> ServerIdentity:
    """Return the identity of the server at an address.

    Raises:
        OperationError: The server did not respond.
    """
    try:
        return await remote.ask(server, region, SwimnomadIdentity())
    except OperationError as error:
        if _UNKNOWN not in str(error):
            raise
    return NOMAD if await remote.offers(server, region, _OF_NOMAD) else FIRST_RELEASE

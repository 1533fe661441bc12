"""The TCP listener for Serf RPC clients.

Source: serf v0.9.5, cmd/serf/command/agent/ipc.go, listen.
"""

import logging
from typing import Final

import trio

from swimnomad.base.names import Address
from swimnomad.errors import UsageError, error_text
from swimnomad.live.ipc.commands import IpcContext
from swimnomad.live.ipc.session import Session

CLIENTS_MAX: Final = 256
"""Maximum number of concurrent connections; further ones are closed immediately."""

_log = logging.getLogger("swimnomad.ipc.listener")


async def serve_ipc(
    context: IpcContext,
    wanted: Address,
    *,
    auth_key: str = "",
    task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve Serf RPC until cancelled, then close all connections.

    Args:
        context: Passed to the command handlers.
        wanted: The listen address; port 0 picks a free port.
        auth_key: The token that clients must send; empty disables authentication.
        task_status: Receives the bound address.

    Raises:
        UsageError: The address cannot be bound.
    """
    try:
        listeners = await trio.open_tcp_listeners(wanted.port, host=wanted.host)
    except OSError as error:
        raise UsageError(
            f"cannot listen for Serf RPC clients on {wanted}: {error_text(error)}"
        ) from None
    clients = trio.CapacityLimiter(CLIENTS_MAX)

    async def serve(connection: trio.SocketStream) -> None:
        async with connection:
            try:
                clients.acquire_nowait()
            except trio.WouldBlock:
                _log.warning("rejected a Serf RPC connection: limit of %d reached", CLIENTS_MAX)
                return
            try:
                await Session(connection, context, auth_key).run()
            finally:
                clients.release()

    name = listeners[0].socket.getsockname()
    task_status.started(Address(name[0], name[1]))
    await trio.serve_listeners(serve, listeners)

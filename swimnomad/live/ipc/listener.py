"""Listens for clients of the agent RPC, and serves each of them.

Source: serf v0.9.5, cmd/serf/command/agent/ipc.go, listen.
"""

from __future__ import annotations

import logging
from typing import Final

import trio

from swimnomad.base.names import Address
from swimnomad.errors import UsageError, error_text
from swimnomad.live.ipc.commands import IpcContext
from swimnomad.live.ipc.session import Session

CLIENTS_MAX: Final = 256
"""Connections at one time; further ones are closed at once."""

_log = logging.getLogger("swimnomad.ipc.listener")


async def serve_ipc(
    context: IpcContext,
    wanted: Address,
    *,
    auth_key: str = "",
    task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve the agent RPC until cancelled; then every connection is closed.

    Args:
        context: What handlers need.
        wanted: Where to listen; port 0 lets the system choose.
        auth_key: The key that clients must send; empty for none.
        task_status: Where the address is reported to.

    Raises:
        UsageError: The address cannot be listened on.
    """
    try:
        listeners = await trio.open_tcp_listeners(wanted.port, host=wanted.host)
    except OSError as error:
        raise UsageError(
            f"cannot listen for Serf's clients on {wanted}: {error_text(error)}"
        ) from None
    clients = trio.CapacityLimiter(CLIENTS_MAX)

    async def serve(connection: trio.SocketStream) -> None:
        async with connection:
            try:
                clients.acquire_nowait()
            except trio.WouldBlock:
                _log.warning("%d clients of Serf's RPC are too many: one is sent away", CLIENTS_MAX)
                return
            try:
                await Session(connection, context, auth_key).run()
            finally:
                clients.release()

    name = listeners[0].socket.getsockname()
    task_status.started(Address(name[0], name[1]))
    await trio.serve_listeners(serve, listeners)

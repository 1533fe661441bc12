"""Name lookup and polling."""

import asyncio
import socket
from typing import Any

from swimnomad.features.apps.sim.hooks import polling
from swimnomad.features.apps.sim.hooks.redirect import Simulated
from swimnomad.features.apps.sim.net import names
from swimnomad.features.apps.sim.process import Process


def _among_nodes(look_up: Simulated) -> Simulated:
    def call(process: Process, *arguments: object, **options: object) -> object:
        process.observations += 1
        return look_up(process.sockets.addresses, *arguments, **options)

    return call


async def _loop_getaddrinfo(_: Process, loop: object, *arguments: Any, **options: Any) -> object:  # noqa: ANN401
    """Look a name up without the thread that asyncio would start for it."""
    await asyncio.sleep(0)
    return socket.getaddrinfo(*arguments, **options)


FUNCTIONS: dict[str, Simulated] = {
    "socket:getaddrinfo": _among_nodes(names.getaddrinfo),
    "socket:getnameinfo": _among_nodes(names.getnameinfo),
    "socket:gethostbyname": _among_nodes(names.resolve),
    "socket:gethostbyname_ex": _among_nodes(names.host_entry),
    "socket:gethostbyaddr": _among_nodes(names.host_entry),
    "select:select": polling.select_sockets,
    "select:poll": polling.Poll,
    "select:epoll": polling.Epoll,
}
METHODS: list[tuple[type, str, Simulated]] = [
    (asyncio.BaseEventLoop, "getaddrinfo", _loop_getaddrinfo)
]

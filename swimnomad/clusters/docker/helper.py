"""Reaches into a container's network through a helper container.

The host may have no route to containers, and their APIs often listen only on loopback. So a helper
joins the network namespace, and makes our socket calls there. `relay_sockets` hides this from httpx
and `probe`. A helper exits, and is removed, when its input is closed, even by SIGKILL.
"""

import errno
import inspect
import itertools
import math
import os
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from queue import SimpleQueue
from socket import SocketKind
from typing import Any

import trio

from swimnomad.clusters.docker import helper_program
from swimnomad.clusters.docker.engine import error_line, start_python
from swimnomad.errors import OperationError

_REFUSED = 111
"""ECONNREFUSED on Linux. The host may run another system."""
_numbers = itertools.count(1)
"""Numbers for calls and sockets. An accepted socket has the number of its call."""


class Helper:
    """A helper container. It outlives event loops, since only a thread reads its replies.

    Args:
        image: An image with `python3` and `nft`.
        network: A network's name, or `container:ID` for that container's namespace.
        label: Its label, as `NAME=VALUE`.
        may_filter: Whether it may change the firewall.
    """

    def __init__(self, image: str, network: str, label: str, *, may_filter: bool) -> None:
        source = inspect.getsource(helper_program)
        self._process = start_python(image, source, network, label, is_net_admin=may_filter)
        self._waiting: dict[int, SimpleQueue[tuple[int, Any]]] = {}
        self.problem = ""
        """Why the helper has exited; empty while it runs."""
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        output, errors = self._process.stdout, self._process.stderr
        assert output is not None
        assert errors is not None
        with output, errors:
            while reply := helper_program.read_message(output):
                call, error, result = reply
                self._waiting.pop(call).put((error, result))
            self.problem = f"the helper container exited: {error_line(errors.read())}"
        for waiting in list(self._waiting.values()):
            waiting.put((errno.EPIPE, None))
        self._process.wait()

    def post(self, number: int, method: str, *arguments: object, call: int = 0) -> None:
        """Make a call without waiting for its result."""
        assert self._process.stdin is not None
        with suppress(OSError, ValueError):  # The reader reports that the helper has exited.
            helper_program.write_message(self._process.stdin, (call, number, method, arguments))

    async def call(self, number: int, method: str, *arguments: object) -> Any:  # noqa: ANN401
        """Call a method of a socket, and return its result or raise `OSError`."""
        call = next(_numbers)
        waiting = self._waiting[call] = SimpleQueue()
        if self.problem:
            waiting.put((errno.EPIPE, None))
        self.post(number, method, *arguments, call=call)
        error, result = await trio.to_thread.run_sync(
            waiting.get, abandon_on_cancel=True, limiter=trio.CapacityLimiter(math.inf)
        )
        if error:
            kind = ConnectionRefusedError if error == _REFUSED else OSError
            raise kind(error, self.problem or os.strerror(error))
        return result

    async def wait_started(self) -> None:
        """Wait until the helper runs, or raise `OperationError`."""
        try:
            await self.call(0, "ready")
        except OSError:
            raise OperationError(self.problem, may_have_happened=False) from None

    async def run_nft(self, script: str) -> None:
        """Run an nftables script, or raise `OperationError`."""
        try:
            status, errors = await self.call(0, "nft", script.encode())
        except OSError as error:
            raise OperationError(str(error.strerror), may_have_happened=True) from None
        if status:
            raise OperationError(f"nft failed: {error_line(errors)}", may_have_happened=False)

    def stop(self) -> None:
        """Make the helper exit."""
        assert self._process.stdin is not None
        with suppress(OSError):
            self._process.stdin.close()

    def wait(self, timeout: float) -> None:
        """Wait until the stopped helper has been removed."""
        self._reader.join(timeout)


Route = Callable[[str, int], tuple[Helper, Sequence[str]]]
"""Returns the helper for a host and port, and the hosts to try from there; or raises `OSError`."""


def relay_sockets(route: Route) -> None:
    """Make helpers open all IPv4 sockets of the current event loop."""

    class Factory(trio.abc.SocketFactory):
        def socket(self, family: int = 0, type: int = 0, proto: int = 0) -> trio.socket.SocketType:  # noqa: A002
            return _RelayedSocket(route, is_udp=type == trio.socket.SOCK_DGRAM)

    trio.socket.set_custom_socket_factory(Factory())


class _RelayedSocket(trio.socket.SocketType):
    """The socket methods that trio's streams and `probe` use. A cancelled read loses its data."""

    did_shutdown_SHUT_WR = False

    def __init__(self, route: Route, *, is_udp: bool) -> None:
        self._route, self._is_udp = route, is_udp
        self._helper: Helper | None = None
        self._number = 0
        self._name: Any = None

    @property
    def type(self) -> SocketKind:
        return trio.socket.SOCK_DGRAM if self._is_udp else trio.socket.SOCK_STREAM

    async def _open(self, method: str, host: str, port: int) -> None:
        helper, hosts = self._route(host, port)
        for candidate in hosts:
            self.close()
            self._helper, self._number = helper, next(_numbers)
            helper.post(self._number, "open", self._is_udp)
            try:
                self._name = await self._call(method, (candidate, port))
                return
            except ConnectionRefusedError:
                if candidate == hosts[-1]:
                    raise

    async def _call(self, method: str, *arguments: object) -> Any:  # noqa: ANN401
        if self._helper is None:
            raise trio.ClosedResourceError
        return await self._helper.call(self._number, method, *arguments)

    async def connect(self, address: Any) -> None:  # noqa: ANN401
        await self._open("connect", *address[:2])

    async def bind(self, address: Any) -> None:  # noqa: ANN401
        await self._open("bind", *address[:2])

    def listen(self, backlog: int = 0) -> None:
        assert self._helper is not None
        self._helper.post(self._number, "listen")

    async def accept(self) -> tuple[trio.socket.SocketType, None]:
        accepted = _RelayedSocket(self._route, is_udp=False)
        accepted._number, accepted._helper = await self._call("accept"), self._helper
        return accepted, None

    async def recv(self, size: int, flags: int = 0) -> bytes:
        return bytes(await self._call("recv", size))

    async def send(self, data: bytes, flags: int = 0) -> int:  # type: ignore[override]
        return int(await self._call("send", bytes(data)))

    async def sendto(self, data: bytes, address: Any) -> int:  # type: ignore[override]  # noqa: ANN401
        return int(await self._call("sendto", data, address))

    def getsockname(self) -> Any:  # noqa: ANN401
        return self._name

    def setsockopt(self, *_: object) -> None:
        """Keep the defaults, which are good enough for short requests."""

    def is_readable(self) -> bool:
        """Return True, which keeps httpx from reusing the connection."""
        return True

    def fileno(self) -> int:
        return self._number if self._helper else -1

    def close(self) -> None:
        if self._helper is not None:
            self._helper.post(self._number, "close")
        self._helper = None

    def __enter__(self) -> _RelayedSocket:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

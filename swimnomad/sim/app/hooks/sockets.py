"""`socket.socket` on the simulated network, with the errors that Linux gives."""

# The methods take any buffer and address, as the standard ones do, but not all of their overloads.
# mypy: disable-error-code="override"
# ruff: noqa: ANN401

from __future__ import annotations

import errno
import math
import socket
import struct
from collections import deque
from collections.abc import Iterable
from selectors import EVENT_READ, EVENT_WRITE
from typing import Any, NoReturn

from swimnomad.base.names import Address
from swimnomad.sim.app.net import messages
from swimnomad.sim.app.net.messages import ANY_HOST, LOOPBACK, WINDOW_BYTES, WINDOW_STEP_BYTES
from swimnomad.sim.app.net.table import SocketState, os_error
from swimnomad.sim.app.running import Process, running
from swimnomad.sim.host import DATAGRAM_OVERHEAD_BYTES

PACKET_BYTES_MAX = 65_507
FIRST_MULTICAST_OCTET = 224
_TYPE_MASK = 0xF
_RESET_ON_CLOSE = struct.pack("ii", 1, 0)
_DONT_WAIT = int(getattr(socket, "MSG_DONTWAIT", 0))
_PEEK, _WAIT_ALL = int(socket.MSG_PEEK), int(socket.MSG_WAITALL)


class SimulatedSocket(socket.socket):
    """An IPv4 socket of the running process. Its base class never gets a real descriptor."""

    family = socket.AF_INET
    type = socket.SOCK_STREAM
    proto = 0
    timeout: float | None = None

    def __init__(
        self,
        family: int = -1,
        type: int = -1,  # noqa: A002
        proto: int = -1,
        fileno: int | None = None,
    ) -> None:
        self._io_refs, self._closed, self._descriptor = 0, False, -1
        assert running.process is not None
        self._process: Process = running.process
        self._table = self._process.sockets
        kind = socket.SOCK_STREAM if type == -1 else type & _TYPE_MASK
        if family == socket.AF_INET6:  # Libraries expect this of a host without IPv6.
            raise OSError(errno.EAFNOSUPPORT, "simulated nodes have only IPv4")
        if family not in (-1, self.family) or kind not in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            self._process.refuse("Unix and raw sockets")
        if fileno is None:
            fileno = self._table.open("tcp" if kind == socket.SOCK_STREAM else "udp").descriptor
        elif fileno not in self._table.states:
            self._process.refuse("real sockets")
        self._descriptor, self.proto = fileno, max(proto, 0)
        self.timeout = socket.getdefaulttimeout()
        if type != -1 and type & getattr(socket, "SOCK_NONBLOCK", 0):
            self.timeout = 0.0
        if self._state().transport == "udp":
            self.type = socket.SOCK_DGRAM

    def _state(self) -> SocketState:
        if state := self._table.states.get(self._descriptor):
            return state
        raise os_error(errno.EBADF)

    def _wait(self, event: int, flags: int = 0) -> SocketState:
        """Return the state once it is ready. A blocking socket blocks its process until then."""
        state, process = self._state(), self._process
        if state.transport == "tcp" and state.stream is None and state.backlog is None:
            raise os_error(errno.ENOTCONN)
        if not state.ready_events() & event:
            if self.timeout == 0 or flags & _DONT_WAIT:
                raise os_error(errno.EAGAIN)
            if not process.block(self.timeout or math.inf, lambda: state.ready_events() & event):
                raise TimeoutError("timed out")
        return state

    def _address(self, address: Any) -> Address:
        host, port = address
        if not 0 <= port <= 0xFFFF:
            raise OverflowError("port must be 0-65535")
        host = host.decode() if isinstance(host, bytes) else host
        host = "255.255.255.255" if host == "<broadcast>" else self._table.resolve(host)
        if int(host.partition(".")[0]) >= FIRST_MULTICAST_OCTET:
            self._process.refuse("broadcast and multicast")
        return Address(host, port)

    def _destination(self, address: Any) -> Address:
        to = self._address(address)
        return Address(LOOPBACK, to.port) if to.host == ANY_HOST else to

    # Properties.

    def fileno(self) -> int:
        return self._descriptor

    def getsockname(self) -> Any:
        return tuple(self._state().local)

    def getpeername(self) -> Any:
        state = self._state()
        if state.remote is None or state.is_connecting:
            raise os_error(errno.ENOTCONN)
        return tuple(state.remote)

    def settimeout(self, timeout: float | None) -> None:
        self.timeout = timeout

    def gettimeout(self) -> float | None:
        return self.timeout

    def setblocking(self, is_blocking: bool) -> None:
        self.timeout = None if is_blocking else 0.0

    def getblocking(self) -> bool:
        return self.timeout != 0

    def set_inheritable(self, inheritable: bool) -> None:
        """Do nothing: there are no child processes."""

    def setsockopt(self, level: int, option: int, value: int | bytes) -> None:
        self._state().options[level, option] = value

    def getsockopt(self, level: int, option: int, size: int = 0) -> int | bytes:
        state = self._state()
        value = state.options.get((level, option), 0)
        if level == socket.SOL_SOCKET:
            if option == socket.SO_ERROR:
                value = state.take_error()
            elif option == socket.SO_TYPE:
                value = self.type
            elif option == socket.SO_ACCEPTCONN:
                value = int(state.backlog is not None)
            elif option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
                value = WINDOW_BYTES
        if size and isinstance(value, int):
            return struct.pack("i", value).ljust(size, b"\0")
        return value

    # Opening and closing.

    def bind(self, address: Any) -> None:
        self._table.bind(self._state(), self._address(address))

    def listen(self, backlog: int = 128) -> None:
        state = self._state()
        if state.transport == "udp" or state.stream is not None:
            raise os_error(errno.EINVAL)
        if state.binding is None:
            self.bind(state.local)
        assert state.binding is not None
        state.backlog = state.backlog or deque()
        self._process.emit(messages.Listen(state.binding, max(backlog, 0) + 1 - len(state.backlog)))

    def accept(self) -> tuple[socket.socket, Any]:
        state = self._state()
        if state.backlog is None or state.binding is None:
            raise os_error(errno.EINVAL)
        self._wait(EVENT_READ)
        self._process.emit(messages.Accept(state.binding))
        accepted = SimulatedSocket(proto=self.proto, fileno=state.backlog.popleft().descriptor)
        return accepted, accepted.getpeername()

    def connect(self, address: Any) -> None:
        if error := self.connect_ex(address):
            raise os_error(error)

    def connect_ex(self, address: Any) -> int:
        state = self._state()
        if state.stream is not None:
            return state.take_error() or (errno.EALREADY if state.is_connecting else errno.EISCONN)
        self._table.connect(state, self._destination(address))
        if state.is_connecting and self.timeout == 0:
            return errno.EINPROGRESS
        return self._wait(EVENT_WRITE).take_error()

    def shutdown(self, how: int) -> None:
        state = self._state()
        if state.stream is None:
            raise os_error(errno.ENOTCONN)
        if how != socket.SHUT_WR:
            state.has_read_ended = True
        if how != socket.SHUT_RD and not state.has_write_ended:
            state.has_write_ended = True
            self._process.emit(messages.EndWriting(state.stream))
        self._table.changed[self._descriptor] = None

    def detach(self) -> int:
        descriptor, self._descriptor = self._descriptor, -1
        return descriptor

    def dup(self) -> NoReturn:
        self._process.refuse("duplicated sockets")

    def _real_close(self) -> None:
        state = self._table.states.get(self.detach())
        # The garbage collector may close a socket while its process is not running.
        if state is not None and running.process is self._process:
            linger = state.options.get((socket.SOL_SOCKET, socket.SO_LINGER))
            self._table.close(state, is_reset=linger == _RESET_ON_CLOSE)

    # Sending.

    def send(self, data: Any, flags: int = 0) -> int:
        state = self._wait(EVENT_WRITE, flags)
        if state.remote is None:
            raise os_error(errno.EDESTADDRREQ)
        if state.stream is None:
            return self.sendto(data, state.remote)
        if state.has_write_ended:
            raise os_error(state.take_error() or errno.EPIPE)
        segment = bytes(memoryview(data).cast("B")[: min(state.window, WINDOW_STEP_BYTES)])
        self._process.emit(messages.Write(state.stream, segment))
        state.window -= len(segment)
        return len(segment)

    def sendall(self, data: Any, flags: int = 0) -> None:
        rest = memoryview(data).cast("B")
        while rest:
            rest = rest[self.send(rest, flags) :]

    def sendto(self, data: Any, *flags_and_address: Any) -> int:
        state = self._state()
        if state.transport == "tcp":
            return self.send(data)
        packet, to = bytes(memoryview(data)), self._destination(flags_and_address[-1])
        if len(packet) > PACKET_BYTES_MAX:
            raise os_error(errno.EMSGSIZE)
        self._process.emit(messages.SendPacket(self._table.source_for(state, to), to, packet))
        return len(packet)

    def sendmsg(
        self, buffers: Iterable[Any], ancillary: object = (), flags: int = 0, address: Any = None
    ) -> int:
        data = bytearray()
        for buffer in buffers:  # Copy no more of a large write than can be sent.
            data += memoryview(buffer).cast("B")[: WINDOW_STEP_BYTES - len(data)]
        return self.send(data, flags) if address is None else self.sendto(data, address)

    # Receiving.

    def recv(self, size: int, flags: int = 0) -> bytes:
        data = self.recvfrom(size, flags)[0]
        if flags & _WAIT_ALL and self.timeout is None and self.type == socket.SOCK_STREAM:
            while len(data) < size and (more := self.recv(size - len(data))):
                data += more
        return data

    def recvfrom(self, size: int, flags: int = 0) -> tuple[bytes, Any]:
        state = self._wait(EVENT_READ, flags)
        if state.stream is None:
            packet = state.packets[0]
            if not flags & _PEEK:
                state.packets.popleft()
                state.packet_bytes -= len(packet.data) + DATAGRAM_OVERHEAD_BYTES
            return packet.data[:size], tuple(packet.source)
        if state.error and not state.received:
            raise os_error(state.take_error())
        data = bytes(state.received[:size])
        if not flags & _PEEK:
            del state.received[:size]
            steps, state.consumed = divmod(state.consumed + len(data), WINDOW_STEP_BYTES)
            for _ in range(steps):
                self._process.emit(messages.OpenWindow(state.stream))
        return data, None

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        return self.recvfrom_into(buffer, nbytes, flags)[0]

    def recvfrom_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> tuple[int, Any]:
        with memoryview(buffer).cast("B") as view:
            data, source = self.recvfrom(nbytes or len(view), flags)
            view[: len(data)] = data
        return len(data), source

    def recvmsg(self, size: int, ancillary_size: int = 0, flags: int = 0) -> tuple[Any, ...]:
        data, source = self.recvfrom(size, flags)
        return data, [], 0, source

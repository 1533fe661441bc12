"""The methods of `socket.socket` on the simulated network, with the errors that Linux gives."""

# ruff: noqa: ANN401 - the methods take any buffer and address, as the standard ones do

import errno
import math
import socket
import struct
import sys
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import lru_cache
from ipaddress import ip_address
from operator import index
from typing import Any

from swimnomad.base.names import Address
from swimnomad.features.apps.sim.net import messages
from swimnomad.features.apps.sim.net.messages import (
    ANY_HOST,
    ANY_HOST_V6,
    LOOPBACK,
    LOOPBACK_V6,
    WINDOW_STEP_BYTES,
)
from swimnomad.features.apps.sim.net.names import resolve, socket_address
from swimnomad.features.apps.sim.net.options import DEFAULTS, WITHOUT_EFFECT, option_name
from swimnomad.features.apps.sim.net.state import ERROR, READABLE, WRITABLE, SocketState, os_error
from swimnomad.features.apps.sim.process import Process, running
from swimnomad.features.apps.sim.watchdog import Hang
from swimnomad.sim.inbox import DATAGRAM_OVERHEAD_BYTES

PACKET_BYTES_MAX = 65_507
SEND_NS_PER_BYTE = 8
"""Cost of sending UDP packets in a loop, including their overhead: 1 Gbit/s."""
FLOOD_BYTES = 256 << 20
"""UDP traffic without a wait that is taken for an endless loop. A `Cluster` keeps all of it."""
BROADCAST = "255.255.255.255"
_DONT_WAIT = int(getattr(socket, "MSG_DONTWAIT", 0))
_PEEK, _WAIT_ALL = int(socket.MSG_PEEK), int(socket.MSG_WAITALL)
_TRUNCATED, _OUT_OF_BAND = int(getattr(socket, "MSG_TRUNC", 0)), int(socket.MSG_OOB)
_DESTINATIONS = {ANY_HOST: LOOPBACK, ANY_HOST_V6: LOOPBACK_V6}
"""What a wildcard means as a destination."""


@lru_cache(maxsize=1024)
def _is_multicast(host: str) -> bool:
    return ip_address(host).is_multicast


def _check_size(size: int) -> None:
    if index(size) < 0:
        raise ValueError("negative buffersize")


class SimulatedSocket:
    """The part of a `socket.socket` that is written in C for a real one."""

    __slots__ = ("_table", "descriptor", "family", "process", "proto", "timeout", "type")

    def __init__(self, process: Process, descriptor: int, proto: int) -> None:
        self.process, self._table = process, process.sockets
        self.descriptor, self.proto = descriptor, proto
        state = self.state()
        self.family = state.family
        self.type = socket.SOCK_STREAM if state.transport == "tcp" else socket.SOCK_DGRAM
        self.timeout: float | None = None

    def state(self) -> SocketState:
        if state := self._table.states.get(self.descriptor):
            return state
        raise os_error(errno.EBADF)

    def deadline(self) -> float:
        """Return the time at which a call that starts now times out, however often it waits."""
        return self.process.scheduler.now + (self.timeout or math.inf)

    def _is_blocking(self, flags: int) -> bool:
        """Return whether the kernel would block. Python implements a timeout by polling."""
        return not (self.state().is_nonblocking or flags & _DONT_WAIT)

    def wait(self, event: int, flags: int = 0, deadline: float | None = None) -> SocketState:
        """Return the state once it is ready. A blocking socket blocks its thread until then."""
        state, scheduler = self.state(), self.process.scheduler
        if flags & _OUT_OF_BAND:
            self.process.refuse("out-of-band messages")
        if state.partner is None:
            scheduler.is_working = True
        event |= ERROR
        while not state.ready_events() & event:
            if flags & _DONT_WAIT or (state.is_nonblocking and not self.timeout):
                scheduler.retry()
                raise os_error(errno.EAGAIN)
            if not scheduler.wait_until(
                deadline or self.deadline(), lambda: state.ready_events() & event
            ):
                raise TimeoutError("timed out")
        return state

    def _address(self, address: Any) -> Address:
        parts_max = 4 if self.family == socket.AF_INET6 else 2
        if not isinstance(address, tuple):
            raise TypeError(
                f"{self.family.name} address must be tuple, not {type(address).__name__}"
            )
        if not 2 <= len(address) <= parts_max:
            raise TypeError(f"{self.family.name} address must be a pair (host, port)")
        host, port = address[0], index(address[1])
        if not isinstance(host, str | bytes | bytearray):
            raise TypeError(f"str, bytes or bytearray expected, not {type(host).__name__}")
        if not 0 <= port <= 0xFFFF:
            raise OverflowError("port must be 0-65535")
        host = host if isinstance(host, str) else host.decode()
        host = (
            BROADCAST
            if host == "<broadcast>"
            else resolve(self._table.addresses, host, self.family)
        )
        if host == BROADCAST or _is_multicast(host):
            self.process.refuse("broadcast and multicast")
        return Address(host, port)

    def _destination(self, address: Any) -> Address:
        host, port = self._address(address)
        return Address(_DESTINATIONS.get(host, host), port)

    # Properties.

    def fileno(self) -> int:
        return self.descriptor

    def getsockname(self) -> Any:
        state = self.state()
        return "" if state.partner else socket_address(self.family, *state.local)

    def getpeername(self) -> Any:
        state = self.state()
        if state.partner:
            return ""
        if state.remote is None or state.is_connecting or state.is_broken:
            raise os_error(errno.ENOTCONN)
        return socket_address(self.family, *state.remote)

    def settimeout(self, timeout: float | None) -> None:
        if timeout is not None and not timeout >= 0:
            raise ValueError("Timeout value out of range")
        self.state().is_nonblocking = timeout is not None
        self.timeout = None if timeout is None else float(timeout)

    def gettimeout(self) -> float | None:
        return self.timeout

    def setblocking(self, is_blocking: bool) -> None:
        self.settimeout(None if is_blocking else 0.0)

    def getblocking(self) -> bool:
        return self.timeout != 0

    def set_inheritable(self, inheritable: bool) -> None:
        """Do nothing: there are no child processes."""

    def get_inheritable(self) -> bool:
        return False

    def setsockopt(self, level: int, option: int, value: Any, size: int = 0) -> None:
        state, name = self.state(), option_name(level, option)
        if "MEMBERSHIP" in name or "JOIN_GROUP" in name:
            self.process.refuse("broadcast and multicast")
        if name.startswith("TCP_KEEP") and isinstance(value, int) and value < 1:
            raise os_error(errno.EINVAL)
        state.options[name] = value if isinstance(value, int) else bytes(value or size)
        is_udp_buffer = name == "SO_RCVBUF" and state.transport == "udp"
        if name in DEFAULTS:
            self._table.apply_options(state)
        elif not (name in WITHOUT_EFFECT or is_udp_buffer or state.partner):
            self.process.note(f"The socket option {name} is not simulated, and had no effect.")

    def getsockopt(self, level: int, option: int, size: int = 0) -> int | bytes:
        state, name = self.state(), option_name(level, option)
        if name == "TCP_INFO":
            raise os_error(errno.ENOPROTOOPT)
        computed: dict[str, Callable[[], int]] = {
            "SO_ERROR": state.take_error,
            "SO_TYPE": lambda: self.type,
            "SO_DOMAIN": lambda: self.family,
            "SO_ACCEPTCONN": lambda: state.backlog is not None,
        }
        value = int(computed[name]()) if name in computed else state.options.value(name)
        if size and isinstance(value, int):
            return struct.pack("i", value).ljust(size, b"\0")
        return value

    # Opening and closing.

    def bind(self, address: Any) -> None:
        self._table.bind(self.state(), self._address(address))

    def listen(self, backlog: int = 128) -> None:
        state = self.state()
        if state.transport == "udp":
            raise os_error(errno.EOPNOTSUPP)
        if state.is_connection:
            raise os_error(errno.EINVAL)
        if not state.bindings:
            self._table.bind(state, state.local)
        state.backlog, state.backlog_max = state.backlog or deque(), max(index(backlog), 0) + 1
        self._table.listen(state)
        if [binding.address.host for binding in state.bindings] == [ANY_HOST_V6]:
            self.process.note(
                f"A socket on port {state.local.port} has IPV6_V6ONLY, so no other node can reach "
                "it: nodes have only IPv4 addresses."
            )

    def _accept(self) -> tuple[int, Any]:
        if self.state().backlog is None:
            raise os_error(errno.EINVAL)
        if not (backlog := self.wait(READABLE).backlog):  # Another thread has shut it down.
            raise os_error(errno.EINVAL)
        binding, accepted = backlog.popleft()
        self.process.emit(messages.Accept(binding))
        descriptor = self._table.add_descriptor(accepted)
        self._table.note_read(accepted)
        assert accepted.remote is not None
        return descriptor, socket_address(self.family, *accepted.remote)

    def connect(self, address: Any) -> None:
        if error := self._connect(address):
            raise os_error(error)

    def connect_ex(self, address: Any) -> int:
        try:
            return self._connect(address)
        except TimeoutError:
            return errno.EAGAIN

    def _connect(self, address: Any) -> int:
        state = self.state()
        if state.is_connecting and state.is_broken and not state.error:
            self._table.disconnect(state)
        if state.is_connection:
            return state.take_error() or (errno.EALREADY if state.is_connecting else errno.EISCONN)
        self._table.connect(state, self._destination(address))
        if state.transport == "udp":
            return 0
        if state.is_nonblocking and not self.timeout:
            return errno.EINPROGRESS
        return self.wait(WRITABLE).take_error()

    def shutdown(self, how: int) -> None:
        state = self.state()
        if index(how) not in (socket.SHUT_RD, socket.SHUT_WR, socket.SHUT_RDWR):
            raise os_error(errno.EINVAL)
        is_udp = state.transport == "udp"
        if state.is_broken or not (is_udp or state.is_connection or state.backlog is not None):
            raise os_error(errno.ENOTCONN)
        if how != socket.SHUT_WR:
            state.has_read_ended = True
        if how != socket.SHUT_RD and not state.has_write_ended:
            state.has_write_ended = True
            if state.partner:
                state.partner.has_read_ended = True
                state.partner.notify()
            elif state.stream:
                self.process.emit(messages.EndWriting(state.stream))
        state.notify()
        if is_udp and state.remote is None:  # It has taken effect nevertheless.
            raise os_error(errno.ENOTCONN)

    def detach(self) -> int:
        descriptor, self.descriptor = self.descriptor, -1
        return descriptor

    def _real_close(self) -> None:
        if (descriptor := self.detach()) in self._table.states:
            self.process.close_descriptor(descriptor)

    # Sending.

    def send(self, data: Any, flags: int = 0) -> int:
        sent = self._send_some(data, flags)
        if self._is_blocking(flags):
            view = memoryview(data).cast("B")
            with suppress(OSError):  # The next call finds that the connection has ended.
                while sent < len(view):
                    sent += self._send_some(view[sent:], flags)
        return sent

    def _send_some(self, data: Any, flags: int, deadline: float | None = None) -> int:
        state = self.state()
        if state.transport == "udp":
            if state.remote is None:
                raise os_error(errno.EDESTADDRREQ)
            return self._send_packet(state, data, state.remote)
        # Otherwise a loop of small writes would never see that the peer has reset the connection.
        self.process.scheduler.compute(DATAGRAM_OVERHEAD_BYTES * SEND_NS_PER_BYTE)
        if flags or not state.window > 0 or state.is_connecting:
            self.wait(WRITABLE, flags, deadline)
        if type(data) is bytes and len(data) <= min(state.window, WINDOW_STEP_BYTES):
            self.write(data)
            return len(data)
        with memoryview(data).cast("B") as view:
            size = min(len(view), max(state.window, 0))
            for start in range(0, max(size, 1), WINDOW_STEP_BYTES):
                self.write(bytes(view[start : min(start + WINDOW_STEP_BYTES, size)]))
        return size

    def write(self, segment: bytes) -> None:
        """Send data on a connection at once, even if its window is full."""
        state = self.state()
        if state.has_write_ended or not state.is_connection:
            raise os_error(state.take_error() or errno.EPIPE)
        if not segment:
            return
        if state.stream is not None:
            self.process.scheduler.is_working = True
            self.process.emit(messages.Write(state.stream, segment))
        elif state.partner is not None:
            state.partner.received += segment
            state.partner.notify()
            if running.process is not self.process:  # A test is waking an event loop.
                self.process.wake()
        state.window -= len(segment)

    def sendall(self, data: Any, flags: int = 0) -> None:
        rest, deadline = memoryview(data).cast("B"), self.deadline()
        while rest := rest[self._send_some(rest, flags, deadline) :]:
            pass

    def sendto(self, data: Any, *flags_and_address: Any) -> int:
        if len(flags_and_address) not in (1, 2):
            raise TypeError(f"sendto() takes 2 or 3 arguments ({len(flags_and_address) + 1} given)")
        state, flags = self.state(), [index(flag) for flag in flags_and_address[:-1]]
        if state.transport == "tcp":
            return self.send(data, *flags)
        return self._send_packet(state, data, self._destination(flags_and_address[-1]))

    def _send_packet(self, state: SocketState, data: Any, to: Address) -> int:
        packet = bytes(memoryview(data))
        if len(packet) > PACKET_BYTES_MAX:
            raise os_error(errno.EMSGSIZE)
        if state.error or state.has_write_ended:
            raise os_error(state.take_error() or errno.EPIPE)
        self.process.scheduler.is_working = True
        source = self._table.source_for(state, to)
        self.process.emit(messages.SendPacket(source, to, packet, state.remote == to))
        self._charge_for(len(packet) + DATAGRAM_OVERHEAD_BYTES)
        return len(packet)

    def _charge_for(self, size: int) -> None:
        """Let sending take time. Unlike TCP, UDP has no window that would ever block a loop."""
        scheduler = self.process.scheduler
        if (thread := scheduler.current) is not None:
            thread.sent_bytes += size
            if thread.sent_bytes > FLOOD_BYTES:
                text = f"the code sent {FLOOD_BYTES >> 20} MiB of UDP packets without waiting"
                thread.sent_bytes = 0
                self.process.fail_here(Hang(f"{text}; a loop that sends must also sleep"))
        scheduler.compute(size * SEND_NS_PER_BYTE)

    def sendmsg(
        self, buffers: Iterable[Any], ancillary: Any = (), flags: int = 0, address: Any = None
    ) -> int:
        if ancillary:
            self.process.refuse("ancillary data on sockets and descriptor passing")
        # An event loop offers its whole buffer again and again, so copy only one segment of it.
        data, limit = bytearray(), sys.maxsize if self._is_blocking(flags) else WINDOW_STEP_BYTES
        for buffer in buffers:
            data += memoryview(buffer).cast("B")[: limit - len(data)]
        return self.send(data, flags) if address is None else self.sendto(data, address)

    # Receiving.

    def recv(self, size: int, flags: int = 0) -> bytes:
        return self.recvmsg(size, 0, flags)[0] if index(size) else b""

    def recvfrom(self, size: int, flags: int = 0) -> tuple[bytes, Any]:
        data, _, _, source = self.recvmsg(size, 0, flags)
        return data, source

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        is_empty = not (nbytes or memoryview(buffer).nbytes)
        return 0 if is_empty else self.recvfrom_into(buffer, nbytes, flags)[0]

    def recvfrom_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> tuple[int, Any]:
        with memoryview(buffer).cast("B") as view:
            if view.readonly:
                raise TypeError("the buffer must be a read-write bytes-like object")
            if nbytes > len(view):
                raise ValueError("buffer too small for requested bytes")
            data, source = self.recvfrom(nbytes or len(view), flags)
            view[: len(data)] = data
        return len(data), source

    def recvmsg_into(self, *_: object) -> None:
        self.process.refuse("calls of recvmsg_into")

    def recvmsg(
        self, size: int, ancillary_size: int = 0, flags: int = 0
    ) -> tuple[bytes, list[Any], int, Any]:
        _check_size(size)
        _check_size(ancillary_size)
        state = self.state()
        if state.transport == "tcp" and not state.is_connection:
            raise os_error(errno.ENOTCONN)
        if flags or not state.received:
            self.wait(READABLE, flags)
        if state.error and not state.received:
            raise os_error(state.take_error())
        if state.transport == "tcp":
            data = bytes(state.received[:size])
            if not flags & _PEEK:
                self._consume(state, len(data))
                if flags & _WAIT_ALL and self._is_blocking(flags):
                    while more := self.recv(size - len(data)):
                        data += more
            return data, [], 0, None
        if not state.packets:  # It was shut down, which only a blocking call notices.
            if self._is_blocking(flags):
                return b"", [], 0, None
            self.process.scheduler.wait(self.timeout or 0)
            raise TimeoutError("timed out") if self.timeout else os_error(errno.EAGAIN)
        packet = state.packets[0]
        if not flags & _PEEK:
            state.packets.popleft()
            state.packet_bytes -= len(packet.data) + DATAGRAM_OVERHEAD_BYTES
        truncated = _TRUNCATED if len(packet.data) > size else 0
        return packet.data[:size], [], truncated, socket_address(self.family, *packet.source)

    def _consume(self, state: SocketState, size: int) -> None:
        """Remove data that was read, and let the writer send as much again."""
        del state.received[:size]
        if state.partner is not None:
            state.partner.window += size
            state.partner.notify()
        elif state.stream is not None:
            self.process.scheduler.is_working = True
            self._table.note_read(state)
            steps, state.consumed = divmod(state.consumed + size, WINDOW_STEP_BYTES)
            for _ in range(steps):
                self.process.emit(messages.OpenWindow(state.stream))

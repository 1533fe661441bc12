"""Send pings at a limited rate, and match the replies. No other packet is ever sent."""

import secrets
import socket
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, suppress
from typing import Final, NamedTuple

import trio

from swimnomad.base.names import Address, ip_of_host
from swimnomad.errors import MalformedMessage, UsageError
from swimnomad.protocol.wire import dskit
from swimnomad.protocol.wire.codec import decode_untrusted, encode
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.labels import strip_label_untrusted
from swimnomad.protocol.wire.messages import Ack, IndirectPing, MessageType, Nack, Ping
from swimnomad.protocol.wire.packets import PacketCodec, PacketSettings
from swimnomad.tools.probe.streams import TIMEOUT, connect, new_nonce
from swimnomad.tools.probe.survey import Attempt, ClusterSurvey, SurveyedNode

RATE: Final = 200
"""Maximum requests per second to all members together."""
_SOURCE: Final = "swimnomad-probe"
"""The name on pings. It only addresses the reply, and some pools refuse to reply without one."""
_PATIENCE: Final = 0.5
"""Seconds after which a path is tested again, without waiting for the nack."""
_PACKET_BYTES_MAX: Final = 1024 * 1024
"""Limit for a reply over TCP, and for any reply after decompression."""
_CONNECTIONS_MAX: Final = 64


class PingPath(NamedTuple):
    """What a ping tests, and where its results go."""

    node: SurveyedNode
    attempts: list[Attempt]
    target: SurveyedNode | None = None
    """The member that `node` is asked to ping; None for a direct ping."""
    size: int = 0
    """The UDP payload in bytes to which a direct ping is padded."""


class Pinger:
    """The sender of pings and indirect pings. Use it inside `listening`.

    Args:
        survey: The survey, for the product and the counters.
        keyring: The gossip keys.
        label: The cluster label.
    """

    def __init__(self, survey: ClusterSurvey, keyring: Keyring, label: str) -> None:
        self._survey, self._label = survey, label
        settings = PacketSettings(
            False, label, verify_incoming=False, decompressed_bytes_max=_PACKET_BYTES_MAX
        )
        self._codec = PacketCodec(settings, keyring, new_nonce)
        self._epoch = time.time() - trio.current_time()
        self._pending: dict[int, tuple[Attempt, trio.Event]] = {}
        """The unanswered pings. They never expire, because a late ack tells slow from broken."""
        self._sockets: dict[bool, trio.socket.SocketType] = {}
        """The bound socket for IPv4 (False) and IPv6 (True)."""
        self._next: dict[Address | None, float] = defaultdict(float)
        """The earliest time for the next request to each address, and to any (None)."""
        self._turns: dict[Address, trio.Lock] = defaultdict(trio.Lock)
        self._writers: dict[Address, trio.Lock] = defaultdict(trio.Lock)
        self.nack_wait = 0.0
        """Seconds to wait for the reply to an indirect ping."""

    def now(self) -> float:
        """Return the seconds since the Unix epoch, on a monotonic clock."""
        return self._epoch + trio.current_time()

    @asynccontextmanager
    async def listening(self, seed: Address, port: int) -> AsyncIterator[None]:
        """Receive replies on `port`, or on any port if it is 0.

        Raises:
            UsageError: If the port cannot be used.
        """
        is_tcp = self._survey.is_tcp
        with ExitStack() as stack:
            for is_v6 in (False, True):
                is_needed = is_v6 == (":" in seed.host)
                try:
                    if is_needed or not is_tcp:
                        sock = stack.enter_context(_new_socket(is_v6=is_v6, is_tcp=is_tcp))
                        await sock.bind((await _local_host(seed) if is_tcp else "", port))
                        self._sockets[is_v6] = sock
                except OSError as error:
                    if is_needed and port:
                        raise UsageError(
                            f"cannot listen on port {port}: {error.strerror}"
                        ) from None
            async with trio.open_nursery() as nursery:
                for sock in self._sockets.values():
                    if is_tcp:
                        sock.listen(_CONNECTIONS_MAX)
                        self._survey.reply_address = Address(*sock.getsockname()[:2])
                    nursery.start_soon(self._accept if is_tcp else self._receive, sock)
                yield
                nursery.cancel_scope.cancel()

    async def wait_turn(self, address: Address) -> None:
        """Wait until the rate limits allow a request to an address."""
        async with self._turns[address]:
            await trio.sleep_until(self._next[address])
            slot = max(self._next[None], trio.current_time())
            self._next[None] = slot + 1 / RATE
            await trio.sleep_until(slot)
            self._next[address] = trio.current_time() + 1 / self._survey.pace.rate
        self._survey.requests += 1

    async def test(self, paths: Sequence[PingPath], first: int, tries: int = 0) -> None:
        """Ping each path `first` times, and `tries` times in all unless each ping got an ack."""
        async with trio.open_nursery() as waiting:
            sent = [await self._send(waiting, path) for _ in range(first) for path in paths]
            with trio.move_on_after(_PATIENCE):
                for _, answered in sent:
                    await answered.wait()
            if any(attempt.outcome != "ack" for attempt, _ in sent):
                for path in [*paths] * (tries - first):
                    # Over TCP there is no loss rate to measure, so one ack is enough.
                    if self._survey.is_tcp and any(attempt.outcome == "ack" for attempt, _ in sent):
                        break
                    sent.append(await self._send(waiting, path))

    async def _send(self, waiting: trio.Nursery, path: PingPath) -> tuple[Attempt, trio.Event]:
        """Send a ping. Over UDP, its reply is awaited in the nursery; over TCP, here."""
        survey, address = self._survey, path.node.address
        async with AsyncExitStack() as stack:
            if survey.is_tcp:
                # A ping in flight may block a writer at both ends, so allow one per member.
                ends = [path.target.address] if path.target and survey.answers(path.target) else []
                for end in sorted({address, *ends}):
                    await stack.enter_async_context(self._writers[end])
            await self.wait_turn(address)
            sequence = secrets.randbits(31) | 1 << 31  # always encoded in five bytes
            packet = self._packet(sequence, path)
            attempt, answered = self._pending[sequence] = Attempt(self.now()), trio.Event()
            path.attempts.append(attempt)
            wait = self.nack_wait if path.target else survey.pace.wait
            try:
                await (self._write if survey.is_tcp else self._send_udp)(packet, address)
            except OSError, trio.BrokenResourceError:
                wait = 0
            if survey.is_tcp:
                await self._wait(answered, wait)
            else:
                waiting.start_soon(self._wait, answered, wait)
        return attempt, answered

    def _packet(self, sequence: int, path: PingPath) -> bytes:
        node = path.target or path.node
        name = node.entry.wire_name if node.entry else ""
        # Behind mesh gateways, Consul replies directly only to `NAME.DC` of its own datacenter.
        asked = path.node.entry.wire_name if path.node.entry else next(iter(path.node.view), "")
        suffix = asked[asked.rfind(".") :] if "." in asked else ""
        if path.target:
            ip, port = ip_of_host(node.address.host), node.address.port
            ping = IndirectPing(sequence, name, ip, port, True, source_node=_SOURCE + suffix)
            return self._codec.pack(encode(ping))
        source, packet = _SOURCE, b""
        for _ in range(3 if path.size else 1):  # A longer string may need a longer header.
            packet = self._codec.pack(encode(Ping(sequence, name, source_node=source + suffix)))
            source = _SOURCE.ljust(len(source) + path.size - len(packet), "-")
        return packet

    async def _wait(self, answered: trio.Event, wait: float) -> None:
        with trio.move_on_after(wait):
            await answered.wait()

    async def _send_udp(self, packet: bytes, address: Address) -> None:
        if sock := self._sockets.get(":" in address.host):
            await sock.sendto(packet, tuple(address))

    async def _write(self, packet: bytes, address: Address) -> None:
        if self._survey.reply_address is None:
            raise OSError
        async with await connect(address) as stream:
            await stream.send_all(dskit.frame_packet(self._survey.reply_address, packet))

    async def _receive(self, sock: trio.socket.SocketType) -> None:
        while True:
            with suppress(OSError):  # Windows reports an ICMP error here.
                self._deliver(await sock.recv(65_536))

    async def _accept(self, sock: trio.socket.SocketType) -> None:
        slots = trio.Semaphore(_CONNECTIONS_MAX)

        async def read(connection: trio.socket.SocketType) -> None:
            data = bytearray()
            with connection, suppress(OSError), trio.move_on_after(2 * TIMEOUT):
                while len(data) < _PACKET_BYTES_MAX and (chunk := await connection.recv(65_536)):
                    data += chunk
            slots.release()
            if parts := dskit.split_packet(bytes(data)):
                self._deliver(parts[1])

        async with trio.open_nursery() as nursery:
            while True:
                with suppress(ConnectionError):
                    connection, _ = await sock.accept()
                    await slots.acquire()
                    nursery.start_soon(read, connection)

    def _deliver(self, packet: bytes) -> None:
        """Record the acks and nacks in a packet. The gossip that comes with them is ignored."""
        with suppress(MalformedMessage):
            if not self._label:  # A member that does not check labels still sends its own.
                _, packet = strip_label_untrusted(packet)
            for data in self._codec.unpack_untrusted(packet).messages:
                if data[0] in (MessageType.ACK, MessageType.NACK):
                    reply = decode_untrusted(data)
                    assert isinstance(reply, Ack | Nack)
                    if reply.sequence in self._pending:
                        attempt, answered = self._pending.pop(reply.sequence)
                        attempt.outcome = "ack" if isinstance(reply, Ack) else "nack"
                        attempt.rtt = self.now() - attempt.time
                        answered.set()


def _new_socket(*, is_v6: bool, is_tcp: bool) -> trio.socket.SocketType:
    family = socket.AF_INET6 if is_v6 else socket.AF_INET
    sock = trio.socket.socket(family, socket.SOCK_STREAM if is_tcp else socket.SOCK_DGRAM)
    if is_v6:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
    if is_tcp:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    return sock


async def _local_host(remote: Address) -> str:
    """Return this machine's address on the route to `remote`. Nothing is sent."""
    family = socket.AF_INET6 if ":" in remote.host else socket.AF_INET
    with trio.socket.socket(family, socket.SOCK_DGRAM) as sock:
        await sock.connect(tuple(remote))
        return str(sock.getsockname()[0])

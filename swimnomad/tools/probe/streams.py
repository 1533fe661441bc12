"""Requests over TCP: read a member list, or find out what else answers at an address."""

import math
import os
import re
import ssl
from contextlib import suppress
from typing import Final

import trio
from msgspec.structs import replace

from swimnomad.base.names import Address, address_at
from swimnomad.base.texts import printable
from swimnomad.errors import MalformedMessage
from swimnomad.protocol.wire import dskit
from swimnomad.protocol.wire.dialect import pack
from swimnomad.protocol.wire.encryption import NONCE_BYTES
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings, UnwrapFailed
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import (
    ErrorReply,
    MessageType,
    NodeState,
    Ping,
    PushPull,
    StreamMessage,
)
from swimnomad.protocol.wire.serf_bodies import MemberState
from swimnomad.protocol.wire.serf_messages import decode_serf_untrusted
from swimnomad.tools.probe.survey import ListEntry, Reply, ReplyKind

EMPTY_STATE: Final = PushPull(is_join=False, nodes=())
"""A push/pull that claims nothing. The peer replies with its list, and has nothing to merge."""
TIMEOUT: Final = 2.0
"""Seconds to connect, and to wait for the next bytes. It covers one retransmitted SYN."""
REPLY_TIME: Final = 20.0
"""Seconds to receive a whole reply."""
MEMBERS_MAX: Final = 10_000
TEXT_MAX: Final = 200
"""Characters kept of a name or error message."""
_STATE_BYTES_MAX: Final = 40 << 20
_META_BYTES_MAX: Final = 512
_UNSUPPORTED: Final = {
    "unknown algorithm": "only LZW compression is supported, not Snappy",
    "larger than|more than|over the limit": "the state is too large (40 MiB, 10,000 members)",
}
"""The errors that valid gossip can cause, as regular expressions, with their explanations."""
_HTTP2_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_RPC_PING: Final = pack({"ServiceMethod": "Status.Ping", "Seq": 0}) + pack({})


def new_nonce() -> bytes:
    """Return a random nonce for encryption."""
    return os.urandom(NONCE_BYTES)


async def connect(address: Address) -> trio.SocketStream:
    """Connect to an IP address.

    Raises:
        OSError: If that fails; `TimeoutError` after `TIMEOUT`.
    """
    sock = trio.socket.socket(trio.socket.AF_INET6 if ":" in address.host else trio.socket.AF_INET)
    try:
        with trio.move_on_after(TIMEOUT):
            await sock.connect(tuple(address))
            return trio.SocketStream(sock)
        raise TimeoutError
    except BaseException:
        sock.close()
        raise


async def ask(
    address: Address, message: PushPull | Ping, keyring: Keyring, label: str, *, is_dskit: bool
) -> Reply:
    """Send a request to a gossip port, and classify the reply."""
    # Without `verify_incoming`, the error message of an unencrypted cluster can be read.
    settings = StreamSettings(
        False,
        label,
        verify_incoming=False,
        nodes_max=MEMBERS_MAX,
        user_state_bytes_max=_STATE_BYTES_MAX,
        encrypted_bytes_max=_STATE_BYTES_MAX,
    )
    codec = StreamCodec(settings, keyring, new_nonce)
    try:
        stream = await connect(address)
    except ConnectionRefusedError:
        return Reply("refused")
    except TimeoutError:
        return Reply("timeout")
    except OSError as error:
        return Reply("unreachable", os.strerror(error.errno or 0))
    reader, first = codec.reader(dialer=True), b""
    try:
        with stream.socket, trio.fail_after(REPLY_TIME) as limit:
            await stream.send_all(
                (dskit.STREAM if is_dskit else b"") + codec.pack(message, dialer=True)
            )
            while True:
                with trio.fail_after(TIMEOUT):
                    chunk = bytes(await stream.receive_some())
                if not chunk:
                    break
                first = first or chunk[:1]
                # Decompressing a large state takes seconds, in which pings would time out.
                # That time is ours, and the size limits bound it.
                left, limit.deadline = limit.deadline - trio.current_time(), math.inf
                reply = await trio.to_thread.run_sync(reader.feed, chunk, abandon_on_cancel=True)
                limit.deadline = trio.current_time() + left
                if reply is not None:
                    return reply_of(reply)
    except trio.TooSlowError:
        return Reply("slow" if limit.cancelled_caught else "silent")
    except trio.BrokenResourceError:
        pass
    except MalformedMessage as error:
        for pattern, reason in _UNSUPPORTED.items():
            if re.search(pattern, str(error)):
                return Reply("unsupported", reason)
        if isinstance(error, UnwrapFailed) and first[0] == MessageType.ENCRYPT:
            return Reply("wrong-key" if keyring.enabled else "needs-key")
        return Reply("unknown", _text(str(error)))
    return Reply("unknown", "the reply is cut off") if first else Reply("closed")


def reply_of(message: StreamMessage) -> Reply:
    """Return the member list or the error in a message. Of user state, only names are kept."""
    if isinstance(message, ErrorReply):
        if "encryption is not configured" in message.text:
            return Reply("unencrypted")
        return Reply("wrong-key" if "decrypt" in message.text else "unknown", _text(message.text))
    if not isinstance(message, PushPull):
        return Reply("ok")
    if not message.nodes:
        return Reply("unknown", "the member list is empty")
    view = {
        _text(node.name) or "(no name)": ListEntry(
            node.name[: 2 * TEXT_MAX],
            address_at(node.ip, node.port)
            if node.ip and len(node.ip) in (4, 16)
            else Address("", node.port),
            node.state,
            node.incarnation,
            (node.meta or b"")[:_META_BYTES_MAX],
        )
        for node in message.nodes
    }
    tags, failed, left = next(iter(view.values())).tags, set[str](), set[str]()
    with suppress(MalformedMessage):
        if isinstance(state := decode_serf_untrusted(message.user_state), MemberState):
            left = set(map(_text, state.left_members))
            failed = set(map(_text, state.status_ltimes)) - left - view.keys()
    # After a forced leave, as by Autopilot, only Serf knows that the failed member has left.
    for name in left & view.keys():
        if not view[name].is_live:
            view[name] = replace(view[name], state=NodeState.LEFT)
    forgotten = tuple(sorted(failed)[:MEMBERS_MAX])
    return Reply("ok", "", view, tags.get("role", ""), tags.get("dc", ""), forgotten)


def _text(untrusted: str) -> str:
    return printable(untrusted[:TEXT_MAX])


async def identify(address: Address, rpc_byte: bytes) -> ReplyKind | None:
    """Return the protocol of a port that does not answer gossip, if it is a known one."""
    hello = ssl.MemoryBIO()
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(
        ssl.MemoryBIO(), hello, False, "probe"
    )
    with suppress(ssl.SSLWantReadError):
        client.do_handshake()
    greetings = [_HTTP2_PREFACE, hello.read()]
    if rpc_byte:
        greetings.append(rpc_byte + _RPC_PING)
    replies: dict[bytes, bytes] = {}

    async def send(greeting: bytes) -> None:
        with suppress(OSError, trio.BrokenResourceError), trio.move_on_after(TIMEOUT):
            async with await connect(address) as stream:
                await stream.send_all(greeting)
                replies[greeting] = bytes(await stream.receive_some(64))

    async with trio.open_nursery() as nursery:
        for greeting in greetings:
            nursery.start_soon(send, greeting)
    matches: dict[ReplyKind, bool] = {
        "RPC": any(b"ServiceMethod" in reply for reply in replies.values()),
        "TLS": any(reply.startswith((b"\x15\x03", b"\x16\x03")) for reply in replies.values()),
        "HTTP": any(reply.startswith(b"HTTP/") for reply in replies.values()),
        "gRPC": replies.get(_HTTP2_PREFACE, b"")[3:4] == b"\x04",  # a SETTINGS frame
    }
    return next((kind for kind, is_match in matches.items() if is_match), None)

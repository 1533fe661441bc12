"""Dispatch of RPC methods to the agent, with request and reply encoding."""

from collections.abc import Callable, Mapping
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Any, Final, Protocol

from swimnomad.errors import MalformedMessage, OperationError
from swimnomad.live.rpc.failures import BadArguments, RpcFailed, unknown_method
from swimnomad.live.rpc.long_replies import decode_rpc_reply_untrusted, encode_rpc_reply
from swimnomad.live.rpc.snapshots import SnapshotMethods
from swimnomad.live.runtime.timeslices import offload
from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.api.events import EventStream, Streamed
from swimnomad.nomad.api.operations import OPERATIONS, Operation, Request, Targeted
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed
lazy from swimnomad.base.names import Address
lazy from swimnomad.live.rpc.service import Peer, StreamingHandler, StreamWriter, TransferHandler
lazy from swimnomad.nomad.api.fields import Codec
lazy from swimnomad.nomad.interfaces.node_links import NodeLink
lazy from swimnomad.nomad.interfaces.remote import Pieces

METHODS: Final[Mapping[str, Operation]] = {
    each.name: each for each in OPERATIONS.values() if not each.is_stream
}
"""The non-streaming methods, by name."""

OF_CLIENTS: Final[Mapping[str, Operation]] = {
    name: each for name, each in METHODS.items() if issubclass(each.request, Targeted)
}
"""The methods that servers call on the nodes connected to them."""

MONITOR: Final = "Agent.Monitor"
"""The name of the log streaming method."""
_STREAMED: Final[Mapping[str, type[Streamed]]] = {
    MONITOR: AgentMonitor,
    "Event.Stream": EventStream,
}

NO_RECORD: Final = "only encoded map or array can be decoded into a struct"


class Answerer(Protocol):
    """The agent, or the subset of it that servers may call back."""

    async def ask[Reply](self, request: Request[Reply], link: NodeLink | None = None) -> Reply:
        """Handle or forward a request, raising `OperationError` on failure."""

    def monitor(self, request: Streamed) -> AbstractAsyncContextManager[Pieces]:
        """Open a log or event stream; opening or reading may raise `RemoteStreamFailed`."""


class AgentMethods:
    """The `RpcService` that exposes an agent's methods.

    The agent checks each request's ACL token. The transport has already checked certificates.
    """

    def __init__(
        self,
        agent: Answerer,
        link_of: Callable[[Peer], NodeLink | None] = lambda peer: None,
        methods: Mapping[str, Operation] = METHODS,
        on_call: Callable[[], None] = lambda: None,
    ) -> None:
        """Serve an agent.

        Args:
            agent: The handler of requests.
            link_of: Returns the link over which a peer can be called back.
            methods: The methods to offer, by name.
            on_call: Called for every incoming call.
        """
        self._agent = agent
        self._link_of = link_of
        self._methods = methods
        self._on_call = on_call
        self._services = frozenset(name.partition(".")[0] for name in methods)
        self._snapshots = SnapshotMethods(agent.ask)

    async def answer(self, method: str, arguments: bytes, peer: Peer) -> bytes:
        """Handle an RPC call.

        Args:
            method: The `Service.Method` name that the peer sent.
            arguments: One MessagePack object.
            peer: The caller.

        Returns:
            The reply as one MessagePack object.

        Raises:
            UnknownMethod: There is no such method; the stream is closed.
            BadArguments: The arguments cannot be decoded; the stream is closed.
            RpcFailed: The agent returned an error; the stream stays open.
        """
        self._on_call()
        entry = self._methods.get(method)
        if entry is None:
            raise unknown_method(method, self._services)
        request = await offload(partial(decode_arguments, entry.arguments, arguments), arguments)
        try:
            reply = await self._agent.ask(request, self._link_of(peer))
        except OperationError as error:
            raise as_rpc_failure(error) from None
        return await encode_rpc_reply(entry, reply)

    def streaming(self, method: str) -> StreamingHandler | None:
        """Return the handler for a streaming method, or None if there is none."""
        kind = _STREAMED.get(method)
        return None if kind is None else partial(self._stream, kind)

    def transfer(self, method: str) -> TransferHandler | None:
        """Return the handler for a file transfer method; only servers have these."""
        return self._snapshots.handler(method) if "Operator" in self._services else None

    async def _stream(
        self, kind: type[Streamed], request: bytes, writer: StreamWriter, peer: Peer
    ) -> None:
        try:
            decode = partial(OPERATIONS[kind].arguments.decode_untrusted, request)
            asked: Streamed = await offload(decode, request)
        except MalformedMessage as error:
            await writer.fail(500, f"msgpack decode error [pos 1]: {error}")
            return
        try:
            async with self._agent.monitor(asked) as pieces:
                async for piece in pieces:
                    await (writer.send_event if kind is EventStream else writer.send)(piece)
        except RemoteStreamFailed as error:
            await writer.fail(error.code, str(error))
        except RequestFailed as error:  # this agent has no log to offer
            await writer.fail(error.status, str(error))


def encode_request(request: Request[Any]) -> tuple[str, bytes]:
    """Return a request's method name and encoded arguments."""
    method = OPERATIONS[type(request)]
    return method.name, method.arguments.encode(request)


async def decode_reply[Reply](request: Request[Reply], body: bytes, peer: Address) -> Reply:
    """Decode the reply that `peer` sent to a request.

    Raises:
        RpcFailed: The reply is malformed.
    """
    method = OPERATIONS[type(request)]
    try:
        reply: Reply = await decode_rpc_reply_untrusted(method, body)
    except MalformedMessage as error:
        text = f"rpc error: {peer} sent a malformed reply to {method.name}: {error}"
        raise RpcFailed(text, may_have_happened=True) from None
    return reply


def decode_arguments(codec: Codec[Any], arguments: bytes) -> Request[Any]:
    """Decode the arguments of a call into a request.

    Raises:
        BadArguments: The arguments are malformed.
    """
    try:
        request: Request[Any] = codec.decode_untrusted(arguments)
    except MalformedMessage as error:
        text = str(error)
        raise BadArguments(NO_RECORD if text == "expected a record" else text) from None
    return request


def as_rpc_failure(error: OperationError) -> RpcFailed:
    """Convert an agent error to the error sent on the wire."""
    if isinstance(error, RpcFailed):
        return error
    return RpcFailed(str(error), may_have_happened=error.may_have_happened)

"""One blocking RPC call, whose arguments and reply are plain JSON values."""

import base64
import socket
import ssl
from collections.abc import Mapping
from contextlib import ExitStack

import httpx

from swimnomad.base.names import Address
from swimnomad.cli.common.client import CERTAIN, CONNECT_TIMEOUT, AgentClient, one_line
from swimnomad.errors import MalformedMessage, OperationError, UsageError, error_text
from swimnomad.live.rpc.calls import ClientCalls
from swimnomad.live.rpc.serving import CALLS, TLS
from swimnomad.live.tls.failures import describe_failure
from swimnomad.nomad.api.operations import OPERATIONS, Write
from swimnomad.protocol.wire.dialect import load_untrusted, pack

REPLY_TIMEOUT = 60.0
BLOCKING_TIMEOUT = 660.0
"""Seconds to wait for a blocking query, which a server ends after ten minutes and some jitter."""
REPLY_BYTES_MAX = 64 << 20
_REFUSALS = (*CERTAIN, "Permission denied", "ACL token not found", "can't find", "ill-formed")


def call(agent: AgentClient, port: int, method: str, arguments: Mapping[str, object]) -> object:
    """Call a method on the agent's host, and return the reply.

    Raises:
        UsageError: If the method is a stream, or the arguments cannot be encoded.
        OperationError: If there is no reply, or it is an error.
    """
    known = next((one for one in OPERATIONS.values() if one.name == method), None)
    if known and known.is_stream:
        raise UsageError(f"{method} is a stream, which this command cannot read; use the HTTP API")
    calls, server = ClientCalls(REPLY_BYTES_MAX), Address(httpx.URL(agent.address).host, port)
    try:
        request = bytes([CALLS]) + calls.request(1, method, pack(arguments))
    except (OverflowError, ValueError) as error:
        raise UsageError(f"cannot encode the arguments: {error}") from None
    may_write = known is None or issubclass(known.request, Write)
    with ExitStack() as stack:
        connection = _connect(agent, server, stack)
        connection.settimeout(BLOCKING_TIMEOUT if arguments.get("MinQueryIndex") else REPLY_TIMEOUT)
        try:
            connection.sendall(request)
            while data := connection.recv(1 << 16):
                for reply in calls.receive(data):
                    if not reply.error:
                        return _as_json(load_untrusted(reply.body))
                    may_write = may_write and not any(text in reply.error for text in _REFUSALS)
                    text = f"{method}: {one_line(reply.error)}"
                    raise OperationError(text, may_have_happened=may_write)
            problem = "connection closed"
        except (OSError, MalformedMessage, RecursionError) as error:
            problem = str(error)
    text = f"no reply from {server}: {problem}; is that an RPC port, and does it require TLS?"
    raise OperationError(text, may_have_happened=may_write)


def _connect(agent: AgentClient, server: Address, stack: ExitStack) -> socket.socket:
    try:
        connection = stack.enter_context(socket.create_connection(server, CONNECT_TIMEOUT))
        if not isinstance(agent.tls, ssl.SSLContext):
            return connection
        connection.sendall(bytes([TLS]))
        return stack.enter_context(
            agent.tls.wrap_socket(connection, server_hostname=agent.tls_name)
        )
    except ssl.SSLError as error:
        problem = f"TLS failed: {describe_failure(error, name=agent.tls_name)}"
    except OSError as error:
        problem = f"{error_text(error)}; only servers have an RPC port"
    raise OperationError(f"cannot connect to {server}: {problem}", may_have_happened=False)


def _as_json(value: object) -> object:
    """Convert a MessagePack value. Go sends text and binary data alike; the latter is Base64."""
    match value:
        case dict():
            return {str(_as_json(key)): _as_json(item) for key, item in value.items()}
        case list() | tuple():
            return [_as_json(item) for item in value]
        case bytes():
            text = value.decode(errors="replace")
            is_text = text.encode() == value and "\0" not in text
            return text if is_text else base64.b64encode(value).decode()
        case int() | float() | None:
            return value
        case _:
            return str(value)

"""Sends the token requests of scenario clients to real agents over HTTP.

Consul's tokens need an ACL system, so there a token is a key, and its name is the value. In
Nomad it is a namespace, and its name is the description.
"""

import base64
from collections.abc import Awaitable, Callable
from functools import partial

import httpx
import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.values import Value
from swimnomad.features.servers.history import ANSWER_TIME, AccessOutcome, TokenAnswer, TokenRequest
from swimnomad.nomad.state.records import CLIENT, MANAGEMENT

NOT_REACHED = ("No cluster leader", "failed to get conn", "No known Consul servers")
"""Error substrings that prove that a request was never applied."""


class _Token(Value, frozen=True, rename="pascal"):
    name: str = ""
    accessor_id: str = msgspec.field(default="", name="AccessorID")


async def ask_for_tokens(
    client: httpx.AsyncClient, root: str, request: TokenRequest, *, policy: str = ""
) -> TokenAnswer:
    """Send a token request to the agent at `root`, timing out after `ANSWER_TIME`.

    With `policy`, tokens have only that policy instead of all permissions.
    """
    path = "/v1/acl/tokens" if request.action == "list" else "/v1/acl/token"
    if request.accessor:
        path += f"/{request.accessor}"
    body = None
    if request.action in ("create", "rename"):
        fields: dict[str, object] = {"Name": request.name, "Type": MANAGEMENT}
        fields |= {"Type": CLIENT, "Policies": [policy]} if policy else {}
        if request.accessor:
            fields["AccessorID"] = request.accessor
        body = msgspec.json.encode(fields)
    method = "GET" if body is None else "PUT"
    call = partial(client.request, method, root + path, content=body, timeout=None)
    return await _send(call, request, _tokens_in)


async def ask_for_keys(
    client: httpx.AsyncClient, root: str, request: TokenRequest, *, fence: str = ""
) -> TokenAnswer:
    """Like `ask_for_tokens`, with the key-value API at `root`.

    With `fence`, a write is a transaction that fails unless that token exists.
    """
    if request.action in ("create", "rename"):
        key = f"tokens/{request.accessor or request.name}"
        call = partial(client.put, f"{root}/{key}", content=request.name, timeout=None)
        agent, _, prefix = root.partition("/v1/kv/")
        if fence and prefix:
            value = base64.b64encode(request.name.encode()).decode()
            operations = [
                {"KV": {"Verb": "get", "Key": f"{prefix}/tokens/{fence}"}},
                {"KV": {"Verb": "set", "Key": f"{prefix}/{key}", "Value": value}},
            ]
            call = partial(client.put, f"{agent}/v1/txn", json=operations, timeout=None)
    else:
        query = "consistent&recurse" if request.action == "list" else "consistent"
        call = partial(client.get, f"{root}/tokens/{request.accessor}?{query}", timeout=None)
    return await _send(call, request, _keys_in)


async def ask_for_namespaces(
    client: httpx.AsyncClient, root: str, request: TokenRequest
) -> TokenAnswer:
    """Like `ask_for_tokens`, with the namespaces of real Nomad."""
    key = request.accessor or request.name
    url = f"{root}/v1/namespaces" if request.action == "list" else f"{root}/v1/namespace/{key}"
    if request.action in ("create", "rename"):
        body = {"Name": key, "Description": request.name}
        call = partial(client.put, url, json=body, timeout=None)
    else:
        call = partial(client.get, url, timeout=None)
    return await _send(call, request, _namespaces_in)


async def _send(
    call: Callable[[], Awaitable[httpx.Response]],
    request: TokenRequest,
    parse: Callable[[TokenRequest, bytes], TokenAnswer],
) -> TokenAnswer:
    """Make a call within `ANSWER_TIME`, and classify its outcome."""
    with trio.move_on_after(ANSWER_TIME):
        try:
            answer = await call()
        except (httpx.ConnectError, httpx.ConnectTimeout) as error:
            return TokenAnswer(AccessOutcome.NOT_DONE, why=type(error).__name__)
        except httpx.HTTPError as error:
            return TokenAnswer(AccessOutcome.UNKNOWN, why=type(error).__name__)
        if answer.status_code == httpx.codes.OK:
            return parse(request, answer.content)
        return _failure(request, answer)
    return TokenAnswer(AccessOutcome.UNKNOWN, why="no answer")


def _tokens_in(request: TokenRequest, body: bytes) -> TokenAnswer:
    if request.action == "list":
        tokens = msgspec.json.decode(body, type=tuple[_Token, ...])
    else:
        tokens = (msgspec.json.decode(body, type=_Token),)
    names = tuple(token.name for token in tokens)
    return TokenAnswer(AccessOutcome.DONE, tokens[0].accessor_id if tokens else "", names)


def _keys_in(request: TokenRequest, body: bytes) -> TokenAnswer:
    if request.action in ("create", "rename"):
        return TokenAnswer(AccessOutcome.DONE, request.accessor or request.name)
    names = tuple(base64.b64decode(one["Value"]).decode() for one in msgspec.json.decode(body))
    return TokenAnswer(AccessOutcome.DONE, request.accessor, names)


def _namespaces_in(request: TokenRequest, body: bytes) -> TokenAnswer:
    if request.action in ("create", "rename"):
        return TokenAnswer(AccessOutcome.DONE, request.accessor or request.name)
    found = msgspec.json.decode(body)
    spaces = found if request.action == "list" else [found]
    names = tuple(one["Description"] for one in spaces if one["Name"] != "default")
    return TokenAnswer(AccessOutcome.DONE, request.accessor, names)


def _failure(request: TokenRequest, answer: httpx.Response) -> TokenAnswer:
    """Convert an error response into a `TokenAnswer`. A missing token is not a failure."""
    if request.action in ("read", "list") and answer.status_code == httpx.codes.NOT_FOUND:
        return TokenAnswer(AccessOutcome.DONE, request.accessor)
    is_refused = answer.is_client_error or any(part in answer.text for part in NOT_REACHED)
    outcome = AccessOutcome.NOT_DONE if is_refused else AccessOutcome.UNKNOWN
    return TokenAnswer(outcome, why=answer.text[:200])

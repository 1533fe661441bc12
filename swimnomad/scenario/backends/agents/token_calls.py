"""Sends the token requests of scenario clients to real agents over HTTP."""

from __future__ import annotations

import httpx
import msgspec
import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.names import Value
from swimnomad.nomad.state.records import MANAGEMENT
from swimnomad.scenario.runtime.linearizability import AccessOutcome
from swimnomad.scenario.runtime.tokens import ANSWER_TIME, TokenAnswer, TokenRequest

NOT_REACHED = ("No cluster leader", "failed to get conn")
"""Error substrings that prove that a request was never applied."""


class _Token(Value, frozen=True, rename="pascal"):
    name: str = ""
    accessor_id: str = msgspec.field(default="", name="AccessorID")


async def ask_for_tokens(
    client: httpx.AsyncClient, root: str, request: TokenRequest
) -> TokenAnswer:
    """Send a token request to the agent at `root`, timing out after `ANSWER_TIME`."""
    path = "/v1/acl/tokens" if request.action == "list" else "/v1/acl/token"
    if request.accessor:
        path += f"/{request.accessor}"
    body = None
    if request.action in ("create", "rename"):
        fields = {"Name": request.name, "Type": MANAGEMENT}
        if request.accessor:
            fields["AccessorID"] = request.accessor
        body = msgspec.json.encode(fields)
    method = "GET" if body is None else "PUT"
    with trio.move_on_after(ANSWER_TIME):
        try:
            answer = await client.request(method, root + path, content=body, timeout=None)
        except (httpx.ConnectError, httpx.ConnectTimeout) as error:
            return TokenAnswer(AccessOutcome.NOT_DONE, why=type(error).__name__)
        except httpx.HTTPError as error:
            return TokenAnswer(AccessOutcome.UNKNOWN, why=type(error).__name__)
        return _answer(request, answer)
    return TokenAnswer(AccessOutcome.UNKNOWN, why="no answer")


def _answer(request: TokenRequest, answer: httpx.Response) -> TokenAnswer:
    """Convert an agent's HTTP response into a `TokenAnswer`."""
    if answer.status_code == httpx.codes.OK:
        if request.action == "list":
            tokens = msgspec.json.decode(answer.content, type=tuple[_Token, ...])
        else:
            tokens = (msgspec.json.decode(answer.content, type=_Token),)
        names = tuple(token.name for token in tokens)
        return TokenAnswer(AccessOutcome.DONE, tokens[0].accessor_id if tokens else "", names)
    if request.action == "read" and answer.status_code == httpx.codes.NOT_FOUND:
        return TokenAnswer(AccessOutcome.DONE, request.accessor)
    is_refused = answer.is_client_error or any(part in answer.text for part in NOT_REACHED)
    outcome = AccessOutcome.NOT_DONE if is_refused else AccessOutcome.UNKNOWN
    return TokenAnswer(outcome, why=answer.text[:200])

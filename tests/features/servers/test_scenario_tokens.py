"""How clients interpret the responses of live agents."""

import json

import httpx
import pytest

from swimnomad.features.servers.history import AccessOutcome, TokenAnswer, TokenRequest
from swimnomad.features.servers.token_calls import ask_for_tokens

CREATE = TokenRequest("create", name="kept-1")
READ = TokenRequest("read", "acc")


async def interpret(request: TokenRequest, answer: httpx.Response | httpx.HTTPError) -> TokenAnswer:
    def handle(asked: httpx.Request) -> httpx.Response:
        asks.append(asked)
        if isinstance(answer, httpx.HTTPError):
            raise answer
        return answer

    asks: list[httpx.Request] = []
    async with httpx.AsyncClient(transport=httpx.MockTransport(handle)) as client:
        found = await ask_for_tokens(client, "http://agent", request)
    (asked,) = asks
    is_write = request.action in ("create", "rename")
    assert asked.method == ("PUT" if is_write else "GET")
    if is_write:
        body = json.loads(asked.content)
        assert (body["Name"], body.get("AccessorID", "")) == (request.name, request.accessor)
    return found


@pytest.mark.parametrize(
    ("answer", "outcome"),
    [
        (httpx.Response(200, json={"AccessorID": "acc", "Name": "kept-1"}), AccessOutcome.DONE),
        (httpx.Response(500, text="No cluster leader"), AccessOutcome.NOT_DONE),
        (
            httpx.Response(500, text="rpc error: failed to get conn: refused"),
            AccessOutcome.NOT_DONE,
        ),
        (httpx.Response(500, text="leadership lost while committing log"), AccessOutcome.UNKNOWN),
        (httpx.Response(400, text="token 0 invalid"), AccessOutcome.NOT_DONE),
        (httpx.ConnectError("refused"), AccessOutcome.NOT_DONE),
        (httpx.ReadError("reset"), AccessOutcome.UNKNOWN),
    ],
)
async def test_write_is_classified_as_ok_failed_or_indeterminate(
    answer: httpx.Response | httpx.HTTPError, outcome: AccessOutcome
) -> None:
    assert (await interpret(CREATE, answer)).outcome is outcome


async def test_new_token_is_renamed_by_its_accessor() -> None:
    written = httpx.Response(200, json={"AccessorID": "acc", "Name": "kept-1"})
    assert (await interpret(CREATE, written)).accessor == "acc"
    renamed = httpx.Response(200, json={"AccessorID": "acc", "Name": "value-2"})
    await interpret(TokenRequest("rename", "acc", "value-2"), renamed)


async def test_reading_a_missing_token_succeeds_with_no_name() -> None:
    assert await interpret(READ, httpx.Response(404)) == TokenAnswer(AccessOutcome.DONE, "acc")
    there = httpx.Response(200, json={"AccessorID": "acc", "Name": "value-3", "Type": "management"})
    assert (await interpret(READ, there)).names == ("value-3",)


async def test_token_listing_returns_the_names() -> None:
    listed = [{"AccessorID": str(number), "Name": f"kept-{number}"} for number in range(2)]
    answer = await interpret(TokenRequest("list"), httpx.Response(200, json=listed))
    assert answer.names == ("kept-0", "kept-1")

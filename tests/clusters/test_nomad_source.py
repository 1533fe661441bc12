"""Recording from a Nomad server's log stream and API."""

import base64
from collections.abc import AsyncIterator

import httpx

from swimnomad.clusters.observing.http_sources import NomadSource

SELF = {
    "member": {"Name": "s1.global"},
    "stats": {"nomad": {"leader_addr": "192.0.2.2:4647"}, "raft": {"term": "7"}},
}
MEMBERS = {"Members": [{"Name": "s1.global", "Addr": "192.0.2.1", "Status": "alive", "Tags": None}]}


class Pieces(httpx.AsyncByteStream):
    def __init__(self, *pieces: bytes) -> None:
        self._pieces = pieces

    async def __aiter__(self) -> AsyncIterator[bytes]:
        for piece in self._pieces:
            yield piece


def source_with_log(*pieces: bytes) -> NomadSource:
    def answer(request: httpx.Request) -> httpx.Response:
        match request.url.path:
            case "/v1/agent/monitor":
                return httpx.Response(200, stream=Pieces(*pieces))
            case "/v1/agent/members":
                return httpx.Response(200, json=MEMBERS)
            case _:
                return httpx.Response(200, json=SELF)

    http = httpx.AsyncClient(transport=httpx.MockTransport(answer))
    return NomadSource(http, "http://192.0.2.1:4646")


def frame(text: str) -> bytes:
    return b'{"Data":"%s"}' % base64.b64encode(text.encode())


async def test_log_lines_split_across_chunks_are_parsed() -> None:
    log = frame("serf: EventMemberJoin: s2") + b"{}" + frame(".global 192.0.2.2\n")
    source = source_with_log(log[:30], log[30:])
    async with source.events() as events:
        heard = [event async for event in events if event]
    assert [(event.event, event.node) for event in heard] == [("member-joined", "s2.global")]


async def test_snapshot_has_leader_and_members() -> None:
    snapshot = await source_with_log().snapshot()
    assert (snapshot.name, snapshot.leader, snapshot.term) == ("s1.global", "192.0.2.2:4647", 7)
    assert [member.host for member in snapshot.members] == ["192.0.2.1"]

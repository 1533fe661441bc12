"""The least of an HTTP client: asks an agent that may still be starting."""

from __future__ import annotations

from contextlib import suppress

import msgspec
import trio

from swimnomad.base.names import Address

_ANSWER_BYTES_MAX = 16 * 1024 * 1024


class NoAnswer(Exception):
    """The agent gave no answer that makes sense; the text says what happened."""


async def ask(address: Address, path: str, method: str = "GET") -> bytes:
    """The body of a successful answer.

    Raises:
        NoAnswer: If there was none: refused, cut off, too long, or not status 200.
    """
    request = f"{method} {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n"
    answer = bytearray()
    try:
        async with await trio.open_tcp_stream(*address) as stream:
            await stream.send_all(f"{request}Content-Length: 0\r\n\r\n".encode())
            async for chunk in stream:
                answer += chunk
                if len(answer) > _ANSWER_BYTES_MAX:
                    raise NoAnswer("the answer is too long")
    except (OSError, trio.BrokenResourceError) as error:
        raise NoAnswer(str(error)) from None
    head, _, body = bytes(answer).partition(b"\r\n\r\n")
    status = head.partition(b"\r\n")[0].split(b" ")
    if len(status) < 2 or status[1] != b"200":
        raise NoAnswer(f"the answer began with {head[:60]!r}")
    return body


async def alive_members(http: Address) -> int:
    """How many members an agent sees alive.

    Raises:
        NoAnswer: As `ask`.
    """
    try:
        answer = msgspec.json.decode(await ask(http, "/v1/agent/members"))
        return sum(member["Status"] == "alive" for member in answer["Members"])
    except (msgspec.DecodeError, KeyError, TypeError) as error:
        raise NoAnswer(f"the answer makes no sense: {error}") from None


async def registration(http: Address, name: str) -> str:
    """What the servers say of a client agent that has just started: `ready` if all is well.

    Being asked lets the agent send its first heartbeat soon, which it would otherwise do within
    10 s: it passes the question on to a server, and an answer shows that there is one.

    Raises:
        NoAnswer: As `ask`.
    """
    # From its last life the servers may still know it as ready.
    try:
        stats = msgspec.json.decode(await ask(http, "/v1/agent/self"))["stats"]
        if stats["client"]["heartbeat_ttl"] == "0s":
            return "not registered"
    except (msgspec.DecodeError, KeyError, TypeError) as error:
        raise NoAnswer(f"the answer makes no sense: {error}") from None
    return (await node_statuses(http)).get(name, "not registered")


async def node_statuses(http: Address, *, stale: bool = False) -> dict[str, str]:
    """The client nodes of a region: their status by name; of two of a name, the ready one.

    Args:
        http: The agent to ask.
        stale: Any server may answer, also without a leader.

    Raises:
        NoAnswer: As `ask`.
    """
    try:
        nodes = msgspec.json.decode(await ask(http, f"/v1/nodes{'?stale' if stale else ''}"))
        pairs = [(node["Name"], node["Status"]) for node in nodes]
    except (msgspec.DecodeError, KeyError, TypeError) as error:
        raise NoAnswer(f"the answer makes no sense: {error}") from None
    return dict(sorted(pairs, key=lambda pair: pair[1] == "ready"))


async def introduce(http: Address, to: Address) -> None:
    """Let an agent join another, by its gossip address, and so learn of everybody that one knows.

    Of few agents that start together, one or the other misses the news of who came after it, and
    hears of it only at its next push/pull. Nothing happens if the agent cannot join now.
    """
    with suppress(NoAnswer):
        await ask(http, f"/v1/agent/join?address={to}", "PUT")

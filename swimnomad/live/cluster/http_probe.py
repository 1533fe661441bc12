"""A minimal HTTP client for polling agents that may still be starting."""

from __future__ import annotations

from contextlib import suppress

import msgspec
import trio

from swimnomad.base.names import Address

_ANSWER_BYTES_MAX = 16 * 1024 * 1024


class NoAnswer(Exception):
    """The agent did not return a usable response."""


async def ask(address: Address, path: str, method: str = "GET") -> bytes:
    """Send a request and return the body of the response.

    Raises:
        NoAnswer: If the connection fails, or the response is too long or not a 200.
    """
    # With HTTP/1.0, a long response is not chunked.
    request = f"{method} {path} HTTP/1.0\r\nHost: {address}\r\nConnection: close\r\n"
    answer = bytearray()
    try:
        async with await trio.open_tcp_stream(*address) as stream:
            await stream.send_all(f"{request}Content-Length: 0\r\n\r\n".encode())
            async for chunk in stream:
                answer += chunk
                if len(answer) > _ANSWER_BYTES_MAX:
                    raise NoAnswer("the response is too long")
    except (OSError, trio.BrokenResourceError) as error:
        raise NoAnswer(str(error)) from None
    head, _, body = bytes(answer).partition(b"\r\n\r\n")
    status = head.partition(b"\r\n")[0].split(b" ")
    if len(status) < 2 or status[1] != b"200":
        raise NoAnswer(f"unexpected response {head[:60]!r}")
    return body


async def alive_members(http: Address) -> int:
    """Return the number of members that an agent sees as alive.

    Raises:
        NoAnswer: If there is no valid response.
    """
    try:
        answer = msgspec.json.decode(await ask(http, "/v1/agent/members"))
        return sum(member["Status"] == "alive" for member in answer["Members"])
    except (msgspec.DecodeError, KeyError, TypeError) as error:
        raise NoAnswer(f"invalid response: {error}") from None


async def has_leader(http: Address) -> bool:
    """Return whether a server knows a leader and has committed the Raft configuration.

    Raises:
        NoAnswer: If there is no valid response.
    """
    try:
        stats = msgspec.json.decode(await ask(http, "/v1/agent/self"))["stats"]
        return bool(stats["nomad"]["leader_addr"]) and stats["raft"]["commit_index"] != "0"
    except (msgspec.DecodeError, KeyError, TypeError) as error:
        raise NoAnswer(f"invalid response: {error}") from None


async def registration(http: Address, name: str) -> str:
    """Return a new client's status according to the servers; `ready` once it is registered.

    The client forwards this query to a server. The reply shows that a server is up, so the client
    sends its first heartbeat right away instead of within 10 s.

    Raises:
        NoAnswer: If there is no valid response.
    """
    # The servers may still list it as ready from its previous run.
    try:
        stats = msgspec.json.decode(await ask(http, "/v1/agent/self"))["stats"]
        if stats["client"]["heartbeat_ttl"] == "0s":
            return "not registered"
    except (msgspec.DecodeError, KeyError, TypeError) as error:
        raise NoAnswer(f"invalid response: {error}") from None
    return (await node_statuses(http)).get(name, "not registered")


async def node_statuses(http: Address, *, stale: bool = False) -> dict[str, str]:
    """Return each client node's status by name, preferring a ready node if names collide.

    Args:
        http: The agent to query.
        stale: Allow any server to respond, even without a leader.

    Raises:
        NoAnswer: If there is no valid response.
    """
    try:
        nodes = msgspec.json.decode(await ask(http, f"/v1/nodes{'?stale' if stale else ''}"))
        pairs = [(node["Name"], node["Status"]) for node in nodes]
    except (msgspec.DecodeError, KeyError, TypeError) as error:
        raise NoAnswer(f"invalid response: {error}") from None
    return dict(sorted(pairs, key=lambda pair: pair[1] == "ready"))


async def introduce(http: Address, to: Address) -> None:
    """Make an agent join the gossip address `to`, ignoring errors.

    When a few agents start together, some miss the joins of later ones and would otherwise only
    learn of them at the next push/pull.
    """
    with suppress(NoAnswer):
        await ask(http, f"/v1/agent/join?address={to}", "PUT")

"""The commands of an embedded member, shared by the async and blocking APIs.

Each validates its arguments in the caller's thread, and returns a future for the result.
"""

from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from functools import partial

from swimnomad.base.names import Operation
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.embed.options import checked, checked_count, checked_seconds, checked_strings
from swimnomad.live.embed.records import QueryEvent, QueryResult
from swimnomad.live.embed.session import MemberSession
from swimnomad.protocol.gossip_keys import checked_key
from swimnomad.protocol.serf import inputs
from swimnomad.protocol.serf.events import KeysFinished
from swimnomad.protocol.serf.query_replies import NOT_WAITING, PAST_DEADLINE

QUERY_SECONDS_MAX = 86_400.0
_RE2_SPECIAL = frozenset("\\.+*?()|[]{}^$")


def broadcast(session: MemberSession, name: str, payload: bytes) -> Future[object]:
    """Send a user event."""
    name, payload = checked("name", name, str), checked("payload", payload, bytes)
    return session.submit(
        partial(session.execute, partial(inputs.SendUserEvent, name=name, payload=payload))
    )


def set_tags(session: MemberSession, tags: Mapping[str, str]) -> Future[object]:
    """Replace the tags."""
    pairs = tuple(checked("tags", tags, dict[str, str]).items())
    return session.submit(partial(session.execute, partial(inputs.SetTags, tags=pairs)))


def force_leave(session: MemberSession, name: str) -> Future[object]:
    """Mark a failed member as left."""
    command = partial(inputs.ForceLeave, node=checked("name", name, str))
    return session.submit(partial(session.execute, command))


def query(
    session: MemberSession,
    name: str,
    payload: bytes,
    *,
    nodes: Sequence[str] | None,
    tags: Mapping[str, str] | None,
    replies: int | None,
    timeout: float | None,
) -> Future[QueryResult]:
    """Send a query and collect the replies."""
    name, payload = checked("name", name, str), checked("payload", payload, bytes)
    seconds = 0.0 if timeout is None else checked_seconds("timeout", timeout)
    if seconds > QUERY_SECONDS_MAX:
        raise UsageError(f"timeout: expected at most {QUERY_SECONDS_MAX:g} seconds, got {timeout}")
    filters: list[inputs.QueryFilter] = [
        inputs.TagFilter(tag, _exact_pattern(value))
        for tag, value in checked("tags", tags or {}, dict[str, str]).items()
    ]
    wanted = 0
    if nodes is not None:
        names = tuple(dict.fromkeys(checked_strings("nodes", nodes)))
        filters.append(inputs.NodeFilter(names))
        wanted = len(names)
    if replies is not None:
        wanted = checked_count("replies", replies)

    def make_query(operation: Operation) -> inputs.SendQuery:
        return inputs.SendQuery(
            operation, name, payload, tuple(filters), wants_acks=True, timeout=seconds
        )

    return session.query(make_query, wanted)


def _exact_pattern(text: str) -> str:
    """Return an RE2 pattern that matches only `text`; RE2 rejects some escapes of `re.escape`."""
    return "^" + "".join(f"\\{char}" if char in _RE2_SPECIAL else char for char in text) + "$"


def reply(session: MemberSession, event: QueryEvent, payload: bytes) -> Future[bool]:
    """Reply to a query; the result is False if it is too late."""
    if not isinstance(event, QueryEvent):
        raise UsageError(f"query: expected a QueryEvent, got {type(event).__name__}")
    payload = checked("payload", payload, bytes)
    command = partial(inputs.AnswerQuery, ltime=event.ltime, id=event.id, payload=payload)

    async def send() -> bool:
        try:
            await session.execute(command)
        except OperationError as error:
            if str(error) in (NOT_WAITING, PAST_DEADLINE):
                return False
            raise
        return True

    return session.submit(send)


def change_keys(
    session: MemberSession, action: inputs.KeyAction, key: str | bytes = b""
) -> Future[dict[str, int]]:
    """Run a key operation on all members; the result counts the members that have each key."""
    if session.node.keyring is None:
        raise UsageError("the pool is not encrypted; pass keys= to join()")
    raw = b"" if action is inputs.KeyAction.LIST else checked_key(key)

    async def change() -> dict[str, int]:
        outcome = await session.execute(partial(inputs.ChangeKeys, action=action, key=raw))
        assert isinstance(outcome, KeysFinished)
        return dict(outcome.keys)

    return session.submit(change)

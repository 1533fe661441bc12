"""`join`, and the member objects that it gives to async and blocking code."""

import hashlib
import secrets
import socket
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from typing import Literal, get_args

from msgspec.structs import replace

from swimnomad.base.names import address_at
from swimnomad.errors import UsageError
from swimnomad.live.embed import commands
from swimnomad.live.embed.options import (
    SERF_PORT,
    MemberOptions,
    checked,
    checked_address,
    checked_count,
    checked_seconds,
    checked_seeds,
    serf_config,
)
from swimnomad.live.embed.records import (
    MemberStatus,
    PoolEvent,
    PoolMember,
    QueryEvent,
    QueryResult,
    pool_member,
)
from swimnomad.live.embed.session import MemberSession
from swimnomad.live.embed.socket_session import SocketSession, is_wildcard
from swimnomad.live.embed.thread import result_of, simulated
from swimnomad.protocol.gossip_keys import checked_key, encode_key
from swimnomad.protocol.serf.inputs import KeyAction


def join(
    seeds: Sequence[str] = (),
    *,
    name: str | None = None,
    tags: Mapping[str, str] | None = None,
    bind: str | None = None,
    advertise: str | None = None,
    keys: Sequence[str | bytes] = (),
    allow_unencrypted: bool = False,
    label: str = "",
    profile: Literal["lan", "wan", "local"] = "lan",
    settings: Mapping[str, object] | None = None,
    wait: bool = True,
    timeout: float = 30.0,
    event_buffer: int = 4096,
) -> PendingMember:
    """Run a real Serf member during a `with` or `async with` block, and leave gracefully after it.

    In the `app` of a `Cluster`, the member is simulated, and the node names are host names.

    Args:
        seeds: Members to join, as `HOST` or `HOST:PORT`. With none, a new pool is started.
        name: A name that is unique in the pool. The default is the host name and a random suffix.
        tags: Metadata that all members see, up to 512 bytes.
        bind: `IP` or `IP:PORT` to listen on. The default is the local address that reaches the
            seeds (127.0.0.1 without seeds), on port 7946 or, if that is taken, a free port.
        advertise: `IP` or `IP:PORT` at which others reach this member, if not the bound address.
        keys: Encryption keys, in base64 or as bytes. The first encrypts, and all decrypt.
        allow_unencrypted: Listen beyond loopback without `keys`. Anyone who reaches the port can
            then join, read tags, and send events and queries.
        label: The pool's memberlist label.
        profile: The timing profile, which should match the other members'.
        settings: Gossip settings that override the profile, with durations in seconds.
        wait: Whether to wait until a seed responds. If false, joining continues in the background.
        timeout: Seconds to wait for a seed before entering the block raises `OperationError`.
        event_buffer: Maximum number of unread events.

    Raises:
        UsageError: If an argument is invalid. Entering the block raises it if a real member would
            listen beyond loopback with neither `keys` nor `allow_unencrypted`.
    """
    if name is None:
        process = simulated.process
        name = (
            process.default_name() if process else f"{socket.gethostname()}-{secrets.token_hex(3)}"
        )
    options = MemberOptions(
        config=serf_config(name, tags or {}, label, profile, settings or {}),
        seeds=checked_seeds(seeds),
        bind=checked_address("bind", bind, SERF_PORT),
        advertise=checked_address("advertise", advertise, 0),
        allow_unencrypted=checked("allow_unencrypted", allow_unencrypted, bool),
        wait=wait,
        timeout=checked_seconds("timeout", timeout),
        event_buffer=checked_count("event_buffer", event_buffer),
    )
    # The address that others are given; seeds reveal it if `bind` is a wildcard.
    public = options.advertise or (None if options.seeds else options.bind)
    if public is not None and is_wildcard(public):
        raise UsageError(f"other members cannot reach {public.host}; pass advertise=IP")
    listed = [keys] if isinstance(keys, str | bytes) else keys
    return PendingMember(options, tuple(map(checked_key, listed)))


class PendingMember:
    """The result of `join`. `async with` gives an `AsyncMember`, and `with` a `BlockingMember`."""

    def __init__(self, options: MemberOptions, keys: tuple[bytes, ...]) -> None:
        self._options = replace(options, keys=keys)
        self._session: MemberSession | None = None

    def start(self) -> BlockingMember:
        """Join without a `with` block. The member runs until `leave` or the program's exit."""
        if simulated.process is not None:
            error = UsageError("blocking code is not simulated; use `async with swimnomad.join()`")
            simulated.process.fail_here(error)
        session = self._begin()
        try:
            session.ready.result()
        except BaseException:
            self.__exit__()
            raise
        return BlockingMember(session)

    def __enter__(self) -> BlockingMember:
        return self.start()

    def __exit__(self, *_: object) -> None:
        assert self._session is not None
        self._session.leave().result()

    async def __aenter__(self) -> AsyncMember:
        session = self._begin()
        try:
            await result_of(session.ready)
        except BaseException:
            await self.__aexit__()
            raise
        return AsyncMember(session)

    async def __aexit__(self, _kind: object = None, error: object = None, *_: object) -> None:
        assert self._session is not None
        left = self._session.leave()
        # A simulation could end during the leave, and would then never see the error.
        if not (simulated.process and isinstance(error, Exception)):
            await result_of(left, shield=True)

    def _begin(self) -> MemberSession:
        if self._session is not None:
            raise UsageError("the result of join() can be used only once; call join() again")
        start = simulated.process.join if simulated.process else SocketSession
        self._session = start(self._options)
        return self._session


class LocalMember:
    """The part of `AsyncMember` and `BlockingMember` that never waits. Any thread may use it."""

    def __init__(self, session: MemberSession) -> None:
        self._session = session

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name!r} at {self.address}>"

    @property
    def name(self) -> str:
        """This member's name."""
        return self._session.node.name

    @property
    def address(self) -> str:
        """The `IP:PORT` that other members can use as a seed."""
        own = self._session.node.local_member
        return str(address_at(own.ip, own.port))

    @property
    def tags(self) -> Mapping[str, str]:
        """This member's tags."""
        return dict(self._session.node.local_member.tags)

    @property
    def keys(self) -> list[str]:
        """This member's encryption keys in base64, primary first. Any member can change them."""
        keyring = self._session.node.keyring
        return [encode_key(key) for key in keyring.keys] if keyring else []

    def members(
        self, *, status: MemberStatus | None = "alive", tags: Mapping[str, str] | None = None
    ) -> list[PoolMember]:
        """Return the members, including this one, sorted by name.

        Args:
            status: The status to select, or None for all. A suspected member is still alive.
            tags: Tag values that a member must have.
        """
        self._session.check_process()
        if status is not None and status not in (known := get_args(MemberStatus)):
            raise UsageError(f"status: expected {', '.join(known)} or None, got {status!r}")
        wanted = checked("tags", tags or {}, dict[str, str])
        # The records are immutable, and copying a dict's values is atomic.
        records = tuple(self._session.node.members.values())
        return [
            pool_member(one)
            for one in sorted(records, key=lambda one: one.name)
            if status in (None, one.status.text) and wanted.items() <= one.tags.items()
        ]

    def owners(
        self, key: str | bytes, count: int = 1, *, tags: Mapping[str, str] | None = None
    ) -> list[PoolMember]:
        """Return the live members that own a key, by rendezvous hashing, the primary owner first.

        Members are ranked by `SHA-256(SHA-256(key) + name)`, highest first, with text in UTF-8.
        This is the same in every process and release. When a member joins or goes, only its own
        keys move. Members whose lists differ, as during a partition, get different owners.

        Args:
            key: The key.
            count: The number of owners. Fewer are returned if there are fewer members.
            tags: Tag values that an owner must have.
        """
        count = checked_count("count", count)
        data = _utf8(key) if isinstance(key, str) else checked("key", key, bytes)
        prefix = hashlib.sha256(data).digest()
        members = self.members(tags=tags)
        members.sort(
            key=lambda one: hashlib.sha256(prefix + _utf8(one.name)).digest(), reverse=True
        )
        return members[:count]


def _utf8(text: str) -> bytes:
    return text.encode(errors="surrogateescape")  # A peer's name can be any bytes.


class AsyncMember(LocalMember):
    """A member for trio and asyncio code.

    Methods raise `UsageError` for an invalid argument, and `OperationError` if they fail. An
    operation continues if its caller is cancelled.
    """

    def events(self) -> AsyncIterator[PoolEvent]:
        """Iterate over the unread events since the member started, until it leaves.

        Each event is delivered once, to one iterator. If more than `event_buffer` are unread, the
        oldest are replaced by one `EventsLost`.
        """
        return _AsyncEvents(self._session)

    async def broadcast(self, name: str, payload: bytes = b"") -> None:
        """Queue a `BroadcastEvent` for all members. It is limited to about 512 bytes."""
        await result_of(commands.broadcast(self._session, name, payload))

    async def query(
        self,
        name: str,
        payload: bytes = b"",
        *,
        nodes: Sequence[str] | None = None,
        tags: Mapping[str, str] | None = None,
        replies: int | None = None,
        timeout: float | None = None,
    ) -> QueryResult:
        """Send a `QueryEvent` to members, and return the replies that arrive in time.

        Args:
            name: The query's name.
            payload: Its data. A query is limited to 1,024 bytes.
            nodes: The names of the members to ask. The default is all, including this one.
            tags: Tag values that a member must have to be asked.
            replies: Return as soon as this many arrived. The default is the number of `nodes`.
            timeout: Seconds to wait. The default grows with the pool: 3.2 s for a small LAN.
        """
        future = commands.query(
            self._session, name, payload, nodes=nodes, tags=tags, replies=replies, timeout=timeout
        )
        return await result_of(future)

    async def reply(self, query: QueryEvent, payload: bytes = b"") -> bool:
        """Reply to a query; return False if it has timed out or was already answered."""
        return await result_of(commands.reply(self._session, query, payload))

    async def set_tags(self, tags: Mapping[str, str]) -> None:
        """Replace this member's tags, and wait until the change has been gossiped."""
        await result_of(commands.set_tags(self._session, tags))

    async def force_leave(self, name: str) -> None:
        """Mark a failed member as left, so that the pool stops reconnecting to it."""
        await result_of(commands.force_leave(self._session, name))

    async def install_key(self, key: str | bytes) -> None:
        """Add an encryption key on all members."""
        await result_of(commands.change_keys(self._session, KeyAction.INSTALL, key))

    async def use_key(self, key: str | bytes) -> None:
        """Make all members encrypt with an installed key."""
        await result_of(commands.change_keys(self._session, KeyAction.USE, key))

    async def remove_key(self, key: str | bytes) -> None:
        """Remove a key other than the primary from all members."""
        await result_of(commands.change_keys(self._session, KeyAction.REMOVE, key))

    async def list_keys(self) -> dict[str, int]:
        """Return each key in the pool, in base64, with the number of members that have it."""
        return await result_of(commands.change_keys(self._session, KeyAction.LIST))

    async def leave(self) -> None:
        """Leave the pool before the block ends, and close the sockets."""
        await result_of(self._session.leave())


class _AsyncEvents:
    """Not an async generator, because cancelling one of those also ends it."""

    def __init__(self, session: MemberSession) -> None:
        session.check_process()
        self._backlog = session.backlog

    def __aiter__(self) -> _AsyncEvents:
        return self

    async def __anext__(self) -> PoolEvent:
        while True:
            with self._backlog.readable() as readable:
                await result_of(readable)
            try:
                if (event := self._backlog.take()) is not None:
                    return event
            except EOFError:
                raise StopAsyncIteration from None


class BlockingMember(LocalMember):
    """A member for blocking code, with the methods of `AsyncMember`. Any thread may call them."""

    def events(self, timeout: float | None = None) -> Iterator[PoolEvent]:
        """Iterate over events until the member leaves, or none arrives for `timeout` seconds."""
        self._session.check_process()
        backlog = self._session.backlog
        while True:
            try:
                with backlog.readable() as readable:
                    readable.result(timeout)
                event = backlog.take()
            except EOFError, TimeoutError:
                return
            if event is not None:
                yield event

    def broadcast(self, name: str, payload: bytes = b"") -> None:
        """Queue a `BroadcastEvent` for all members."""
        commands.broadcast(self._session, name, payload).result()

    def query(
        self,
        name: str,
        payload: bytes = b"",
        *,
        nodes: Sequence[str] | None = None,
        tags: Mapping[str, str] | None = None,
        replies: int | None = None,
        timeout: float | None = None,
    ) -> QueryResult:
        """Send a `QueryEvent` to members, and return the replies that arrive in time."""
        return commands.query(
            self._session, name, payload, nodes=nodes, tags=tags, replies=replies, timeout=timeout
        ).result()

    def reply(self, query: QueryEvent, payload: bytes = b"") -> bool:
        """Reply to a query; return False if it has timed out or was already answered."""
        return commands.reply(self._session, query, payload).result()

    def set_tags(self, tags: Mapping[str, str]) -> None:
        """Replace this member's tags, and wait until the change has been gossiped."""
        commands.set_tags(self._session, tags).result()

    def force_leave(self, name: str) -> None:
        """Mark a failed member as left."""
        commands.force_leave(self._session, name).result()

    def install_key(self, key: str | bytes) -> None:
        """Add an encryption key on all members."""
        commands.change_keys(self._session, KeyAction.INSTALL, key).result()

    def use_key(self, key: str | bytes) -> None:
        """Make all members encrypt with an installed key."""
        commands.change_keys(self._session, KeyAction.USE, key).result()

    def remove_key(self, key: str | bytes) -> None:
        """Remove a key other than the primary from all members."""
        commands.change_keys(self._session, KeyAction.REMOVE, key).result()

    def list_keys(self) -> dict[str, int]:
        """Return each key in the pool, in base64, with the number of members that have it."""
        return commands.change_keys(self._session, KeyAction.LIST).result()

    def leave(self) -> None:
        """Leave the pool, and close the sockets."""
        self._session.leave().result()

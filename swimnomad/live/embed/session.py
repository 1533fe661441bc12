"""The life of one embedded member: bind, join with retry, run commands, leave."""

from __future__ import annotations

import atexit
import logging
import math
import os
import random
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future
from functools import partial
from typing import TypeVar

import trio

from swimnomad.base.names import Address, Operation
from swimnomad.errors import OperationError, SwimnomadError, UsageError
from swimnomad.live.embed.addresses import bind_default_port, is_wildcard, local_host, resolve_seeds
from swimnomad.live.embed.backlog import Backlog
from swimnomad.live.embed.options import MemberOptions
from swimnomad.live.embed.records import QueryResult, pool_event
from swimnomad.live.embed.thread import GossipThread
from swimnomad.live.gossip.bind import bind_pair
from swimnomad.live.gossip.endpoint import GossipEndpoint
from swimnomad.live.runtime.alarm import round_up
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.protocol.serf.events import (
    KeysFinished,
    NameConflict,
    NameVoteFinished,
    Outcome,
    QueryReplied,
    QuerySent,
    Status,
)
from swimnomad.protocol.serf.inputs import SendQuery
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import Join, JoinTarget, Leave, LetTicksRest, Start
from swimnomad.protocol.wire.keyring import Keyring

RETRY_SECONDS_MIN, RETRY_SECONDS_MAX = 0.25, 10.0
"""Bounds of the delay between attempts to join, which doubles after each."""
NONCE_BYTES = 12
GRID_MAX = 0.2
"""Longest time in seconds by which periodic work is postponed to share a wake-up."""
T = TypeVar("T")
_log = logging.getLogger("swimnomad")


class MemberSession:
    """A running member. Its coroutines run in the gossip thread; `submit` starts one from outside.

    Attributes:
        ready: Completes when the member has joined, or with the reason that it could not.
        ended: Completes when its sockets are closed.
    """

    def __init__(self, options: MemberOptions, keys: tuple[bytes, ...]) -> None:
        # Nonces from the node's own generator would be predictable.
        keyring = Keyring(keys, keys[0], partial(os.urandom, NONCE_BYTES)) if keys else None
        self.node = SerfNode(options.config, random.Random(), keyring=keyring)
        self.backlog = Backlog(options.event_buffer)
        self.ready, self.ended = Future[None](), Future[None]()
        self._options = options
        # A divisor of the probe interval shifts the phase of probes, but keeps their period.
        interval = options.config.swim.probe_interval or GRID_MAX
        self._grid = interval / max(math.ceil(interval / GRID_MAX), 5)
        self._pid = os.getpid()
        self._endpoint: GossipEndpoint | None = None
        self._nursery: trio.Nursery | None = None
        self._joining = trio.CancelScope()
        self._leaving = trio.Event()
        self._problems: list[str] = []
        """Why the latest attempt to join failed."""
        self._failure = ""
        """Why the member stopped without leaving."""
        self._sending: dict[Operation, _OpenQuery] = {}
        self._queries: dict[int, _OpenQuery] = {}
        """The queries that accept replies, by Lamport time."""
        self._thread = GossipThread.acquire()
        _RUNNING.add(self)
        self._thread.call_soon(partial(trio.lowlevel.spawn_system_task, self._run))

    # For any thread.

    def check_process(self) -> None:
        """Raise `UsageError` in a forked child, where the member's thread does not exist."""
        if os.getpid() != self._pid:
            raise UsageError("the member belongs to the parent process; call join() after forking")

    def submit(self, call: Callable[[], Awaitable[T]]) -> Future[T]:
        """Run a coroutine function in the gossip thread, and return a future for its result."""
        self.check_process()
        future = Future[T]()

        async def run() -> None:
            try:
                future.set_result(await call())
            except Exception as error:
                future.set_exception(error)
            finally:
                if not future.done():
                    future.set_exception(self._stopped(may_have_happened=True))

        def start() -> None:
            if self._nursery is None:
                future.set_exception(self._stopped(may_have_happened=False))
            else:
                self._nursery.start_soon(run)

        if not self._thread.call_soon(start):
            future.set_exception(self._stopped(may_have_happened=False))
        return future

    def leave(self) -> Future[None]:
        """Start a graceful leave, unless one has started, and return `ended`."""
        if os.getpid() == self._pid:
            self._thread.call_soon(self._leaving.set)
        elif not self.ended.done():  # a forked child must not wait for its parent's member
            self.ended.set_result(None)
        return self.ended

    def _stopped(self, *, may_have_happened: bool) -> OperationError:
        text = self._failure or "the member has left the pool"
        return OperationError(text, may_have_happened=may_have_happened)

    # Commands.

    async def execute(self, make_command: Callable[[Operation], object]) -> Outcome:
        """Run a command of the Serf layer, and raise `OperationError` if it fails."""
        assert self._endpoint is not None
        outcome = await self._endpoint.execute(make_command)
        assert isinstance(outcome, Outcome)
        if outcome.error:
            details = outcome.messages.items() if isinstance(outcome, KeysFinished) else ()
            text = "; ".join([outcome.error, *(f"{name}: {why}" for name, why in details)])
            raise OperationError(text, may_have_happened=outcome.may_have_happened)
        return outcome

    async def query(self, make_query: Callable[[Operation], SendQuery], wanted: int) -> QueryResult:
        """Collect replies until the query times out or, if `wanted` is not 0, that many arrived."""
        query = _OpenQuery(wanted)

        def make_command(operation: Operation) -> SendQuery:
            query.operation = operation
            self._sending[operation] = query
            return make_query(operation)

        try:
            with query.waiting:
                await self.execute(make_command)
        finally:
            self._sending.pop(query.operation, None)
            self._queries.pop(query.ltime, None)
        return QueryResult(query.replies, frozenset(query.acks))

    # Start and end.

    async def _run(self) -> None:
        error: Exception | None = None
        try:
            async with plain_nursery() as self._nursery:
                try:
                    self._nursery.start_soon(self._start, self._nursery)
                    self._nursery.start_soon(self._enforce_timeout)
                    await self._leaving.wait()
                    self._joining.cancel()
                    if self._endpoint is not None and self._has_peers():
                        await self._endpoint.execute(Leave)
                    self._nursery.cancel_scope.cancel()
                finally:
                    self._nursery = None
        except SwimnomadError as caught:
            error, self._failure = caught, str(caught)
        except Exception as caught:
            # The other members in this thread must keep running.
            _log.exception("%s stopped because of an internal error", self.node.name)
            error, self._failure = caught, f"the member stopped: {caught!r}"
        _RUNNING.discard(self)
        self._thread.release()
        self.backlog.close(self._failure)
        if not self.ready.done():
            self.ready.set_exception(error or self._stopped(may_have_happened=False))
        self.ended.set_result(None)

    async def _start(self, nursery: trio.Nursery) -> None:
        with self._joining:
            self._endpoint = await self._open_endpoint()
            self._endpoint.hub.listen(self._on_event)
            with trio.CancelScope(shield=True):
                await nursery.start(self._endpoint.serve)
            if not (self._options.seeds and self._options.wait):
                self._set_ready()
            await self._stay_joined()

    async def _enforce_timeout(self) -> None:
        seeds, timeout = self._options.seeds, self._options.timeout
        await trio.sleep(timeout)
        if self._has_peers():  # a seed is not responding, but another member joined this one
            self._set_ready()
        elif seeds and not self.ready.done():
            reasons = "; ".join(self._problems) or f"no response from {seeds[0]}"
            if "closed the stream" in reasons:  # A peer does not say why it rejects a stream.
                reasons += "; check that this is its gossip port, and that keys and label match"
            self._fail(f"could not join the pool within {timeout:g} s: {reasons}")

    def _set_ready(self) -> None:
        if not self.ready.done() and not self._failure:
            self.ready.set_result(None)

    async def _open_endpoint(self) -> GossipEndpoint:
        bind, advertise = self._options.bind, self._options.advertise
        if bind is not None and advertise is not None:
            host = advertise.host
        elif bind is not None and not is_wildcard(bind):
            host = bind.host
        else:
            host = await self._find_local_host()
        sockets = bind_default_port(host) if bind is None else bind_pair(bind)
        host, port = advertise or (host, 0)
        start = Start(Address(host, port or sockets.address.port))
        # Idle gossip ticks would be most of an idle member's CPU time.
        first = (start, LetTicksRest(True))
        return GossipEndpoint(self.node, sockets, first=first, grid=self._grid)

    async def _find_local_host(self) -> str:
        delays = _retry_delays()
        while self._options.seeds:
            targets, self._problems = await resolve_seeds(self._options.seeds)
            if host := local_host(targets):
                return host
            self._problems += [f"{target.address}: no route" for target in targets]
            await trio.sleep(next(delays))
        return "127.0.0.1"

    async def _stay_joined(self) -> None:
        """Join the seeds whenever the member is alone, as at first or after all peers are gone."""
        delays = _retry_delays()
        await self._join_seeds()
        while self._options.seeds:
            await trio.sleep_until(round_up(trio.current_time() + next(delays), self._grid))
            if self._has_peers():
                self._set_ready()
            else:
                await self._join_seeds()

    async def _join_seeds(self) -> None:
        assert self._endpoint is not None
        # Resolve each time, because addresses change when containers are replaced.
        targets, problems = await resolve_seeds(self._options.seeds)
        is_own_seed = False
        for target in targets:
            if target.address == self.node.swim.address:
                is_own_seed = True
                continue
            outcome = await self._endpoint.execute(partial(_join, target))
            assert isinstance(outcome, JoinFinished)
            problems += [f"{target.address}: {reason}" for _, reason in outcome.failures]
            self._problems = problems
            if outcome.joined:
                self._set_ready()  # The remaining seeds follow, in case the pool is split.
        self._problems = problems
        if problems:
            _log.info("%s could not join %s", self.node.name, "; ".join(problems))
        if is_own_seed:  # With one list for all members, the first to start has only itself.
            self._set_ready()

    def _has_peers(self) -> bool:
        others = (one for one in self.node.members.values() if one.name != self.node.name)
        return any(one.status is Status.ALIVE for one in others)

    # Events.

    def _on_event(self, event: Event) -> None:
        if (public := pool_event(event)) is not None:
            self.backlog.add(public)
        elif isinstance(event, QuerySent) and (query := self._sending.get(event.command)):
            query.ltime = event.ltime
            self._queries[event.ltime] = query
        elif isinstance(event, QueryReplied) and (query := self._queries.get(event.ltime)):
            query.add(event)
        elif isinstance(event, NameConflict) and event.is_ours and not self.ready.done():
            self._fail(f"the name {event.name!r} is used by the member at {event.other}")
        elif isinstance(event, NameVoteFinished) and event.is_lost:
            self._fail(f"the pool assigned the name {self.node.name!r} to another member")

    def _fail(self, text: str) -> None:
        """Stop without leaving: after a name conflict, a leave would remove the other member."""
        self._failure = text
        if self.ready.done():
            _log.error("%s stopped: %s", self.node.name, text)
        if self._nursery is not None:
            self._nursery.cancel_scope.cancel()


class _OpenQuery:
    """The replies to a query so far."""

    def __init__(self, wanted: int) -> None:
        self._wanted = wanted
        self.operation = self.ltime = -1
        self.replies: dict[str, bytes] = {}
        self.acks: set[str] = set()
        self.waiting = trio.CancelScope()

    def add(self, event: QueryReplied) -> None:
        self.acks.add(event.node)
        if event.payload is not None:
            self.replies[event.node] = event.payload
            if len(self.replies) == self._wanted:
                self.waiting.cancel()


def _join(target: JoinTarget, operation: Operation) -> Join:
    return Join(operation, (target,), ignore_old=True)


def _retry_delays() -> Iterator[float]:
    delay = RETRY_SECONDS_MIN
    while True:
        yield delay
        delay = min(2 * delay, RETRY_SECONDS_MAX)


_RUNNING: set[MemberSession] = set()


@atexit.register
def _leave_all() -> None:
    for ended in [session.leave() for session in list(_RUNNING)]:
        ended.result()

"""What a member does on real sockets and in the simulator alike: join, run commands, fail."""

import logging
import random
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from concurrent.futures import Future
from functools import partial
from typing import Any

from swimnomad.base.names import Operation, address_at
from swimnomad.base.values import Value
from swimnomad.errors import OperationError
from swimnomad.live.embed.backlog import Backlog
from swimnomad.live.embed.options import MemberOptions
from swimnomad.live.embed.records import QueryResult, pool_event
from swimnomad.protocol.serf.events import (
    KeysFinished,
    MemberJoined,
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
from swimnomad.protocol.swim.inputs import Join, JoinTarget, Leave

RETRY_SECONDS_MIN, RETRY_SECONDS_MAX = 0.25, 10.0
"""Bounds of the delay between attempts to join, which doubles after each."""
BURST_QUIET_INTERVALS = 10
"""Gossip intervals without a new member after which a burst of joins has ended."""
SYNC_WAIT_INTERVALS = 10
"""Maximum gossip intervals for which a leave waits for the push/pull after a burst."""
Job = Callable[[], Coroutine[Any, Any, None]]
_log = logging.getLogger("swimnomad")


class MemberSession(ABC):
    """A running member. Its coroutines await only the abstract methods, so any driver can run them.

    Attributes:
        ready: Completes when the member has joined, or with the reason that it could not.
        ended: Completes when its sockets are closed.
    """

    node: SerfNode

    def __init__(self, options: MemberOptions) -> None:
        self.options = options
        self.backlog = Backlog(options.event_buffer)
        self.ready, self.ended = Future[None](), Future[None]()
        self._problems: list[str] = []
        """Why the latest attempt to join failed."""
        self._failure = ""
        """Why the member stopped without leaving."""
        self._burst_joins = 0
        """Number of peers that have joined in the current burst."""
        self._has_had_peers = False
        self._is_syncing = False
        self._sending: dict[Operation, _OpenQuery] = {}
        self._queries: dict[int, _OpenQuery] = {}
        """The queries that accept replies, by Lamport time."""

    # The driver.

    @abstractmethod
    def check_process(self) -> None:
        """Raise `UsageError` if the caller is in another process than the member."""

    @abstractmethod
    def leave(self) -> Future[None]:
        """Start a graceful leave, unless one has started, and return `ended`."""

    @abstractmethod
    def _start_soon(self, job: Job, refuse: Callable[[], None]) -> None:
        """Run a job until the member stops, or call `refuse` if it already has."""

    @abstractmethod
    async def _command(self, make_command: Callable[[Operation], Value]) -> Event:
        """Pass a command to the core, and return its outcome."""

    @abstractmethod
    async def _sleep(self, seconds: float) -> None: ...

    @abstractmethod
    async def _find_seeds(self) -> list[JoinTarget | str]:
        """Resolve the seeds, with an error message in place of each failure."""

    @abstractmethod
    def _abort(self) -> None:
        """Cancel all jobs, close the sockets and call `_finish`."""

    # Commands.

    def submit[T](
        self, call: Callable[[], Awaitable[T]], early: Future[T] | None = None
    ) -> Future[T]:
        """Run a coroutine function, and return a future for its result.

        `early` is the future to use, if something else may complete it first.
        """
        self.check_process()
        future = early or Future[T]()

        def fail(error: Exception) -> None:
            if not future.done():
                future.set_exception(error)

        async def run() -> None:
            try:
                result = await call()
                if not future.done():
                    future.set_result(result)
            except Exception as error:
                fail(error)
            finally:
                fail(self._stopped(may_have_happened=True))

        self._start_soon(run, lambda: fail(self._stopped(may_have_happened=False)))
        return future

    def _stopped(self, *, may_have_happened: bool) -> OperationError:
        text = self._failure or "the member has left the pool"
        return OperationError(text, may_have_happened=may_have_happened)

    async def execute(self, make_command: Callable[[Operation], Value]) -> Outcome:
        """Run a command of the Serf layer, and raise `OperationError` if it fails."""
        outcome = await self._command(make_command)
        assert isinstance(outcome, Outcome)
        if outcome.error:
            details = outcome.messages.items() if isinstance(outcome, KeysFinished) else ()
            text = "; ".join([outcome.error, *(f"{name}: {why}" for name, why in details)])
            raise OperationError(text, may_have_happened=outcome.may_have_happened)
        return outcome

    def query(
        self, make_query: Callable[[Operation], SendQuery], wanted: int
    ) -> Future[QueryResult]:
        """Collect replies until the query times out or, if `wanted` is not 0, that many arrived."""
        query = _OpenQuery(wanted)

        def make_command(operation: Operation) -> SendQuery:
            query.operation = operation
            self._sending[operation] = query
            return make_query(operation)

        async def send() -> QueryResult:
            try:
                await self.execute(make_command)
            finally:
                self._sending.pop(query.operation, None)
                self._queries.pop(query.ltime, None)
            return query.result()

        return self.submit(send, query.future)

    # Start and end.

    def _finish(self, error: Exception | None = None) -> None:
        self.backlog.close(self._failure)
        if not self.ready.done():
            self.ready.set_exception(error or self._stopped(may_have_happened=False))
        self.ended.set_result(None)

    async def _enforce_timeout(self) -> None:
        seeds, timeout = self.options.seeds, self.options.timeout
        await self._sleep(timeout)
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

    async def _resolve_seeds(self) -> tuple[list[JoinTarget], list[str]]:
        """Return the addresses of the seeds, and a message for each that does not resolve."""
        found = await self._find_seeds()
        targets = [one for one in found if isinstance(one, JoinTarget)]
        return targets, [one for one in found if isinstance(one, str)]

    async def _stay_joined(self) -> None:
        """Join the seeds whenever the member is alone, as at first or after all peers are gone."""
        if not (self.options.seeds and self.options.wait):
            self._set_ready()
        delays = retry_delays()
        await self._join_seeds()
        while self.options.seeds:
            await self._sleep(next(delays))
            if self._has_peers():
                self._set_ready()
            else:
                await self._join_seeds()

    async def _join_seeds(self) -> None:
        # Only the first join skips earlier broadcasts. A later one must deliver those that the
        # member missed while it was cut off, and those that are still spreading.
        is_first = not self._has_had_peers
        # Resolve each time, because addresses change when containers are replaced.
        targets, problems = await self._resolve_seeds()
        is_own_seed = False
        for target in targets:
            if target.address == self.node.swim.address:
                is_own_seed = True
                continue
            outcome = await self._command(partial(Join, targets=(target,), ignore_old=is_first))
            assert isinstance(outcome, JoinFinished)
            problems += [f"{target.address}: {reason}" for _, reason in outcome.failures]
            self._problems = problems
            if outcome.joined:
                is_first = False
                self._set_ready()  # The remaining seeds follow, in case the pool is split.
        self._problems = problems
        if problems:
            _log.info("%s could not join: %s", self.node.name, "; ".join(problems))
        if is_own_seed:  # With one list for all members, the first to start has only itself.
            self._set_ready()

    async def _sync_after_burst(self) -> None:
        """Push/pull with a random peer once several members have joined at about the same time.

        Gossip can miss a member that few others know yet, and the periodic push/pull that repairs
        this may be a minute away.
        """
        joins = 0
        while joins < self._burst_joins:
            joins = self._burst_joins
            await self._sleep(BURST_QUIET_INTERVALS * self.node.swim.config.gossip_interval)
        self._burst_joins = 0
        others = (member for member in self.node.members.values() if member.name != self.node.name)
        peers = [member for member in others if member.status is Status.ALIVE]
        if joins > 1 and peers and not self._is_syncing:
            # Not the core's generator, which a journal must be able to replay.
            seed = f"{self.node.name}/{self.node.ltimes.member}"
            peer = random.Random(seed.encode(errors="backslashreplace")).choice(peers)
            target = JoinTarget(address_at(peer.ip, peer.port), peer.name)
            self._is_syncing = True
            await self._command(lambda operation: Join(operation, (target,)))
            self._is_syncing = False

    async def _announce_leave(self) -> None:
        # The push/pull ends with a join intent, which would override the leave intent.
        for _ in range(SYNC_WAIT_INTERVALS):
            if self._is_syncing:
                await self._sleep(self.node.swim.config.gossip_interval)
        await self._command(Leave)

    def _has_peers(self) -> bool:
        others = (one for one in self.node.members.values() if one.name != self.node.name)
        return any(one.status is Status.ALIVE for one in others)

    # Events.

    def _on_event(self, event: Event) -> None:
        if isinstance(event, MemberJoined) and event.member.name != self.node.name:
            self._has_had_peers = True
            self._burst_joins += 1
            if self._burst_joins == 1:
                self._start_soon(self._sync_after_burst, lambda: None)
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
        self._abort()


class _OpenQuery:
    """The replies to a query so far."""

    def __init__(self, wanted: int) -> None:
        self._wanted = wanted
        self.operation = self.ltime = -1
        self.replies: dict[str, bytes] = {}
        self.acks: set[str] = set()
        self.future = Future[QueryResult]()

    def result(self) -> QueryResult:
        return QueryResult(dict(self.replies), frozenset(self.acks))

    def add(self, event: QueryReplied) -> None:
        self.acks.add(event.node)
        if event.payload is not None:
            self.replies[event.node] = event.payload
            if len(self.replies) == self._wanted and not self.future.done():
                self.future.set_result(self.result())


def retry_delays() -> Iterator[float]:
    delay = RETRY_SECONDS_MIN
    while True:
        yield delay
        delay = min(2 * delay, RETRY_SECONDS_MAX)

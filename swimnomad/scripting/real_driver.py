"""Runs a script's cluster in real time, through the process of `worker.py`."""

import logging
import pickle
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, nullcontext, suppress
from functools import partial
from time import perf_counter  # noqa: TID251 - measures the run; nothing in it depends on this
from typing import Any, cast

import httpx
import outcome
from msgspec.structs import replace

from swimnomad.base.children import module_command
from swimnomad.base.node_names import numbered_names
from swimnomad.base.user_code import naming_seed
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.hosts import isolation
from swimnomad.live.runtime.interrupts import interrupts_deferred
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.files.aliases import renamed
from swimnomad.scenario.files.real_programs import as_configured, with_real_version
from swimnomad.scenario.launching.agents import real_agents
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.late_checker import PastNotKept
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.check import Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scripting import worker
from swimnomad.scripting.arguments import python_name
from swimnomad.scripting.attached import fitted_call, ignored_note
from swimnomad.scripting.driver import Call, Driver, MemberView
from swimnomad.scripting.http import TRANSPORT_OPTIONS
from swimnomad.scripting.playback import Playback
from swimnomad.scripting.real_playback import RealTimePlayback
from swimnomad.scripting.script import Script
lazy from swimnomad.scenario.backends.hosts.backend import check_unplanned
lazy from swimnomad.scenario.running.paths import Faults

type Reply = outcome.Outcome[object] | worker.Ended


class _Worker:
    """The child process or thread. `ended` is its last message, or None while it runs."""

    def __init__(self, launch: worker.Launch, resources: ExitStack, seed: int) -> None:
        self._seed = seed
        self.ended: worker.Ended | None = None
        self._resources, self._lock = resources, threading.RLock()
        self._send_lock = threading.RLock()
        self._join, self._connection = launch()

    def call(self, method: Callable[..., object], /, *args: object, **kwargs: object) -> Any:  # noqa: ANN401
        return self.ask((method, args, kwargs))

    def ask(self, message: object) -> Any:  # noqa: ANN401 - depends on the message
        data = pickle.dumps(message)
        with self._lock:
            if self.ended is not None:
                raise UsageError("the cluster was closed or interrupted; start a new Cluster")
            try:
                self._send(data)
                reply = self._receive()
            except BaseException:  # Real agents cannot go back to before an interrupted step.
                self.close()
                raise
        with naming_seed(self._seed):
            if isinstance(reply, worker.Ended):
                error, reply.error = reply.error, None
                raise error or UsageError("the cluster was closed")
            return reply.unwrap()

    def close(self) -> None:
        """End the run, and wait for its clean-up. After another Ctrl-C, that continues alone."""
        self._send(pickle.dumps(None))  # This also ends a call that holds the lock.
        with self._lock:
            while self.ended is None:  # The reply to an interrupted call may come first.
                self._receive()

    def _send(self, data: bytes) -> None:
        # If the process has exited, its last message says why.
        with interrupts_deferred(), self._send_lock, suppress(ConnectionError):
            if self.ended is None:
                self._connection.send_bytes(data)

    def _receive(self) -> Reply:
        self._connection.poll(None)
        with interrupts_deferred():
            try:
                reply: Reply = self._connection.recv()
            except EOFError, OSError:
                text = "the process that ran the cluster exited unexpectedly"
                reply = worker.Ended(error=OperationError(text, may_have_happened=True))
            if isinstance(reply, worker.Ended):
                with self._send_lock:
                    self.ended = reply
                    self._connection.close()
                self._join()
                self._resources.close()
        return reply


class RealDriver(Driver):
    """Implements `Driver` on new agents, an attached cluster, or simulated nodes with ports."""

    is_real_time = True

    def __init__(self, start: worker.Start, launch: worker.Launch | None = None) -> None:
        began = perf_counter()
        self.on, self._seed = start.on, start.seed
        self._given = start.setup.cluster
        """The cluster as the script has described it."""
        command, resources = module_command(worker.__name__), ExitStack()
        if capabilities(start.on).needs_sandbox:
            setup = with_real_version(start.setup)
            hosts = real_agents(as_configured(setup), RunOptions(on=start.on))
            start = replace(start, setup=setup, agents=resources.enter_context(hosts))
            command = isolation.isolated(worker.__name__)
        self._worker = _Worker(launch or partial(worker.in_process, command), resources, start.seed)
        weakref.finalize(self, self._worker.close)
        self.script = Script(self._worker.ask(start), is_real_time=True)
        if note := ignored_note(self._given, self.script.setup, start.keys):
            logging.getLogger("swimnomad").warning("note: %s", note)
        self._start_seconds = perf_counter() - began - self.now

    @property
    def now(self) -> float:
        return self.read(Playback.now)

    def read[T](self, query: Callable[[Playback], T]) -> T:
        ended = self._worker.ended
        if ended and ended.answers:
            return cast(T, ended.answers[query])
        return cast(T, self._worker.call(query))

    def advancing(self) -> AbstractContextManager[None]:
        return nullcontext()

    def call[**P, T](self, method: Call[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        return cast(T, self._worker.call(method, *args, **kwargs))

    def do(self, step: TimedStep, before: Script) -> Action:
        if capabilities(self.on).needs_sandbox:
            check_unplanned(step, self.script.setup)
        action = self.call(Playback.do, step, len(self.script.actions) + 1)
        if action.is_rejected:
            raise UsageError(f"{python_name(step.word)}: {action.problem}")
        return action

    def expect(self, expectation: Expectation, earliest: float) -> CheckResult:
        try:
            return self.call(Playback.expect, expectation, earliest)
        except PastNotKept as error:
            name = python_name(expectation.word)
            raise UsageError(f"{name} cannot start this late on real agents: {error}") from None

    def ask(self, method: Callable[..., object], /, *args: object) -> Any:  # noqa: ANN401
        """Return the answer of any method of the worker's playback."""
        return self._worker.call(method, *args)

    def members(self, node: str) -> list[MemberView]:
        return list(self._worker.call(RealTimePlayback.members, node))

    def connect(
        self, node: str, port: int | None, options: dict[str, Any], wait: Callable[[float], None]
    ) -> tuple[str, httpx.BaseTransport]:
        own = {name: options.pop(name) for name in TRANSPORT_OPTIONS if name in options}
        if not isinstance(own.get("verify", True), bool | str):
            raise UsageError("verify: on real agents, expected a boolean or the path of a CA file")
        number, address = self._worker.call(RealTimePlayback.open_http, node, port, own)
        url = f"{'https' if 'verify' in own else 'http'}://{address}"
        cluster = self.script.setup.cluster
        may_elect = cluster.raft or cluster.runs_commands
        return url, _Transport(self._worker, number, "" if may_elect else self.no_raft)

    def path(self, origin: str, host: str) -> tuple[Faults, Faults]:
        return cast("tuple[Faults, Faults]", self._worker.call(Playback.path, origin, host))

    def logs(self) -> dict[str, str]:
        return dict(self._worker.call(RealTimePlayback.logs))

    def result(self) -> Result:
        ended = self._worker.ended
        result = ended.result if ended and ended.result else self.call(Playback.result)
        return replace(result, wall_seconds=round(self._start_seconds + result.cluster_seconds, 3))

    def close(self) -> CheckResult | None:
        self._worker.close()
        ended = self._worker.ended
        assert ended is not None
        error, damage = ended.error, ended.damage
        ended.error = ended.damage = None  # Closing again must not report them again.
        if error is not None and damage is None:
            with naming_seed(self._seed):
                raise error
        return damage

    def resolved(self, part: Scenario) -> Scenario:
        setup = self.script.setup
        if setup.attached is not None:
            part = renamed(fitted_call(part, setup, self._given), self._added_names())
        return super().resolved(part)

    def names(self) -> dict[str, str]:
        attached = self.script.setup.attached
        numbered = numbered_names(attached.members, attached.clients) if attached else {}
        names = super().names()
        return (
            {key: node for key, node in numbered.items() if node in names}
            | self._added_names()
            | names
        )

    def _added_names(self) -> dict[str, str]:
        """Return the names such as `node-4` of the members that an attached cluster has gained."""
        setup = self.script.setup
        if (attached := setup.attached) is None:
            return {}
        added = tuple(name for name in self.read(Playback.lives) if name not in attached.members)
        if "growth" in attached.refusals:  # No step has started them, so validation must be told.
            self.script.setup = replace(setup, attached=replace(attached, followed=added))
        numbered = numbered_names((*attached.members, *added), ())
        taken = {*attached.members, *added}
        return {key: node for key, node in numbered.items() if node in added and key not in taken}


class _Transport(httpx.BaseTransport):
    """A transport in the worker. `hint` is added to a timeout: agents wait long for a leader."""

    def __init__(self, child: _Worker, number: int, hint: str) -> None:
        self._child, self._number, self._hint = child, number, hint

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        request.read()
        try:
            reply = self._child.call(
                RealTimePlayback.send, self._number, request, request.extensions
            )
        except httpx.ReadTimeout:
            if not self._hint:
                raise
            raise httpx.ReadTimeout(
                f"timed out. If this request needs a leader: {self._hint}"
            ) from None
        number, status, headers = reply
        return httpx.Response(status, headers=headers, stream=_Body(self._child, number))


class _Body(httpx.SyncByteStream):
    def __init__(self, child: _Worker, number: int) -> None:
        self._child, self._number = child, number

    def __iter__(self) -> Iterator[bytes]:
        while chunk := self._child.call(RealTimePlayback.read_chunk, self._number):
            yield chunk

    def close(self) -> None:
        if self._child.ended is None:
            self._child.call(RealTimePlayback.close_response, self._number)

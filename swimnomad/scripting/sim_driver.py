"""Runs a script's cluster in the simulator.

Runs are deterministic, so the state can be rebuilt from the script. That undoes a step that failed,
recovers from a `KeyboardInterrupt`, and starts a check whose past was not kept. An application is
not run again: its recorded effects are replayed, and its processes then continue in the rebuilt
cluster.
"""

import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from time import perf_counter  # noqa: TID251 - measures the run; nothing in it depends on this
from typing import (
    Any,
    cast,
)

from msgspec.structs import replace
lazy import httpx

from swimnomad.base.user_code import naming_seed
from swimnomad.errors import UsageError
from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.launching.sim import expects_invariants
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.late_checker import PastNotKept
from swimnomad.scenario.steps.base.backend import run_to_end
from swimnomad.scenario.steps.base.check import Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scripting.arguments import (
    python_name,
)
from swimnomad.scripting.driver import Call, Driver, MemberView
from swimnomad.scripting.playback import Playback
from swimnomad.scripting.script import PLACES, Script
from swimnomad.scripting.sim_playback import SimPlayback, member_list
from swimnomad.tools.report.record import RecordLine
lazy from swimnomad.features.api.sim.api import HTTP_PORT, api_problem
lazy from swimnomad.features.apps.checks import with_test_check
lazy from swimnomad.features.apps.processes.choice import application_of
lazy from swimnomad.features.apps.processes.function import FunctionApp, Main
lazy from swimnomad.features.apps.processes.hosting import HasProcesses
lazy from swimnomad.features.apps.sim.member_list import Members
lazy from swimnomad.scenario.backends.sim.backend import SimBackend
lazy from swimnomad.scenario.running.runner import Run
lazy from swimnomad.scripting.agent_requests import AgentRequests
lazy from swimnomad.scripting.home_thread import HomeThread
lazy from swimnomad.scripting.http import AppTransport, SimulatedClient
lazy from swimnomad.scripting.outside import Outside


class SimDriver(Driver):
    """Implements `Driver` in this process. `main` and `members` are functions of the `app`."""

    on = "sim"

    def __init__(
        self, setup: Scenario, seed: int, main: Main | None, members: Members | None
    ) -> None:
        self.script, self._seed = Script(setup), seed
        self._wall_seconds = 0.0
        self._playback: SimPlayback | None = None
        self._outside: Outside | None = None
        self._requests: AgentRequests | None = None
        self._home: HomeThread | None = None
        if setup.cluster.runs_function:
            self._home = HomeThread()
            self.app = FunctionApp(setup.cluster, main, members, is_recorded=True)
        elif setup.cluster.has_commands:
            self.app = application_of(setup.cluster, is_recorded=True)
        if self.app is not None:
            weakref.finalize(self, self.app.close)
        self.lock = threading.RLock()
        # The threads of an application may read the run while the caller's thread holds the lock.
        self._read_lock = self.lock if self.app is None else nullcontext()

    @property
    def now(self) -> float:
        with self._read_lock:
            return self._playback.now() if self._playback else self.script.now

    def read[T](self, query: Callable[[Playback], T]) -> T:
        with self._read_lock:
            return query(self._current())

    @contextmanager
    def advancing(self) -> Iterator[None]:
        """Discard the playback if the block raises, since it may be ahead of the script."""
        if self.app is not None and self.app.is_closed:
            raise UsageError("the application was closed or interrupted; start a new Cluster")
        start = perf_counter()
        try:
            yield
        except BaseException as error:
            self._playback = None
            if not isinstance(error, UsageError):
                self.close()
            raise
        self._wall_seconds += perf_counter() - start

    def call[**P, T](self, method: Call[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        playback = self._current()
        complete = playback.run.backend.complete
        with naming_seed(self._seed):
            return self._at_home(lambda: complete(method(playback, *args, **kwargs)))

    def _at_home[T](self, function: Callable[[], T]) -> T:
        """Call a function that may run the `app`, which is tied to the thread that started it."""
        return self._home.call(function) if self._home else function()

    def do(self, step: TimedStep, before: Script) -> Action:
        action = self.call(Playback.do, step, len(self.script.actions) + 1)
        if action.problem and action.ended == action.at and not step.background:
            if self.app is None:  # An application cannot go back in time.
                self.script = before  # Undo the wait for the step as well.
            raise UsageError(f"{python_name(step.word)}: {action.problem}")
        return action

    def expect(self, expectation: Expectation, earliest: float) -> CheckResult:
        if not self._needs_another_build(expectation):
            with suppress(PastNotKept):
                return self.call(Playback.expect, expectation, earliest)
        self._replay(_with_check(self.script.scenario(), expectation))
        return self.call(Playback.last_check, earliest)

    def _needs_another_build(self, expectation: Expectation) -> bool:
        def is_changed(scenario: Scenario) -> bool:
            return _build_of(_with_check(scenario, expectation)) != _build_of(scenario)

        # The first test does not read the script's earlier checks, and usually decides.
        return is_changed(self.script.setup) and is_changed(self.script.scenario())

    def members(self, node: str) -> list[MemberView]:
        with self._read_lock:
            return member_list(self.current_run(), node)

    def connect(
        self, node: str, port: int | None, options: dict[str, Any], wait: Callable[[float], None]
    ) -> tuple[str, httpx.BaseTransport]:
        cluster = self.script.setup.cluster
        is_agent = not (cluster.runs_own_code or node in cluster.tool_nodes)
        connect = self._connect_to_agent if is_agent else self._connect_to_app
        return connect(node, port, options, wait)

    def client(self, url: str, transport: httpx.BaseTransport, **options: Any) -> httpx.Client:  # noqa: ANN401
        return SimulatedClient(
            lambda: self.now, self.lock, base_url=url, transport=transport, **options
        )

    def _connect_to_agent(
        self, node: str, port: int | None, options: dict[str, Any], wait: Callable[[float], None]
    ) -> tuple[str, httpx.BaseTransport]:
        if problem := api_problem(self.script.setup.cluster):
            raise UsageError(problem)
        if port not in (None, HTTP_PORT) or "verify" in options:
            raise UsageError(f"a simulated agent serves only plain HTTP, on port {HTTP_PORT}")
        if self._requests is None:
            self._requests = AgentRequests(self, wait)
        return f"http://{node}:{HTTP_PORT}", self._requests

    def _connect_to_app(
        self, node: str, port: int | None, options: dict[str, Any], wait: Callable[[float], None]
    ) -> tuple[str, httpx.BaseTransport]:
        if self._outside is None:
            create = partial(
                Outside,
                lambda: cast("HasProcesses", self._current().run.backend).processes,
                lambda seconds: wait(round(self.script.now + seconds, PLACES)),
            )
            self._outside = self._at_home(create)
        scheme = "https" if "verify" in options else "http"
        url = f"{scheme}://{node}:{port or self._outside.only_port(node)}"
        transport = AppTransport(self._outside.call, options)
        self._outside.process.resources.callback(transport.close)
        return url, transport

    def logs(self) -> dict[str, str]:
        lines: dict[str, list[str]] = {}
        previous = self._playback
        logs = NodeLogs(lambda node, line: lines.setdefault(node, []).append(f"{line}\n"))
        self._replay(self.script.scenario(), logs)
        # Otherwise processes or requests have moved to the new cluster.
        if self.app is None and self._requests is None:
            self._playback = previous
        return {node: "".join(node_lines) for node, node_lines in lines.items()}

    def result(self) -> Result:
        with self._read_lock, naming_seed(self._seed):
            result = run_to_end(self._current().result())
        return replace(result, wall_seconds=round(self._wall_seconds, 3))

    def report_lines(self) -> list[RecordLine]:
        with self._read_lock:
            return self._current().report_lines()

    def close(self) -> None:
        if self.app is not None:
            self._at_home(self.app.close)

    def current_run(self) -> Run[SimBackend]:
        """Return the run, which changes with each replay."""
        return self._current().run

    def _current(self) -> SimPlayback:
        return self._playback or self._replay(self.script.scenario())

    def _replay(self, scenario: Scenario, logs: NodeLogs | None = None) -> SimPlayback:
        """Repeat the script's actions and requests in a new run with the checks of a scenario."""
        options = RunOptions(has_journal=False, logs=logs)
        self._playback = playback = SimPlayback(scenario, self._seed, options)
        if self.app is not None:
            cast("HasProcesses", playback.run.backend).app = self.app
        try:
            self.call(lambda its: its.run.open())
            for number, action in enumerate(self.script.actions):
                self._repeat_requests(number)
                self.call(lambda its, one: its.run.repeat(one), action)
            self._repeat_requests(len(self.script.actions))
            self.call(lambda its: its.run.wait_until(scenario.duration))
        except BaseException:
            self._playback = None
            raise
        return playback

    def _repeat_requests(self, steps: int) -> None:
        """Repeat the requests that followed this many steps."""
        for time, request in self._requests.actions_after(steps) if self._requests else ():
            self.call(Playback.wait_until, time)
            request()


def _with_check(scenario: Scenario, expectation: Expectation) -> Scenario:
    return replace(scenario, expect=(*scenario.expect, expectation))


def _build_of(scenario: Scenario) -> tuple[bool, tuple[Expectation, ...]]:
    """Return whether a run checks invariants, and the checks that it adds by itself."""
    checks = with_test_check(scenario).expect
    return expects_invariants(scenario), checks[: len(checks) - len(scenario.expect)]

"""A run that a script advances call by call, and its record, on any backend."""

import math
from typing import NamedTuple

from msgspec.structs import replace

from swimnomad.base.node_names import RaftRoles
from swimnomad.protocol.cluster_events import Life, RunEvent
from swimnomad.protocol.cluster_views import OutsideMember
from swimnomad.protocol.serf.bounds import ConvergenceBound
from swimnomad.scenario.facts.events import CheckDecided, CheckResult
from swimnomad.scenario.facts.user_errors import AppError
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.results.user_failures import APP_PASSED, NO_MEMBER_LIST, lacks_member_lists
from swimnomad.scenario.run import with_context
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.running.late_checker import LateChecker
from swimnomad.scenario.running.reporting import preview
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.spec.units import DURATION_MAX
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.check import Condition, Expectation
from swimnomad.scenario.steps.base.check_context import current_bound
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scripting.events import EventRecord, event_records
from swimnomad.scripting.script import MOMENT, PLACES
from swimnomad.tools.report.record import RecordLine
from swimnomad.tools.report.recorder import LineMaker
lazy from swimnomad.features.servers.leadership import Leadership
lazy from swimnomad.scenario.running.paths import Faults, tcp_path


class NodeInfo(NamedTuple):
    """A node of a script's cluster.

    Attributes:
        name: Its name in results and events, such as `node-3`.
        api_name: Its name in the Agent API, such as `s3.global`.
        address: Its current IP address.
        state: The state of its process: `running`, `paused`, `killed` or `left`.
    """

    name: str
    api_name: str
    address: str
    state: Life


class Playback:
    """The calls of a script. Their arguments and results can be pickled.

    Attributes:
        run: The run, which is built from `scenario` and `options`.
    """

    run: Run[Backend]

    def __init__(self, scenario: Scenario, options: RunOptions) -> None:
        # The end is not known yet, and recurring faults must continue until then.
        self.scenario = replace(scenario, duration=DURATION_MAX)
        self.options = replace(options, checker=LateChecker, watched_by=self._observe)
        self._lines: list[RecordLine] = []
        self._line_maker = LineMaker(self._lines.append)
        self._failures: list[CheckResult] = []

    # --- advancing --------------------------------------------------------------------------------

    async def do(self, step: TimedStep, number: int) -> Action:
        """Run a step now, and return it with its outcome."""
        await self.run.wait_for(step, f"step {number}")
        action = Action(self.now(), step, str(number))
        await self.run.submit(action)
        return action

    async def wait_until(self, time: float) -> None:
        """Advance to a time, or until the application fails."""
        errors, known = self.run.facts.user_errors.all, len(self.run.facts.user_errors.all)
        await self.run.loop.wait_until(time, lambda: len(errors) > known)

    async def wait_for_crashed_tasks(self) -> None:
        """Advance until each task that has raised an exception is awaited, or fails the run."""
        await self.run.wind_down()

    async def wait_for(self, condition: Condition, timeout: float) -> CheckResult | None:
        """Advance until a condition holds; return the failure if it does not in time."""
        return await self.run.wait_for_condition(condition, timeout)

    async def expect(self, expectation: Expectation, earliest: float) -> CheckResult:
        """Add a check, and return its result; see `LateChecker.add` and `last_check`."""
        run = self.run
        assert isinstance(run.checker, LateChecker)
        run.checker.add(expectation)
        run.loop.wake()
        run.scenario = replace(run.scenario, expect=(*run.scenario.expect, expectation))
        return await self.last_check(earliest)

    async def last_check(self, earliest: float) -> CheckResult:
        """Advance to `earliest` at least, and return the result of the last check."""
        run, last = self.run, self.run.checker.last

        def is_settled() -> bool:
            if last.check is not None:
                return not (last.is_open and last.is_watching)
            has_ended = (action.ended < math.inf for action in reversed(run.actions))
            return not (last.is_open and (run.checker.awaits_faults or not all(has_ended)))

        earlier_step = run.checker.last_step
        await run.loop.wait_until(math.inf, is_settled)
        if (step := run.checker.last_step) and step != earlier_step:
            # A background step may have decided the check. In a scenario file, the script's next
            # step would come before a background step of the same time.
            earliest = max(earliest, round(step[0] + MOMENT, PLACES))
        await run.wait_until(earliest)
        result = await run.checker.result_of(last)
        needs_lists = run.scenario.expect[-1].args.NEEDS_LISTS
        lacks_lists = needs_lists and lacks_member_lists(run.scenario, run.facts)
        return NO_MEMBER_LIST if lacks_lists else result

    # --- reading ----------------------------------------------------------------------------------

    def now(self) -> float:
        """Return the run's time in seconds."""
        return self.run.backend.now

    def bound(self) -> ConvergenceBound:
        """Return the convergence bound of the cluster as it is now."""
        return current_bound(self.run.scenario.cluster, self.run.facts)

    def lives(self) -> dict[str, Life]:
        """Return the state of each member's process."""
        return dict(self.run.facts.nodes.lives)

    def nodes(self) -> dict[str, NodeInfo]:
        """Return the members and the Nomad clients."""
        backend = self.run.backend
        return {
            name: NodeInfo(name, backend.api_name_of(name), backend.host_of(name), life)
            for name, life in self.run.facts.nodes.processes.items()
        }

    def roles(self) -> dict[str, RaftRoles]:
        """Return the roles in each region whose latest leader is running and still claims to be."""
        facts, roles = self.run.facts, {}
        for servers in facts.nodes.groups(facts.nodes.running_servers):
            pool = facts.nodes.pool_of(servers[0])
            region = facts.of(Leadership).regions.get(pool)
            if region and (leader := region.claimant) in servers:
                roles[pool] = RaftRoles(leader, [name for name in servers if name != leader])
        return roles

    def path(self, origin: str, host: str) -> tuple[Faults, Faults]:
        """Return the `tcp_path` to the node with a name or an IP address, if there is one."""
        backend = self.run.backend
        for name in self.run.facts.nodes.processes:
            if host in (name.lower(), backend.host_of(name)):
                return tcp_path(self.run, origin, name)
        return (), ()

    def outside_members(self) -> list[OutsideMember]:
        """Return the real programs that have joined simulated nodes."""
        report = self.run.backend.outside()
        return list(report.members) if report else []

    def failures(self) -> list[CheckResult]:
        """Return the steps and checks that have failed, without the application's errors."""
        return self._failures

    def app_errors(self) -> list[tuple[AppError, BaseException | None]]:
        """Return the application's errors, each with its exception if that still exists."""
        return list(self.run.facts.user_errors.all.items())

    def lines(self) -> list[RecordLine]:
        """Return the lines of the run's record so far."""
        self._line_maker.finish_line()
        return self._lines

    def events(self) -> list[EventRecord]:
        """Return the events so far, in chronological order."""
        return event_records(self.lines(), self.run.facts.messages.deliveries)

    async def result(self) -> Result:
        """Return the result so far."""
        return with_context(await preview(self.run), self.scenario, self.options)

    def _observe(self, event: RunEvent) -> None:
        self._line_maker(event)
        if isinstance(event, CheckDecided):
            result = event.result
            if not result.passed and result.name != APP_PASSED.name:
                self._failures.append(result)

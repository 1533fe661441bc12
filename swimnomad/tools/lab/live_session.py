"""A lab session on real agents, which always runs in real time and cannot be rewound.

Real agents expose less than simulated nodes: individual packets are not visible, and the cause of a
suspicion appears only in their journals.

An attached cluster is only watched, so that other runs can use it. The session takes control for an
action, and releases it when none of its own faults is left.
"""

import math
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial

import trio
from msgspec.structs import replace

from swimnomad.clusters.cluster import RunningCluster
from swimnomad.errors import ClusterRefusal, SwimnomadError, UsageError
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.scenario.backends.agents.backend import AgentsBackend
from swimnomad.scenario.backends.attach.backend import AttachedBackend
from swimnomad.scenario.files.validate import can_overlap
from swimnomad.scenario.launching.agents import real_agents, real_run
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.spec.capabilities import ATTACHED
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.lab.details import NodeDetails, RecordView, ask_agent, listed_by
from swimnomad.tools.lab.session import TICK, LabSession
from swimnomad.tools.lab.stage import Stage

WATCH_INTERVAL = 0.25
"""Seconds between two looks at the faults of an attached cluster."""


class LiveSession(LabSession):
    """A session on a `running` cluster, or else on agent processes that end with it."""

    agents: AgentsBackend
    """The backend, available only while the session is running."""

    def __init__(
        self, scenario: Scenario, seed: int, running: RunningCluster | None = None
    ) -> None:
        super().__init__()
        self.stage = Stage(scenario, ATTACHED if running else "live", seed)
        self._running = running
        self._turn = trio.Lock()

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Start the agents and keep them running until cancelled.

        Raises:
            OperationError: If the agents could not be started.
        """
        stage = self.stage
        options = replace(stage.options, running=self._running)
        with real_agents(stage.scenario, options) as agents:
            async with real_run(stage.scenario, stage.seed, options, agents) as run:
                self.agents = run.backend
                stage.use(run)
                async with plain_nursery() as nursery:
                    nursery.start_soon(self._play)
                    task_status.started()
                    while True:
                        stage.record.finish_line()
                        self.tick()
                        await trio.sleep(TICK)

    async def _play(self) -> None:
        try:
            async with plain_nursery() as nursery:
                if self._running is not None:
                    nursery.start_soon(self._share, self._running)
                await self.stage.play()
        finally:
            await self.stage.run.close()

    async def _share(self, running: RunningCluster) -> None:
        """Show the faults of other runs, and let them start whenever the lab has none."""
        assert isinstance(self.agents, AttachedBackend)
        stage, other_runs, problem = self.stage, self.agents.other_runs, ""
        while True:
            await trio.sleep(WATCH_INTERVAL)
            try:
                async with self._turn:
                    if running.is_watching and stage.is_open:
                        await other_runs.update()
                    elif self._is_idle() and not running.faults.describe():
                        await running.release_control()
                problem = ""
            except SwimnomadError as error:  # The cluster may have been stopped.
                if problem != str(error):
                    problem = str(error)
                    stage.failures.append(f"cannot follow the cluster: {problem}")
            stage.other_cuts = other_runs.cut_links

    def _is_idle(self) -> bool:
        """Return whether none of the lab's steps is planned, in progress or in effect."""
        run = self.stage.run
        if not self.stage.has_played or run.loop.has_actions or run.lasting.steps_in_force():
            return False
        return all(action.ended < math.inf for action in run.actions)

    async def node(self, name: str) -> NodeDetails:
        stage = self.stage
        self._check_open()
        if name not in stage.facts.nodes.lives:
            raise UsageError(f"unknown node {name!r}")
        record = RecordView(stage.lines, stage.record.numbers)
        if self._running is not None and not self._running.roster.members[name].is_own:
            return listed_by(name, stage.facts, record)
        return await ask_agent(self.agents, name, stage.facts.nodes.lives[name], record)

    @asynccontextmanager
    async def _ready_for_action(self) -> AsyncIterator[None]:
        """Hold the lock that serializes the start of actions, with control of the cluster."""
        self._check_open()
        async with self._turn:
            if isinstance(self.agents, AttachedBackend):
                try:
                    await self.agents.take_control()
                except ClusterRefusal as error:
                    raise UsageError(f"the lab can only watch for now, because {error}") from None
            yield

    def _check_open(self) -> None:
        if not self.stage.is_open:
            raise UsageError("the agents are still starting")

    async def _carry_out(self, action: Action) -> None:
        if can_overlap(action.step):
            await self.agents.start_task(partial(self.stage.run.submit, action))
        else:
            await self.stage.run.submit(action)

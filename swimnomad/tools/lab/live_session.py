"""A lab session on real agents, which always runs in real time and cannot be rewound.

Real agents expose less than simulated nodes: individual packets are not visible, and the cause of a
suspicion appears only in their journals.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial

import trio
from msgspec.structs import replace

from swimnomad.clusters.cluster import RunningCluster
from swimnomad.errors import UsageError
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.scenario.backends.agents.backend import AgentsBackend
from swimnomad.scenario.files.validate import can_overlap
from swimnomad.scenario.run import real_agents, real_run
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.spec.capabilities import ATTACHED
from swimnomad.scenario.steps.base.kinds import Scenario
from swimnomad.tools.lab.details import NodeDetails, RecordView, ask_agent, listed_by
from swimnomad.tools.lab.session import TICK, LabSession
from swimnomad.tools.lab.stage import Stage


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
            await self.stage.play()
        finally:
            await self.stage.run.close()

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
        """Hold the lock that serializes the start of actions."""
        self._check_open()
        async with self._turn:
            yield

    def _check_open(self) -> None:
        if not self.stage.is_open:
            raise UsageError("the agents are still starting")

    async def _carry_out(self, action: Action) -> None:
        if can_overlap(action.step):
            await self.agents.start_task(partial(self.stage.run.submit, action))
        else:
            await self.stage.run.submit(action)

"""A lab session on real agents, which always runs in real time and cannot be rewound.

Real agents expose less than simulated nodes: individual packets are not visible, and the cause of a
suspicion appears only in their journals.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial

import trio

from swimnomad.clusters.events import fan_out
from swimnomad.errors import UsageError
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.scenario.backends.agents.backend import AgentsBackend, agents_backend
from swimnomad.scenario.backends.attach.backend import AttachedBackend
from swimnomad.scenario.backends.attach.fleet import AttachedFleet
from swimnomad.scenario.backends.live import live_agents
from swimnomad.scenario.files.validate import can_overlap
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.tools.lab.details import NodeDetails, RecordView, ask_agent, listed_by
from swimnomad.tools.lab.session import TICK, LabSession
from swimnomad.tools.lab.stage import Action, Stage


class LiveSession(LabSession):
    """A session on a running `fleet`, or else on agent processes that end with it."""

    agents: AgentsBackend
    """The backend, available only while the session is running."""

    def __init__(self, scenario: Scenario, seed: int, fleet: AttachedFleet | None = None) -> None:
        super().__init__()
        self.stage = Stage(scenario, fleet.backend if fleet else "live", seed)
        self._fleet = fleet
        if fleet is not None:
            self.stage.facts.observer = fan_out([fleet.ledger.note, self.stage.record])
        self._turn = trio.Lock()

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Start the agents and keep them running until cancelled.

        Raises:
            OperationError: If the agents could not be started.
        """
        stage, fleet = self.stage, self._fleet
        agents = (
            agents_backend(stage.facts, fleet.bind, AttachedBackend)
            if fleet
            else live_agents(stage.scenario, stage.facts)
        )
        async with agents as self.agents:
            stage.use(self.agents)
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
            await self.agents.close()

    async def node(self, name: str) -> NodeDetails:
        stage = self.stage
        self._check_open()
        if name not in stage.facts.lives:
            raise UsageError(f"unknown node {name!r}")
        record = RecordView(stage.lines, stage.record.numbers)
        if self._fleet is not None and not self._fleet.nodes[name].is_own:
            return listed_by(name, stage.facts, record)
        return await ask_agent(self.agents, name, stage.facts.lives[name], record)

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
            self.agents.start_soon(partial(self.stage.carry_out, action))
        else:
            await self.stage.carry_out(action)

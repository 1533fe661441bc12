"""Runs scenarios on a cluster that the user has started, or only follows it."""

from __future__ import annotations

import logging
import secrets
import time  # noqa: TID251 - real agents run in real time
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import cast

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.clusters.events import Life, fan_out
from swimnomad.errors import OperationError, error_text
from swimnomad.live.cluster.local import Condition
from swimnomad.scenario.backends.agents.backend import AgentsBackend, run_on_fleet
from swimnomad.scenario.backends.attach.fleet import AttachedFleet
from swimnomad.scenario.backends.attach.writes import ask_with_prefix
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import Result
from swimnomad.scenario.runtime.tokens import Then, TokenRequest
from swimnomad.scenario.spec.cluster import ScenarioCluster

_LIVES: dict[Condition, Life] = {"running": "running", "paused": "paused", "stopped": "killed"}

logger = logging.getLogger(__name__)


def run_attached(
    fleet: AttachedFleet, scenario: Scenario, facts: Facts, seed: int, keep_in: Path | None
) -> Result:
    """Run a scenario that was loaded for this fleet, and then undo its faults.

    With `keep_in`, what the nodes have logged meanwhile is saved there.
    """
    facts.observer = fan_out([fleet.ledger.note, facts.observer])
    result = run_on_fleet(scenario, facts, seed, fleet.bind, AttachedBackend)
    if keep_in is not None:
        try:
            keep_in.mkdir(parents=True, exist_ok=True)
            trio.run(partial(fleet.save_logs, keep_in, is_whole=False))
        except OSError as error:  # The run's result is still valid.
            logger.warning("cannot save all agent logs in %s: %s", keep_in, error_text(error))
    return result


class AttachedBackend(AgentsBackend):
    """Implements `Backend` for an `AttachedFleet`."""

    _prefix = ""
    """The prefix of everything that this run writes."""
    _fence = ""
    """The first token that this run has created."""

    @property
    def _attached(self) -> AttachedFleet:
        return cast("AttachedFleet", self._fleet)

    async def start_following(self, cluster: ScenarioCluster) -> None:
        """Observe the cluster as it is, in place of `open`."""
        facts, fleet = self._facts, self._attached
        facts.regions.update(cluster.node_regions)
        facts.places = cluster.node_places
        facts.set_lives(0.0, {name: _LIVES[one.condition] for name, one in fleet.nodes.items()})
        for name in fleet.nodes:
            fleet.follow_log(name, time.time())
        await self._observe(cluster)
        self._watched = set(facts.running)

    async def follow_processes(self) -> None:
        """Note the nodes that other commands have stopped, paused or started."""
        facts, fleet = self._facts, self._attached
        await fleet.refresh()
        for name, node in fleet.nodes.items():
            before, life = facts.lives[name], _LIVES[node.condition]
            if life != before:
                facts.set_lives(self.now, {name: life})
                if before == "killed":
                    fleet.follow_log(name, time.time())
                if life != "running":
                    self._gone(name)
            if life == "killed":
                self._watched.discard(name)
            elif life == "running" and name not in self._watched:
                with suppress(OperationError):  # It may still be starting.
                    await self._watch(name)
                    self._watched.add(name)

    async def _ask(self, name: str, request: TokenRequest, then: Then) -> None:
        if not self._prefix:
            self._prefix = f"swimnomad-{secrets.token_hex(4)}"
            with self._attached.ledger.edit() as faults:
                faults.written.add(self._prefix)
        answer = await ask_with_prefix(self._nodes[name], self._prefix, self._fence, request)
        if request.action == "create":
            self._fence = self._fence or answer.accessor
        then(answer)

"""Lets the members that a user adds during an attached run take part in it."""

from __future__ import annotations

import logging
import time  # noqa: TID251 - real agents run in real time
from contextlib import suppress
from functools import partial

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.texts import printable
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.places.place import Place
from swimnomad.clusters.survey import Survey
from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.live.cluster.http_probe import NoAnswer
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.scenario.backends.agents.watch import AgentsWatch
from swimnomad.scenario.facts.facts import Facts

INTERVAL = 2.0
"""Seconds between two looks for new nodes."""

logger = logging.getLogger(__name__)


class AddedMembers:
    """The members that have appeared in a place, from their first reply until their exit."""

    def __init__(self, place: Place, facts: Facts, watch: AgentsWatch) -> None:
        self._place, self._facts, self._watch = place, facts, watch
        self._nodes: list[AttachedNode] = []

    async def follow(self) -> None:
        """Keep the facts up to date until cancelled."""
        while True:
            await trio.sleep(INTERVAL)
            with suppress(SwimnomadError):  # Compose may be changing the containers.
                self._nodes += [one for one in await self._place.find_added() if not one.is_client]
                await run_for_each(self._update, self._nodes)

    async def _update(self, node: AttachedNode) -> None:
        facts = self._facts
        if node.name not in facts.lives:
            with suppress(NoAnswer):  # It is still starting.
                await self._adopt(node)
        elif facts.lives[node.name] == "running" and self._watch.is_silent(node.name):
            await self._place.refresh()
            if node.condition == "stopped" and facts.lives[node.name] == "running":
                has_left = "left" in facts.peer_views(node.name)
                facts.set_lives(self._watch.now, {node.name: "left" if has_left else "killed"})
                self._watch.stopped(node.name)

    async def _adopt(self, node: AttachedNode) -> None:
        facts, watch, members = self._facts, self._watch, self._place.roster.members
        node.has_api = members[next(iter(facts.lives))].has_api
        await Survey(self._place).identify(node)
        regions = {members[name].pool: facts.regions[name] for name in facts.lives}
        if node.pool not in regions:  # Its datacenter or region does not take part.
            self._nodes.remove(node)
            return
        peers = facts.running
        facts.place(node.name, regions[node.pool], is_server=node.is_server)
        facts.set_lives(watch.now, {node.name: "running"})
        watch.add(node.name)
        self._place.follow_log(node, time.time())
        logger.warning("note: %s was added, and takes part from now on", printable(node.name))
        await run_for_each(partial(watch.read_entry, subject=node.name), peers)
        try:
            await watch.follow(node.name)
        except OperationError as error:
            node.failure = node.error(f"cannot be observed: {error}")

"""Lets the members that a user adds during an attached run take part in it."""

import logging
import time  # noqa: TID251 - real agents run in real time
from contextlib import suppress
from functools import partial

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.base.texts import printable
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.places.place import Place
from swimnomad.clusters.program_node import NoAnswer
from swimnomad.clusters.survey import Survey
from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.scenario.backends.agents.watch import AgentsWatch
from swimnomad.scenario.facts.nodes import NodeAdded
from swimnomad.scenario.facts.stream import EventStream

INTERVAL = 2.0
"""Seconds between two looks for new nodes."""

logger = logging.getLogger(__name__)


class AddedMembers:
    """The members that have appeared in a place, from their first reply until their exit."""

    def __init__(self, place: Place, stream: EventStream, watch: AgentsWatch) -> None:
        self._place, self._watch = place, watch
        self._stream, self._facts = stream, stream.facts
        self._nodes: list[AttachedNode] = []

    async def follow(self) -> None:
        """Emit their starts and exits until cancelled."""
        while True:
            await trio.sleep(INTERVAL)
            with suppress(SwimnomadError):  # Compose may be changing the containers.
                self._nodes += [one for one in await self._place.find_added() if not one.is_client]
                await run_for_each(self._update, self._nodes)

    async def _update(self, node: AttachedNode) -> None:
        facts = self._facts
        if node.name not in facts.nodes.lives:
            with suppress(NoAnswer):  # It is still starting.
                await self._adopt(node)
        elif facts.nodes.lives[node.name] == "running" and self._watch.is_silent(node.name):
            await self._place.refresh()
            if node.condition == "stopped" and facts.nodes.lives[node.name] == "running":
                has_left = "left" in facts.lists.tables.peers_by_status(node.name)
                self._stream.set_life(self._watch.now, node.name, "left" if has_left else "killed")
                self._watch.stopped(node.name)

    async def _adopt(self, node: AttachedNode) -> None:
        facts, watch, members = self._facts, self._watch, self._place.roster.members
        node.has_api = members[next(iter(facts.nodes.lives))].has_api
        await Survey(self._place).identify(node)
        regions = {members[name].pool: facts.nodes.regions[name] for name in facts.nodes.lives}
        if node.pool not in regions:  # Its datacenter or region does not take part.
            self._nodes.remove(node)
            return
        peers = facts.nodes.running
        region = regions[node.pool]
        self._stream.emit(NodeAdded(watch.now, node.name, region, node.is_server, is_up=True))
        self._stream.set_life(watch.now, node.name, "running")
        watch.add(node.name)
        self._place.follow_log(node, time.time())
        logger.warning("note: %s was added, and takes part from now on", printable(node.name))
        await run_for_each(partial(watch.read_entry, subject=node.name), peers)
        try:
            await watch.follow(node.name)
        except OperationError as error:
            node.failure = node.error(f"cannot be observed: {error}")

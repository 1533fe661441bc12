"""Samples what real agents report in no event: queue depths, and members that are leaving.

The nodes are read one at a time, and less often if that is slow, so that they keep their CPU time.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import suppress

import trio  # noqa: TID251 - real agents run in real time

from swimnomad.clusters.program_node import NoAnswer, ProgramNode
from swimnomad.clusters.roster import Roster
from swimnomad.errors import OperationError
from swimnomad.protocol.cluster_events import QueueName
from swimnomad.scenario.facts.events import LeavingChanged
from swimnomad.scenario.facts.queues import QueueDepthSeen
from swimnomad.scenario.facts.samples import SamplingStarted
from swimnomad.scenario.facts.stream import EventStream

ANSWER_TIME = 2.0
"""Seconds to wait for a node before skipping it, as it may be starved."""
INTERVAL_MIN, INTERVAL_MAX = 1.0, 10.0
BACKOFF = 10.0
"""The time between two samples, within those limits, as a multiple of what a sample takes."""


class Sampler(ABC):
    """Reads all running members at intervals."""

    def __init__(
        self, stream: EventStream, roster: Roster[ProgramNode], now: Callable[[], float]
    ) -> None:
        self._emit, self._facts = stream.emit, stream.facts
        self._roster, self._now = roster, now
        self._lock = trio.Lock()

    async def run(self) -> None:
        """Take samples until cancelled."""
        while True:
            began = trio.current_time()
            await self.sample()
            pause = BACKOFF * (trio.current_time() - began)
            await trio.sleep(min(max(pause, INTERVAL_MIN), INTERVAL_MAX))

    async def sample(self) -> None:
        """Read each running member once, and emit the result."""
        async with self._lock:
            nodes = self._facts.nodes
            for name in self._to_read():
                if nodes.lives[name] == "running" and name not in nodes.tools:
                    with trio.move_on_after(ANSWER_TIME), suppress(NoAnswer, OperationError):
                        await self._read(self._roster.members[name])
            self._finish_sample()

    def _to_read(self) -> list[str]:
        return [name for name in self._facts.nodes.running if name in self._roster.members]

    @abstractmethod
    async def _read(self, node: ProgramNode) -> None:
        """Read one node."""

    @abstractmethod
    def _finish_sample(self) -> None:
        """Draw the conclusions that need all nodes."""


class QueueSampler(Sampler):
    """Emits the deepest queue of each kind.

    A node that is paused or does not respond keeps its last depths, so that its queues do not seem
    to have drained.
    """

    def __init__(
        self, stream: EventStream, roster: Roster[ProgramNode], now: Callable[[], float]
    ) -> None:
        super().__init__(stream, roster, now)
        self._depths: dict[str, Mapping[QueueName, int]] = {}
        self._emit(SamplingStarted(now(), "queues"))

    def forget(self, name: str) -> None:
        """Note that a node's process has exited, and its queues are gone."""
        self._depths[name] = dict.fromkeys(self._depths.get(name, ()), 0)

    async def _read(self, node: ProgramNode) -> None:
        depths = await node.queue_depths()
        if self._facts.nodes.lives[node.name] in ("running", "paused"):
            self._depths[node.name] = {**self._depths.get(node.name, {}), **depths}

    def _finish_sample(self) -> None:
        deepest: dict[QueueName, tuple[int, str]] = {}
        for name, depths in self._depths.items():
            for queue, depth in depths.items():
                deepest[queue] = max(deepest.get(queue, (0, "")), (depth, name))
        for queue, (depth, name) in deepest.items():
            self._emit(QueueDepthSeen(self._now(), queue, depth, name))


class LeavingSampler(Sampler):
    """Emits which members Serf lists as leaving.

    Attributes:
        is_possible: Whether a member may have left, or been forced to. Until then, only the first
            sample is taken, since a cluster that was already running may have such an entry.
    """

    is_possible = False
    _is_first = True

    def _to_read(self) -> list[str]:
        facts = self._facts
        has_signs = (
            facts.nodes.ended or facts.lists.ever_failed or any(facts.lists.leaving.values())
        )
        return super()._to_read() if self._is_first or self.is_possible or has_signs else []

    async def _read(self, node: ProgramNode) -> None:
        product, facts = node.program.definition, self._facts
        if not (product and product.serf and node.has_member_list):
            return
        entries = await node.members()
        names = (self._roster.node_of(entry) for entry in entries if entry.is_leaving)
        # A node that really leaves has that status for a moment, which no check looks at.
        leaving = {name for name in names if name and facts.nodes.lives.get(name) == "running"}
        leaving.discard(node.name)
        for name in sorted(leaving.symmetric_difference(facts.lists.leaving.get(node.name, ()))):
            self._emit(LeavingChanged(self._now(), node.name, name, is_leaving=name in leaving))

    def _finish_sample(self) -> None:
        self._is_first = False

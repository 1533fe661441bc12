"""What all tabs of a page share: the world that is played, its pace, and the way back."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from contextlib import AbstractAsyncContextManager
from typing import Any

import msgspec
import trio

from swimnomad.errors import UsageError
from swimnomad.tools.lab.details import NodeDetails
from swimnomad.tools.lab.lesson_progress import LessonProgress
from swimnomad.tools.lab.saving import save
from swimnomad.tools.lab.settings import describe_settings
from swimnomad.tools.lab.stage import Deed, Stage, describe_step

Json = dict[str, Any]
TICK = 0.04
"""Seconds between two looks at what is new."""
SUMMARY_INTERVAL = 0.5
"""Real seconds between updates of the summary while the clock runs."""
SUMMARY_LOAD_MAX = 0.05
"""Fraction of real time spent on summaries, which compare all member lists of a large cluster."""
STARTING = "The nodes are starting."
PACKETS_KEPT = 4_000
"""Packets that wait for tabs to look."""


class LabSession(ABC):
    """One world at a time, shown in any number of tabs.

    Attributes:
        world: Counts the worlds: another one begins after every way back.
        stage: The present one.
        undone: Deeds that were taken back, in the order of time.
        progress: How much of a world that is computed is there, 0 … 1; None if none is.
    """

    can_go_back = False

    def __init__(self) -> None:
        self.world = 0
        self.stage: Stage
        self.pace = 1.0
        self.is_paused = False
        self.is_behind = False
        self.undone: list[Deed] = []
        self.progress: float | None = None
        self.lesson: LessonProgress | None = None
        self.revision = 0
        """Identifies the user's latest change since the last reset; 0 if there is none."""
        self.wants_packets = False
        """Whether somebody asked for packets at any pace."""
        self.packets: deque[object] = deque(maxlen=PACKETS_KEPT)
        """Those that left lately."""
        self.packet_count = 0
        """Of all that there ever were."""
        self._ticked = trio.Event()
        self._summary: Json = {}
        self._summary_version = (-1, -1)
        """The values of `world` and `stage.changes` that the cached summary belongs to."""
        self._summary_time = 0.0
        """Its simulated time."""
        self._summary_due = 0.0
        """Real time of its next update while the clock runs."""
        self._revisions = 0
        self._number = 0
        """Counts what people did, also what was undone."""

    @abstractmethod
    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Let the world go on until cancelled; started when there is one."""

    async def wait_for_news(self) -> None:
        """Until there may be something new to show."""
        await self._ticked.wait()

    def tick(self) -> None:
        """Let all tabs look."""
        ticked, self._ticked = self._ticked, trio.Event()
        ticked.set()

    # --- what is shown ----------------------------------------------------------------------------

    def describe_world(self) -> Json:
        """How a world begins."""
        stage = self.stage
        cluster = stage.scenario.cluster
        return {
            "type": "begin",
            "world": self.world,
            "head": stage.head,
            "settings": describe_settings(cluster, stage.seed, can_go_back=self.can_go_back),
            "plan": stage.planned,
            "lesson": None if self.lesson is None else self.lesson.lesson.name,
        }

    def describe_pace(self) -> Json:
        """How fast time passes."""
        state = {"pace": self.pace, "is_paused": self.is_paused, "is_behind": self.is_behind}
        return {"type": "pace", **state, "now": self.stage.now}

    def describe_deeds(self) -> Json:
        """What was done, what was taken back, and what is planned."""
        done = [deed.to_json() for deed in self.stage.deeds]
        undone = [deed.to_json(is_undone=True) for deed in self.undone]
        return {
            "type": "deeds",
            "deeds": [*done, *undone],
            "planned": self.stage.planned,
            "revision": self.revision,
        }

    def describe_summary(self) -> Json:
        """Return the summary of the run so far, as `swimnomad run` would print it."""
        stage, calls = self.stage, self.stage.facts.close_calls
        start, version = trio.current_time(), (self.world, stage.changes)
        is_due = stage.now != self._summary_time and (self.is_paused or start >= self._summary_due)
        if is_due or version != self._summary_version:
            self._summary = {
                "type": "summary",
                "sentences": stage.runner.summary() if stage.is_open else (STARTING,),
                "flaps": stage.facts.flaps.count,
                "close_calls": calls.count if calls.is_followed else None,
            }
            self._summary_version, self._summary_time = version, stage.now
            cost = trio.current_time() - start
            self._summary_due = start + max(SUMMARY_INTERVAL, cost / SUMMARY_LOAD_MAX)
        return self._summary

    def describe_lesson(self) -> Json:
        """Return the reader's position in the lesson, if there is one."""
        position = None if self.lesson is None else self.lesson.to_json(self.stage.now)
        return {"type": "lesson", "position": position}

    def describe_partitions(self) -> Json:
        """Return the groups of nodes that the active partitions separate."""
        return {"type": "partitions", "groups": self.stage.partition_groups()}

    @abstractmethod
    async def node(self, name: str) -> NodeDetails:
        """One node at this moment.

        Raises:
            UsageError: If there is no such node.
        """

    async def scenario_text(self, name: str) -> str:
        """The story so far as a scenario file, see `save`."""
        return await save(self.stage, name)

    # --- what is done -----------------------------------------------------------------------------

    async def do(self, step: object) -> str:
        """Do a step of scenarios now; returns what it was, in a few words.

        Raises:
            ConfigError: If it is none, or cannot be done with this cluster.
            UsageError: If it makes no sense at present.
        """
        async with self._at_a_moment():
            stage = self.stage
            self._number += 1
            read = stage.read(msgspec.json.encode(step).decode(), self._number)
            deed = Deed(round(stage.now, 3), read, f"deed-{self._number}")
            await self._carry_out(deed)
            if not deed.problem:
                self._record_change(read.word)
        self.tick()
        if deed.problem:
            raise UsageError(deed.problem)
        deed.is_answered = True
        return deed.text or describe_step(read)

    def _record_change(self, kind: str) -> None:
        """Note that the user has performed a step of this kind, or applied `settings`."""
        self._revisions += 1
        self.revision = self._revisions
        self.stage.changes += 1

    @abstractmethod
    def _at_a_moment(self) -> AbstractAsyncContextManager[None]:
        """Stand at a moment at which something can be done."""

    @abstractmethod
    async def _carry_out(self, deed: Deed) -> None:
        """Begin to do something; return when it is done or needs time to pass."""

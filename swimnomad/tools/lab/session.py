"""The state that all browser tabs share: the cluster, its speed and the undo history."""

from abc import ABC, abstractmethod
from collections import deque
from contextlib import AbstractAsyncContextManager
from typing import Any

import msgspec
import trio

from swimnomad.errors import UsageError
from swimnomad.scenario.results.result import flat_fields
from swimnomad.scenario.running.actions import Action
from swimnomad.tools.lab.details import NodeDetails
from swimnomad.tools.lab.lesson_progress import LessonProgress
from swimnomad.tools.lab.saving import save
from swimnomad.tools.lab.settings import describe_settings
from swimnomad.tools.lab.stage import Stage, action_json, action_text
from swimnomad.tools.report.figures import drawn_lanes

Json = dict[str, Any]
TICK = 0.04
"""Seconds between checks for updates."""
SUMMARY_INTERVAL = 0.5
"""Real seconds between updates of the summary while the clock runs."""
SUMMARY_LOAD_MAX = 0.05
"""Fraction of real time spent on summaries, which compare all member lists of a large cluster."""
STARTING = "The nodes are starting."
PACKETS_KEPT = 4_000
"""Maximum number of packets buffered for the tabs."""


class LabSession(ABC):
    """A running cluster, shown in any number of browser tabs.

    Attributes:
        world: Generation number, incremented whenever a replay replaces the cluster.
        stage: The current cluster.
        undone: Actions that were undone, in chronological order.
        progress: Progress of the current replay from 0 to 1, or None if there is none.
    """

    can_go_back = False

    def __init__(self) -> None:
        self.world = 0
        self.stage: Stage
        self.speed = 1.0
        self.is_paused = False
        self.is_behind = False
        self.undone: list[Action] = []
        self.progress: float | None = None
        self.lesson: LessonProgress | None = None
        self.revision = 0
        """ID of the user's latest change since the last reset, or 0."""
        self.wants_packets = False
        """Whether the user asked to see packets at every speed."""
        self.packets: deque[object] = deque(maxlen=PACKETS_KEPT)
        """The most recently sent packets."""
        self.packet_count = 0
        """Total number of packets, including those no longer buffered."""
        self._ticked = trio.Event()
        self._summary: Json = {}
        self._summary_version = (-1, -1)
        """Cache key of the summary: `world` and `stage.changes`."""
        self._summary_time = 0.0
        """Simulated time of the cached summary."""
        self._summary_due = 0.0
        """Real time of the next summary update while the clock runs."""
        self._revisions = 0
        self._number = 0
        """Number of user actions so far, including undone ones."""

    @abstractmethod
    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the cluster until cancelled, signalling task startup once it is created."""

    async def wait_for_update(self) -> None:
        """Wait until there may be updates to send."""
        await self._ticked.wait()

    def tick(self) -> None:
        """Wake all tabs to check for updates."""
        ticked, self._ticked = self._ticked, trio.Event()
        ticked.set()

    # --- state for the page -----------------------------------------------------------------------

    def describe_world(self) -> Json:
        """Return the event that initializes the page for a new cluster."""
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

    def describe_speed(self) -> Json:
        """Return the event that describes the simulation speed."""
        state = {"pace": self.speed, "is_paused": self.is_paused, "is_behind": self.is_behind}
        return {"type": "pace", **state, "now": self.stage.now}

    def describe_actions(self) -> Json:
        """Return the event that lists completed, undone and planned actions."""
        done = [action_json(action) for action in self.stage.actions]
        undone = [action_json(action, is_undone=True) for action in self.undone]
        return {
            "type": "actions",
            "actions": [*done, *undone],
            "planned": self.stage.planned,
            "revision": self.revision,
        }

    def describe_summary(self) -> Json:
        """Return the summary of the run so far, as `swimnomad run` would print it."""
        stage, calls = self.stage, self.stage.facts.failures.close_calls
        start, version = trio.current_time(), (self.world, stage.changes)
        is_due = stage.now != self._summary_time and (self.is_paused or start >= self._summary_due)
        if is_due or version != self._summary_version:
            result = stage.result_so_far() if stage.is_open else None
            self._summary = {
                "type": "summary",
                "sentences": result.summary if result else (STARTING,),
                "headline": result.headline if result else STARTING,
                "facts": result and result.facts,
                "notes": result and result.notes,
                "leaderless_periods": result and result.leaderless_periods,
                "lanes": drawn_lanes(flat_fields(result)) if result else (),
                "flaps": stage.facts.flaps.count,
                "close_calls": calls.count if stage.facts.lists.show_suspicions else None,
            }
            self._summary_version, self._summary_time = version, stage.now
            cost = trio.current_time() - start
            self._summary_due = start + max(SUMMARY_INTERVAL, cost / SUMMARY_LOAD_MAX)
        return self._summary

    def describe_lesson(self) -> Json:
        """Return the lesson progress, if a lesson is open."""
        position = None if self.lesson is None else self.lesson.to_json(self.stage.now)
        return {"type": "lesson", "position": position}

    def describe_partitions(self) -> Json:
        """Return the links that are cut, and the groups of nodes that they connect."""
        return {"type": "partitions", **msgspec.structs.asdict(self.stage.cuts())}

    @abstractmethod
    async def node(self, name: str) -> NodeDetails:
        """Return the current details of one node.

        Raises:
            UsageError: If there is no such node.
        """

    async def scenario_text(self, name: str) -> str:
        """Return the session so far as a scenario file; see `save`."""
        return await save(self.stage, name)

    # --- actions ----------------------------------------------------------------------------------

    async def do(self, step: object) -> str:
        """Run a scenario step now and return a short description of it.

        Raises:
            ConfigError: If the step is invalid or this cluster does not support it.
            UsageError: If the step is not possible in the current state.
        """
        async with self._ready_for_action():
            stage = self.stage
            self._number += 1
            read = stage.read(msgspec.json.encode(step).decode(), self._number)
            action = Action(round(stage.now, 3), read, f"action-{self._number}")
            await self._carry_out(action)
            if not action.problem:
                self._record_change(read.word)
        self.tick()
        if action.problem:
            raise UsageError(action.problem)
        stage.answered.add(action)
        return action_text(action)

    def _record_change(self, kind: str) -> None:
        """Record that the user ran a step of this kind or applied `settings`."""
        self._revisions += 1
        self.revision = self._revisions
        self.stage.changes += 1

    @abstractmethod
    def _ready_for_action(self) -> AbstractAsyncContextManager[None]:
        """Return a context in which it is safe to start an action."""

    @abstractmethod
    async def _carry_out(self, action: Action) -> None:
        """Start an action, and return once it has finished or is waiting for time to pass."""

"""A lab session on the simulator, with adjustable speed, rewind and replay.

Each action is a scenario step at a whole millisecond, so a session can be replayed. A rewind
replays from the seed, which is simpler than a snapshot and fast enough.
"""

import math
from collections import deque
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

import msgspec
import trio

from swimnomad.errors import UsageError
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.lab.comparison import comparison
from swimnomad.tools.lab.details import NodeDetails, RecordView, inspect_node
from swimnomad.tools.lab.lesson_progress import LessonProgress
from swimnomad.tools.lab.lessons import Lesson
from swimnomad.tools.lab.node_ports import NodePorts
from swimnomad.tools.lab.saving import save
from swimnomad.tools.lab.session import TICK, Json, LabSession
from swimnomad.tools.lab.settings import ChangedSettings, check_steps, describe_settings
from swimnomad.tools.lab.sim_stage import SimStage
from swimnomad.tools.pacing import BACKLOG_MAX, SLICE, YIELD_SECONDS, RealTimePacer, check_speed

PACKETS_A_SECOND = 2_000
SECONDS_MAX = 24 * 3600.0
"""Maximum simulated seconds in a session, since rewinding replays from the start."""
STEP_MAX = 3600.0


class SimSession(LabSession):
    """A session that runs a `SimStage` at an adjustable speed.

    Operations that replace the simulation or need it stopped are serialized, so a second rewind
    waits for the first.
    """

    can_go_back = True
    stage: SimStage

    def __init__(self, scenario: Scenario, seed: int) -> None:
        super().__init__()
        self.stage = SimStage(scenario, seed)
        self._free_play = scenario, seed
        self._turn = trio.Lock()
        self._pacer = RealTimePacer()
        self._ports: NodePorts | None = None
        self._packets_left = 0.0

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Advance the simulation at the selected speed until cancelled."""
        async with plain_nursery() as nursery:
            self._ports = NodePorts(nursery)
            task_status.started()
            await self._keep_pace()

    async def _keep_pace(self) -> None:
        before = trio.current_time()
        while True:
            start = trio.current_time()
            elapsed, before = start - before, start
            if not self._turn.locked():
                async with self._turn:
                    self._pass(elapsed)
                self.tick()
            rest = TICK - (trio.current_time() - start)
            await trio.sleep(max(rest, YIELD_SECONDS))

    def _pass(self, elapsed: float) -> None:
        """Advance the simulation to match `elapsed` seconds of real time."""
        allowance = self._packets_left + elapsed * PACKETS_A_SECOND
        self._packets_left = min(allowance, PACKETS_A_SECOND * BACKLOG_MAX)
        if self.is_paused:
            self._pacer.backlog = 0.0
            return
        stage, start = self.stage, self.stage.now

        def advance(seconds: float) -> float:
            self._advance(min(start + seconds, SECONDS_MAX))
            return stage.now - start

        self._pacer.catch_up(elapsed, self.speed, advance)
        self.is_behind = self._pacer.is_behind
        if stage.now >= SECONDS_MAX:
            self.is_paused = True
        self._note_packets()

    def _advance(self, until: float) -> bool:
        """Advance for one CPU slice; return whether `until` or a pause point was reached."""
        stage, lesson = self.stage, self.lesson
        deadline = trio.current_time() + SLICE
        while True:
            check = math.inf if lesson is None else lesson.next_check(stage.now)
            if lesson is not None and stage.coming:  # The lesson must see what Redo repeats.
                check = min(check, stage.coming[0].at)
            if not stage.advance(min(until, check), deadline - trio.current_time()):
                return False
            if check > until or self._check_lesson():
                return True
            if trio.current_time() >= deadline:
                return False

    def _note_packets(self) -> None:
        is_shown = self.speed <= 1 or self.wants_packets
        packets = self.stage.packets(int(self._packets_left) if is_shown else 0)
        self.packets.extend(packets)
        self.packet_count += len(packets)
        self._packets_left -= len(packets)

    async def node(self, name: str) -> NodeDetails:
        stage = self.stage
        if name not in stage.facts.nodes.lives:
            raise UsageError(f"unknown node {name!r}")
        record = RecordView(stage.lines, stage.record.numbers)
        life, has_serf = stage.facts.nodes.lives[name], stage.scenario.cluster.definition.serf
        details = inspect_node(stage.sim, name, life, record, has_serf=has_serf)
        url = self._ports.url_of(stage, name) if self._ports else None
        return msgspec.structs.replace(details, url=url)

    async def scenario_text(self, name: str) -> str:
        """Return the session as a scenario file, including the actions that Redo has planned."""
        async with self._turn:
            stage = self.stage
            if stage.coming:
                end = stage.coming[-1].at
                stage = await self._play(stage.scenario, stage.seed, self._user_actions(), end)
            is_replay = stage is not self.stage
        try:
            return await save(stage, name)
        finally:
            if is_replay:
                stage.close()

    # --- time -------------------------------------------------------------------------------------

    def set_speed(self, speed: float) -> None:
        """Set the speed in simulated seconds per real second.

        Raises:
            UsageError: If the speed is out of range.
        """
        check_speed(speed)
        self.speed = speed
        self._pacer.lag = 0.0

    async def step(self, seconds: float | None) -> None:
        """Advance by `seconds` as fast as possible or, if None, to the next event.

        Raises:
            UsageError: If `seconds` is out of range.
        """
        if seconds is not None and not 0 < seconds <= STEP_MAX:
            raise UsageError(
                f"step must be greater than 0 s and at most {STEP_MAX:g} s, got {seconds:g} s"
            )
        async with self._turn:
            stage = self.stage
            until = stage.next_event() if seconds is None else stage.now + seconds
            while not self._advance(until):
                self.tick()
                await trio.sleep(YIELD_SECONDS)
            self._note_packets()
        self.tick()

    # --- actions ----------------------------------------------------------------------------------

    async def _carry_out(self, action: Action) -> None:
        self.stage.do(action)

    @asynccontextmanager
    async def _ready_for_action(self) -> AsyncIterator[None]:
        """Hold the simulation at a time that is exactly representable in a scenario file."""
        async with self._turn:
            await _reach_opening(self.stage)
            await _reach(self.stage, self.stage.next_moment())
            yield

    # --- replay -----------------------------------------------------------------------------------

    async def go_to(self, time: float, *, redo: bool) -> None:
        """Seek to `time` by replaying the actions up to that point.

        Later actions are undone. With `redo`, undone actions are replayed at their original times,
        including those after `time`.

        Raises:
            UsageError: If `time` is out of range.
        """
        if not 0 <= time <= SECONDS_MAX:
            raise UsageError(f"time must be between 0 and {SECONDS_MAX:g} s, got {time:g} s")
        async with self._turn:
            actions = self._user_actions()
            if redo:
                actions = sorted([*actions, *self.undone], key=lambda action: action.at)
            again = [action for action in actions if action.at <= time]
            later = [action.again() for action in actions if action.at > time]
            stage = await self._play(self.stage.scenario, self.stage.seed, again, time)
            if redo:
                stage.coming, self.undone = later, []
            else:
                self._undo(later)
            if self.lesson is not None:
                self.lesson.rewind(time, stage)
            self._show(stage)

    def _undo(self, actions: Sequence[Action]) -> None:
        undone = [*(action.again() for action in actions), *self.undone]
        self.undone = sorted(undone, key=lambda action: action.at)

    async def start(self, lesson: Lesson | None) -> None:
        """Discard the session, and start a lesson or the lab's initial scenario."""
        async with self._turn:
            scenario, seed = self._free_play if lesson is None else (lesson.load(), lesson.seed)
            stage = await _make(scenario, seed)
            self.undone, self.revision, self.speed = [], 0, 1.0
            self.lesson = None if lesson is None else LessonProgress(lesson, stage)
            self.is_paused = False
            if lesson is not None:
                self._pause_at_step()
            self._show(stage)

    async def reset(self) -> None:
        """Discard all actions and settings, and restart the current lesson or scenario."""
        await self.start(None if self.lesson is None else self.lesson.lesson)

    def preview(self, settings: ChangedSettings) -> Json:
        """Return the values with which a replay would run, without starting one.

        Raises:
            ConfigError: If the settings are invalid.
        """
        scenario, seed = self._changed(settings)
        return describe_settings(scenario.cluster, seed, can_go_back=self.can_go_back)

    async def change(self, settings: ChangedSettings) -> None:
        """Replay the session with other settings, and continue from the result.

        Raises:
            ConfigError: If the settings are invalid.
        """
        async with self._turn:
            self._show(await self._play_changed(settings))
            self._record_change("settings")

    async def compare(self, settings: ChangedSettings) -> tuple[SimStage, Json]:
        """Replay the session with other settings, leaving the current simulation unchanged.

        Returns:
            The replay at the current time, and its `comparison` with the current simulation.

        Raises:
            ConfigError: If the settings are invalid.
        """
        async with self._turn:
            await _reach_opening(self.stage)
            other = await self._play_changed(settings)
            await _reach_opening(other)
            summary = comparison(self.stage, other)
            other.close()
            return other, summary

    async def _play_changed(self, settings: ChangedSettings) -> SimStage:
        scenario, seed = self._changed(settings)
        return await self._play(scenario, seed, self._user_actions(), self.stage.now)

    def _changed(self, settings: ChangedSettings) -> tuple[Scenario, int]:
        """Return the scenario and the seed with other settings, which must allow every step."""
        stage = self.stage
        scenario, seed = settings.applied_to(stage.scenario, stage.seed)
        check_steps(stage.scenario, scenario.cluster)
        if stage.is_open:
            done = stage.to_scenario()
            steps = (*done.steps, *(action.step for action in stage.coming))
            check_steps(msgspec.structs.replace(done, steps=steps), scenario.cluster)
        return scenario, seed

    def _user_actions(self) -> list[Action]:
        """Return the user's past and pending actions; the scenario replays its own steps."""
        stage = self.stage
        return [*(action for action in stage.actions if not action.is_planned), *stage.coming]

    async def _play(
        self, scenario: Scenario, seed: int, actions: Sequence[Action], until: float
    ) -> SimStage:
        """Replay a simulation up to a given time, reporting progress to the page."""
        stage = await _make(scenario, seed)
        stage.coming = [action.again() for action in actions]

        def report_progress() -> None:
            self.progress = stage.now / until if until else 0.0
            self.tick()

        try:
            await _reach(stage, until, report_progress)
        finally:
            self.progress = None
        return stage

    def _show(self, stage: SimStage) -> None:
        """Replace the current simulation with `stage`."""
        before, self.stage = self.stage, stage
        if self._ports:
            self._ports.close()
        before.close()
        self.world += 1
        self._pacer.backlog = 0.0
        self.packets = deque(maxlen=self.packets.maxlen)
        self.tick()

    # --- lessons ----------------------------------------------------------------------------------

    async def continue_lesson(self) -> None:
        """Perform the current step's task, if any, and run to the next step.

        A lesson that is on hold returns to the start of its current step instead.

        Raises:
            UsageError: If no lesson is open, or its action is not possible in this state.
        """
        lesson = self._open_lesson()
        if lesson.is_on_hold:
            await self.previous_lesson_step()
        elif lesson.request is None:
            async with self._turn:
                self._run_to_next_step()
            self.tick()
        elif lesson.step.settings is not None:
            await self.change(ChangedSettings(lesson.step.settings))
        else:
            await self.do(lesson.step.action)

    async def previous_lesson_step(self) -> None:
        """Return to the previous step of the lesson, undoing any later actions.

        Raises:
            UsageError: If no lesson is open.
        """
        async with self._turn:
            step = self._open_lesson().previous(self.stage.now)
            actions = self._user_actions()
            stage = await self._play(step.scenario, step.seed, actions[: step.actions], step.time)
            self._undo(actions[step.actions :])
            self._pause_at_step()
            self._show(stage)

    def _open_lesson(self) -> LessonProgress:
        if self.lesson is None:
            raise UsageError("no lesson is open")
        return self.lesson

    def _record_change(self, kind: str) -> None:
        # An action that the lesson asked for is not work that the reader could lose.
        if self.lesson is not None and self.lesson.note_change(kind, self.stage):
            self._run_to_next_step()
        else:
            super()._record_change(kind)

    def _run_to_next_step(self) -> None:
        self.is_paused = False
        self._check_lesson()

    def _check_lesson(self) -> bool:
        """Pause if the lesson's next pause point is reached or overdue; return True if so."""
        if self.lesson is None or not self.lesson.check(self.stage):
            return False
        self._pause_at_step()
        return True

    def _pause_at_step(self) -> None:
        step = self._open_lesson().next_step
        self.is_paused = True
        self.set_speed(1.0 if step is None else step.speed)


async def _make(scenario: Scenario, seed: int) -> SimStage:
    """Create a simulation without blocking the server; 1,000 nodes take seconds to set up."""
    if scenario.cluster.runs_function:  # Its nodes cannot move to another thread.
        return SimStage(scenario, seed)
    return await trio.to_thread.run_sync(SimStage, scenario, seed)


async def _reach(stage: SimStage, time: float, between: Callable[[], None] = lambda: None) -> None:
    """Advance a simulation to `time`, yielding to the server between slices."""
    while not stage.advance(time, SLICE):
        between()
        await trio.sleep(YIELD_SECONDS)


async def _reach_opening(stage: SimStage) -> None:
    """Advance a simulation until its nodes have started."""
    while not stage.is_open:
        await _reach(stage, stage.now + TICK)

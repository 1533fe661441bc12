"""A simulated world that people watch: it has a pace, and every moment of it can be had again."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Any

import msgspec
import trio

from swimnomad.errors import UsageError
from swimnomad.scenario.files.loader import read_overrides
from swimnomad.scenario.runtime.backend import run_to_end
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import detection_of
from swimnomad.tools.lab.details import NodeDetails, RecordView, look_into
from swimnomad.tools.lab.lesson_progress import LessonProgress
from swimnomad.tools.lab.lessons import Lesson
from swimnomad.tools.lab.session import TICK, Json, LabSession
from swimnomad.tools.lab.settings import with_settings
from swimnomad.tools.lab.sim_stage import SLICE, SimStage
from swimnomad.tools.lab.stage import Deed

PACE_MIN, PACE_MAX = 0.01, 1000.0
BREATH = 0.004
"""Seconds that the server gets between two slices of computing."""
DEBT_MAX = 0.25
"""Real seconds that a world may make up for; what is more is lost, and it `is_behind`."""
PACKETS_A_SECOND = 2_000
SECONDS_MAX = 24 * 3600.0
"""Simulated seconds of a world: a way back takes as long as they do."""
STEP_MAX = 3600.0


class ChangedSettings(msgspec.Struct):
    """What the page sends to have the same played again in another way."""

    overrides: dict[str, Any] = {}
    profile: str | None = None
    seed: int | None = None


class SimSession(LabSession):
    """Plays a `SimStage` at a chosen pace.

    Everything that replaces the world, or needs it to stand still, has its turn: a second way back
    waits for the first.
    """

    can_go_back = True
    stage: SimStage

    def __init__(self, scenario: Scenario, seed: int) -> None:
        super().__init__()
        self.stage = SimStage(scenario, seed)
        self._free_play = scenario, seed
        self._turn = trio.Lock()
        self._debt = 0.0
        """Real seconds that time still has to pass for."""
        self._lag = 0.0
        """Share of the last seconds that the machine could not keep up with."""
        self._packets_left = 0.0

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Let time pass at its pace."""
        task_status.started()
        before = trio.current_time()
        while True:
            start = trio.current_time()
            elapsed, before = start - before, start
            if not self._turn.locked():
                async with self._turn:
                    self._pass(elapsed)
                self.tick()
            rest = TICK - (trio.current_time() - start)
            await trio.sleep(max(rest, BREATH))

    def _pass(self, elapsed: float) -> None:
        """Let the world go on for what has passed of real time."""
        allowance = self._packets_left + elapsed * PACKETS_A_SECOND
        self._packets_left = min(allowance, PACKETS_A_SECOND * DEBT_MAX)
        if self.is_paused:
            self._debt = 0.0
            return
        stage, start = self.stage, self.stage.now
        due = self._debt + elapsed
        self._debt = min(due, DEBT_MAX)
        lost = due - self._debt
        pace = self.pace  # a lesson may change it
        self._advance(min(start + self._debt * pace, SECONDS_MAX))
        self._debt = max(self._debt - (stage.now - start) / pace, 0.0)
        weight = min(elapsed, 1.0)
        self._lag += weight * (lost / elapsed - self._lag) if elapsed else 0.0
        # With some distance between the two, or the page would blink.
        self.is_behind = self._lag > (0.05 if self.is_behind else 0.1)
        if stage.now >= SECONDS_MAX:
            self.is_paused = True
        self._note_packets()

    def _advance(self, until: float) -> bool:
        """Advance for one CPU slice; return whether `until` or a key moment was reached."""
        stage, lesson = self.stage, self.lesson
        deadline = trio.current_time() + SLICE
        while True:
            check = math.inf if lesson is None else lesson.next_check(stage.now)
            if not stage.advance(min(until, check), deadline - trio.current_time()):
                return False
            if check > until or self._check_lesson():
                return True
            if trio.current_time() >= deadline:
                return False

    def _note_packets(self) -> None:
        is_shown = self.pace <= 1 or self.wants_packets
        packets = self.stage.packets(int(self._packets_left) if is_shown else 0)
        self.packets.extend(packets)
        self.packet_count += len(packets)
        self._packets_left -= len(packets)

    async def node(self, name: str) -> NodeDetails:
        """See `LabSession.node`."""
        stage = self.stage
        if name not in stage.facts.lives:
            raise UsageError(f"unknown node {name!r}")
        record = RecordView(stage.lines, stage.record.numbers)
        return look_into(stage.sim, name, stage.facts.lives[name], record)

    # --- time -------------------------------------------------------------------------------------

    def set_pace(self, pace: float) -> None:
        """Let time pass so many times as fast as real time.

        Raises:
            UsageError: If it cannot.
        """
        if not PACE_MIN <= pace <= PACE_MAX:
            raise UsageError(f"expected a speed of {PACE_MIN:g} to {PACE_MAX:g}, got {pace:g}")
        self.pace = pace
        self._lag = 0.0

    async def step(self, seconds: float | None) -> None:
        """Let so much time pass as quickly as possible, or go to the next thing that happens.

        Raises:
            UsageError: If it is no time, or too long.
        """
        if seconds is not None and not 0 < seconds <= STEP_MAX:
            raise UsageError(
                f"expected more than 0 s and at most {STEP_MAX:g} s, got {seconds:g} s"
            )
        async with self._turn:
            stage = self.stage
            until = stage.next_event() if seconds is None else stage.now + seconds
            while not self._advance(until):
                self.tick()
                await trio.sleep(BREATH)
            self._note_packets()
        self.tick()

    # --- deeds ------------------------------------------------------------------------------------

    async def _carry_out(self, deed: Deed) -> None:
        self.stage.do(deed)

    @asynccontextmanager
    async def _at_a_moment(self) -> AsyncIterator[None]:
        """Stand still at a moment that files can name, for what is done in the block."""
        async with self._turn:
            while not self.stage.is_open:
                await _reach(self.stage, self.stage.now + TICK)
            await _reach(self.stage, self.stage.next_moment())
            yield

    # --- other worlds -----------------------------------------------------------------------------

    async def go_to(self, time: float, *, redo: bool) -> None:
        """The same world at another moment, with what was done until then.

        What was done later is undone; with `redo` it is done again at its times, those that are
        still to come included.

        Raises:
            UsageError: If there is no such moment.
        """
        if not 0 <= time <= SECONDS_MAX:
            raise UsageError(f"expected a time of 0 to {SECONDS_MAX:g} s, got {time:g} s")
        async with self._turn:
            deeds = self._own_deeds()
            if redo:
                deeds = sorted([*deeds, *self.undone], key=lambda deed: deed.at)
            again = [deed for deed in deeds if deed.at <= time]
            later = [deed.again() for deed in deeds if deed.at > time]
            stage = await self._play(self.stage.scenario, self.stage.seed, again, time)
            if redo:
                stage.coming, self.undone = later, []
            else:
                self._undo(later)
            if self.lesson is not None:
                self.lesson.rewind(time)
            self._show(stage)

    def _undo(self, deeds: Sequence[Deed]) -> None:
        undone = [*(deed.again() for deed in deeds), *self.undone]
        self.undone = sorted(undone, key=lambda deed: deed.at)

    async def start(self, lesson: Lesson | None) -> None:
        """Discard the session, and start a lesson or the scenario that the lab was opened with."""
        async with self._turn:
            scenario, seed = self._free_play if lesson is None else (lesson.load(), lesson.seed)
            stage = await _make(scenario, seed)
            self.undone, self.revision, self.pace = [], 0, 1.0
            self.lesson = None if lesson is None else LessonProgress(lesson, stage)
            self.is_paused = False
            if lesson is not None:
                self._pause_at_step()
            self._show(stage)

    async def reset(self) -> None:
        """Discard all actions and settings, and restart the current lesson or scenario."""
        await self.start(None if self.lesson is None else self.lesson.lesson)

    async def change(self, settings: ChangedSettings) -> None:
        """Play the same again with other settings, and go on with that.

        Raises:
            ConfigError: If there are no such settings.
        """
        async with self._turn:
            self._show(await self._play_changed(settings))
            self._record_change("settings")

    async def compare(self, settings: ChangedSettings) -> tuple[SimStage, Json]:
        """Play the same again with other settings, beside this one.

        Returns:
            That world at this moment, and figures `before` and `after`.

        Raises:
            ConfigError: If there are no such settings.
        """
        async with self._turn:
            other = await self._play_changed(settings)
            figures = {"before": figures_of(self.stage), "after": figures_of(other)}
            other.close()
            return other, figures

    async def _play_changed(self, settings: ChangedSettings) -> SimStage:
        stage = self.stage
        overrides = read_overrides(msgspec.json.encode(settings.overrides).decode())
        cluster = with_settings(stage.scenario.cluster, settings.profile, overrides)
        scenario = msgspec.structs.replace(stage.scenario, cluster=cluster)
        seed = stage.seed if settings.seed is None else settings.seed
        return await self._play(scenario, seed, self._own_deeds(), stage.now)

    def _own_deeds(self) -> list[Deed]:
        """What people did or want to have done: the plan does its part by itself."""
        stage = self.stage
        return [*(deed for deed in stage.deeds if not deed.is_planned), *stage.coming]

    async def _play(
        self, scenario: Scenario, seed: int, deeds: Sequence[Deed], until: float
    ) -> SimStage:
        """Compute a world up to a moment; the page shows the progress."""
        stage = await _make(scenario, seed)
        stage.coming = [deed.again() for deed in deeds]

        def tell() -> None:
            self.progress = stage.now / until if until else 0.0
            self.tick()

        try:
            await _reach(stage, until, tell)
        finally:
            self.progress = None
        return stage

    def _show(self, stage: SimStage) -> None:
        """Put another world in the place of this one."""
        before, self.stage = self.stage, stage
        before.close()
        self.world += 1
        self._debt = 0.0
        self.packets = deque(maxlen=self.packets.maxlen)
        self.tick()

    # --- lessons ----------------------------------------------------------------------------------

    async def continue_lesson(self) -> None:
        """Do what the current step asks of the reader, if anything, and run to the next step.

        Raises:
            UsageError: If no lesson is open, or its action is not possible in this state.
        """
        lesson = self._open_lesson()
        if lesson.request is None:
            async with self._turn:
                self._run_to_next_step()
            self.tick()
        elif lesson.step.settings is not None:
            await self.change(ChangedSettings(lesson.step.settings))
        else:
            await self.do(lesson.step.action)

    async def previous_lesson_step(self) -> None:
        """Return to the previous step of the lesson, and undo the actions since.

        Raises:
            UsageError: If no lesson is open.
        """
        async with self._turn:
            step = self._open_lesson().previous(self.stage.now)
            deeds = self._own_deeds()
            stage = await self._play(step.scenario, step.seed, deeds[: step.actions], step.time)
            self._undo(deeds[step.actions :])
            self._pause_at_step()
            self._show(stage)

    def _open_lesson(self) -> LessonProgress:
        if self.lesson is None:
            raise UsageError("no lesson is open")
        return self.lesson

    def _record_change(self, kind: str) -> None:
        # An action that the lesson asked for is not work that the reader could lose.
        if self.lesson is not None and self.lesson.complete(kind, self.stage.now):
            self._run_to_next_step()
        else:
            super()._record_change(kind)

    def _run_to_next_step(self) -> None:
        self.is_paused = False
        self._check_lesson()

    def _check_lesson(self) -> bool:
        """Pause if the lesson's next key moment has come; return whether it has."""
        if self.lesson is None or not self.lesson.check(self.stage):
            return False
        self._pause_at_step()
        return True

    def _pause_at_step(self) -> None:
        step = self._open_lesson().next_step
        self.is_paused = True
        self.set_pace(1.0 if step is None else step.speed)


async def _make(scenario: Scenario, seed: int) -> SimStage:
    """A new world; a thousand nodes take seconds, in which the server goes on answering."""
    return await trio.to_thread.run_sync(SimStage, scenario, seed)


async def _reach(stage: SimStage, time: float, between: Callable[[], None] = lambda: None) -> None:
    """Let it be that time; the server has its turns."""
    while not stage.advance(time, SLICE):
        between()
        await trio.sleep(BREATH)


def figures_of(stage: SimStage) -> Json:
    """How a world went, in the numbers that two of them are compared by."""
    facts = stage.facts
    closest = facts.close_calls.closest
    usage = run_to_end(stage.sim.total_usage())
    return {
        "detection_s": detection_of(facts.detections).p50_s,
        "close_calls": facts.close_calls.count,
        "closest_call_s": None if closest is None else closest.left_s,
        "flaps": facts.flaps.count,
        "false_positives": len(facts.false_positives),
        "excused": facts.excused_reports,
        "messages": None if usage is None else usage.messages,
        "bytes": None if usage is None else usage.bytes,
    }

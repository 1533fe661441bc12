"""Schedules the turns of an application's process, and the effects that they have."""

import math
from collections.abc import Callable, Mapping
from functools import partial
from typing import Protocol

from swimnomad.base.names import Stream
from swimnomad.base.values import Value
from swimnomad.features.apps.processes.application import Application, RecordedProcess
from swimnomad.features.apps.sim.net.messages import ConnectionArrived, PacketArrived, SocketInput
from swimnomad.features.apps.sim.net.ports import Interface
from swimnomad.features.apps.sim.turns import Turn, Wakeup
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import StreamReceived
from swimnomad.sim.world import World

INPUTS_MAX = 4096
"""Number of inputs waiting for a paused process from which UDP packets are dropped."""
WAKE_DELAY = 1e-6
"""Seconds until a task runs that a test has woken, which orders it after the test's steps."""


class Cluster(Protocol):
    """See `AppCluster`."""

    world: World
    app: Application

    @property
    def addresses(self) -> Mapping[str, str]: ...

    def execute(self, name: str, effect: Value) -> None: ...


class TurnScheduler:
    """Drives one process. Turns that it has already taken are replayed.

    Attributes:
        events: The events of its member that it has not received yet.
        on_exit: Called when it has ended.
    """

    def __init__(self, cluster: Cluster, interface: Interface, recorded: RecordedProcess) -> None:
        self.interface, self.host = interface, interface.host
        self.events: list[Event] = []
        self.is_paused = self.is_dead = self.must_leave = False
        self.on_exit: Callable[[], None] = lambda: None
        self._cluster, self._schedule = cluster, cluster.world.schedule
        self._process, self._recorded = recorded.process, recorded.turns
        self._inputs: list[SocketInput] = [interface.lingering_ports()]
        self._last = Turn(0.0, 0.0)
        self._effects: list[Value] = []
        """The effects of the last turn, until the simulation has reached its end."""
        self._busy_until = 0.0
        self._turns = self._timer = 0
        self._armed = math.inf
        """The simulated time for which the timer is set."""
        self.host.clock_changed, self._process.on_wake = self.schedule, self._wake
        interface.deliver = self._deliver

    @property
    def is_busy(self) -> bool:
        """Whether the process is computing, rather than waiting for something."""
        is_preempted = self._last.deadline <= self._last.end
        return not self.is_dead and (is_preempted or self._schedule.now < self._busy_until)

    def schedule(self) -> None:
        """Arrange the next turn. Most turns leave the timer as it was."""
        schedule, due = self._schedule, self._last.deadline
        if self.events or self._inputs or self.must_leave:
            self._schedule_now()
        if (time := self.host.world_time(due)) != self._armed:
            self._timer, self._armed = self._timer + 1, time
            if time < math.inf:
                schedule.at(max(time, self._busy_until), self._on_timer, self._timer, due)

    def _schedule_now(self) -> None:
        time = max(self._schedule.now, self._busy_until)
        self._schedule.at(time, self._when_scheduled, self._turns, 0.0)

    def kill(self) -> None:
        """End the process. As on Linux, a connection is reset only if it has unread data."""
        resets: set[Stream] = set(self._last.resets)
        for incoming in self._inputs:
            match incoming:
                case ConnectionArrived(stream=stream):
                    resets.add(stream)
                case StreamReceived(stream, data) if data:
                    resets.add(stream)
        self.interface.close_all(resets)
        self.is_dead, self.host.clock_changed = True, None
        self._process.kill()

    def _deliver(self, incoming: SocketInput) -> None:
        if len(self._inputs) < INPUTS_MAX or not isinstance(incoming, PacketArrived):
            self._inputs.append(incoming)
        if len(self._inputs) == 1:
            self._schedule_now()

    def start_later(self) -> None:
        """Take the first turn when the process is woken, or at the recorded time of that."""
        self._inputs.clear()
        if self._recorded:
            self._last.deadline = self._recorded[0].time
            self.schedule()

    def _wake(self) -> None:
        self._last.deadline = min(self._last.deadline, self.host.clock_time + WAKE_DELAY)
        self.schedule()

    def _on_timer(self, timer: int, due: float) -> None:
        if timer == self._timer:
            self._armed = math.inf
            self._when_scheduled(self._turns, due)

    def _when_scheduled(self, turn: int, due: float) -> None:
        # With a member, starvation delays that instead.
        if self.host.core is None and self.host.is_starved:
            self.host.do_in_time(partial(self._fire, turn, due))
        else:
            self._fire(turn, due)

    def _fire(self, turn: int, due: float) -> None:
        if turn != self._turns or self.is_paused:
            return
        if self._effects:
            self.finish_turn()
        if not self.is_dead:
            self.take_turn(due)

    def take_turn(self, not_before: float = 0.0) -> None:
        cluster, app = self._cluster, self._cluster.app
        now = max(self.host.clock_time, not_before)
        wakeup = Wakeup(now, self._inputs, self.events, cluster.addresses, self.must_leave)
        self._inputs, self.events, self.must_leave = [], [], False
        if self._turns < len(self._recorded):
            turn = self._recorded[self._turns]
            assert abs(turn.time - now) < WAKE_DELAY, "the replay differs from the run"
        elif app.has_hung:  # The run has failed, and each other node might hang for as long.
            return
        else:
            turn = self._process.take_turn(wakeup)
            app.has_hung = turn.has_hung
            if app.conditions:
                turn.effects[:0] = app.check_conditions()
            if app.is_recorded:
                self._recorded.append(turn)
        self._turns, self._last, self._effects = self._turns + 1, turn, turn.effects
        if turn.end <= now:
            self.finish_turn()
        else:
            self._busy_until = self.host.world_time(turn.end)
            if turn.effects:
                self._schedule.at(self._busy_until, self._finish, self._turns)
        self.schedule()

    def _finish(self, turn: int) -> None:
        if turn == self._turns:
            self.finish_turn()

    def finish_turn(self) -> None:
        """Execute the effects of the last turn, unless that has been done."""
        effects, self._effects = self._effects, []
        for effect in effects:
            if not self.is_dead:
                self._cluster.execute(self.host.name, effect)

"""Time and readings for what runs in a host's process beside its gossip core.

Timers are due by the machine's own clock. A paused process takes nothing; when it goes on, it
first reads what came meanwhile, and then come the timers that are overdue: so live servers do it
for Raft, or a follower would stand for election although its leader was never silent. A starved
process does each thing late, in order.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from functools import partial

from swimnomad.sim.host import Host
from swimnomad.sim.schedule import Schedule

Action = Callable[[], None]


class _Setting:
    """One setting of a timer; equal to itself alone, so a replaced one is known by it."""

    __slots__ = ("at", "fire")

    def __init__(self, at: float, fire: Action) -> None:
        self.at = at
        self.fire = fire


class ProcessLoop:
    """A `Companion` that keeps timers and lets things be read when the process can."""

    def __init__(self, host: Host, schedule: Schedule, on_end: Action) -> None:
        """Begin with the process that runs on the host now; `on_end` is called when it has died."""
        self._host = host
        self._schedule = schedule
        self._on_end = on_end
        self._timers: dict[Hashable, _Setting] = {}
        self._clock_changes = 0
        self._shown = 0.0
        self._unread: list[Action] = []
        self._overdue: list[tuple[Hashable, _Setting]] = []
        self.has_ended = False
        """Whether the process is dead."""
        host.companions.append(self)

    @property
    def now(self) -> float:
        """What the machine's clock shows: never less than before, nor than a timer that fired."""
        self._shown = shown = max(self._host.clock_time, self._shown)
        return shown

    def read(self, action: Action) -> None:
        """Something has come for the process: let it be done when the process gets to it."""
        if self.has_ended:
            return
        if self._host.is_paused:
            self._unread.append(action)
        else:
            self._host.do_in_time(partial(self._do, action))

    def set_timer(self, key: Hashable, at: float, fire: Action) -> None:
        """Call `fire` once the machine's clock shows `at`; replaces the timer of the same key."""
        self._timers[key] = setting = _Setting(at, fire)
        self._arm(key, setting)

    def cancel_timer(self, key: Hashable) -> None:
        """Forget a timer; an unknown one is fine."""
        self._timers.pop(key, None)

    def set_patience(self, _: object, seconds: float, fire: Action) -> None:
        """Call `fire` after so many seconds of the world; a late call does no harm.

        The caller has a clock of its own, which goes on while this process stands still.
        """
        self._schedule.at(self._schedule.now + seconds, fire)

    def resume(self) -> None:
        """See `Companion`."""
        unread, self._unread = self._unread, []
        for action in unread:
            self.read(action)
        overdue, self._overdue = self._overdue, []
        for key, setting in overdue:
            self._host.do_in_time(partial(self._fire, key, setting))

    def arm_anew(self) -> None:
        """See `Companion`."""
        self._clock_changes += 1
        for key, setting in sorted(self._timers.items(), key=lambda item: item[1].at):
            self._arm(key, setting)

    def end(self) -> None:
        """See `Companion`."""
        self.has_ended = True
        self._timers.clear()
        self._unread.clear()
        self._overdue.clear()
        self._on_end()

    def _arm(self, key: Hashable, setting: _Setting) -> None:
        at = self._host.world_time(setting.at)
        self._schedule.at(at, self._due, key, setting, self._clock_changes)

    def _due(self, key: Hashable, setting: _Setting, clock_changes: int) -> None:
        if self._timers.get(key) is not setting or clock_changes != self._clock_changes:
            return  # replaced, cancelled, of a process that is dead, or armed anew
        if self._host.is_paused:
            self._overdue.append((key, setting))
        else:
            self._host.do_in_time(partial(self._fire, key, setting))

    def _fire(self, key: Hashable, setting: _Setting) -> None:
        if self._timers.get(key) is setting:
            del self._timers[key]
            self._shown = max(self._shown, setting.at)
            setting.fire()

    def _do(self, action: Action) -> None:
        if not self.has_ended:
            action()

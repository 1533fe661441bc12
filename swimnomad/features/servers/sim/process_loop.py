"""Timers and input handling for code that runs alongside a host's gossip core.

Timers follow the host's local clock. When a paused process resumes, it reads queued input first and
then fires overdue timers. Live servers do the same for Raft; otherwise a follower would start an
election even though its leader never went silent. A starved process handles its input in order but
with a delay.
"""

import math
import random
from collections.abc import Callable, Hashable, Mapping
from functools import partial
from typing import Any

from swimnomad.sim.host import Host
from swimnomad.sim.schedule import Schedule

Action = Callable[[], None]


def time_to_renewal(shortest: float, rng: random.Random) -> float:
    """Sample the time left on a timer that keeps being set to between `shortest` and twice that."""
    # A random moment falls into a period with a probability proportional to the period's length.
    period = shortest * math.sqrt(rng.uniform(1.0, 4.0))
    return rng.random() * period


class _Setting:
    """A pending timer, compared by identity so that a replaced one can be detected."""

    __slots__ = ("at", "fire")

    def __init__(self, at: float, fire: Action) -> None:
        self.at = at
        self.fire = fire


class ProcessLoop:
    """A `Companion` that manages timers and defers input while the process cannot run."""

    def __init__(self, host: Host, schedule: Schedule, on_end: Action) -> None:
        """Attach to the host's current process; `on_end` is called when it dies."""
        self._host = host
        self._schedule = schedule
        self._on_end = on_end
        self._timers: dict[Hashable, _Setting] = {}
        self._clock_changes = 0
        self._shown = 0.0
        self._skipped = 0.0
        """Seconds for which the loop's clock has been stopped."""
        self.is_frozen = False
        self._unread: list[Action] = []
        self._overdue: list[tuple[Hashable, _Setting]] = []
        self.has_ended = False
        """Whether the process is dead."""
        host.companions.append(self)

    @property
    def now(self) -> float:
        """The host's local time, never earlier than a previous reading or a fired timer."""
        if not self.is_frozen:
            self._shown = max(self._host.clock_time - self._skipped, self._shown)
        return self._shown

    @property
    def elapsed(self) -> float:
        """Like `now`, but including the time in which the loop was frozen."""
        return self.now + self._skipped

    def freeze(self) -> None:
        """Stop the clock and the timers; see `idle.py`. Messages in flight are still read."""
        self._shown, self.is_frozen = self.now, True
        self._clock_changes += 1

    def thaw(self, periods: Mapping[Any, float]) -> None:
        """Continue where `freeze` stopped. The timers in `periods` keep their phase instead."""
        frozen = self._host.clock_time - self.elapsed
        self._skipped, self.is_frozen = self._skipped + frozen, False
        for key, period in periods.items():
            if setting := self._timers.get(key):
                setting.at = self._shown + (setting.at - self._shown - frozen) % period
        self.reschedule_timers()

    def read(self, action: Action) -> None:
        """Run an input handler as soon as the process is able to."""
        if self.has_ended:
            return
        if self._host.is_paused:
            self._unread.append(action)
        elif self._host.is_starved:
            self._host.do_in_time(partial(self._do, action))
        else:
            self._do(action)

    def set_timer(self, key: Hashable, at: float, fire: Action) -> None:
        """Call `fire` at local time `at`, replacing any timer with the same key."""
        if self.has_ended:  # Its end fails the pending operations, whose callbacks start others.
            return
        self._timers[key] = setting = _Setting(at, fire)
        self._arm(key, setting)

    def move_timer(self, key: Hashable, seconds: float) -> None:
        """Make a timer fire in `seconds` instead, if it exists."""
        if setting := self._timers.get(key):
            self.set_timer(key, self.now + seconds, setting.fire)

    def cancel_timer(self, key: Hashable) -> None:
        """Cancel a timer if it exists."""
        self._timers.pop(key, None)

    def set_patience(self, _: object, seconds: float, fire: Action) -> None:
        """Call `fire` after `seconds` of simulated time; a late call is harmless.

        This models the client's timeout, which keeps running while this process is paused.
        """
        self._schedule.at(self._schedule.now + seconds, fire)

    def resume(self) -> None:
        unread, self._unread = self._unread, []
        for action in unread:
            self.read(action)
        overdue, self._overdue = self._overdue, []
        for key, setting in overdue:
            self._host.do_in_time(partial(self._fire, key, setting))

    def reschedule_timers(self) -> None:
        self._clock_changes += 1
        for key, setting in sorted(self._timers.items(), key=lambda item: item[1].at):
            self._arm(key, setting)

    def end(self) -> None:
        self.has_ended = True
        self._timers.clear()
        self._unread.clear()
        self._overdue.clear()
        self._on_end()

    def _arm(self, key: Hashable, setting: _Setting) -> None:
        if not self.is_frozen:
            at = self._host.world_time(setting.at + self._skipped)
            self._schedule.at(at, self._due, key, setting, self._clock_changes)

    def _due(self, key: Hashable, setting: _Setting, clock_changes: int) -> None:
        if self._timers.get(key) is not setting or clock_changes != self._clock_changes:
            return  # replaced, cancelled, rescheduled, or the process is dead
        if self._host.is_paused:
            self._overdue.append((key, setting))
        else:
            self._host.do_in_time(partial(self._fire, key, setting))

    def _fire(self, key: Hashable, setting: _Setting) -> None:
        if self._timers.get(key) is setting:
            del self._timers[key]
            self._shown = max(self._shown, setting.at)
            self._do(setting.fire)

    def _do(self, action: Action) -> None:
        if not self.has_ended:
            try:
                action()
            except Exception as error:
                self._host.fail(error)

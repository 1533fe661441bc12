"""Picks the settings to simulate next, from those that the product accepts.

The settings are arranged in ladders, along which one setting grows. A higher rung tolerates more
and detects a crash later, so a flap rules out the rungs below it, and slow detection those above.
Each ladder is bisected, but only where it could still beat the best settings so far.
"""

import itertools
import math
from collections.abc import Collection, Iterator, Mapping
from functools import cache
from typing import Any

from msgspec.structs import replace

from swimnomad.tools.tune.estimates import PROMPT_FRACTION, ClosedForms
from swimnomad.tools.tune.scorecard import (
    CHECKS,
    CLIENTS_DOWN,
    INSTABILITY,
    LEADER_CHANGES,
    Scorecard,
)
from swimnomad.tools.tune.timings import Timings

PROBE_INTERVALS = (
    *(0.2, 0.25, 0.3, 0.4, 0.5, 0.75),
    *(1.0, 1.5, 2.0, 2.5, 3.0, 4.0, 5.0, 7.5, 10.0, 15.0),
)
SUSPICION_MULTS = (*range(2, 13), 14, 16, 18, 20, 23, 26, 30, 35, 40, 50)
RAFT_MULTIPLIER_MAX = 10
"""The highest value that Consul and Nomad accept."""
HEARTBEAT_GRACES = (15.0, 20.0, 30.0, 45.0, 60.0, 90.0, 120.0, 180.0, 300.0, 600.0, 1800.0, 3600.0)
PROBE_TIMEOUT_MIN = 0.1
"""Shortest timeout in seconds, because real processes have delays that are not simulated."""
RETRANSMIT_MULT, GOSSIP_INTERVAL, PUSH_PULL_INTERVAL = 8, 0.2, 10.0
"""Values that make it less likely that a member misses a refutation."""
LEAN_PUSH_PULL_INTERVALS = (30.0, 60.0, 120.0)
"""Values to try if the current settings send too much."""
DETECTION_SLACK = 1.1
"""Factor by which the estimate of the slowest detection may exceed the target."""
CHANGE_COST = 1.2
"""Factor by which detection must be faster to justify one more changed setting."""

Ladder = list[Timings]
Misses = Mapping[Timings, Collection[str]]
"""The targets that each of the simulated settings is known to miss."""


class Candidates:
    """The settings that may meet some targets.

    Args:
        start: The scorecard of the settings to vary, with their traffic measured.
        wanted: The names of the targets. With `leader-changes`, only Raft's timing is varied, and
            with `clients-down`, only `heartbeat_grace`.
    """

    def __init__(self, start: Scorecard, wanted: Collection[str]) -> None:
        targets = self._targets = start.targets
        self._start, self._wanted = start, wanted
        self._current = replace(
            targets.current,
            raft_multiplier=start.timings.raft_multiplier,
            heartbeat_grace=start.timings.heartbeat_grace,
        )
        self._is_for_servers = LEADER_CHANGES in wanted or CLIENTS_DOWN in wanted
        self._estimates = ClosedForms(targets)
        self._traffic = cache(self._estimates.traffic)
        self._detection = cache(self._estimates.typical_detection)
        self.cost = cache(self._cost)
        """Returns the rank of some settings; the lowest wins."""
        ladders = self._server_ladders() if self._is_for_servers else self._gossip_ladders()
        self._ladders = [list(filter(self._may_fit, ladder)) for ladder in ladders]

    def best(self, misses: Misses) -> Timings | None:
        """Return the cheapest simulated settings that have missed no target so far."""
        rungs = (one for ladder in self._ladders for one in ladder if one in misses)
        return min((one for one in rungs if not misses[one]), key=self.cost, default=None)

    def propose(self, misses: Misses) -> Timings | None:
        """Return the next settings to simulate, or None if no others could be better."""
        best = self.best(misses)
        for ladder in self._ladders:
            rungs = self._open_rungs(ladder, misses)
            rungs = [one for one in rungs if best is None or self.cost(one) < self.cost(best)]
            if rungs:
                # Start at the top, where a single flap rules out the whole ladder.
                is_started = any(
                    one in misses and set(misses[one]).isdisjoint(INSTABILITY)
                    for one in ladder[ladder.index(rungs[-1]) :]
                )
                return rungs[len(rungs) // 2 if is_started else -1]
        return None

    def _open_rungs(self, ladder: Ladder, misses: Misses) -> Ladder:
        """Return the rungs that the results so far have not ruled out."""
        rungs: Ladder = []
        for one in ladder:
            missed = misses.get(one, ())
            # What flaps despite more retransmissions also flaps without them.
            stronger = replace(one, retransmit_mult=max(one.retransmit_mult, RETRANSMIT_MULT))
            if {*missed, *misses.get(stronger, ())} & INSTABILITY or "bandwidth" in missed:
                rungs.clear()
            elif one not in misses and self._is_for_servers:
                rungs.append(one)
            elif one not in misses:
                if self._detection(one) <= self._detection(self._current):
                    rungs.clear()  # The lower rungs are larger changes at the same cost.
                rungs.append(one)
            # A check that fails without a flap is usually a time limit.
            if "detect-within" in missed or set(missed) == {CHECKS}:
                break
        return rungs

    def _cost(self, timings: Timings) -> tuple[float, ...]:
        """Multiply the slowdown of detection, the growth of traffic and a factor for each change.

        Being faster or leaner than the current settings earns nothing, because it is paid for with
        tolerance that the user has today.
        """
        current = self._current
        cost = CHANGE_COST ** len(timings.changes_from(current))
        cost *= max(self._detection(timings) / self._detection(current), 1.0)
        cost *= max(self._traffic(timings) / self._traffic(current), 1.0)
        return cost, -self._detection(timings), timings.raft_multiplier, timings.heartbeat_grace

    def _may_fit(self, timings: Timings) -> bool:
        """Return whether the estimated detection time and traffic are within the targets."""
        targets, start = self._targets, self._start
        within = targets.detect_within if "detect-within" in self._wanted else None
        limit = targets.bandwidth if "bandwidth" in self._wanted else None
        traffic = (start.bandwidth or 0.0) * self._traffic(timings) / self._traffic(start.timings)
        is_fast = self._estimates.detection(timings) <= DETECTION_SLACK * (within or math.inf)
        return is_fast and traffic <= (limit or math.inf)

    def _server_ladders(self) -> Iterator[Ladder]:
        start = self._start.timings
        if CLIENTS_DOWN in self._wanted:
            graces = (one for one in HEARTBEAT_GRACES if one > start.heartbeat_grace)
            yield [start, *(replace(start, heartbeat_grace=one) for one in graces)]
        elif "raft_multiplier" in self._targets.tunable:
            values = range(start.raft_multiplier, RAFT_MULTIPLIER_MAX + 1)
            yield [replace(start, raft_multiplier=value) for value in values]

    def _gossip_ladders(self) -> Iterator[Ladder]:
        """Yield the ladders of probe and suspicion timings, with each set of other changes."""
        targets, current = self._targets, self._current
        if "gossip_interval" not in targets.tunable:
            yield from ([targets.timings_of(one)] for one in targets.definition.profiles)
        others: dict[str, tuple[float, ...]] = {
            "retransmit_mult": (max(current.retransmit_mult, RETRANSMIT_MULT),),
            "gossip_interval": (min(current.gossip_interval, GOSSIP_INTERVAL),),
            "push_pull_interval": (
                min(current.push_pull_interval or math.inf, PUSH_PULL_INTERVAL),
                *(LEAN_PUSH_PULL_INTERVALS if "bandwidth" in self._start.unmet else ()),
            ),
        }
        names = [name for name in others if name in targets.tunable]
        options = [dict.fromkeys((*others[name], getattr(current, name))) for name in names]
        # The first candidate to pass gets all its runs, so start with the likeliest answer.
        yield next(self._timing_ladders())
        for ladder in self._timing_ladders():
            for values in itertools.product(*options):
                changes: dict[str, Any] = dict(zip(names, values, strict=True))
                yield [replace(one, **changes) for one in ladder]

    def _timing_ladders(self) -> Iterator[Ladder]:
        """Yield ladders of `suspicion_mult` at a few probe intervals, and one of the interval."""
        current, members, tunable = self._current, self._targets.members, self._targets.tunable
        intervals = [current]
        if "probe_interval" in tunable:
            values = sorted({*PROBE_INTERVALS, current.probe_interval})
            intervals = list(filter(None, map(self._with_interval, values)))

        def ladders_at(factor: float) -> Iterator[Ladder]:
            wanted = factor * current.probe_interval
            base = min(intervals, key=lambda one: abs(one.probe_interval - wanted))
            mults = sorted({*filter(self._is_confirmable, SUSPICION_MULTS), current.suspicion_mult})
            # Above the cluster size, memberlist expects no confirmations and always uses the
            # shortest timeout, so the next value may tolerate less.
            for _, part in itertools.groupby(mults, lambda mult: mult > members):
                yield [replace(base, suspicion_mult=mult) for mult in part]

        yield from ladders_at(1) if "suspicion_mult" in tunable else ()
        yield intervals
        for factor in (0.5, 0, 2) if "suspicion_mult" in tunable else ():
            yield from ladders_at(factor)

    def _is_confirmable(self, mult: int) -> bool:
        """Return whether a crash gets its confirmations even if other members are down too."""
        members = self._targets.members
        return mult > members or mult - 2 <= max(PROMPT_FRACTION * (members - 2), 1)

    def _with_interval(self, interval: float) -> Timings | None:
        """Return the settings with a timeout that leaves time for indirect probes, if one does."""
        current = self._current
        if interval == current.probe_interval:
            return current
        least = max(1.2 * self._estimates.round_trip(), PROBE_TIMEOUT_MIN)
        for timeout in (current.probe_timeout, math.floor(10 * interval) / 20):
            if least <= timeout <= 0.6 * interval:
                return replace(current, probe_interval=interval, probe_timeout=timeout)
        return None

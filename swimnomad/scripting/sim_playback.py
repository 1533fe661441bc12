"""The calls of a script that work differently on simulated nodes."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right

from swimnomad.base.names import address_at
from swimnomad.errors import UsageError
from swimnomad.protocol.cluster_events import RunEvent, ViewChanged
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.late_checker import PastNotKept
from swimnomad.scenario.run import RunOptions, simulated_run
from swimnomad.scenario.runner import Run
from swimnomad.scenario.runtime.kinds import Expectation, Scenario
from swimnomad.scenario.runtime.observer import AppMessagesCaptured, CheckDecided
from swimnomad.scripting.driver import MemberView
from swimnomad.scripting.playback import Playback
from swimnomad.tools.report.record import CheckLine, MeetsLine, MessageLine, RecordLine, SentLine


class SimPlayback(Playback):
    """A playback whose record has the lines of its saved file, in the same order."""

    run: Run[SimBackend]

    def __init__(self, scenario: Scenario, seed: int, options: RunOptions) -> None:
        super().__init__(scenario, options)
        self._written_at: list[float] = []
        """The exact time at which each line was written. Its own time is rounded."""
        self._decided_at = self._view_changed_at = 0.0
        self._failed_at = -math.inf
        self._messages: list[AppMessagesCaptured] = []
        self.run = simulated_run(self.scenario, seed, self.options)

    def report_lines(self) -> list[RecordLine]:
        """Return the record's lines, and those for the application's messages."""
        watch = self.run.backend.watch
        unpublished = watch.messages.pending() if watch else []
        return [*self.lines(), *self._line_maker.preview([*self._messages, *unpublished])]

    def has_just_failed(self) -> bool:
        """Return whether a step or check has failed at the current time."""
        return self._failed_at >= self.now()

    async def _add_check(self, expectation: Expectation) -> None:
        known = len(self.lines())
        await super()._add_check(expectation)
        if len(self._lines) > known and expectation.at is None:
            self._backdate_check()

    def _backdate_check(self) -> None:
        """Move the line of a check that was decided in the past to where a file would have it."""
        times, time = self._written_at, self._decided_at
        line = self._lines.pop()
        times.pop()
        position = bisect_right(times, time)
        simultaneous = self._lines[bisect_left(times, time) : position]
        if not all(isinstance(other, CheckLine | MessageLine | SentLine) for other in simultaneous):
            raise PastNotKept("its order among simultaneous events is unknown")
        self._lines.insert(position, line)
        times.insert(position, time)

    def _add_line(self, line: RecordLine) -> None:
        super()._add_line(line)
        # A `MeetsLine` is held back in case more members follow.
        self._written_at.append(self._view_changed_at if type(line) is MeetsLine else self.now())

    def _observe(self, event: RunEvent) -> None:
        if isinstance(event, AppMessagesCaptured):
            self._messages.append(event)
            return
        super()._observe(event)
        if isinstance(event, ViewChanged):
            self._view_changed_at = event.time
        elif isinstance(event, CheckDecided):
            self._decided_at = event.time
            if not event.result.passed:
                self._failed_at = max(self._failed_at, event.time)


def member_list(run: Run[SimBackend], node: str) -> list[MemberView]:
    """Return a simulated node's member list."""
    lives, cluster = run.facts.lives, run.backend.cluster
    if node in cluster.app_lists:
        statuses = {**cluster.app_lists[node], node: "alive"}
        return [
            MemberView(
                name=name,
                address=cluster.host(name).address.host,
                status="alive" if statuses[name] == "suspect" else statuses[name],
                suspected=statuses[name] == "suspect",
                tags={},
            )
            for name in lives
            if name in statuses
        ]
    core = cluster.core(node)
    if core is None or lives[node] not in ("running", "paused"):
        raise UsageError(f"{node} has no member list, because it is not running")
    names = {cluster.specs[name].member_name: name for name in lives}
    listed = core.serf.members
    views = []
    for name in {**names, **listed}:
        if member := listed.get(name):
            entry = core.serf.swim.table.get(name)
            views.append(
                MemberView(
                    name=names.get(name, name),
                    address=str(address_at(member.ip, member.port)),
                    status=member.status.text,
                    suspected=entry is not None and entry.suspicion is not None,
                    tags=dict(member.tags),
                )
            )
    return views

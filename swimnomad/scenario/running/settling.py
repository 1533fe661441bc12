"""Lets a run without `duration` continue until its cluster is at rest; see `rest.py`."""

from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.spec.units import DURATION_MAX
from swimnomad.scenario.steps.base.agenda import EPSILON, POLL
from swimnomad.scenario.steps.base.backend import Backend, IdleSkipping
from swimnomad.sim.rest import HORIZON, LONG_WAIT, Unrest

BACKOFF = 0.05
"""The fraction of the time since the last step after which the parts are asked again."""


class Progress:
    """Notes when the unrest of a cluster has last become less.

    A backlog grows before it shrinks, so each count is compared with its lowest value since its
    peak. An unrest that only comes and goes soon stops setting such records.
    """

    def __init__(self) -> None:
        self._records: dict[str, tuple[int, int]] = {}
        """The highest count of each unrest, and the lowest one since then."""

    def is_made_by(self, text: str, count: int) -> bool:
        """Take the count of an unrest, and return whether that is new or has reached a new low."""
        if text not in self._records:
            self._records[text] = count, count
            return True
        peak, lowest = self._records[text]
        self._records[text] = (count, count) if count > peak else (peak, min(lowest, count))
        return count < lowest

    def is_made_without(self, texts: set[str]) -> bool:
        """Take all the unrest that remains, and return whether any other has ended at last."""
        return any([self.is_made_by(text, 0) for text in self._records.keys() - texts])  # noqa: C419


class Settling:
    """The wait of a run whose steps and timed faults are over."""

    def __init__(self, run: Run[Backend]) -> None:
        self._backend, self._loop, self._checker = run.backend, run.loop, run.checker
        self._rest, self._on_progress = run.rest(), run.stream.on_progress
        self._cluster, self._nodes = run.scenario.cluster, run.facts.nodes
        self._interval = max(self._cluster.serf_config.swim.probe_interval, POLL)
        self._progress, self._skipped_before = Progress(), self._skipped
        self._progress_at, self._skipped_until_then = self._rest.calm_since, self._skipped

    async def wait(self) -> None:
        """Wait until nothing more is expected, and the checks can be decided."""
        await self._observe_disturbance()
        text = ""
        while True:
            if unrest := self._awaited():
                if unrest.text != text:
                    self._on_progress(f"waiting for {(text := unrest.text)}")
                await self._loop.wait_until(self._next_look(unrest))
            elif seconds := self._checker.time_to_decide():
                seconds = max(seconds, 2 * EPSILON)  # A shorter wait would not advance the time.
                await self._loop.wait_until(self._backend.now + min(seconds, self._pause()))
            else:
                return

    async def _observe_disturbance(self) -> None:
        rest = self._rest
        if rest.disturbance is None:
            return
        self._on_progress(f"waiting for the effects of {rest.disturbance.noun}")
        # From then on, a check that becomes worse does so because of that disturbance alone.
        trend_from = rest.calm_since + self._cluster.bound(self._nodes.count).detection
        while (now := self._backend.now) < rest.observed_until - EPSILON:
            await self._loop.wait_until(min(now + self._interval, rest.observed_until))
            if rest.disturbance.blocks_links and self._backend.now >= trend_from:
                self._checker.note_trends()

    def _awaited(self) -> Unrest | None:
        """Return the first unrest that is worth waiting for."""
        remaining = []
        for unrest in self._rest.unrest():
            if not (self._rest.disturbance and unrest.can_recur):
                self._note(has_progressed=self._progress.is_made_by(unrest.text, unrest.count))
            if self._is_awaited(unrest):
                return unrest
            remaining.append(unrest)
        self._note(has_progressed=self._progress.is_made_without({one.text for one in remaining}))
        return next(filter(self._is_awaited, remaining), None)

    def _note(self, *, has_progressed: bool) -> None:
        if has_progressed:
            self._progress_at, self._skipped_until_then = self._backend.now, self._skipped

    def _is_awaited(self, unrest: Unrest) -> bool:
        now, can_skip = self._backend.now, isinstance(self._backend, IdleSkipping)
        simulated = now - self._progress_at - (self._skipped - self._skipped_until_then)
        latest = self._rest.calm_since + DURATION_MAX if can_skip else now + HORIZON
        is_in_reach = simulated < HORIZON and unrest.due <= latest
        return is_in_reach and self._rest.is_awaited(unrest, self._progress_at)

    @property
    def _skipped(self) -> float:
        return self._loop.idle.skipped if self._loop.idle else 0.0

    def _pause(self) -> float:
        """Return the time until the next look. Comparing the nodes costs more than simulating."""
        simulated = self._backend.now - self._rest.calm_since
        simulated -= self._skipped - self._skipped_before
        return max(self._interval, BACKOFF * simulated)

    def _next_look(self, unrest: Unrest) -> float:
        """Return when to ask the parts again, and start skipping if nothing happens for long."""
        backend, loop = self._backend, self._loop
        if unrest.due > backend.now + LONG_WAIT and isinstance(backend, IdleSkipping):
            loop.idle = loop.idle or backend.skip_idle(0.0)
            if loop.idle.is_skipping:
                return unrest.due + self._interval
        limit = self._progress_at + unrest.patience
        return min(backend.now + min(self._pause(), LONG_WAIT), limit)

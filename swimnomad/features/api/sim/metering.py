"""The metrics of a simulated node. A real agent always collects them; this does on demand."""

import math
from collections.abc import Callable
from typing import Any, Final

from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.meter import Meter
from swimnomad.sim.schedule import Schedule

POLL_INTERVAL: Final = 1.0
LINGER: Final = 120.0
"""Seconds after a request for metrics during which samples are still taken."""


class Metering:
    """Reads a node's gauges for each request, and takes samples for a while after one."""

    def __init__(self, meter: Meter, schedule: Schedule) -> None:
        self._meter, self._schedule = meter, schedule
        self._samples_until = self._polls_until = -math.inf
        self._is_sampling = self._is_polling = False

    def read(self) -> None:
        """Update the gauges and totals, unless they are being polled."""
        if not self._is_polling:
            self._meter.metrics.drop_intervals()
            self._meter.read()
            # What was counted since the last time belongs to the totals, but not to this interval.
            self._meter.metrics.drop_interval_counters()

    def keep_sampling(self) -> None:
        """Record the samples of gossip and RPC for the next `LINGER` seconds."""
        self._samples_until = self._schedule.now + LINGER
        if not self._is_sampling:
            self._review_sampling()

    def keep_polling(self) -> None:
        """Read the gauges every second for the next `LINGER` seconds."""
        self._polls_until = self._schedule.now + LINGER
        if not self._is_polling:
            self._is_polling = True
            self._schedule.at(self._schedule.now + POLL_INTERVAL, self._poll)

    def on_call(self, request: Request[Any]) -> Callable[[], None]:
        """Count a call that does not pass the facade; return the function that ends its timing."""
        if not self._is_sampling:
            return lambda: None
        self._meter.note_rpc()
        return self._meter.timed(request)

    def stop(self) -> None:
        """End sampling and polling, because the process has exited."""
        self._samples_until = self._polls_until = -math.inf

    # These are not timers of the process: on a starved host, those would change the run.

    def _review_sampling(self) -> None:
        self._is_sampling = self._schedule.now < self._samples_until
        self._meter.sample_gossip(is_on=self._is_sampling)
        if self._is_sampling:
            self._schedule.at(self._samples_until, self._review_sampling)

    def _poll(self) -> None:
        self._is_polling = self._schedule.now <= self._polls_until
        if self._is_polling:
            self._meter.read()
            self._schedule.at(self._schedule.now + POLL_INTERVAL, self._poll)

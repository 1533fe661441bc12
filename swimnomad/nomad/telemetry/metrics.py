"""An in-memory metrics sink that aggregates values in ten-second intervals.

A gauge keeps its last value. Counters and samples keep their sum, minimum, maximum and standard
deviation. For Prometheus, the sink also keeps totals since startup and recent samples for
quantiles.

Source: github.com/armon/go-metrics v0.3.4, inmem.go, metrics.go, prometheus/prometheus.go.
"""

import math
import sys
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final, NamedTuple

from swimnomad.base.quantiles import nearest_rank
from swimnomad.base.texts import printable
from swimnomad.base.values import Value

INTERVAL: Final = 10.0
"""Length of an aggregation interval in seconds."""
NAMES_MAX: Final = 10_000
"""Maximum number of distinct metrics. Any further ones are ignored."""
QUANTILES: Final = (0.5, 0.9, 0.99)
"""The quantiles reported for the samples of the last `INTERVAL`."""
RECENT_MAX: Final = 1024
"""Maximum number of samples kept per metric for computing quantiles."""

Json = dict[str, object]
Labels = tuple[tuple[str, str], ...]


class Readings(Value, frozen=True):
    """The host name, gauges and cumulative counters that the driver reports."""

    host: str
    gauges: Mapping[str, float]
    counters: Mapping[str, float]
    uptime: int | None = None
    """Seconds since a simulated host has booted. A real one's come with its other statistics."""


class Metric(NamedTuple):
    """A dotted metric name and its labels."""

    name: str
    labels: Labels = ()


@dataclass(slots=True)
class Aggregate:
    """Summary statistics of a series of values."""

    count: int = 0
    sum: float = 0.0
    squares: float = 0.0
    low: float = math.inf
    high: float = -math.inf

    def add(self, value: float) -> None:
        """Add a value to the statistics."""
        value = float(value)
        self.count += 1
        self.sum += value
        self.squares += value * value
        self.low = min(self.low, value)
        self.high = max(self.high, value)

    @property
    def deviation(self) -> float:
        """The sample standard deviation, or 0 for fewer than two values."""
        if self.count < 2:
            return 0.0
        spread = (self.count * self.squares - self.sum**2) / (self.count * (self.count - 1))
        return math.sqrt(max(spread, 0.0))


@dataclass(slots=True)
class Gathered:
    """All metrics of one interval. `begin` is the Unix time in seconds."""

    begin: float = 0.0
    gauges: dict[Metric, float] = field(default_factory=dict)
    counters: dict[Metric, Aggregate] = field(default_factory=dict)
    samples: dict[Metric, Aggregate] = field(default_factory=dict)


class Recent:
    """A metric's most recent samples, with their timestamps."""

    def __init__(self) -> None:
        self._samples: deque[tuple[float, float]] = deque(maxlen=RECENT_MAX)

    def add(self, now: float, value: float) -> None:
        """Add a sample and discard those older than `INTERVAL`."""
        samples = self._samples
        while samples and now - samples[0][0] > INTERVAL:
            samples.popleft()
        samples.append((now, value))

    def quantiles(self, now: float) -> dict[float, float]:
        """Return the `QUANTILES` of the recent samples, or NaN if there are none."""
        values = sorted(value for at, value in self._samples if now - at <= INTERVAL)
        return {quantile: nearest_rank(values, quantile) for quantile in QUANTILES}


class Metrics:
    """The metrics of one agent.

    Attributes:
        expiry: Seconds without an update after which `expire` drops a metric. With None, totals
            are kept for ever, and gauges for two intervals.
    """

    def __init__(
        self,
        common: Mapping[str, str],
        *,
        rules: Sequence[str] = (),
        is_allowed: bool = True,
    ) -> None:
        """Create an empty sink.

        Args:
            common: Labels to add to every metric.
            rules: Name prefixes marked `+` (allow) or `-` (block). The longest match wins.
            is_allowed: Whether to allow names that match no rule.
        """
        self._total = Gathered()  # It has gauges only with `expiry`.
        self.expiry: float | None = None
        self._updated: dict[Metric, float] = {}
        self._common = tuple(common.items())
        self._rules = {rule[1:]: rule[0] == "+" for rule in rules if rule[:1] in ("+", "-")}
        self._is_allowed = is_allowed
        self._spans: deque[Gathered] = deque(maxlen=2)
        self._keys: dict[tuple[str, Labels], Metric | None] = {}
        self._recent: dict[Metric, Recent] = {}

    def set_gauge(self, now: float, name: str, value: float, **labels: str) -> None:
        """Set a gauge. In all methods, `now` is the Unix time in seconds."""
        self.set_gauges(now, {name: value}, **labels)

    def set_gauges(self, now: float, values: Mapping[str, float], **labels: str) -> None:
        """Set gauges that have the same labels."""
        gauges, pairs = self._span(now).gauges, (*labels.items(), *self._common)
        for name, value in values.items():
            if key := self._key(now, name, pairs):
                gauges[key] = float(value)
                if self.expiry is not None:
                    self._total.gauges[key] = float(value)

    def count(self, now: float, name: str, value: float = 1.0) -> None:
        """Increment a counter by `value`."""
        if key := self._key(now, name, self._common):
            for gathered in (self._total, self._span(now)):
                gathered.counters.setdefault(key, Aggregate()).add(value)

    def add_sample(self, now: float, name: str, value: float) -> None:
        """Record a sample, such as a duration in milliseconds."""
        if key := self._key(now, name, self._common):
            self._recent.setdefault(key, Recent()).add(now, float(value))
            for gathered in (self._total, self._span(now)):
                gathered.samples.setdefault(key, Aggregate()).add(value)

    def drop_intervals(self) -> None:
        """Forget the recent intervals, but not the totals."""
        self._spans.clear()

    def drop_interval_counters(self) -> None:
        """Forget what was counted in the recent intervals, but not the totals."""
        for span in self._spans:
            span.counters.clear()

    def expire(self, now: float) -> None:
        """Drop the metrics that are older than `expiry`, as Nomad does for each scrape."""
        oldest = now - (self.expiry or math.inf)
        for key in [key for key, time in self._updated.items() if time < oldest]:
            total = self._total
            for table in (total.gauges, total.counters, total.samples, self._recent, self._updated):
                table.pop(key, None)

    def since_start(self) -> Gathered:
        """Return the totals since startup, and the recent gauges."""
        if self.expiry is not None:
            return self._total
        gauges: dict[Metric, float] = {}
        for span in self._spans:
            gauges |= span.gauges
        return Gathered(0.0, gauges, self._total.counters, self._total.samples)

    def quantiles(self, metric: Metric, now: float) -> dict[float, float]:
        """Return the quantiles of a metric's recent samples."""
        return self._recent[metric].quantiles(now)

    def describe(self, now: float) -> Json:
        """Return the last complete interval, or else the current one, in Nomad's format."""
        self._span(now)
        shown = self._spans[0]
        begin = datetime.fromtimestamp(shown.begin, UTC)
        return {
            "Timestamp": f"{begin:%Y-%m-%d %H:%M:%S} +0000 UTC",
            "Gauges": [
                {"Name": name, "Value": value, "Labels": dict(labels)}
                for (name, labels), value in sorted(shown.gauges.items())
            ],
            "Points": [],
            "Counters": _described(shown.counters),
            "Samples": _described(shown.samples),
        }

    def _span(self, now: float) -> Gathered:
        begin = now - now % INTERVAL
        if not self._spans or self._spans[-1].begin < begin:
            self._spans.append(Gathered(begin))
        return self._spans[-1]

    def _key(self, now: float, name: str, labels: Labels) -> Metric | None:
        """Return the metric to update, with its full name, or None if it is filtered out."""
        try:
            key = self._keys[name, labels]
        except KeyError:
            if len(self._keys) >= NAMES_MAX:
                return None
            full = sys.intern(f"nomad.{printable(name)}")
            known = [prefix for prefix in self._rules if full.startswith(prefix)]
            is_wanted = self._rules[max(known, key=len)] if known else self._is_allowed
            key = self._keys[name, labels] = Metric(full, labels) if is_wanted else None
        if key and self.expiry is not None:
            self._updated[key] = now
        return key


def _described(found: Mapping[Metric, Aggregate]) -> list[Json]:
    return [
        {
            "Name": name,
            "Count": each.count,
            "Rate": each.sum / INTERVAL,
            "Sum": each.sum,
            "Min": each.low,
            "Max": each.high,
            "Mean": each.sum / each.count,
            "Stddev": each.deviation,
            "Labels": dict(labels),
        }
        for (name, labels), each in sorted(found.items(), key=lambda entry: entry[0])
    ]

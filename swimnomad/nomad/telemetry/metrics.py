"""Numbers over time: gathered for ten seconds, then shown while the next ten are gathered.

A gauge has the last value that it was given; of counters and samples the sum, the extremes and the
spread are kept. Beside that everything is summed up since the start, as Prometheus wants it, and
the last samples are kept for their quantiles.

Source: github.com/armon/go-metrics v0.3.4, inmem.go, metrics.go, prometheus/prometheus.go.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final, NamedTuple

from swimnomad.base.names import Value
from swimnomad.base.texts import printable

INTERVAL: Final = 10.0
"""Seconds that are gathered together."""
NAMES_MAX: Final = 10_000
"""Metrics kept at a time; further ones are ignored."""
QUANTILES: Final = (0.5, 0.9, 0.99)
"""Those of the samples of the last `INTERVAL`."""
RECENT_MAX: Final = 1024
"""Samples of a metric that are kept for its quantiles."""

Json = dict[str, object]
Labels = tuple[tuple[str, str], ...]


class Readings(Value, frozen=True):
    """What the driver tells: the name of the host, numbers as they are, and as they have grown."""

    host: str
    gauges: Mapping[str, float]
    counters: Mapping[str, float]


class Metric(NamedTuple):
    """A name with dots, and its labels."""

    name: str
    labels: Labels = ()


@dataclass(slots=True)
class Aggregate:
    """What is kept of many values."""

    count: int = 0
    sum: float = 0.0
    squares: float = 0.0
    low: float = math.inf
    high: float = -math.inf

    def add(self, value: float) -> None:
        """Take one more value in."""
        value = float(value)
        self.count += 1
        self.sum += value
        self.squares += value * value
        self.low = min(self.low, value)
        self.high = max(self.high, value)

    @property
    def deviation(self) -> float:
        """Standard deviation of the values as a sample; 0 for a single one."""
        if self.count < 2:
            return 0.0
        spread = (self.count * self.squares - self.sum**2) / (self.count * (self.count - 1))
        return math.sqrt(max(spread, 0.0))


@dataclass(slots=True)
class Gathered:
    """All metrics of a span of time. `begin` is in seconds since the epoch."""

    begin: float = 0.0
    gauges: dict[Metric, float] = field(default_factory=dict)
    counters: dict[Metric, Aggregate] = field(default_factory=dict)
    samples: dict[Metric, Aggregate] = field(default_factory=dict)


class Recent:
    """The last samples of a metric, each with its time."""

    def __init__(self) -> None:
        self._samples: deque[tuple[float, float]] = deque(maxlen=RECENT_MAX)

    def add(self, now: float, value: float) -> None:
        """Take one more sample in, and forget those that do not count any more."""
        samples = self._samples
        while samples and now - samples[0][0] > INTERVAL:
            samples.popleft()
        samples.append((now, value))

    def quantiles(self, now: float) -> dict[float, float]:
        """The samples at `QUANTILES`; no number (NaN) if there was none lately."""
        values = sorted(value for at, value in self._samples if now - at <= INTERVAL)
        return {
            share: values[math.ceil(share * len(values)) - 1] if values else math.nan
            for share in QUANTILES
        }


class Metrics:
    """The metrics of one agent."""

    def __init__(
        self,
        common: Mapping[str, str],
        *,
        rules: Sequence[str] = (),
        is_allowed: bool = True,
    ) -> None:
        """Begin with nothing.

        Args:
            common: Labels of every metric.
            rules: Prefixes of names behind `+` (gather) or `-` (ignore); the longest one counts.
            is_allowed: What holds for names that no rule is about.
        """
        self._total = Gathered()  # no gauges
        self._common = tuple(common.items())
        self._rules = {rule[1:]: rule[0] == "+" for rule in rules if rule[:1] in ("+", "-")}
        self._is_allowed = is_allowed
        self._spans: deque[Gathered] = deque(maxlen=2)
        self._keys: dict[Metric, Metric | None] = {}
        self._recent: dict[Metric, Recent] = {}

    def set_gauge(self, now: float, name: str, value: float, **labels: str) -> None:
        """Say what a number is now (`now` in seconds since the epoch, as everywhere here)."""
        if key := self._key(name, labels):
            self._span(now).gauges[key] = float(value)

    def count(self, now: float, name: str, value: float = 1.0) -> None:
        """Say that something happened, or how much of it."""
        if key := self._key(name, {}):
            for gathered in (self._total, self._span(now)):
                gathered.counters.setdefault(key, Aggregate()).add(value)

    def add_sample(self, now: float, name: str, value: float) -> None:
        """Give one of many values, such as how long something took, in milliseconds."""
        if key := self._key(name, {}):
            self._recent.setdefault(key, Recent()).add(now, float(value))
            for gathered in (self._total, self._span(now)):
                gathered.samples.setdefault(key, Aggregate()).add(value)

    def since_start(self) -> Gathered:
        """Sums since the start; gauges as they were last set, without those long not heard of."""
        gauges: dict[Metric, float] = {}
        for span in self._spans:
            gauges |= span.gauges
        return Gathered(0.0, gauges, self._total.counters, self._total.samples)

    def quantiles(self, metric: Metric, now: float) -> dict[float, float]:
        """Of the samples that a metric had lately."""
        return self._recent[metric].quantiles(now)

    def describe(self, now: float) -> Json:
        """The last span that is over, in Nomad's shape; the first one while there is no other."""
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

    def _key(self, name: str, labels: Mapping[str, str]) -> Metric | None:
        """The metric with all its labels; None if it is not to be gathered."""
        asked = Metric(name, tuple(labels.items()))
        if asked not in self._keys:
            if len(self._keys) >= NAMES_MAX:
                return None
            full = f"nomad.{printable(name)}"
            known = [prefix for prefix in self._rules if full.startswith(prefix)]
            is_wanted = self._rules[max(known, key=len)] if known else self._is_allowed
            self._keys[asked] = Metric(full, asked.labels + self._common) if is_wanted else None
        return self._keys[asked]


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

"""GET /v1/metrics: the agent's metrics, in Nomad's JSON format or for Prometheus.

Source: Prometheus, "Exposition formats", text format 0.0.4.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from typing import TYPE_CHECKING

from swimnomad.live.http.calls import Call, HttpAnswer

if TYPE_CHECKING:
    from prometheus_client import Metric

    from swimnomad.nomad.agent import Agent
    from swimnomad.nomad.telemetry.metrics import Labels, Metrics

EXPOSITION = "text/plain; version=0.0.4; charset=utf-8"


async def metrics(agent: Agent, call: Call) -> object:
    """Return the metrics of the last complete 10 s interval, or totals for Prometheus."""
    if call.query.first("format") != "prometheus":
        return agent.meter.describe()
    from prometheus_client import REGISTRY, generate_latest  # slow to import, and seldom needed

    own = generate_latest(_Families(agent.meter.metrics, agent.meter.wall_time()))
    process = generate_latest(REGISTRY) if agent.has_process else b""
    return HttpAnswer(200, _with_counters(own) + process, EXPOSITION)


def _with_counters(text: bytes) -> bytes:
    """Mark untyped metrics as counters; `_Families` leaves only counters untyped."""
    return re.sub(rb"^(# TYPE \S+) untyped$", rb"\1 counter", text, flags=re.MULTILINE)


class _Families:
    """An adapter that presents the agent's metrics as a Prometheus collector.

    Counters are left untyped, because the library would otherwise append `_total` to their names
    and break dashboards built for Nomad.
    """

    def __init__(self, metrics: Metrics, now: float) -> None:
        self._metrics = metrics
        self._now = now

    def collect(self) -> Iterator[Metric]:
        """Yield each metric family with its samples."""
        from prometheus_client import Metric

        families: dict[str, Metric] = {}

        def family(name: str, kind: str) -> Metric:
            plain = re.sub(r"[^a-zA-Z0-9_:]", "_", name)
            return families.setdefault(plain, Metric(plain, name, kind))

        found = self._metrics.since_start()
        for (name, labels), value in sorted(found.gauges.items()):
            one = family(name, "gauge")
            one.add_sample(one.name, dict(labels), value)
        # Distinct Nomad names such as `deploy-web` and `deploy.web` can collide here.
        sums: defaultdict[tuple[str, Labels], float] = defaultdict(float)
        for (name, labels), counter in sorted(found.counters.items()):
            sums[family(name, "unknown").name, labels] += counter.sum
        for (plain, labels), total in sums.items():
            families[plain].add_sample(plain, dict(labels), total)
        for metric, sample in sorted(found.samples.items()):
            one, labelled = family(metric.name, "summary"), dict(metric.labels)
            for share, value in self._metrics.quantiles(metric, self._now).items():
                one.add_sample(one.name, {**labelled, "quantile": str(share)}, value)
            one.add_sample(f"{one.name}_sum", labelled, sample.sum)
            one.add_sample(f"{one.name}_count", labelled, sample.count)
        yield from families.values()

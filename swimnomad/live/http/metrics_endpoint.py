"""GET /v1/metrics: the agent's metrics, in Nomad's JSON format or for Prometheus.

Prometheus's client library formats only the metrics of the process. It would append `_total` to the
names of Nomad's counters, and it takes as long as the rest of a request.

Source: Prometheus, "Exposition formats", text format 0.0.4.
"""

import re
from collections import defaultdict
from functools import cache, lru_cache

lazy from prometheus_client import (
    REGISTRY,
    generate_latest,
)

from swimnomad.live.http.calls import Call, HttpAnswer
from swimnomad.nomad.telemetry.metrics import NAMES_MAX, Labels, Metrics
lazy from swimnomad.nomad.agent import Agent

EXPOSITION = "text/plain; version=0.0.4; charset=utf-8"
_SPECIAL_VALUES = {"nan": "NaN", "inf": "+Inf", "-inf": "-Inf"}


async def metrics(agent: Agent, call: Call) -> object:
    """Return the metrics of the last complete 10 s interval, or totals for Prometheus."""
    if call.query.first("format") != "prometheus":
        return agent.meter.describe()
    text = exposition(agent.meter.metrics, agent.meter.wall_time()).encode()
    if agent.has_process:
        text += generate_latest(REGISTRY)
    return HttpAnswer(200, text, EXPOSITION)


def exposition(sink: Metrics, now: float) -> str:
    """Return the totals in Prometheus's text format."""
    headers: dict[str, str] = {}
    families: defaultdict[str, dict[str, float]] = defaultdict(dict)
    format_labels = cache(_format_labels)

    def add(name: str, kind: str, labels: Labels, value: float, suffix: str = "") -> None:
        family, header = _family(name, kind)
        headers.setdefault(family, header)
        # Distinct Nomad names such as `deploy-web` and `deploy.web` can collide here.
        series, values = family + suffix + format_labels(labels), families[family]
        values[series] = values.get(series, 0.0) + value

    sink.expire(now)
    found = sink.since_start()
    for (name, labels), value in sorted(found.gauges.items()):
        add(name, "gauge", labels, value)
    for (name, labels), counter in sorted(found.counters.items()):
        add(name, "counter", labels, counter.sum)
    for metric, sample in sorted(found.samples.items()):
        name, labels = metric
        for quantile, value in sink.quantiles(metric, now).items():
            add(name, "summary", (*labels, ("quantile", str(quantile))), value)
        add(name, "summary", labels, sample.sum, "_sum")
        add(name, "summary", labels, sample.count, "_count")
    lines = []
    for family, values in families.items():
        lines.append(headers[family])
        for series, value in values.items():
            number = repr(value)
            lines.append(f"{series} {_SPECIAL_VALUES.get(number, number)}\n")
    return "".join(lines)


@lru_cache(maxsize=NAMES_MAX)
def _family(name: str, kind: str) -> tuple[str, str]:
    """Return the Prometheus name of a metric, and the comment lines before its values."""
    family = re.sub(r"[^a-zA-Z0-9_:]", "_", name)
    return family, f"# HELP {family} {_escaped(name)}\n# TYPE {family} {kind}\n"


def _format_labels(labels: Labels) -> str:
    pairs = [(key, _escaped(value).replace('"', r"\"")) for key, value in sorted(labels)]
    return "{" + ",".join(f'{key}="{value}"' for key, value in pairs) + "}" if pairs else ""


def _escaped(text: str) -> str:
    return text.replace("\\", r"\\").replace("\n", r"\n")

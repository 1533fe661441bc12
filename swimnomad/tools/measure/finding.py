"""Partial network descriptions from individual sources, and how to merge them."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.base.faults import Latency
from swimnomad.base.names import Value
from swimnomad.scenario.spec.cluster import NetworkSpec

SHARES = ((0.0, 1), (0.5, 1), (0.9, 10), (0.99, 100), (99.9 / 100, 1000), (1.0, 1))
"""The quantiles to report, each with the minimum number of samples it needs. The values are
exactly those that percentages such as `99.9%` parse to."""
DIGITS = 3
"""Number of significant digits in the output."""


class Finding(Value, frozen=True):
    """A partial network description from one source, with notes on how it was measured."""

    network: NetworkSpec
    notes: tuple[str, ...]


def combine(findings: Sequence[Finding]) -> Finding:
    """Merge findings, taking each key from the first source that provides it."""
    network = NetworkSpec()
    for field in ("latency", "loss", "links", "sites", "stalls"):
        for finding in findings:
            if found := getattr(finding.network, field):
                network = replace(network, **{field: found})
                if field == "loss":
                    network = replace(network, burst=finding.network.burst)
                break
    return Finding(network, tuple(note for finding in findings for note in finding.notes))


def distribution(samples: Sequence[float]) -> Latency:
    """Summarize one or more samples, in seconds, as a latency distribution."""
    ordered = sorted(samples)
    last = len(ordered) - 1
    known = [share for share, least in SHARES if len(ordered) >= least]
    values = [rounded(ordered[round(share * last)]) for share in known]
    if values[0] == values[-1]:
        return Latency("constant", values[0])
    return Latency("quantiles", values=tuple(values), shares=tuple(known))


def rounded(number: float) -> float:
    """Round a number to `DIGITS` significant digits."""
    return float(f"{number:.{DIGITS}g}")


def one_way(loss: float) -> float:
    """Convert a round-trip loss rate to a one-way rate, assuming a symmetric path."""
    return rounded(1 - (1 - loss) ** 0.5)

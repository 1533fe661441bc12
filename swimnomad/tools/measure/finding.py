"""What sources say of a network, and the description made of it."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.base.faults import Latency
from swimnomad.base.names import Value
from swimnomad.scenario.spec.cluster import NetworkSpec

SHARES = ((0.0, 1), (0.5, 1), (0.9, 10), (0.99, 100), (99.9 / 100, 1000), (1.0, 1))
"""Shares of a measured distribution, and how many samples it takes to know each. Each is the number
that a file's `99.9%` reads as."""
DIGITS = 3
"""Significant digits of what is written."""


class Finding(Value, frozen=True):
    """What one source says: parts of a description, and where they come from, a line each."""

    network: NetworkSpec
    notes: tuple[str, ...]


def combine(findings: Sequence[Finding]) -> Finding:
    """One description of several: each of its keys as the first source has it that knows it."""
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
    """The distribution of some samples in seconds, at least one: what is worth writing down."""
    ordered = sorted(samples)
    last = len(ordered) - 1
    known = [share for share, least in SHARES if len(ordered) >= least]
    values = [rounded(ordered[round(share * last)]) for share in known]
    if values[0] == values[-1]:
        return Latency("constant", values[0])
    return Latency("quantiles", values=tuple(values), shares=tuple(known))


def rounded(number: float) -> float:
    """A number with as many digits as are worth writing down."""
    return float(f"{number:.{DIGITS}g}")


def one_way(loss: float) -> float:
    """The loss of each way if so many round trips fail, and both ways are alike."""
    return rounded(1 - (1 - loss) ** 0.5)

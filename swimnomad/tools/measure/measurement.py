"""Partial network descriptions from individual sources, and how to merge them."""

import math
from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.base.latency import Latency
from swimnomad.base.quantiles import counted_quantiles
from swimnomad.base.values import Value
from swimnomad.scenario.spec.network import NetworkSpec, Observed
from swimnomad.scenario.spec.units import write_share

SHARES = ((0.0, 1), (0.5, 1), (0.9, 10), (0.99, 100), (99.9 / 100, 1000), (1.0, 1))
"""The quantiles to report, each with the minimum number of samples it needs. The values are
exactly those that percentages such as `99.9%` parse to."""
DIGITS = 3
"""Number of significant digits in the output."""


class Measurement(Value, frozen=True):
    """A partial network description from one source, with notes on how it was measured."""

    network: NetworkSpec = NetworkSpec()
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    """The parts of the input that were not used."""


def combine(measurements: Sequence[Measurement]) -> Measurement:
    """Merge measurements, taking each key from the first source that provides it."""
    networks = [measurement.network for measurement in measurements]
    limits = [one.observed for one in networks if one.observed]
    observed = max(limits, key=lambda one: one.seconds, default=Observed(0.0))
    network = NetworkSpec(observed=observed)
    for field in ("latency", "loss", "links", "sites", "stalls"):
        if source := next((one for one in networks if getattr(one, field)), None):
            network = replace(network, **{field: getattr(source, field)})
            if field == "loss":
                observed = replace(observed, loss_max=(source.observed or observed).loss_max)
                network = replace(network, burst=source.burst, observed=observed)
    return Measurement(
        network,
        tuple(note for measurement in measurements for note in measurement.notes),
        tuple(warning for measurement in measurements for warning in measurement.warnings),
    )


def distribution(samples: Counter[float]) -> Latency:
    """Summarize one or more samples, in seconds, as a latency distribution."""
    known = [share for share, least in SHARES if samples.total() >= least]
    values = list(map(rounded, counted_quantiles(samples, *known)))
    if values[0] == values[-1]:
        return Latency("constant", values[0])
    return Latency("quantiles", values=tuple(values), shares=tuple(known))


def rounded(number: float) -> float:
    """Round a number to `DIGITS` significant digits."""
    return float(f"{number:.{DIGITS}g}")


def rounded_rate(rate: float) -> float:
    """Round a rate to the value that its percentage parses to, so that it is written as one."""
    return rounded(rate * 100) / 100


def one_way(loss: float) -> float:
    """Convert a round-trip loss rate to a one-way rate, assuming a symmetric path."""
    return rounded_rate(1 - (1 - loss) ** 0.5)


def loss_bound(events: int, lost: int, sent: int) -> float:
    """Return a 95% upper bound on the loss rate, if `lost` packets were lost in `events` bursts."""
    # The Wilson-Hilferty approximation of the Poisson bound; for no events, the rule of three.
    count = events + 1
    most = max(3.0, count * (1 - 1 / (9 * count) + 1.645 / (3 * math.sqrt(count))) ** 3)
    return min(1.0, most * (lost / events if events else 1.0) / sent)


def loss_note(loss: float) -> str:
    """Describe a round-trip loss rate."""
    each = write_share(one_way(loss))
    return f"Loss: {write_share(rounded_rate(loss))} of round trips, or {each} in each direction."

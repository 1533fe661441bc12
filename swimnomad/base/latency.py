"""Distributions of delays."""

import math
import random
from bisect import bisect_right
from functools import lru_cache
from typing import Annotated, Literal
lazy from statistics import NormalDist

import msgspec
from msgspec import UNSET, UnsetType

from swimnomad.base.values import Value
from swimnomad.errors import UsageError, check_range
lazy from swimnomad.base.quantiles import quantile_index

DELAY_MAX = 3600.0
"""Maximum delay that a fault can add, in seconds."""
TRACE_LENGTH_MAX = 1_000_000
"""Maximum number of delays in a trace."""
QUANTILES_MAX = 1000
"""Maximum number of quantiles in a measured distribution."""
SIGMAS, TAIL = 7.0, 1e-12
"""The point beyond which an unbounded delay distribution is ignored, in both forms."""
_EDGE = 1e-15

# These bounds only annotate the API schema. `validate` enforces them with clearer messages.
Share = Annotated[float, msgspec.Meta(extra_json_schema={"minimum": 0, "maximum": 1})]
Seconds = Annotated[float, msgspec.Meta(extra_json_schema={"minimum": 0, "maximum": DELAY_MAX})]


class Latency(Value, frozen=True, forbid_unknown_fields=True):
    """A distribution of one-way delays in seconds. Negative samples count as 0.

    `constant`: a. `uniform`: from a to b. `normal`: mean a, standard deviation b. `lognormal`:
    median a, sigma b. `pareto`: minimum a, shape b. `trace`: cycles through `values`, or samples
    them at random if `shuffled`. `quantiles`: a measured distribution in which the fraction
    `shares[i]` of delays is at most `values[i]`, with linear interpolation in between.
    """

    kind: Literal["constant", "uniform", "normal", "lognormal", "pareto", "trace", "quantiles"] = (
        "constant"
    )
    a: Seconds = 0.0
    b: float = 0.0
    values: tuple[Seconds, ...] = ()
    shuffled: bool = False
    shares: tuple[Share, ...] | UnsetType = UNSET
    """Cumulative fractions for `quantiles`. Omitted for other kinds, including in journals."""

    def sample(self, rng: random.Random, turn: int = 0) -> float:
        """Sample a delay between 0 and `DELAY_MAX` seconds.

        Args:
            rng: The random generator. Unused for `constant` and for an unshuffled trace.
            turn: The number of previous samples, which gives the position in a trace.
        """
        match self.kind:
            case "trace":
                count = len(self.values)
                delay = self.values[rng.randrange(count) if self.shuffled else turn % count]
            case "constant":
                delay = self.a
            case "uniform":
                delay = rng.uniform(self.a, self.b)
            case "normal":
                # Not gauss(): it caches every second sample, which is hidden generator state.
                delay = rng.normalvariate(self.a, self.b)
            case "lognormal":
                delay = self.a * math.exp(rng.normalvariate(0.0, self.b))
            case "pareto":
                delay = self.a * rng.paretovariate(self.b)
            case "quantiles":
                delay = self._interpolate(rng.random())
        return min(max(delay, 0.0), DELAY_MAX)

    @property
    def is_zero(self) -> bool:
        """Whether the distribution can only produce a delay of 0."""
        if self.kind in ("trace", "quantiles"):
            return not any(self.values)
        return self.a == 0 and (self.b == 0 or self.kind not in ("uniform", "normal"))

    @property
    def longest(self) -> float:
        """The delay in seconds that at most a fraction `TAIL` of the samples exceeds."""
        match self.kind:
            case "normal":
                return self.a + SIGMAS * self.b
            case "lognormal":
                return self.a * math.exp(SIGMAS * self.b)
            case "pareto":
                return self.a * math.pow(TAIL, -1 / self.b)
            case _:
                return max(self.a, self.b, *self.values)

    def quantile(self, share: float) -> float:
        """Return the delay in seconds that this fraction of the samples does not exceed."""
        inner = min(max(share, _EDGE), 1 - _EDGE)  # The unbounded distributions have no end.
        match self.kind:
            case "constant":
                delay = self.a
            case "uniform":
                delay = self.a + share * (self.b - self.a)
            case "normal":
                delay = self.a + self.b * NormalDist().inv_cdf(inner)
            case "lognormal":
                delay = self.a * math.exp(self.b * NormalDist().inv_cdf(inner))
            case "pareto":
                delay = self.a * (1 - inner) ** (-1 / self.b)
            case "quantiles":
                delay = self._interpolate(share)
            case "trace":
                delay = _sorted(self.values)[quantile_index(len(self.values), share)]
        return min(max(delay, 0.0), DELAY_MAX)

    def _interpolate(self, share: float) -> float:
        """Return a measured quantile. Outside `shares`, it is the first or the last value."""
        shares, values = self.shares or (), self.values
        place = bisect_right(shares, share)
        if not 0 < place < len(shares):
            return values[max(place - 1, 0)]
        low, high = shares[place - 1], shares[place]
        part = (share - low) / (high - low)
        return values[place - 1] + part * (values[place] - values[place - 1])

    def validate(self, where: str = "latency") -> None:
        """Raise `UsageError` if a field is invalid, with `where` as the field's path."""
        check_range(f"{where}.a", self.a, 0.0, DELAY_MAX)
        if self.kind not in ("trace", "quantiles") and (self.values or self.shuffled):
            raise UsageError(
                f"{where}.values and shuffled must be omitted when kind is {self.kind}"
            )
        if self.kind != "quantiles" and self.shares is not UNSET:
            raise UsageError(f"{where}.shares must be omitted when kind is {self.kind}")
        match self.kind:
            case "trace":
                self._validate_trace(where)
            case "quantiles":
                self._validate_quantiles(where)
            case "constant":
                if self.b != 0:
                    raise UsageError(
                        f"{where}.b must be omitted when kind is constant, got {self.b}"
                    )
            case "uniform":
                check_range(f"{where}.b", self.b, self.a, DELAY_MAX)
            case "normal":
                check_range(f"{where}.b", self.b, 0.0, DELAY_MAX)
            case "lognormal":
                check_range(f"{where}.b", self.b, 0.0, 10.0)
            case "pareto":
                check_range(f"{where}.b", self.b, 0.1, 1000.0)

    def _validate_quantiles(self, where: str) -> None:
        shares = self.shares or ()
        if self.a or self.b or self.shuffled:
            raise UsageError(f"{where}.a, b and shuffled must be omitted when kind is quantiles")
        if not 2 <= len(shares) <= QUANTILES_MAX or len(shares) != len(self.values):
            found = f"{len(shares)} shares and {len(self.values)} values"
            raise UsageError(f"{where}: expected 2 to {QUANTILES_MAX} quantiles, got {found}")
        for name, row, most in (("shares", shares, 1.0), ("values", self.values, DELAY_MAX)):
            for place, value in enumerate(row):
                check_range(f"{where}.{name}[{place}]", value, 0.0, most)
        for place in range(1, len(shares)):
            if shares[place] <= shares[place - 1] or self.values[place] < self.values[place - 1]:
                raise UsageError(f"{where}.shares must increase and values must not decrease")

    def _validate_trace(self, where: str) -> None:
        if self.a or self.b:
            raise UsageError(f"{where}.a and b must be omitted when kind is trace")
        if not 0 < len(self.values) <= TRACE_LENGTH_MAX:
            count = len(self.values)
            raise UsageError(
                f"{where}.values must have 1 to {TRACE_LENGTH_MAX} delays, got {count}"
            )
        for place, value in enumerate(self.values):
            check_range(f"{where}.values[{place}]", value, 0.0, DELAY_MAX)


@lru_cache(maxsize=8)
def _sorted(trace: tuple[float, ...]) -> list[float]:
    return sorted(trace)

"""Picks the settings to simulate next, from those that the product accepts.

The closed forms in `estimates.py` rule out settings that are too slow or send too much. Of the
rest, the cheapest that seem safe enough come first, where each changed setting and any extra
traffic has a cost. What the simulation finds then corrects the estimates for the next pick.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from swimnomad.base.names import Value
from swimnomad.tools.tune.causes import stall_causes
from swimnomad.tools.tune.distributions import quantile
from swimnomad.tools.tune.estimates import PROMPT_FRACTION, ClosedForms
from swimnomad.tools.tune.scorecard import Scorecard
from swimnomad.tools.tune.targets import Targets
from swimnomad.tools.tune.timings import Timings

PROBE_INTERVALS = (0.2, 0.25, 0.3, 0.4, 0.5, 0.75, 1.0, 1.5, 2.0, 3.0, 4.0, 5.0, 7.5, 10.0, 15.0)
SUSPICION_MULTS = (2, 3, 4, 5, 6, 7, 8, 10, 12, 15, 18, 20, 25, 30, 35, 40, 50)
PROBE_TIMEOUT_MIN = 0.1
"""Shortest timeout in seconds, because real processes have delays that are not simulated."""
OTHER_VALUES: dict[str, tuple[float, ...]] = {
    "retransmit_mult": (4, 6, 8),
    "gossip_interval": (0.2,),
    "push_pull_interval": (5.0, 10.0, 30.0, 60.0, 120.0),
}
"""Values to try besides the current one, for the settings that only support failure detection."""
HEADROOM = 0.95
"""Fraction of a target that an estimate may use."""
CHANGE_COST = 0.15
"""Cost of changing a setting, in doublings of traffic or of an unconstrained detection time."""
SAFER = 30.0
"""Factor by which the estimated risk must fall after a candidate has missed the target."""
RISK_FLOOR = 1e-30


class _Estimated(Value, frozen=True):
    timings: Timings
    detection: float
    traffic: float
    risk: float
    """False positives per second."""


class Candidates:
    """The settings that a product accepts, with their estimated figures."""

    def __init__(self, targets: Targets) -> None:
        self._targets = targets
        self._current = targets.current
        self._estimates = ClosedForms(targets)
        self._stalls = [
            (cause, quantile(cause.stall.lasting, sum(cause.quantiles) / 2))
            for cause in stall_causes(targets)
            if cause.stall is not None
        ]
        self._all = [self._estimate(one) for one in dict.fromkeys(self._accepted())]

    def propose(self, tried: Sequence[Scorecard]) -> Timings | None:
        """Return the next settings to simulate, or None if no others promise to be better.

        Args:
            tried: The scorecards so far, starting with that of the current settings.
        """
        known = [(one, self._estimate(one.timings)) for one in tried]
        fitting = self._within_limits(known)
        flapping = [found.risk for one, found in known if "false-verdicts" in one.unmet]
        wanted = self._targets.simulated_rate / SAFER
        if self._targets.false_verdicts is None:
            wanted = max(wanted, known[0][1].risk)
        elif flapping:
            wanted = min(wanted, min(flapping) / SAFER)
        done = {one.timings for one in tried}
        fresh = [one for one in fitting if one.timings not in done]
        members, first = self._targets.members, known[0][1]
        if safe := [one for one in fresh if one.risk <= wanted]:
            return min(
                safe,
                key=lambda one: (self._cost(one, first), -one.timings.suspicion_least(members)),
            ).timings
        # Nothing seems safe enough: try the safest, unless it is no better than what was tried.
        least = min((one.risk for one in fresh), default=math.inf)
        compared = [found.risk for one, found in known if one.improvable == ("false-verdicts",)]
        if not fresh or 1.5 * least >= min(compared, default=math.inf):
            return None
        safest = [one for one in fresh if one.risk <= 1.5 * least]
        return min(safest, key=lambda one: self._cost(one, first)).timings

    def _within_limits(self, known: Sequence[tuple[Scorecard, _Estimated]]) -> list[_Estimated]:
        """Return the candidates that fit the targets for detection and traffic, or come closest."""
        targets = self._targets
        detection, traffic = targets.detect_within or math.inf, targets.bandwidth or math.inf
        measured, estimated = known[0]
        traffic *= estimated.traffic / (measured.bandwidth or estimated.traffic)
        if targets.probes_fixed:
            detection = math.inf
        for one, found in known:
            if "detect-within" in one.improvable:
                # The ratio is capped because a crash that timed out makes it infinite.
                detection = min(detection, found.detection / min(one.ratios()["detect-within"], 2))
            if "bandwidth" in one.unmet:
                traffic = min(traffic, found.traffic / one.ratios()["bandwidth"])

        def excess(one: _Estimated) -> float:
            return max(one.detection / detection, one.traffic / traffic)

        limit = max(HEADROOM, min(map(excess, self._all)))
        return [one for one in self._all if excess(one) <= limit]

    def _cost(self, one: _Estimated, current: _Estimated) -> float:
        cost = CHANGE_COST * len(one.timings.changes_from(current.timings))
        cost += max(math.log2(one.traffic / current.traffic), 0.0)
        if self._targets.detect_within is None:
            cost += max(math.log2(one.detection / current.detection), 0.0)
        return cost

    def _estimate(self, timings: Timings) -> _Estimated:
        estimates = self._estimates
        interval = timings.probe_interval
        risk = estimates.suspicion_rate(timings) * estimates.flap_risk(
            timings, interval, is_of_all=False
        )
        for cause, seconds in self._stalls:
            is_of_all = cause.is_of_all
            risk += cause.per_second * estimates.flap_risk(timings, seconds, is_of_all=is_of_all)
        for per_second, seconds in self._bursts(timings):
            risk += per_second * estimates.flap_risk(timings, seconds, is_of_all=True)
        traffic = estimates.traffic(timings)
        return _Estimated(timings, estimates.detection(timings), traffic, max(risk, RISK_FLOOR))

    def _bursts(self, timings: Timings) -> Iterator[tuple[float, float]]:
        """Yield the rate and duration of the loss bursts that outlast a probe timeout."""
        network, members = self._targets.network, self._targets.members
        worst = max((network, *network.links), key=lambda fields: fields.burst)
        packets = 2 * members / timings.probe_interval
        for multiple in (1, 3, 6, 10) if worst.burst else ():
            seconds = multiple * worst.burst / packets
            if seconds > timings.probe_timeout:
                yield packets * worst.loss / worst.burst * math.exp(-multiple), seconds

    def _accepted(self) -> Iterator[Timings]:
        """Yield the current timings, and all variations that the product accepts."""
        targets, current = self._targets, self._current
        yield current
        values = {
            "probe_interval": PROBE_INTERVALS,
            "suspicion_mult": tuple(filter(self._is_confirmable, SUSPICION_MULTS)),
            **OTHER_VALUES,
        }
        names = [name for name in values if name in targets.tunable]
        options = [dict.fromkeys((getattr(current, name), *values[name])) for name in names]
        for combination in itertools.product(*options):
            changes: dict[str, Any] = dict(zip(names, combination, strict=True))
            timings = msgspec.structs.replace(current, **changes)
            if timings.retransmit_mult < current.retransmit_mult:
                continue
            if "probe_timeout" not in targets.tunable:
                yield timings
            elif timeout := self._probe_timeout(timings.probe_interval):
                yield msgspec.structs.replace(timings, probe_timeout=timeout)

    def _is_confirmable(self, mult: int) -> bool:
        """Return whether a crash gets its confirmations even if other members are down too."""
        members = self._targets.members
        return mult > members or mult - 2 <= max(PROMPT_FRACTION * (members - 2), 1)

    def _probe_timeout(self, interval: float) -> float | None:
        """Return a timeout that leaves time for indirect probes; None if the interval has none."""
        least = max(1.2 * self._estimates.round_trip(), PROBE_TIMEOUT_MIN)
        for timeout in (self._current.probe_timeout, math.floor(10 * interval) / 20):
            if least <= timeout <= 0.6 * interval:
                return timeout
        return None

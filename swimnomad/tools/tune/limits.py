"""Analytical limits that rule out impossible targets before any simulation runs."""

from swimnomad.errors import UsageError
from swimnomad.protocol.swim.suspicion import suspicion_timeout_min
from swimnomad.tools.tune.candidates import PROBE_INTERVALS, SUSPICION_MULTS
from swimnomad.tools.tune.distributions import fraction_above
from swimnomad.tools.tune.targets import MONTH, Targets

CERTAIN = 0.99
"""Fraction of crashes that must be detected within the `detect_within` target."""


def check_possible(targets: Targets) -> None:
    """Reject targets that no settings can meet.

    A product whose probes cannot be tuned is never rejected: the answer shows what it does.

    Raises:
        UsageError: If a target is impossible; the message names it and gives the reason.
    """
    wanted = targets.detect_within
    if wanted is None or "probe_interval" not in targets.tunable:
        return
    current = targets.current
    interval, mult = min(PROBE_INTERVALS[0], current.probe_interval), current.suspicion_mult
    if "suspicion_mult" in targets.tunable:
        mult = min(SUSPICION_MULTS[0], mult)
    least = interval + suspicion_timeout_min(targets.members, interval, mult)
    if wanted < least:
        raise UsageError(
            f"detect-within: {wanted:g} s is not achievable; with {targets.members} members, even"
            f" the fastest settings (probe_interval {interval:g} s, suspicion_mult {mult:g}) need"
            f" {least:.2g} s"
        )
    if targets.false_positives is None:
        return
    rate = stalls_like_crashes(targets, wanted)
    if rate > targets.false_positives:
        raise UsageError(
            f"detect-within and false-positives conflict: a stall longer than {wanted:g} s is"
            f" indistinguishable from a crash, and occurs {rounded(rate * MONTH)} times per month"
        )


def stalls_like_crashes(targets: Targets, detect_within: float) -> float:
    """Return the rate per second of stalls that inevitably cause a false positive.

    A single stalled member is indistinguishable from a crashed one. Cluster-wide stalls do not
    count, because a member that receives no packets keeps waiting for confirmations.
    """
    total = 0.0
    for spec in targets.network.stalls:
        if spec.of == "one":
            total += CERTAIN * fraction_above(spec.lasting, detect_within) / spec.every
    return total


def rounded(number: float) -> str:
    """Format a number with two significant digits: `0.35`, `7`, `4,300`."""
    value = float(f"{number:.2g}")
    return f"{value:,.0f}" if value >= 10 else f"{value:g}"

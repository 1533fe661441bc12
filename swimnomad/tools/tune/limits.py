"""Analytical limits that rule out impossible targets before any simulation runs."""

from __future__ import annotations

from swimnomad.errors import UsageError
from swimnomad.protocol.swim.suspicion import suspicion_timeout_min
from swimnomad.tools.tune.causes import samples_of
from swimnomad.tools.tune.targets import MONTH, Targets
from swimnomad.tools.tune.timings import CHOICES, Timings

CERTAIN = 0.99
"""Fraction of crashes that must be detected within the `detect_within` target."""


def detection_least(members: int, timings: Timings) -> float:
    """Return a lower bound on the crash detection time, in seconds.

    A probe fails at the end of its interval, and then the minimum suspicion timeout must elapse.
    """
    return timings.probe_interval + timings.suspicion_least(members)


def check_possible(targets: Targets) -> None:
    """Reject targets that no settings can meet.

    Raises:
        UsageError: If a target is impossible; the message names it and gives the reason.
    """
    wanted = targets.detect_within
    if wanted is None:
        return
    interval, mult = CHOICES["probe_interval"][0], CHOICES["suspicion_mult"][0]
    least = interval + suspicion_timeout_min(targets.members, interval, int(mult))
    if wanted < least:
        raise UsageError(
            f"detect-within: {wanted:g} s is not achievable; with {targets.members} members, even"
            f" the fastest settings (probe_interval {interval:g} s, suspicion_mult {mult:g}) need"
            f" {least:.2g} s"
        )
    if targets.false_verdicts is None:
        return
    rate = stalls_like_crashes(targets, wanted)
    if rate > targets.false_verdicts:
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
            lengths = samples_of(spec.lasting)
            longer = sum(one > detect_within for one in lengths) / len(lengths)
            total += CERTAIN * longer / spec.every
    return total


def rounded(number: float) -> str:
    """Format a number with two significant digits: `0.35`, `7`, `4,300`."""
    value = float(f"{number:.2g}")
    return f"{value:,.0f}" if value >= 10 else f"{value:g}"

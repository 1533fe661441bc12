"""What no settings can do, by formulas: found before anything runs."""

from __future__ import annotations

from swimnomad.errors import UsageError
from swimnomad.protocol.swim.suspicion import suspicion_timeout_min
from swimnomad.tools.tune.causes import drawn
from swimnomad.tools.tune.timings import CHOICES, Timings
from swimnomad.tools.tune.wishes import MONTH, Wishes

CERTAIN = 0.99
"""The share of crashes that `detect_within` is about."""


def detection_least(members: int, timings: Timings) -> float:
    """Seconds before which no crash can be known to all.

    A probe fails when its interval is over, and then the suspicion lasts at least its minimum.
    """
    return timings.probe_interval + timings.suspicion_least(members)


def check_possible(wishes: Wishes) -> None:
    """Refuse wishes that no settings can fulfil.

    Raises:
        UsageError: One sentence that says which and why.
    """
    wanted = wishes.detect_within
    if wanted is None:
        return
    interval, mult = CHOICES["probe_interval"][0], CHOICES["suspicion_mult"][0]
    least = interval + suspicion_timeout_min(wishes.members, interval, int(mult))
    if wanted < least:
        raise UsageError(
            f"detect-within: found {wanted:g} s; with {wishes.members} members the quickest"
            f" settings (probe_interval {interval:g} s, suspicion_mult {mult:g}) need"
            f" {least:.2g} s"
        )
    if wishes.false_verdicts is None:
        return
    rate = stalls_like_crashes(wishes, wanted)
    if rate > wishes.false_verdicts:
        raise UsageError(
            f"detect-within and false-verdicts contradict each other: a member that stalls for more"
            f" than {wanted:g} s looks like one that crashed, which happens"
            f" {rounded(rate * MONTH)} times a month"
        )


def stalls_like_crashes(wishes: Wishes, detect_within: float) -> float:
    """Stalls of single members a second that must lead to false verdicts.

    Until its packets get through again, others cannot tell such a member from one that crashed. A
    stall of all members is different: who hears nobody waits for confirmations.
    """
    total = 0.0
    for spec in wishes.network.stalls:
        if spec.of == "one":
            lengths = drawn(spec.lasting)
            longer = sum(one > detect_within for one in lengths) / len(lengths)
            total += CERTAIN * longer / spec.every
    return total


def rounded(number: float) -> str:
    """A number to two digits: `0.35`, `7`, `4,300`."""
    value = float(f"{number:.2g}")
    return f"{value:,.0f}" if value >= 10 else f"{value:g}"

"""Finds where one run's answers are not among those of several other runs.

Gossip and elections are random, so a time is compared with the range of the other runs' times.
"""

from typing import NamedTuple

from tests.interop.lifecycle.sequences import generate

TOLERANCE, TOLERANCE_MIN = 0.25, 1.0
"""The fraction by which a time may be outside the range, and the seconds that it always may."""
FLEETING = 2.0
"""Seconds for which an answer must last in order to count: one round of Autopilot's health."""


class Difference(NamedTuple):
    """An `answer` that is `extra` or `missing` in one run, or comes too `early` or `late`."""

    phase: int
    action: str
    question: str
    kind: str
    answer: str
    details: str


class _Period(NamedTuple):
    """The times between which an answer first appeared, and for how long it certainly lasted."""

    earliest: float
    latest: float
    seconds: float


def _periods(changes, end):
    periods = {}
    ends = [*(earliest for earliest, _, _ in changes[1:]), end]
    for (earliest, latest, answer), until in zip(changes, ends, strict=True):
        first = periods.get(answer, _Period(earliest, latest, 0.0))
        periods[answer] = first._replace(seconds=first.seconds + max(until - latest, 0.0))
    return periods


def _slack(time):
    return max(TOLERANCE * time, TOLERANCE_MIN)


def _compare(own, others):
    for answer, period in own.items():
        same = [periods[answer] for periods in others if answer in periods]
        if period.seconds < FLEETING:
            continue
        seen = f"at {period.earliest} to {period.latest} s"
        if not same:
            yield "extra", answer, f"{seen}, for {period.seconds:.1f} s"
            continue
        first, last = min(one.earliest for one in same), max(one.latest for one in same)
        if period.latest < first - _slack(first):
            yield "early", answer, f"{seen} instead of {first} to {last} s"
        elif period.earliest > last + _slack(last):
            yield "late", answer, f"{seen} instead of {first} to {last} s"
    for answer, period in others[0].items():
        is_certain = all(answer in one and one[answer].seconds >= FLEETING for one in others)
        if is_certain and answer not in own:
            yield "missing", answer, f"at about {period.latest} s"


def differences(number, run, other_runs):
    """Yield how a run of the sequence with this number differs from other runs of it."""
    for position, phase in enumerate(generate(number).phases):
        for question, changes in run[position].items():
            others = [_periods(other[position][question], phase.seconds) for other in other_runs]
            for found in _compare(_periods(changes, phase.seconds), others):
                yield Difference(position, phase.action, question, *found)

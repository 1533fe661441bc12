"""Describes how the measures change with a condition, such as the size or the loss rate.

A rise, a fall, a peak or a low is stated only if the runs confirm it, paired by seed.
"""

from collections.abc import Iterator, Sequence

from swimnomad.tools.batch import measures
from swimnomad.tools.batch.harm import repeats_detection
from swimnomad.tools.batch.measures import MEASURES, NEVER, estimate, show_number
from swimnomad.tools.batch.sample import Sample

SUBJECTS = {
    measures.FALSE_POSITIVE_RATE: "the rate of false positives per node",
    measures.DETECTION: "the time to detect a crash",
    measures.EVENT_SPREAD: "the time for each event to reach all nodes",
    measures.CONVERGENCE: "the time to converge",
    measures.TRAFFIC: "the traffic per node",
}
"""The measures whose trend is described, each as the subject of a sentence."""
TOLERANCE = 1.1
"""Ratio up to which two values count as equal."""


def trends(samples: Sequence[Sample], names: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield measures with a sentence on each. The samples are in ascending order of a condition."""
    lead = f"From {names[0]} to {names[-1]}, the"
    for name, subject in SUBJECTS.items():
        if name == measures.CONVERGENCE and all(map(repeats_detection, samples)):
            continue
        quantity = MEASURES[name].quantity
        values = [estimate(sample.values(name), quantity).value for sample in samples]
        if 0 < max(values) < NEVER:
            change = _change(name, samples, values, names)
            yield name, f"{lead}{subject.removeprefix('the')} {change}."
            lead = "The"


def _change(
    name: str, samples: Sequence[Sample], values: Sequence[float], names: Sequence[str]
) -> str:
    def show(place: int) -> str:
        return show_number(values[place], MEASURES[name].quantity)

    def exceeds(high: int, low: int) -> bool:
        is_confirmed = samples[low].change_to(samples[high], name) > 0
        return is_confirmed and values[high] > values[low] * TOLERANCE

    first, last = 0, len(values) - 1
    lowest, highest = values.index(min(values)), values.index(max(values))
    if values[highest] <= values[lowest] * TOLERANCE:
        return f"stayed at about {show(last)}"
    span = f"from {show(first)} to {show(last)}"
    if exceeds(highest, first) and exceeds(highest, last):
        return f"went {span}, with a peak of {show(highest)} at {names[highest]}"
    if exceeds(first, lowest) and exceeds(last, lowest):
        return f"went {span}, with a low of {show(lowest)} at {names[lowest]}"
    if exceeds(first, last):
        return f"fell {span}"
    if exceeds(last, first):
        factor = f", by a factor of {values[last] / values[first]:,.1f}" if values[first] else ""
        return f"grew {span}{factor}"
    return f"was between {show(lowest)} and {show(highest)}, and the runs confirm no trend"

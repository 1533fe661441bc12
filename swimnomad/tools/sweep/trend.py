"""Describes how the measures change with a condition, such as the size or the loss rate."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from swimnomad.tools.batch import measures
from swimnomad.tools.batch.harm import repeats_detection
from swimnomad.tools.batch.measures import MEASURES, NEVER, Measure, estimate, show_number
from swimnomad.tools.batch.sample import Sample

SUBJECTS = {
    measures.FALSE_POSITIVE_RATE: "the rate of false positives per node",
    measures.DETECTION: "the time to detect a crash",
    measures.EVENT_SPREAD: "the time for the event to reach all nodes",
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
        measure = MEASURES[name]
        values = [estimate(sample.values(name), measure.quantity).value for sample in samples]
        if 0 < max(values) < NEVER:
            yield name, f"{lead}{subject.removeprefix('the')} {_change(measure, values, names)}."
            lead = "The"


def _change(measure: Measure, values: Sequence[float], names: Sequence[str]) -> str:
    def show(value: float) -> str:
        return show_number(value, measure.quantity)

    first, last, lowest, highest = values[0], values[-1], min(values), max(values)
    if highest <= lowest * TOLERANCE:
        return f"stayed at about {show(last)}"
    span = f"from {show(first)} to {show(last)}"
    if highest > max(first, last) * TOLERANCE:
        return f"went {span}, with a peak of {show(highest)} at {names[values.index(highest)]}"
    if lowest * TOLERANCE < min(first, last):
        return f"went {span}, with a low of {show(lowest)} at {names[values.index(lowest)]}"
    if last < first:
        return f"fell {span}"
    return f"grew {span}, by a factor of {last / first:,.1f}" if first else f"grew {span}"

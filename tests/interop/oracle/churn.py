"""Compares leaves, joins, restarts, tag changes and user events with real Serf.

A figure agrees if the two means are within 15% of Serf's, or within three standard errors of their
difference. With two standard errors, one noisy figure in twenty would miss by chance.
"""

from collections import Counter
from math import hypot, sqrt
from statistics import mean, median, quantiles, stdev
from typing import NamedTuple

from tests.interop.oracle.details import QUEUES, SAMPLE_INTERVAL

RELATIVE_TOLERANCE = 0.15
STANDARD_ERRORS = 3


def measure(experiment, run):
    """Return a run's figures by name. Times count from the start of the last step."""
    start = experiment.faults[-1].at
    final_steps = {node: fault.kind for fault in experiment.faults for node in fault.nodes}
    stopped = {node for node, kind in final_steps.items() if kind == "leave"}
    deliveries = [delivery for delivery in run.deliveries if delivery[1] not in stopped]
    steady = set(range(1, experiment.members + 1)) - final_steps.keys()
    calls = [time - start for time in run.returns if time >= start]
    return {
        **_delivery_times(deliveries, steady, start),
        "wrong entries": run.wrong_entries,
        "call returned (s)": mean(calls) if calls else 0,
        **_queue_figures(run.depths[round(start / SAMPLE_INTERVAL) :]),
        "packets per member": run.messages / experiment.members,
        "leaves taken for crashes (%)": _mistaken_leaves(experiment, deliveries, steady),
        **_event_figures(experiment, deliveries),
    }


def _delivery_times(deliveries, steady, start):
    delays = [(time - start, observer) for time, observer, *_ in deliveries if time >= start]
    # A node that joins learns of all members at once, which would dominate the percentiles.
    gossiped = [delay for delay, observer in delays if observer in steady]
    return {
        "median delivery (s)": median(gossiped),
        "99% delivered (s)": quantiles(gossiped, n=100, method="inclusive")[-1],
        # Serf delivers nothing more once all member lists are final.
        "converged (s)": max(delay for delay, _ in delays),
    }


def _queue_figures(samples):
    figures = {}
    for queue, depths in zip(QUEUES, zip(*samples, strict=True), strict=True):
        peak = max(depths)
        assert 0 in depths[depths.index(peak) :], f"the run ended before the {queue} had drained"
        busy = [number for number, depth in enumerate(depths, 1) if depth]
        figures[f"{queue}: peak"] = peak
        figures[f"{queue}: drained (s)"] = max(busy, default=0) * SAMPLE_INTERVAL
    return figures


def _mistaken_leaves(experiment, deliveries, steady):
    leavers = {node for fault in experiment.faults if fault.kind == "leave" for node in fault.nodes}
    mistaken = {
        (observer, subject)
        for _, observer, kind, subject in deliveries
        if kind == "member-failed" and subject in leavers and observer in steady
    }
    return _percent(len(mistaken), len(leavers) * len(steady))


def _event_figures(experiment, deliveries):
    received = Counter((node, number) for _, node, kind, number in deliveries if kind == "user")
    expected = sum(fault.count for fault in experiment.faults) * experiment.members
    return {
        "events lost (%)": _percent(expected - len(received), expected),
        "events replayed": received.total() - len(received),
    }


def _percent(part, whole):
    return 100 * part / whole if whole else 0


def figures_of(experiment, runs):
    """Return the values of each figure, one for each run."""
    measured = [measure(experiment, run) for run in runs]
    return {name: [round(figures[name], 3) for figures in measured] for name in measured[0]}


def estimate(values):
    """Return the mean and its standard error."""
    return mean(values), stdev(values) / sqrt(len(values))


class Row(NamedTuple):
    figure: str
    real: list[float]
    simulated: list[float]

    @property
    def agreement(self):
        """The first criterion by which the means agree, or None if they disagree."""
        (real, real_error), (simulated, error) = estimate(self.real), estimate(self.simulated)
        if abs(simulated - real) <= RELATIVE_TOLERANCE * real:
            return f"{RELATIVE_TOLERANCE:.0%}"
        if abs(simulated - real) <= STANDARD_ERRORS * hypot(real_error, error):
            return "sampling error"
        return None


def rows_of(real, simulated):
    """Pair the results of `figures_of` for the two sides."""
    return [Row(name, values, simulated[name]) for name, values in real.items()]

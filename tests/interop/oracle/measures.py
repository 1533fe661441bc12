"""Computes the compared metrics identically for both implementations."""

from collections import defaultdict
from statistics import mean, median
from typing import NamedTuple

from tests.interop.oracle.experiments import Tolerance
from tests.interop.oracle.runs import run_memberlist, run_simulator


class Row(NamedTuple):
    figure: str
    real: float
    simulated: float
    tolerance: Tolerance | None

    @property
    def passes(self):
        difference = abs(self.simulated - self.real)
        return self.tolerance is None or difference <= self.tolerance.limit(self.real)


def compare(program, comparison):
    """Run both implementations, and return the mean of each compared metric."""
    experiment, count = comparison.experiment, comparison.runs
    sides = [
        [measure(experiment, run) for run in runs]
        for runs in (run_memberlist(program, experiment, count), run_simulator(experiment, count))
    ]
    return [
        Row(name, *(mean(run[name] for run in side if name in run) for side in sides), tolerance)
        for name, tolerance in comparison.tolerances.items()
    ]


def measure(experiment, run):
    """Return a run's metrics by name.

    Traffic is per node per second. Observers are the nodes without an injected fault. Times
    are medians over all observers. Flaps are the mean number of healthy nodes that an
    observer marked failed.
    """
    faulty = {node for fault in experiment.faults for node in fault.nodes}
    observers = experiment.members - len(faulty)
    failed, recovered = defaultdict(dict), defaultdict(dict)
    for time, observer, subject, is_failed in run.changes or ():
        if observer not in faulty:
            (failed if is_failed else recovered)[subject].setdefault(observer, time)

    samples = defaultdict(list)
    for fault in experiment.faults:
        label = f"{fault.length:g} s {fault.kind}" if fault.length else fault.kind
        for node in fault.nodes:
            samples[f"{label}: marked failed (%)"].append(100 * len(failed[node]) / observers)
            if times := failed[node].values():
                samples[f"{label}: detection (s)"].append(median(times) - fault.at)
            if fault.length and (times := recovered[node].values()):
                end = fault.at + fault.length
                samples[f"{label}: recovery (s)"].append(median(times) - end)
    figures = {name: mean(values) for name, values in samples.items()}
    mistakes = sum(len(by) for subject, by in failed.items() if subject not in faulty)
    figures["flaps of healthy nodes"] = mistakes / observers

    node_seconds = experiment.members * experiment.duration
    figures["packets"] = run.messages / node_seconds
    figures["bytes"] = run.bytes / node_seconds
    figures["bytes per push/pull message"] = run.push_pull_bytes / run.kinds["push-pull"]
    for kind, count in run.kinds.items():
        figures[f"{kind} messages"] = count / node_seconds
    return figures

"""Compares five gossip storms on the model with unmodified Serf, and prints a Markdown table.

    python -m tests.interop.oracle.storms
    python -m tests.interop.oracle.storms --members 60 --runs 3 --only leave

Serf runs in virtual time on an in-memory network. It opens no sockets, and runs in a network
namespace without routes, so this needs Linux, `unshare` and Go.
"""

import argparse
from tempfile import TemporaryDirectory

from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from tests.interop.oracle.churn import rows_of
from tests.interop.oracle.details import QUEUES, SAMPLE_INTERVAL
from tests.interop.oracle.runs import Experiment, Fault, build_oracle, run_memberlist, scenario_of
from tests.interop.oracle.tables import mean_and_error, print_row

START, OUTAGE = 1, 25
"""The time at which each storm starts, and the seconds of a partition or a pause."""
MODEL_RUNS = 40
WITHOUT_NETWORK = ("unshare", "--map-root-user", "--net")


def storms(members):
    """Return the title and the experiment of each storm, by the name of its step."""
    last = tuple(range(members - members * 3 // 10 + 1, members + 1))
    new = tuple(range(members + 1, members + max(members // 20, 1) + 1))

    def storm(title, window, *fault):
        """Return a storm that lasts for `window` plus the time that a full queue needs."""
        duration = START + window + members // 4
        return title, Experiment(members, duration, (Fault(*fault),), is_detailed=True)

    return {
        "leave": storm("30% leave", 15, "leave", last, START),
        "start": storm("5% join", 15, "start", new, START),
        "kill": storm("30% crash", 40, "kill", last, START),
        "partition": storm(
            f"30% partitioned for {OUTAGE} s", 110, "partition", last, START, OUTAGE
        ),
        "pause": storm(f"30% paused for {OUTAGE} s", 70, "pause", last, START, OUTAGE),
    }


def serf_figures(experiment, run):
    """Return the figures of one run of Serf. Times count from the start of the storm."""
    queues, samples = [], run.depths[round(START / SAMPLE_INTERVAL) :]
    for depths in zip(*samples, strict=True):
        busy = max((number for number, depth in enumerate(depths, 1) if depth), default=0)
        queues.append((max(depths), None if depths[-1] else busy * SAMPLE_INTERVAL))
    return _figures(experiment, run.messages, queues)


def model_figures(experiment, seed):
    """Run an experiment on the model, and return the same figures as `serf_figures`."""
    result = run_scenario(scenario_of(experiment), seed, RunOptions(on="model"))
    assert result.passed, result.headline
    queues = [getattr(result.queues, name) for name in QUEUES]
    return _figures(experiment, result.messages, [(one.peak, one.drained_s) for one in queues])


def _figures(experiment, packets, queues):
    """Name the figures. A queue that has not drained gets the length of the run as its time."""
    figures = {"packets per member": packets / experiment.members}
    for name, (peak, drained) in zip(QUEUES, queues, strict=True):
        figures[f"{name}: peak"] = peak
        figures[f"{name}: drained (s)"] = (
            experiment.duration - START if drained is None else drained
        )
        figures[f"{name}: not drained (% of runs)"] = 100 * (drained is None)
    return figures


def compare(program, experiment, runs):
    """Return a `Row` for each figure that is not zero on both sides."""
    # One process for each run, so that the time limit of a process applies to one run.
    serf = (run_memberlist(program, experiment, 1, WITHOUT_NETWORK)[0] for _ in range(runs))
    real = [serf_figures(experiment, run) for run in serf]
    modelled = [model_figures(experiment, seed) for seed in range(1, MODEL_RUNS + 1)]
    sides = ({name: [one[name] for one in side] for name in side[0]} for side in (real, modelled))
    return [row for row in rows_of(*sides) if any(row.real) or any(row.simulated)]


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.interop.oracle.storms")
    parser.add_argument("--members", type=int, default=500, help="Size of the pool.")
    parser.add_argument("--runs", type=int, default=6, help="Runs of Serf for each storm.")
    parser.add_argument("--only", nargs="+", choices=storms(10), default=storms(10))
    options = parser.parse_args()
    if options.runs < 2 or options.members < 10:
        parser.error("expected at least 2 runs and 10 members")
    print("| Storm | Figure | Serf | Model | Agreement |\n|---|---|---|---|---|")
    with TemporaryDirectory() as directory:
        program = build_oracle(directory)
        for name in options.only:
            title, experiment = storms(options.members)[name]
            for row in compare(program, experiment, options.runs):
                sides = map(mean_and_error, (row.real, row.simulated))
                print_row(title, row.figure, *sides, row.agreement or "**differs**")
                title = ""


if __name__ == "__main__":
    main()

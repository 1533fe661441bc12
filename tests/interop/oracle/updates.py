"""Compares an application's updates on plain memberlist with `sim` and the model.

Each member of the Go program relays every new update through a `TransmitLimitedQueue`. A member can
send about 68 updates of 300 bytes per second, and sends each one 12 times among 100 or 300 members.
These pools are therefore saturated by about six new updates per second.
"""

from collections import Counter
from itertools import accumulate

from swimnomad.features.updates.facts import UpdatesCounted, UpdateStream
from swimnomad.scenario.facts.queues import Backlog, QueueDepthSeen
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from tests.interop.oracle.churn import rows_of
from tests.interop.oracle.details import SAMPLE_INTERVAL
from tests.interop.oracle.runs import Experiment, Updates, run_memberlist, scenario_of
from tests.interop.oracle.storms import WITHOUT_NETWORK
from tests.interop.oracle.tables import mean_and_error, print_row

BACKENDS = ("sim", "model")
RUNS = 4


def _case(members, rate, length=30, aftermath=10, **more):
    return Experiment(members, length + aftermath, (), updates=Updates(rate, length, **more))


CASES = {
    "100 members, 3 per second": _case(100, 3),
    "100 members, 3 per second, `retransmit_mult: 1`": _case(100, 3, retransmit_mult=1),
    "100 members, 50 per second": _case(100, 50),
    "100 members, 50 per second, with a state": _case(100, 50, state=10_000),
    "300 members, 3 per second": _case(300, 3),
    "300 members, 50 per second": _case(300, 50),
}
SMALL_CASES = {
    "updates below saturation": _case(12, 3, 10, 2),
    "updates above saturation": _case(12, 60, 11, 1),
    "few members": _case(5, 30, 11, 1),
}


def _figures(experiment, stream, peak, growth, size):
    """Name the figures. A fraction that was never delivered gets the length of the run."""
    half, most = stream.times_to((0.5, 0.99))
    return {
        "half delivered (s)": half or experiment.duration,
        **({"99% delivered (s)": most} if most else {}),
        "delivered within 2 s (%)": 100 * stream.delivered_within(2) / stream.expected,
        "missed (%)": 100 * stream.missing / stream.expected,
        "queue: peak": peak,
        "queue: growth per second": growth,
        "kB per member": size / experiment.members / 1000,
    }


def _memberlist_run(experiment, run):
    load = experiment.updates
    delays = Counter({delay / 1000: count for delay, count in run.delays.items()})
    missing = int(load.rate * load.length) * (experiment.members - 1) - delays.total()
    rises = [
        QueueDepthSeen(time=number * SAMPLE_INTERVAL, queue="updates", node="", depth=depth)
        for number, depth in enumerate(accumulate(run.update_depths, max), 1)
    ]
    growth = Backlog("updates", rises, 0.0, load.length).growth
    stream = UpdateStream(missing=missing, delays=delays)
    return _figures(experiment, stream, rises[-1].depth, growth, run.bytes)


def _simulated_run(experiment, on, seed):
    delays = Counter()

    def observe(event):
        if isinstance(event, UpdatesCounted):
            delays.update(event.delays)

    options = RunOptions(on=on, has_journal=False, watched_by=observe)
    result = run_scenario(scenario_of(experiment), seed, options)
    stream = UpdateStream(missing=result.updates_missed, delays=delays)
    peak = result.queues.updates.peak
    return _figures(experiment, stream, peak, result.queue_growth, result.bytes)


def _by_figure(runs):
    names = [name for name in runs[0] if all(name in run for run in runs)]
    return {name: [round(run[name], 3) for run in runs] for name in names}


def memberlist_figures(program, experiment, count):
    """Return the values of each figure on memberlist, one for each run."""
    runs = run_memberlist(program, experiment, count, WITHOUT_NETWORK)
    return _by_figure([_memberlist_run(experiment, run) for run in runs])


def simulated_figures(experiment, on, count):
    """Return the same as `memberlist_figures`, for a backend."""
    return _by_figure([_simulated_run(experiment, on, seed) for seed in range(1, count + 1)])


def print_updates(program):
    print("| Experiment | Figure | memberlist | `sim` | Model | Agreement |")
    print("|---|---|---|---|---|---|")
    for title, experiment in CASES.items():
        real = memberlist_figures(program, experiment, RUNS)
        sides = [rows_of(real, simulated_figures(experiment, on, RUNS)) for on in BACKENDS]
        for rows in zip(*sides, strict=True):
            values = [rows[0].real, *(row.simulated for row in rows)]
            if any(map(any, values)):
                agreement = ", ".join(dict.fromkeys(row.agreement or "**differs**" for row in rows))
                print_row(title, rows[0].figure, *map(mean_and_error, values), agreement)
                title = ""

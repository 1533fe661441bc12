"""Runs generated scenarios on the model, and compares them with `sim`.

    python -m tests.sim.model.differences crashes 1000
    python -m tests.sim.model.differences compare 200
    python -m tests.sim.model.differences compare 1 --first 4711    # repeats one scenario

The simulators draw different random numbers, so only many runs can be compared. A scenario gets
more seeds for as long as a verdict or a figure seems to differ.
"""

import argparse
import math
import secrets
import sys
import traceback
from collections import Counter
from functools import partial, reduce
from pathlib import Path
from statistics import fmean, variance

from swimnomad.protocol.cluster_events import ignore
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.engines import open_engine
from tests.cpu_budget import OverBudget, cpu_budget
from tests.sim.model.mixed_scenarios import SIZES, scenario_text

ROUNDS = ((4, 1.5), (12, 2.5), (36, 4.0))
"""The runs on each side, and the standard errors by which they must differ to count. Chance exceeds
four standard errors once in 16,000 comparisons, and a scenario has about thirty."""
CPU_SECONDS_MAX = {"crashes": 150, "compare": 900}
"""The CPU time after which a scenario counts as an endless loop. It includes compiling."""
TOLERANCE = 0.3
"""The fraction of a figure's mean on `sim` by which the model may differ."""
COUNTS = (
    *("messages", "bytes", "nodes", "detection.count", "false_positives", "excused_reports"),
    *("close_calls", "flaps", "leave_failure_events", "events_lost", "events_replayed"),
    *("updates_missed", "unhealthy_entries"),
    *(f"queues.{queue}.peak" for queue in ("broadcasts", "intents", "events")),
)
TIMES = (
    *("cluster_seconds", "convergence_s", "detection.p50_s", "detection.max_s"),
    *("event_spread.all_s", "failure_spread.all_s", "update_half_s"),
    *(f"queues.{queue}.drained_s" for queue in ("broadcasts", "intents", "events")),
)
FIGURES = dict.fromkeys(COUNTS, 1.0) | dict.fromkeys(TIMES, 0.5)
"""The fields of a result, each with the absolute difference that never counts."""


def run_on(on, text, seed, watched_by=ignore):
    options = RunOptions(on=on, has_journal=False, watched_by=watched_by)
    return run_scenario(load_text(text, on), seed, options)


def run_watched(text, seed):
    """Run a scenario on the model with an observer, as `--report` does."""
    return run_on("model", text, seed, watched_by=lambda event: None)


def differences(text, rounds=ROUNDS):
    """Return a line for each verdict or figure in which the simulators differ systematically."""
    scenario, exact, modelled, found = load_text(text), [], [], []
    for runs, errors in rounds:
        for seed in range(len(exact) + 1, runs + 1):
            modelled.append(run_on("model", text, seed))
            exact.append(run_on("sim", text, seed))
        found = list(_compare(scenario, exact, modelled, errors))
        if not found:
            break
    return found


def _compare(scenario, exact, modelled, errors):
    lacks_writers = False
    for number, check in enumerate(scenario.expect):
        # Failed steps come first.
        place = number - len(scenario.expect)
        sides = [[result.checks[place] for result in side] for side in (exact, modelled)]
        if any("TCP writers, which the model does not limit" in one.measured for one in sides[1]):
            lacks_writers = True
        else:
            outcomes = [[one.outcome for one in side] for side in sides]
            yield from _rates(f"check {number + 1} ({check.word})", *outcomes, errors)
    if lacks_writers:  # The model has said that it cannot answer.
        return
    steps = [
        ["failed" if len(one.checks) > len(scenario.expect) else "succeeded" for one in side]
        for side in (exact, modelled)
    ]
    yield from _rates("steps", *steps, errors)
    for name, margin in FIGURES.items():
        sides = [[_figure(result, name) for result in side] for side in (exact, modelled)]
        presence = [["null" if one is None else "a value" for one in side] for side in sides]
        yield from _rates(name, *presence, errors)
        values = [[one for one in side if one is not None] for side in sides]
        yield from _means(name, *values, margin, errors)


def _figure(result, name):
    return reduce(lambda value, key: value and getattr(value, key), name.split("."), result)


def _rates(name, exact, modelled, errors):
    """Yield a line if some outcome is more frequent on one side."""
    runs, sides = len(exact), (Counter(exact), Counter(modelled))
    for outcome, total in (sides[0] + sides[1]).items():
        rate = total / (2 * runs)
        error = math.sqrt(2 * rate * (1 - rate) / runs)
        if abs(sides[0][outcome] - sides[1][outcome]) / runs > errors * error:
            yield f"{name}: sim {dict(sides[0])}, model {dict(sides[1])}"
            return


def _means(name, exact, modelled, margin, errors):
    """Yield a line if the means differ, and by more than the tolerance plus their error."""
    if min(len(exact), len(modelled)) < ROUNDS[0][0]:
        return
    error = math.sqrt(sum(variance(side) / len(side) for side in (exact, modelled)))
    allowed = max(TOLERANCE * abs(fmean(exact)), margin)
    if abs(fmean(modelled) - fmean(exact)) > max(allowed + error, errors * error):
        yield f"{name}: sim {fmean(exact):.3g}, model {fmean(modelled):.3g}, error {error:.2g}"


def findings(action, sizes, number):
    """Return the differences of one scenario, or the traceback of its crash."""
    text = scenario_text(number, sizes)
    try:
        with cpu_budget(CPU_SECONDS_MAX[action]):
            if action == "compare":
                return differences(text)
            run_watched(text, 1).to_json()
    except Exception, OverBudget:
        return traceback.format_exc(limit=-3).splitlines()
    return []


def main():
    parser = argparse.ArgumentParser(
        prog="python -m tests.sim.model.differences",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("action", choices=["crashes", "compare"])
    parser.add_argument("count", type=int, help="Number of scenarios.")
    parser.add_argument("--first", type=int, help="Number of the first one. Default: a fresh one.")
    parser.add_argument("--sizes", type=int, nargs="+", default=SIZES, help="Cluster sizes.")
    parser.add_argument("--jobs", type=int, help="Number of processes. Default: one per core.")
    parser.add_argument(
        "--out", type=Path, default=Path("build/differences"), help="Directory for the files."
    )
    options = parser.parse_args()
    first = secrets.randbelow(10**9) if options.first is None else options.first
    numbers, found = range(first, first + options.count), 0
    print(f"scenarios {numbers[0]} to {numbers[-1]}", flush=True)
    with open_engine(options.jobs) as engine:
        for index, lines in engine.run(partial(findings, options.action, options.sizes), numbers):
            if lines:
                found += 1
                file = options.out / f"{numbers[index]}.yaml"
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_text(scenario_text(numbers[index], options.sizes))
                print(file, *lines, sep="\n    ", flush=True)
    problem = "crashed" if options.action == "crashes" else "differed or crashed"
    print(f"{found} of {options.count} scenarios {problem}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())

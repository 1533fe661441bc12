"""Start a Kubernetes without a route out, and try rollouts or repairs in it. Run this as root."""

import argparse
import json
import os
import statistics
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from reproduce.kubernetes.cluster import DIRECTORY_VARIABLE, ROOT, Workload, import_images
from reproduce.kubernetes.faults import FAULTS, try_fault
from reproduce.kubernetes.helm_trials import TRIALS, try_release
from reproduce.kubernetes.rollouts import (
    ROLLOUTS,
    TUNED,
    Outcome,
    Prediction,
    agrees,
    apply_commands,
    predict,
    roll_out,
    tune,
)

PARALLEL = 10
"""The number of clusters that run at once. Twice as many saturate two cores."""
_HEADINGS = (
    *("Rollout", "Predicted outage", "Real outages", "Agrees"),
    *("Predicted to recover", "Recovered"),
)


@contextmanager
def _started(name: str) -> Iterator[Workload]:
    rollout = {**ROLLOUTS, **TUNED}[name]
    with Workload(rollout.product) as workload:
        rollout.change(workload)
        workload.start()
        yield workload


def _predict(name: str) -> tuple[Prediction, list[str]]:
    """Return the prediction for a rollout, and the commands from `tune` that precede it."""
    with _started(name) as workload:
        commands = tune(workload) if name in TUNED else []
        apply_commands(workload, commands)
        prediction = predict(workload)
    print(f"{name}: {prediction}", *commands, sep="\n", file=sys.stderr)
    return prediction, commands


def _roll_out(name: str, commands: Sequence[str]) -> Outcome:
    with _started(name) as workload:
        apply_commands(workload, commands)
        outcome = roll_out(workload)
    print(f"{name}: {outcome}", file=sys.stderr)
    return outcome


def compare_rollouts(names: Sequence[str], runs: int) -> bool:
    """Print a table of predictions and real outcomes, and return whether all agree."""
    predictions, started = {}, {}
    with ThreadPoolExecutor(PARALLEL) as pool:
        # All simulations end first, since they would take CPU time from the real rollouts.
        predicted = list(pool.map(_predict, names))
        for name, (prediction, commands) in zip(names, predicted, strict=True):
            predictions[name] = prediction
            started[name] = [pool.submit(_roll_out, name, commands) for _ in range(runs)]
    outcomes = {name: [future.result() for future in started[name]] for name in names}
    rows = [_row(name, predictions[name], outcomes[name]) for name in names]
    for cells in (_HEADINGS, ["---"] * len(_HEADINGS), *rows):
        print(f"| {' | '.join(cells)} |")
    return all(row[_HEADINGS.index("Agrees")] == "yes" for row in rows)


def _row(name: str, prediction: Prediction, outcomes: Sequence[Outcome]) -> list[str]:
    outages = sorted(outcome.outage for outcome in outcomes)
    shortest, longest = min(prediction.outages), max(prediction.outages)
    return [
        f"`{name}`",
        f"{prediction.outage:.3g} s ({shortest:.3g} to {longest:.3g})",
        f"{', '.join(f'{outage:.3g}' for outage in outages)} s",
        "yes" if agrees(prediction.outage, statistics.median(outages)) else "no",
        f"{prediction.passed} of {len(prediction.outages)}",
        f"{sum(outcome.has_recovered for outcome in outcomes)} of {len(outcomes)}",
    ]


def repair_faults(names: Sequence[str], save: Path | None, *, is_verbose: bool) -> bool:
    """Print the outcome of each repair, and return whether all have worked."""
    with ThreadPoolExecutor(len(names)) as pool:
        attempts = dict(zip(names, pool.map(try_fault, names), strict=True))
    for name, attempt in attempts.items():
        text = f"\n{attempt.text}" if is_verbose or attempt.problem else ""
        print(f"{name}: {attempt.problem or 'repaired'}{text}")
        if save is not None and not attempt.problem:
            state = json.loads(attempt.state)
            del state["readings"][1:-1]
            saved = json.dumps({**state, "executed": attempt.executed})
            (save / f"{name}.json").write_text(f"{saved}\n")
    return not any(attempt.problem for attempt in attempts.values())


def try_releases(names: Sequence[str], *, is_verbose: bool) -> bool:
    """Print the outcome of each trial with Helm, and return whether all have worked."""
    with ThreadPoolExecutor(len(names)) as pool:
        results = dict(zip(names, pool.map(try_release, names), strict=True))
    for name, result in results.items():
        checks = f", with a quorum in all {result['samples']} checks" if result["samples"] else ""
        print(f"{name}: {result['problem'] or f'passed{checks}'}")
        for command in result["executed"] if is_verbose else ():
            print(f"  {command}")
    return not any(result["problem"] for result in results.values())


def main() -> int:
    known = {"rollouts": [*TUNED, *ROLLOUTS], "repairs": list(FAULTS), "helm": list(TRIALS)}
    epilog = "; ".join(f"{what}: {' '.join(names)}" for what, names in known.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=epilog)
    parser.add_argument("what", choices=known)
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--runs", type=int, default=3, help="real runs of each rollout")
    parser.add_argument("--save", type=Path, metavar="DIR", help="write each saved state to DIR")
    parser.add_argument("--verbose", action="store_true", help="print each diagnosis or command")
    arguments = parser.parse_intermixed_args()
    names = arguments.names or known[arguments.what]
    if unknown := set(names) - set(known[arguments.what]):
        parser.error(f"unknown names: {', '.join(sorted(unknown))}")
    if DIRECTORY_VARIABLE not in os.environ:
        script = str(ROOT / "scripts" / "with_kubernetes.sh")
        os.execv(script, [script, *sys.orig_argv])
    import_images("consul", "nomad", "dskit")
    if arguments.what == "helm":
        return 0 if try_releases(names, is_verbose=arguments.verbose) else 1
    if arguments.what == "rollouts":
        return 0 if compare_rollouts(names, arguments.runs) else 1
    return 0 if repair_faults(names, arguments.save, is_verbose=arguments.verbose) else 1


if __name__ == "__main__":
    raise SystemExit(main())

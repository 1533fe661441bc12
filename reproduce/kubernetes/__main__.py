"""Start a Kubernetes without a route out, and try rollouts or repairs in it. Run this as root."""

from __future__ import annotations

import argparse
import json
import os
import statistics
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from reproduce.kubernetes.cluster import DIRECTORY_VARIABLE, ROOT, Workload, import_images
from reproduce.kubernetes.faults import FAULTS, try_fault
from reproduce.kubernetes.rollouts import (
    ROLLOUTS,
    Outcome,
    Prediction,
    agrees,
    apply_tuning,
    predict,
    roll_out,
)

TUNED = "consul-tuned"
_HEADINGS = (
    *("Rollout", "Predicted outage", "Real outages", "Agrees"),
    *("Predicted to recover", "Recovered"),
)


def compare_rollouts(names: Sequence[str], runs: int) -> bool:
    """Print a table of predictions and real outcomes, and return whether all agree."""
    with ExitStack() as stack, ThreadPoolExecutor(runs * len(names)) as pool:
        workloads: dict[str, list[Workload]] = {}
        for name in names:
            rollout = ROLLOUTS[name.removesuffix("-tuned")]
            workloads[name] = [stack.enter_context(Workload(rollout.product)) for _ in range(runs)]
            for workload in workloads[name]:
                rollout.change(workload)
        list(pool.map(Workload.start, (one for group in workloads.values() for one in group)))
        if TUNED in names:
            print(*apply_tuning(workloads[TUNED]), sep="\n", end="\n\n")
        # Nothing is simulated during the real rollouts, since that would take their CPU time.
        predictions = {name: predict(group[0]) for name, group in workloads.items()}
        started = {name: [pool.submit(roll_out, one) for one in workloads[name]] for name in names}
        outcomes = {name: [future.result() for future in started[name]] for name in names}
    rows = [_row(name, predictions[name], outcomes[name]) for name in names]
    for cells in (_HEADINGS, ["---"] * len(_HEADINGS), *rows):
        print(f"| {' | '.join(cells)} |")
    return all(row[_HEADINGS.index("Agrees")] == "yes" for row in rows)


def _row(name: str, prediction: Prediction, outcomes: Sequence[Outcome]) -> list[str]:
    outages = sorted(outcome.outage for outcome in outcomes)
    return [
        f"`{name}`",
        f"{prediction.outage:.3g} s",
        f"{', '.join(f'{outage:.3g}' for outage in outages)} s",
        "yes" if agrees(prediction.outage, statistics.median(outages)) else "no",
        f"{prediction.passed} of {prediction.runs}",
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


def main() -> int:
    known = {"rollouts": [*ROLLOUTS, TUNED], "repairs": list(FAULTS)}
    epilog = "; ".join(f"{what}: {' '.join(names)}" for what, names in known.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=epilog)
    parser.add_argument("what", choices=known)
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--runs", type=int, default=3, help="real runs of each rollout")
    parser.add_argument("--save", type=Path, metavar="DIR", help="write each saved state to DIR")
    parser.add_argument("--verbose", action="store_true", help="print each diagnosis")
    arguments = parser.parse_args()
    names = arguments.names or known[arguments.what]
    if unknown := set(names) - set(known[arguments.what]):
        parser.error(f"unknown names: {', '.join(sorted(unknown))}")
    if DIRECTORY_VARIABLE not in os.environ:
        script = str(ROOT / "scripts" / "with_kubernetes.sh")
        os.execv(script, [script, *sys.orig_argv])
    import_images("consul", "nomad", "dskit")
    if arguments.what == "rollouts":
        return 0 if compare_rollouts(names, arguments.runs) else 1
    return 0 if repair_faults(names, arguments.save, is_verbose=arguments.verbose) else 1


if __name__ == "__main__":
    raise SystemExit(main())

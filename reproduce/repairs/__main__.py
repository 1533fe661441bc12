"""Try the named states, or all, and print the outcome of each."""

import argparse
import json
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from reproduce.repairs.checkout import run_in_sandbox
from reproduce.repairs.states import STATES
from reproduce.repairs.trial import diagnose_state, saved_path, try_state

PARALLEL = 4


def _try(name: str, *, save: Path | None, is_verbose: bool) -> bool:
    try:
        result = run_in_sandbox(try_state, name)
    except RuntimeError as error:
        print(f"{name}: the state could not be built: {error}", flush=True)
        return False
    success = "repaired" if result["findings"] else "no finding"
    outcome = result["problem"] or (
        success if STATES[name].has_repair else "no repair, as expected"
    )
    text = f"\n{result['text']}" if is_verbose or result["problem"] else ""
    print(f"{name}: {outcome}; diagnosed in {result['seconds']} s{text}", flush=True)
    if result["problem"]:
        # Timing varies, so building the state again may not show the problem.
        path = Path(tempfile.mkdtemp(prefix="swimnomad-repairs-")) / f"{name}.json"
        path.write_text(result["saved"])
        print(f"{name}: its readings are in {path}", flush=True)
    elif save is not None:
        _save(result, saved_path(save, name))
    return not result["problem"]


def _record(name: str, *, directory: Path) -> bool:
    """Write a state with all its readings, and the printed diagnosis next to it."""
    try:
        result = run_in_sandbox(diagnose_state, name)
    except RuntimeError as error:
        print(f"{name}: the state could not be recorded: {error}", flush=True)
        return False
    path = saved_path(directory, name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(result["saved"])
    path.with_suffix(".txt").write_text(result["text"])
    print(f"{name}: saved to {path}; diagnosed in {result['seconds']} s", flush=True)
    return True


def _save(result: dict[str, Any], path: Path) -> None:
    """Write the saved state, with the steps that have repaired it."""
    state = json.loads(result["saved"])
    if "shared-id" not in path.name:  # Only that state depends on the earlier readings in between.
        del state["readings"][1:-2]
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({**state, "executed": result.get("executed", [])}) + "\n")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"states: {' '.join(STATES)}")
    parser.add_argument("states", nargs="*", metavar="STATE")
    saving = parser.add_mutually_exclusive_group()
    saving.add_argument("--save", type=Path, metavar="DIR", help="write each saved state to DIR")
    saving.add_argument(
        "--record",
        type=Path,
        metavar="DIR",
        help="only build, diagnose and write each state to DIR, with all its readings",
    )
    parser.add_argument("--verbose", action="store_true", help="print each diagnosis")
    arguments = parser.parse_args()
    if unknown := set(arguments.states) - set(STATES):
        parser.error(f"unknown states: {', '.join(sorted(unknown))}")
    if arguments.record:
        attempt = partial(_record, directory=arguments.record)
    else:
        attempt = partial(_try, save=arguments.save, is_verbose=arguments.verbose)
    with ThreadPoolExecutor(PARALLEL) as pool:
        passed = list(pool.map(attempt, arguments.states or STATES))
    print(
        f"{sum(passed)} of {len(passed)} states {'were recorded' if arguments.record else 'passed'}"
    )
    return 0 if all(passed) else 1


if __name__ == "__main__":
    raise SystemExit(main())

"""Break real clusters with seeded random mistakes, follow the printed repairs, and check the data.

The exit status is 1 if a broken cluster was called healthy, data was lost without a warning, fewer
than 85% of the broken clusters were repaired, or a seed could not be run.
"""

import argparse
import re
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from reproduce.repairs.mistakes.outcomes import have_passed, summarize
from reproduce.repairs.mistakes.trial import try_seed


def _seed_range(text: str) -> range:
    if match := re.fullmatch(r"(\d+)(?:-(\d+))?", text):
        first, last = int(match[1]), int(match[2] or match[1])
        if first <= last:
            return range(first, last + 1)
    raise argparse.ArgumentTypeError(f"expected a seed or a range such as 1-20, got {text!r}")


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python -m reproduce.repairs.mistakes", description=__doc__)
    parser.add_argument(
        "--seeds", type=_seed_range, required=True, metavar="FIRST-LAST", help="random seeds"
    )
    parser.add_argument(
        "--product",
        choices=("consul", "nomad"),
        help="product for all seeds (default: Consul for odd seeds, Nomad for even ones)",
    )
    parser.add_argument(
        "--parallel", type=int, default=4, metavar="N", help="clusters to run at once (default: 4)"
    )
    parser.add_argument(
        "--keep", type=Path, metavar="DIR", help="save the diagnoses, repairs and logs in DIR"
    )
    arguments = parser.parse_args()
    if arguments.parallel < 1:
        parser.error(f"--parallel must be at least 1, got {arguments.parallel}")
    return arguments


def main() -> int:
    arguments = _parse_arguments()
    results = []
    pool = ThreadPoolExecutor(arguments.parallel)
    try:
        trials = []
        for seed in arguments.seeds:
            product = arguments.product or ("consul" if seed % 2 else "nomad")
            trials.append(pool.submit(try_seed, product, seed, arguments.keep))
        for trial in as_completed(trials):
            results.append(trial.result())
            print(results[-1].describe(), flush=True)
    finally:
        pool.shutdown(cancel_futures=True)  # After Ctrl-C, start no more seeds.
    print(f"\n{summarize(results)}")
    return 0 if have_passed(results) else 1


if __name__ == "__main__":
    raise SystemExit(main())

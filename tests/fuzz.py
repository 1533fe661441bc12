"""Run the random searches with fresh seeds, until one fails or the time limit is reached.

Other arguments are passed to pytest. Tests that are running at the time limit are finished.
"""

import argparse
import secrets
import subprocess
import sys
import time

from swimnomad.base.durations import parse_duration
from swimnomad.errors import UsageError

SEED_MAX = 10**9


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.fuzz", description=__doc__)
    parser.add_argument("time", help="Time limit, such as 90s or 2h.")
    options, pytest_arguments = parser.parse_known_args()
    try:
        deadline = time.time() + parse_duration(options.time)
    except UsageError as error:
        parser.error(str(error))
    pytest = [sys.executable, "-m", "pytest", "-qx", f"--fuzz-until={deadline}", *pytest_arguments]
    while True:
        seed = secrets.randbelow(SEED_MAX)
        print(f"== round with seed {seed}", flush=True)
        status = subprocess.call([*pytest, f"--fuzz-seed={seed}"])
        if status or time.time() > deadline:
            return status


if __name__ == "__main__":
    sys.exit(main())

"""Runs a scenario in a process with a given hash seed."""

import json
import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]


def run_with_hash_seed(seed, *arguments, may_restart=True):
    """Return the result of `swimnomad run`, without the real time that it took."""
    # Called as a function, the command keeps the hash seed that it is given.
    start = ("-m", "swimnomad") if may_restart else ("-c", "from swimnomad.cli import main; main()")
    done = subprocess.run(
        [sys.executable, *start, "run", *arguments, "--json", "-"],
        env={**os.environ, "PYTHONHASHSEED": str(seed)},
        cwd=ROOT,
        capture_output=True,
        text=True,
    )
    assert done.stdout, done.stderr
    return json.loads(done.stdout) | {"wall_seconds": 0}

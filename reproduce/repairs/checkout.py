"""Runs the code of this checkout, even if another checkout is the installed one."""

import json
import os
import shutil
import subprocess
import sys
import time  # noqa: TID251 - real programs
from collections.abc import Callable
from pathlib import Path
from typing import Any

from reproduce.repairs.cluster import Cluster
from reproduce.testbed import run_isolated
from swimnomad.clusters.state.saved import FILE_NAME

_ROOT = str(Path(__file__).resolve().parents[2])


def _python_path() -> str:
    """Return `PYTHONPATH` with this checkout first."""
    others = filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep))
    return os.pathsep.join(dict.fromkeys((_ROOT, *others)))


def run_in_sandbox(function: Callable[..., object], *arguments: object) -> Any:  # noqa: ANN401
    """Call a function as `run_isolated` does, after adding this checkout to `PYTHONPATH`."""
    # The sandbox inherits the environment, and does not import from its working directory.
    os.environ["PYTHONPATH"] = _python_path()
    return run_isolated(function, *arguments)


def run_swimnomad(cluster: Cluster, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a command on the router, with the cluster's credentials."""
    return subprocess.run(
        [sys.executable, "-m", "swimnomad", *arguments],
        env={**os.environ, **cluster.environment, "PYTHONPATH": _python_path()},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )


def diagnose(cluster: Cluster) -> dict[str, Any]:
    """Return the JSON result of `diagnose`, with its `text`, its `saved` state and `seconds`.

    Raises:
        RuntimeError: If the command fails.
    """
    has_acls = any(name.endswith("TOKEN") for name in cluster.environment)
    flags = ["--trust-members"] if has_acls and cluster.scheme == "http" else []
    urls = map(cluster.url, cluster.asked or cluster.servers[:1])
    shutil.rmtree("report", ignore_errors=True)
    began = time.monotonic()
    done = run_swimnomad(cluster, "diagnose", *urls, *flags, "--report", "report")
    if done.returncode:
        raise RuntimeError(done.stderr)
    return {
        **json.loads(Path("report", "diagnosis.json").read_text()),
        "seconds": round(time.monotonic() - began, 1),
        "text": done.stdout,
        "saved": Path("report", FILE_NAME).read_text(),
    }

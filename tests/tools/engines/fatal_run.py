"""A simulated run that its worker may not survive. `engine_jobs` imports faster without it."""

from __future__ import annotations

import os
import signal
from pathlib import Path

from swimnomad.scenario.runtime.result import Result
from swimnomad.tools.batch.many import Job, run_job


def run_or_die_once(marker: Path, job: Job) -> Result:
    """A run; that with seed 5 ends the process of the first worker that tries it."""
    if job.seed == 5 and not marker.exists():
        marker.touch()
        os.kill(os.getpid(), signal.SIGKILL)
    return run_job(job).result

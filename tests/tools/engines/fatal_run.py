"""A job that can crash its worker, kept separate so that `engine_jobs` imports quickly."""

import os
import signal
from pathlib import Path

from swimnomad.scenario.results.result import Result
from swimnomad.tools.batch.many import Job, run_job


def run_or_die_once(marker: Path, job: Job) -> Result:
    """Run a job; seed 5 kills the first worker that attempts it."""
    if job.seed == 5 and not marker.exists():
        marker.touch()
        os.kill(os.getpid(), signal.SIGKILL)
    return run_job(job).result

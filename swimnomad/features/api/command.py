"""Runs the command of a `run` step, while the cluster's time follows the real clock."""

import math
import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import IO

from swimnomad.base.redaction import redact
from swimnomad.base.texts import printable
from swimnomad.errors import OperationError, error_text
from swimnomad.features.api.environment import environment_for
from swimnomad.features.api.facts import CommandSucceeded
from swimnomad.features.api.running import Commands
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.agenda import POLL
from swimnomad.scenario.steps.base.backend import Backend

TAIL_BYTES, TAIL_LINES = 2000, 3
"""How much of a command's output a result quotes."""


async def run_command(
    run: Run[Backend], command: str, directory: str, limit: float, label: str, text: str
) -> None:
    """Run a command for the step `label`, whose description is `text`.

    Raises:
        OperationError: Unless it exits with status 0 within `limit` seconds.
    """
    backend, start = run.backend, run.backend.now
    (commands,) = (one for one in run.overseers if isinstance(one, Commands))
    is_simulated = capabilities(backend.name).is_simulated
    with tempfile.TemporaryFile() as output, commands.serving(run) as ports:
        environment = environment_for(run, ports.urls() if ports else None)
        with _process(command, directory, environment, output) as process:
            while (status := process.poll()) is None and backend.now < start + limit:
                await run.wait_until(backend.now + (ports.serve() if ports else POLL))
        quoted = f": {tail}" if (tail := _tail(output)) else ""
    what = text.removeprefix("run ")
    if status != 0:
        raise OperationError(f"{what} {_failure(status, limit)}{quoted}", may_have_happened=True)
    run.stream.emit(CommandSucceeded(f"{label} (run)", f"{what} exited with status 0{quoted}"))
    if is_simulated:  # The steps after a quick command then run at the same time in each run.
        await run.wait_until(start + max(math.ceil(backend.now - start), 1))


def _failure(status: int | None, limit: float) -> str:
    if status is None:
        return f"was killed after its `limit` of {show_seconds(limit)}"
    return f"exited with status {status}" if status > 0 else f"was killed by signal {-status}"


@contextmanager
def _process(
    command: str, directory: str, environment: Mapping[str, str], output: IO[bytes]
) -> Iterator[subprocess.Popen[bytes]]:
    """Start a command, and kill it after the block, with all processes that it has left behind."""
    try:
        process = subprocess.Popen(
            ["/bin/sh", "-c", command],
            cwd=directory or None,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    except OSError as error:
        text = f"the command cannot be started: {error_text(error)}"
        raise OperationError(text, may_have_happened=False) from None
    with process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)


def _tail(output: IO[bytes]) -> str:
    """Return the last lines of a command's output as one line, without secrets."""
    start = output.seek(max(output.seek(0, os.SEEK_END) - TAIL_BYTES, 0))
    lines = output.read().decode(errors="replace").splitlines()
    # A line that was cut may have lost the name by which a secret is recognized.
    shown = [line.strip() for line in lines[1 if start else 0 :] if line.strip()][-TAIL_LINES:]
    return printable(" | ".join(redact(line, of_program=True) for line in shown))

"""Controls a Docker engine through the `docker` command."""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryFile
from typing import TypeVar
from urllib.parse import urlsplit

import trio

from swimnomad.errors import OperationError, UsageError
from swimnomad.live.runtime.nurseries import run_shielded

T = TypeVar("T")

QUERY_TIMEOUT = 30.0
"""Timeout in seconds for the commands that detect Docker and Compose."""
COMMAND_TIMEOUT = 300.0
_SHORT_ID = re.compile(rb"(?<![\w-])[0-9a-f]{12}\b")


def agent_image() -> str:
    """Return the name of the agent's image, which `docker-compose.yml` selects in the same way."""
    return os.environ.get("SWIMNOMAD_IMAGE") or "swimnomad"


async def docker(*words: str, timeout: float = COMMAND_TIMEOUT) -> str:
    """Run `docker` with these arguments, and return its stripped output; see `run_command`."""
    output = await run_command(["docker", *words], timeout=timeout)
    return output.decode(errors="replace").strip()


async def run_command(
    command: Sequence[str], stdin: bytes = b"", timeout: float = COMMAND_TIMEOUT
) -> bytes:
    """Run a command, and return its output.

    The command is shielded from cancellation, which would leave the engine in an unknown state.

    Raises:
        OperationError: If the command fails or times out.
    """
    return await run_shielded(partial(_run_to_end, command, stdin, timeout))


async def save_log(container: str, path: Path, *options: str, names: Mapping[str, str]) -> None:
    """Write a container's stdout and stderr to a file, with `names` in place of short IDs."""
    encoded = {old.encode(): new.encode() for old, new in names.items()}
    with TemporaryFile() as raw, path.open("wb") as file:
        command = ["docker", "logs", *options, container]
        await trio.run_process(command, stdout=raw, stderr=subprocess.STDOUT, check=False)
        raw.seek(0)
        for line in raw:
            file.write(_SHORT_ID.sub(lambda found: encoded.get(found[0], found[0]), line))


async def _run_to_end(command: Sequence[str], stdin: bytes, timeout: float) -> bytes:
    shown = f"`{' '.join(command[:6])}`"
    run = partial(
        trio.run_process,
        command,
        stdin=stdin,
        capture_stdout=True,
        capture_stderr=True,
        check=False,
        start_new_session=True,  # Ctrl-C must reach only this process, which cleans up.
    )
    with trio.move_on_after(timeout):
        done = await run()
        if done.returncode == 0:
            return bytes(done.stdout)
        raise OperationError(f"{shown} failed: {error_line(done.stderr)}", may_have_happened=True)
    raise OperationError(f"{shown} timed out after {timeout:g} s", may_have_happened=True)


def error_line(output: bytes) -> str:
    """Return the first line of output that mentions an error, or else the last line."""
    lines = [line.strip() for line in output.decode(errors="replace").splitlines() if line.strip()]
    errors = [line for line in lines if "error" in line.lower()]
    return (errors[:1] or lines[-1:] or ["no error output"])[0]


def _query(*command: str) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, timeout=QUERY_TIMEOUT, check=False
    )


def command_succeeds(*command: str) -> bool:
    """Return whether a command succeeds."""
    try:
        return _query(*command).returncode == 0
    except (OSError, subprocess.TimeoutExpired):
        return False


def check_engine() -> None:
    """Raise `UsageError` with the remedy unless the engine answers."""
    try:
        answer = _query("docker", "version", "--format", "{{.Server.Version}}")
    except FileNotFoundError:
        raise UsageError("`docker` command not found: install Docker (Debian: docker.io)") from None
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UsageError(f"`docker version` failed: {error}") from None
    if answer.returncode == 0:
        return
    why = error_line(answer.stderr)
    if "permission denied" in why.lower():
        raise UsageError(
            "permission denied for the Docker engine: run as root, or join the docker group"
        )
    raise UsageError(f"cannot connect to the Docker engine: start it first ({why})")


def engine_address(*, allow_remote: bool) -> str:
    """Return the address of the selected engine, without contacting it.

    Raises:
        UsageError: If it is on another machine, and that is not allowed.
    """
    address = os.environ.get("DOCKER_HOST", "")
    if not address or os.environ.get("DOCKER_CONTEXT"):
        with suppress(OSError, subprocess.TimeoutExpired):  # `check_engine` reports these.
            found = _query("docker", "context", "inspect", "--format", "{{.Endpoints.docker.Host}}")
            address = found.stdout.decode(errors="replace").strip()
    url = urlsplit(address if "://" in address else f"tcp://{address}")
    is_loopback = url.scheme == "tcp" and url.hostname in (None, "localhost", "127.0.0.1", "::1")
    if not (allow_remote or is_loopback or url.scheme in ("unix", "npipe")):
        raise UsageError(
            f"the Docker engine is on another machine ({url.hostname}); "
            "add --allow-remote-engine if that is intended"
        )
    return address

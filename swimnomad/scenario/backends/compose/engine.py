"""Controls a Docker engine through the `docker` command and either version of Compose."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import TypeVar

import trio  # noqa: TID251 - real containers live in real time

from swimnomad.base.names import Value
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.runtime.nurseries import plain_nursery

T = TypeVar("T")

IMAGE = "swimnomad"
IMAGE_VARIABLE = "SWIMNOMAD_IMAGE"
"""Environment variable that overrides the image name, as in `docker-compose.yml`."""
QUERY_TIMEOUT = 30.0
"""Timeout in seconds for the commands that detect Docker and Compose."""
COMMAND_TIMEOUT = 300.0
_COMPOSE = (("docker", "compose"), ("docker-compose",))


class ContainerEngine(Value, frozen=True):
    """A running Docker engine, with the Compose command and agent image to use."""

    compose: tuple[str, ...]
    image: str

    @classmethod
    def find(cls) -> ContainerEngine:
        """Detect Docker, Compose and the agent image without starting or changing anything.

        Raises:
            UsageError: If one of them is missing. The message explains how to get it.
        """
        _check_engine()
        compose = next((words for words in _COMPOSE if _works(*words, "version")), None)
        if compose is None:
            raise UsageError(
                "Docker Compose is missing: install Compose v2 (`docker compose`) or "
                "docker-compose 1.29"
            )
        image = os.environ.get(IMAGE_VARIABLE) or IMAGE
        if not _works("docker", "image", "inspect", image):
            raise UsageError(
                f"image {image} not found: build it in the swimnomad source directory with "
                f"`docker build -t {image} .`, or without registry access with "
                f"`containers/build {image}`"
            )
        return cls(compose, image)

    async def run(self, *words: str, stdin: bytes = b"", timeout: float = COMMAND_TIMEOUT) -> str:
        """Run `docker` with these arguments, and return its stripped output.

        The command is shielded from cancellation, which would leave the engine in an unknown state.

        Raises:
            OperationError: If the command fails or times out.
        """
        return await undisturbed(partial(_run_to_end, ["docker", *words], stdin, timeout))

    async def logs(self, container: str) -> bytes:
        """Return a container's combined stdout and stderr."""
        command = ["docker", "logs", container]
        done = await trio.run_process(
            command, capture_stdout=True, stderr=subprocess.STDOUT, check=False
        )
        return bytes(done.stdout)

    async def run_compose(self, file: str, project: str, *words: str) -> str:
        """Run Compose on a file; see `run`."""
        command = [*self.compose, "-f", file, "-p", project, *words]
        return await undisturbed(partial(_run_to_end, command))


async def undisturbed(work: Callable[[], Awaitable[T]]) -> T:
    """Run `work` to completion, even if the caller is cancelled or Ctrl-C is pressed.

    Ctrl-C interrupts only the main task, so the work runs in a separate task.
    """
    results: list[T] = []

    async def run_shielded() -> None:
        with trio.CancelScope(shield=True):
            results.append(await work())

    async with plain_nursery() as nursery:
        nursery.start_soon(run_shielded)
    return results[0]


async def _run_to_end(
    command: Sequence[str], stdin: bytes = b"", timeout: float = COMMAND_TIMEOUT
) -> str:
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
            return done.stdout.decode(errors="replace").strip()
        raise OperationError(f"{shown} failed: {reason_in(done.stderr)}", may_have_happened=True)
    raise OperationError(f"{shown} timed out after {timeout:g} s", may_have_happened=True)


def reason_in(output: bytes) -> str:
    """Return the first line of output that mentions an error, or else the last line."""
    lines = [line.strip() for line in output.decode(errors="replace").splitlines() if line.strip()]
    errors = [line for line in lines if "error" in line.lower()]
    return (errors[:1] or lines[-1:] or ["no error output"])[0]


def _query(*command: str) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, timeout=QUERY_TIMEOUT, check=False
    )


def _works(*command: str) -> bool:
    try:
        return _query(*command).returncode == 0
    except (OSError, subprocess.TimeoutExpired):
        return False


def _check_engine() -> None:
    try:
        answer = _query("docker", "version", "--format", "{{.Server.Version}}")
    except FileNotFoundError:
        raise UsageError("`docker` command not found: install Docker (Debian: docker.io)") from None
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UsageError(f"`docker version` failed: {error}") from None
    if answer.returncode == 0:
        return
    why = reason_in(answer.stderr)
    if "permission denied" in why.lower():
        raise UsageError(
            "permission denied for the Docker engine: run as root, or join the docker group"
        )
    raise UsageError(f"cannot connect to the Docker engine: start it first ({why})")

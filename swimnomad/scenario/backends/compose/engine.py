"""A Docker engine, spoken to by the commands that people use: `docker`, and Compose's two forms."""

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
"""The environment variable that names another image, here as in `docker-compose.yml`."""
LOOK_TIMEOUT = 30.0
"""Seconds until a question about the machine must be answered."""
COMMAND_TIMEOUT = 300.0
_COMPOSE = (("docker", "compose"), ("docker-compose",))


class ContainerEngine(Value, frozen=True):
    """An engine that answers, how to call Compose, and the image of an agent."""

    compose: tuple[str, ...]
    image: str

    @classmethod
    def find(cls) -> ContainerEngine:
        """Look for all that is needed; starts nothing and changes nothing.

        Raises:
            UsageError: Saying what is missing, and what to do.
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
                f"there is no image {image}: build it in swimnomad's folder with "
                f"`docker build -t {image} .`, or where nothing can be pulled with "
                f"`containers/build {image}`"
            )
        return cls(compose, image)

    async def run(self, *words: str, stdin: bytes = b"", timeout: float = COMMAND_TIMEOUT) -> str:
        """Run `docker` with these words to its end, whatever is cancelled meanwhile.

        Half of what a command was to do would be left behind, and nobody would know which half.

        Returns:
            What it printed, without white space at its ends.

        Raises:
            OperationError: If it failed, with its last words, or did not end in time.
        """
        return await undisturbed(partial(_run_to_end, ["docker", *words], stdin, timeout))

    async def logs(self, container: str) -> bytes:
        """All that a container has printed, on either output."""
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
    """Finish a piece of work, even if the caller is cancelled or Ctrl-C is pressed.

    Ctrl-C interrupts only the main task, wherever it waits; so another task does the work.
    """
    results: list[T] = []

    async def do_it() -> None:
        with trio.CancelScope(shield=True):
            results.append(await work())

    async with plain_nursery() as nursery:
        nursery.start_soon(do_it)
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
        start_new_session=True,  # a terminal's Ctrl-C is for us, who clean up after it
    )
    with trio.move_on_after(timeout):
        done = await run()
        if done.returncode == 0:
            return done.stdout.decode(errors="replace").strip()
        raise OperationError(f"{shown} failed: {reason_in(done.stderr)}", may_have_happened=True)
    raise OperationError(f"{shown} did not end within {timeout:g} s", may_have_happened=True)


def reason_in(output: bytes) -> str:
    """The line that says what went wrong: the first that speaks of an error, else the last."""
    lines = [line.strip() for line in output.decode(errors="replace").splitlines() if line.strip()]
    errors = [line for line in lines if "error" in line.lower()]
    return (errors[:1] or lines[-1:] or ["it did not say why"])[0]


def _look(*command: str) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, timeout=LOOK_TIMEOUT, check=False
    )


def _works(*command: str) -> bool:
    try:
        return _look(*command).returncode == 0
    except (OSError, subprocess.TimeoutExpired):
        return False


def _check_engine() -> None:
    try:
        answer = _look("docker", "version", "--format", "{{.Server.Version}}")
    except FileNotFoundError:
        raise UsageError(
            "there is no `docker` command here: install Docker (Debian: docker.io)"
        ) from None
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UsageError(f"`docker version` does not answer: {error}") from None
    if answer.returncode == 0:
        return
    why = reason_in(answer.stderr)
    if "permission denied" in why.lower():
        raise UsageError(
            "this user may not use the Docker engine: run as root, or as a member of the group "
            "docker"
        )
    raise UsageError(f"no Docker engine answers: start it ({why})")

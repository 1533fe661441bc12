"""A `docker-compose.yml` cluster for tests against real containers."""

import json
import os
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import httpx

from swimnomad.clusters.docker.engine import ContainerEngine

ROOT = Path(__file__).resolve().parent.parent.parent
PROJECT = "swimnomad-test"
PORTS: Mapping[str, int] = {
    **{f"s{number}": 4650 + number for number in range(1, 6)},
    **{f"c{number}": 4660 + number for number in range(1, 3)},
}
"""Published HTTP ports, as documented in docs/how-to/containers.md."""


def docker(*words: str) -> str:
    """Run a `docker` command and return its output."""
    done = subprocess.run(["docker", *words], capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"docker {' '.join(words)}: {done.stderr}"
    return done.stdout.strip()


def compose(*words: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run Compose on the project's own file."""
    command = [*ContainerEngine.find().compose, "-p", PROJECT, *words]
    environment = {**os.environ, **variables}
    return subprocess.run(
        command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False
    )


def composed(*words: str, **variables: str) -> str:
    """Run a Compose command, which must succeed, and return its output."""
    done = compose(*words, **variables)
    assert done.returncode == 0, f"compose {' '.join(words)}: {done.stderr}"
    return done.stdout.strip()


def container_of(service: str) -> str:
    """Return a service's container."""
    return composed("ps", "--quiet", service)


def health_of(service: str) -> str:
    """Return a container's health status: starting, healthy or unhealthy."""
    return docker("inspect", "--format", "{{.State.Health.Status}}", container_of(service))


def ask(service: str, path: str) -> Any:
    """Send a request to an agent's published port and return the response."""
    answer = httpx.get(f"http://127.0.0.1:{PORTS[service]}{path}", timeout=5, trust_env=False)
    answer.raise_for_status()
    return json.loads(answer.text)


def statuses(service: str) -> dict[str, str]:
    """Return the status of each member in an agent's member list."""
    members = ask(service, "/v1/agent/members")["Members"]
    return {member["Name"]: member["Status"] for member in members}


def wait_until_seen(service: str, expected: Mapping[str, str]) -> None:
    """Wait until an agent reports the expected member statuses."""
    wait_for(f"{service} sees {expected}", lambda: statuses(service) == expected)


def wait_until_healthy(service: str) -> None:
    """Wait until Docker reports the container as healthy."""
    wait_for(f"{service} is healthy", lambda: health_of(service) == "healthy")


def wait_for(
    what: str, holds: Callable[[], bool], seconds: float = 60, interval: float = 0.2
) -> None:
    """Poll until a condition is true.

    Raises:
        AssertionError: On timeout.
    """
    deadline = time.monotonic() + seconds
    while not _holds(holds):
        assert time.monotonic() < deadline, f"not so within {seconds:g} s: {what}"
        time.sleep(interval)


def _holds(holds: Callable[[], bool]) -> bool:
    try:
        return holds()
    except httpx.HTTPError:  # it may still be starting
        return False

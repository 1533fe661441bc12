"""Finds what the `compose` backend needs: either version of Compose, and the agent's image."""

from __future__ import annotations

from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.scenario.backends.attach.docker import agent_image, check_engine, run_command, works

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
        check_engine()
        compose = next((words for words in _COMPOSE if works(*words, "version")), None)
        if compose is None:
            raise UsageError(
                "Docker Compose is missing: install Compose v2 (`docker compose`) or "
                "docker-compose 1.29"
            )
        image = agent_image()
        if not works("docker", "image", "inspect", image):
            raise UsageError(
                f"image {image} not found: build it in the swimnomad source directory with "
                f"`docker build -t {image} .`, or without registry access with "
                f"`containers/build {image}`"
            )
        return cls(compose, image)

    async def run_compose(self, file: str, project: str, *words: str) -> None:
        """Run Compose on a file; see `run_command`."""
        command = [*self.compose, "-f", file, "-p", project, *words]
        await run_command(command)

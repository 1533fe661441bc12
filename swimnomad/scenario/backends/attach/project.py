"""Finds a Compose project by the labels of its containers, without running Compose."""

from __future__ import annotations

import io
import os
import tarfile
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import Any

import msgspec

from swimnomad.base.names import Value
from swimnomad.base.prose import natural_order
from swimnomad.base.suggestions import choices
from swimnomad.base.yaml_nodes import TEXT_BYTES_MAX
from swimnomad.clusters.docker.engine import docker, run_command
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.cluster.local import Condition
from swimnomad.live.cluster.registry import ClusterRefusal
from swimnomad.scenario.spec.targets import is_name

_LABEL = "com.docker.compose"
_CONDITIONS: Mapping[str, Condition] = {"running": "running", "paused": "paused"}


class ComposeContainer(Value, frozen=True):
    """The output of `docker inspect` for one container."""

    details: Mapping[str, Any]

    @property
    def id(self) -> str:
        """The full ID."""
        return str(self.details["Id"])

    @property
    def name(self) -> str:
        """The container's name, which stays the same if Compose recreates it."""
        return str(self.details["Name"]).lstrip("/")

    @property
    def condition(self) -> Condition:
        """Whether it is running, paused or stopped."""
        return _CONDITIONS.get(self.details["State"]["Status"], "stopped")

    @property
    def process(self) -> str:
        """A mark that changes with each start."""
        return f"{self.id} {self.details['State']['StartedAt']}"

    @property
    def network_mode(self) -> str:
        """A network's name, `host`, or `container:ID`."""
        return str(self.details["HostConfig"]["NetworkMode"])

    @property
    def addresses(self) -> dict[str, str]:
        """Its own IPv4 address on each network. A stopped container has none."""
        networks = self.details["NetworkSettings"]["Networks"] or {}
        return {name: one["IPAddress"] for name, one in networks.items() if one["IPAddress"]}

    @property
    def environment(self) -> dict[str, str]:
        """Its environment variables."""
        return dict(one.partition("=")[::2] for one in self.details["Config"]["Env"] or ())

    def label(self, name: str) -> str:
        """Return one of Compose's labels."""
        return str(self.details["Config"]["Labels"].get(f"{_LABEL}.{name}", ""))

    async def command_lines(self) -> list[str]:
        """Return the command lines of its processes or, if it is stopped, the likely ones."""
        if self.condition != "stopped":
            with suppress(OperationError):  # The engine may have no `ps`.
                rows = (await docker("top", self.id, "-ww", "-o", "pid,args")).splitlines()[1:]
                return [row.split(None, 1)[-1] for row in reversed(rows)]  # children first
        # An entrypoint script usually runs the program that the image is named after.
        image = PurePosixPath(self.details["Config"]["Image"]).name.partition(":")[0]
        words = " ".join([self.details["Path"], *self.details["Args"]]).split()
        lines = [" ".join(words[at:]) for at in reversed(range(min(len(words), 10)))]
        return [*lines, " ".join([image, *(self.details["Config"]["Cmd"] or ())])]

    async def read_files(self, path: str) -> dict[str, str]:
        """Return the text of a file, or of the HCL and JSON files in a directory, by path."""
        source = PurePosixPath(self.details["Config"]["WorkingDir"] or "/", path)
        archive = await run_command(["docker", "cp", "--follow-link", f"{self.id}:{source}", "-"])
        texts = {}
        with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
            for member in sorted(tar, key=lambda one: one.name):
                depth = member.name.count("/")
                is_wanted = not depth or (depth == 1 and member.name.endswith((".hcl", ".json")))
                if is_wanted and member.isfile() and (file := tar.extractfile(member)):
                    text = file.read(TEXT_BYTES_MAX).decode("utf-8-sig", "replace")
                    texts[str(source.parent / member.name)] = text
        return texts


async def inspect(*containers: str) -> list[ComposeContainer]:
    """Return the current state of some containers, or raise `OperationError`."""
    answer = await docker("container", "inspect", *containers)
    return list(map(ComposeContainer, msgspec.json.decode(answer)))


async def find_project(target: str) -> tuple[str, list[ComposeContainer]]:
    """Return the name and the containers of the project in a directory or file, or with a name.

    Raises:
        ClusterRefusal: If there is none.
        UsageError: If there are several.
    """
    labels = ("project", "project.working_dir", "project.config_files")
    form = "\t".join(["{{.ID}}", *(f'{{{{.Label "{_LABEL}.{name}"}}}}' for name in labels)])
    listing = await docker("ps", "--all", f"--filter=label={_LABEL}.oneoff=False", "--format", form)
    rows = [[*row.split("\t"), "", ""][:4] for row in listing.splitlines()]
    projects = sorted({row[1] for row in rows if _is_at(target, *row[2:])})
    if len(projects) > 1:
        raise UsageError(
            f"{target} has the projects {', '.join(projects)}; pass one of these names"
        )
    project = projects[0] if projects else target
    if ids := [row[0] for row in rows if row[1] == project]:
        return project, await inspect(*ids)
    known = choices(target, sorted({row[1] for row in rows}), "none")
    raise ClusterRefusal(
        f"no Compose project is up for {target!r}: start it with `docker compose up -d`, "
        f"or pass local for the cluster of `cluster up`; projects on this engine: {known}"
    )


def _is_at(target: str, directory: str, files: str) -> bool:
    paths = [Path(directory, file) for file in ("", *files.split(","))] if directory else []
    return os.path.realpath(target) in map(os.path.realpath, paths)


def by_node_name(containers: Sequence[ComposeContainer]) -> dict[str, ComposeContainer]:
    """Name containers after their services, in natural order. Replicas get their number."""
    counts, named = Counter(one.label("service") for one in containers), {}
    for container in containers:
        service = container.label("service")
        name = service.replace(".", "-")
        if counts[service] > 1 or not is_name(name) or name in named:  # `leader` is a target.
            name += f"-{container.label('container-number')}"
        named[name] = container
    return {name: named[name] for name in sorted(named, key=natural_order)}

"""Finds a Compose project by the labels of its containers, and the product that they run."""

import hashlib
import os
import re
import shlex
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path, PurePosixPath

import yaml

from swimnomad.base.prose import listed, natural_order
from swimnomad.base.suggestions import choices
from swimnomad.base.texts import read_text
from swimnomad.base.yaml_nodes import TEXT_BYTES_MAX, compose_all
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.docker import engine
from swimnomad.clusters.docker.container import Container
from swimnomad.clusters.ledger import KilledNode, Ledger
from swimnomad.clusters.places.containers import ContainerPlace
from swimnomad.clusters.places.place import AttachOptions, Use
from swimnomad.errors import ClusterRefusal, ConfigError, OperationError, UsageError
from swimnomad.live.cluster.state import state_home
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.configuration.command_line import (
    product_in,
    read_settings,
    runs_program,
    without_emulator,
)
from swimnomad.products.configuration.values import given_keys
from swimnomad.products.program import Program

_Lines = Mapping[str, Sequence[str]]
"""The command lines of each container, by node name."""
_LABEL = "com.docker.compose"
_PROJECT_NAME = re.compile(r"[a-z0-9][a-z0-9_-]*")
_TOP_LEVEL_KEY = re.compile(
    r"version|name|include|services|models|networks|volumes|secrets|configs|x-.*|<<"
)
"""The keys that the Compose Specification allows at the top of a file, and YAML's merge key."""
_TARGET_WORDS = ("leader", "random")
"""Names that no node may have, because they select nodes in scenarios."""
_WRAPPER_WORDS_MAX = 10
"""How many words of an entrypoint, such as `tini -- sh -c`, may precede the program."""


async def open_compose(
    options: AttachOptions, use: Use, find_program: Callable[[], Program | None]
) -> ContainerPlace:
    """Find the project for a directory, a file or a project name; see `OpenPlace`."""
    _check_target(options.target)
    program = find_program()
    keys = given_keys(options.key_file)
    address = engine.engine_address(allow_remote=options.allow_remote_engine)
    engine.check_engine()
    project, containers = await find_project(options.target)
    digest = hashlib.sha256(f"{address} {project}".encode()).hexdigest()[:16]
    processes = [container.process for container in containers]
    ledger = Ledger(state_home() / "attached" / digest, processes)
    by_name, killed = _by_node_name(_one_per_replica(containers)), ledger.read().killed
    lines = await _all_command_lines(by_name, killed)
    program, notes = program or _main_program(project, lines), list[str]()
    nodes_in = partial(_nodes_in, program, keys, notes)
    if not (nodes := await nodes_in(by_name, lines)):
        raise ClusterRefusal(f"no container of the Compose project {project} runs {program.title}")
    for node in nodes:
        node.networks = killed[node.name].addresses if node.name in killed else {}
    place = UserProject(project, nodes, containers, ledger, use)
    place.notes, place.nodes_in = notes, nodes_in
    place.known = {container.name for container in containers}
    return place


def _check_target(target: str) -> None:
    """Refuse a file that is not a Compose file, unless its name can also be that of a project."""
    if _PROJECT_NAME.fullmatch(target) or os.path.isdir(target) or not os.path.exists(target):
        return
    try:
        roots = compose_all(read_text(Path(target), TEXT_BYTES_MAX), target)
    except ConfigError:  # Most products' own files are not YAML, so a syntax error is no help.
        roots = []
    keys = [key for root in roots if isinstance(root, yaml.MappingNode) for key, _ in root.value]
    if not keys or not all(_TOP_LEVEL_KEY.fullmatch(str(key.value)) for key in keys):
        raise UsageError(
            f"{target} is not a Compose file; expected a running cluster. To simulate the settings"
            " in a configuration file or in Helm values, use"
            f" `--set cluster.config={shlex.quote(target)}` instead"
        )


class UserProject(ContainerPlace):
    """A project that the user has started, and may scale at any time.

    Attributes:
        known: The containers that existed at first, and those of the nodes that were added.
        nodes_in: Returns the nodes among some containers, given their command lines.
    """

    known: set[str]
    nodes_in: Callable[[Mapping[str, Container], _Lines], Awaitable[list[AttachedNode]]]

    async def find_added(self) -> list[AttachedNode]:
        if await engine.running_in_project(self.target) <= self.known:
            return []
        containers = await engine.inspect_project(self.target)
        added = {
            name: container
            for name, container in _by_node_name(_one_per_replica(containers)).items()
            if container.condition == "running"
            and container.name not in self.known
            and name not in self.roster.nodes
        }
        nodes = await self.nodes_in(added, await _all_command_lines(added, {}))
        self.known.update(node.container for node in nodes)
        # A step may have changed the other containers in the meantime.
        self.extend(nodes, list(added.values()))
        return nodes


async def _all_command_lines(
    by_name: Mapping[str, Container], killed: Mapping[str, KilledNode]
) -> _Lines:
    lines: dict[str, list[str]] = {}

    async def read(name: str) -> None:
        if name in killed and by_name[name].condition == "stopped":
            lines[name] = [killed[name].command]
        else:
            lines[name] = await _command_lines(by_name[name])

    await run_for_each(read, by_name)
    return lines


async def _nodes_in(
    program: Program,
    keys: Sequence[bytes],
    notes: list[str],
    by_name: Mapping[str, Container],
    lines: _Lines,
) -> list[AttachedNode]:
    """Return a configured node for each container that runs the program."""
    nodes = []
    for name, container in by_name.items():
        if command := next(filter(partial(runs_program, program), lines[name]), None):
            node = AttachedNode(name, "", program)
            node.container, node.command = container.name, command
            nodes.append(node)

    async def configure(node: AttachedNode) -> None:
        container = by_name[node.name]
        read = partial(engine.read_files, container)
        documents = await read_settings(
            node.command, program, read, container.environment, notes, allows_empty=True
        )
        node.configure(documents, keys)

    await run_for_each(configure, nodes)
    return nodes


async def find_project(target: str) -> tuple[str, list[Container]]:
    """Return the name and the containers of the project in a directory or file, or with a name.

    Raises:
        ClusterRefusal: If there is none.
        UsageError: If there are several.
    """
    labels = [f"{_LABEL}.project{suffix}" for suffix in ("", ".working_dir", ".config_files")]
    projects, at_target = set(), set()
    rows = await engine.service_containers(f"{_LABEL}.project", labels)
    for project, directory, files in rows.values():
        projects.add(project)
        paths = [Path(directory, file) for file in ("", *files.split(","))]
        if directory and os.path.realpath(target) in map(os.path.realpath, paths):  # noqa: ASYNC240
            at_target.add(project)
    if len(at_target) > 1:
        names = ", ".join(sorted(at_target))
        raise UsageError(f"{target} has the projects {names}; pass one of these names")
    project = at_target.pop() if at_target else target
    if project in projects:
        return project, await engine.inspect_project(project)
    known = choices(target, sorted(projects), "none")
    raise ClusterRefusal(
        f"no Compose project is up for {target!r}: start it with `docker compose up -d`, "
        f"or pass local for the cluster of `cluster up`; projects on this engine: {known}"
    )


def _one_per_replica(containers: Sequence[Container]) -> list[Container]:
    """Omit the second container that a replica has while Compose recreates it.

    The running one is kept, or else the one whose name has no temporary prefix.
    """
    by_replica: dict[tuple[str, str], list[Container]] = {}
    for container in containers:
        service = container.labels.get(f"{_LABEL}.service", "")
        number = container.labels.get(f"{_LABEL}.container-number", "")
        by_replica.setdefault((service, number), []).append(container)
    return [
        min(copies, key=lambda copy: (copy.condition == "stopped", len(copy.name)))
        for copies in by_replica.values()
    ]


def _by_node_name(containers: Sequence[Container]) -> dict[str, Container]:
    """Name containers after their services, in natural order. Replicas get their number."""
    services = [container.labels.get(f"{_LABEL}.service", "") for container in containers]
    replicas = Counter(services)
    by_name: dict[str, Container] = {}
    for service, container in zip(services, containers, strict=True):
        name = service.replace(".", "-")
        # In docker-compose.yml, the agent has a number in its name even if it is the only replica.
        is_replica = replicas[service] > 1 or container.environment.get("REPLICA_OF") == service
        if is_replica or name in _TARGET_WORDS or name in by_name:
            name += "-" + container.labels.get(f"{_LABEL}.container-number", "")
        by_name[name] = container
    return {name: by_name[name] for name in sorted(by_name, key=natural_order)}


async def _command_lines(container: Container) -> list[str]:
    """Return the command lines of its processes, children first, or else the likely ones."""
    if container.condition != "stopped":
        with suppress(OperationError):  # The engine may have no `ps`.
            if lines := await engine.command_lines(container):
                return [without_emulator(line) for line in reversed(lines)]
    words = container.start_command.split()
    starts = reversed(range(min(len(words), _WRAPPER_WORDS_MAX)))
    # An entrypoint script usually runs the program that the image is named after.
    image = PurePosixPath(container.image).name.partition(":")[0]
    return [*(" ".join(words[start:]) for start in starts), " ".join([image, *container.arguments])]


def _main_program(project: str, lines: _Lines) -> Program:
    """Return the product that the containers run, preferring one that runs in several."""
    counts: Counter[str] = Counter()
    for command_lines in lines.values():
        if product := next(filter(None, map(product_in, command_lines)), None):
            counts[product.name] += 1
    names = [name for name, count in counts.items() if count > 1] or list(counts)
    if len(names) > 1:
        raise UsageError(
            f"the Compose project {project} runs {listed(sorted(names))}; select one with --program"
        )
    if not names:
        raise ClusterRefusal(
            f"no container of the Compose project {project} runs a known product; "
            "describe your program with --program FILE"
        )
    return Program(product=names[0])

"""Turns the target of `--attach` into a fleet, and describes that for a scenario."""

from __future__ import annotations

import hashlib
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path, PurePosixPath
from typing import Literal

import trio  # noqa: TID251 - real agents run in real time
from msgspec.structs import replace

from swimnomad.base.names import Value
from swimnomad.base.platforms import require_unix
from swimnomad.base.prose import abbreviated, listed
from swimnomad.base.texts import printable
from swimnomad.clusters.docker.engine import check_engine, engine_address
from swimnomad.errors import UsageError
from swimnomad.live.cluster import registry
from swimnomad.live.cluster.registry import ClusterRefusal
from swimnomad.live.cluster.state import state_home
from swimnomad.live.runtime.interrupts import interrupts_deferred
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.configuration.values import KEY_VARIABLE, given_keys
from swimnomad.products.dskit import DSKIT
from swimnomad.products.nomad import NOMAD
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.scenario.backends.attach.containers import ContainerFleet
from swimnomad.scenario.backends.attach.fleet import AttachedFleet
from swimnomad.scenario.backends.attach.ledger import Ledger
from swimnomad.scenario.backends.attach.local import LocalFleet
from swimnomad.scenario.backends.attach.node import AttachedNode
from swimnomad.scenario.backends.attach.project import by_node_name, find_project
from swimnomad.scenario.backends.attach.settings import (
    ATTACHABLE,
    product_in,
    read_settings,
    runs_program,
    timings_of,
)
from swimnomad.scenario.backends.attach.writes import why_unwritable
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import load_tree, read_tree
from swimnomad.scenario.files.program_file import find_program
from swimnomad.scenario.spec.cluster import AttachedCluster, ScenarioCluster
from swimnomad.scenario.steps import STEPS


class AttachOptions(Value, frozen=True):
    """The values of `--attach` and of the options that go with it."""

    target: str
    program: str = ""
    key_file: Path | None = None
    allow_commands: bool = False
    allow_remote_engine: bool = False
    keep_faults: bool = False

    @property
    def is_local(self) -> bool:
        """Whether the target is `local` or `local:BASE`."""
        return self.target.partition(":")[0] == "local"


@contextmanager
def attach(
    options: AttachOptions,
    use: Literal["run", "change", "read"],
    scenario: Path | None = None,
) -> Iterator[AttachedFleet]:
    """Yield the fleet of a running cluster.

    Args:
        options: The cluster.
        use: A `run` has the cluster to itself, and a `change` is refused while a run is active.
        scenario: A scenario file, which may name the program.

    Raises:
        UsageError: If the options are invalid or ambiguous, or Docker cannot be used.
        ClusterRefusal: If there is no such cluster, or a run is active on it.
    """
    require_unix("--attach")
    fleet: AttachedFleet
    if options.is_local:
        if options.program not in ("", "swimnomad"):
            raise UsageError("--program cannot be used with a local cluster, which runs swimnomad")
        fleet = LocalFleet().adopt(registry.find(options.target.partition(":")[2] or None))
    else:
        fleet = trio.run(_find_containers, options, _program(options, scenario), use)
    fleet.keeps_faults = options.keep_faults
    with ExitStack() as stack:
        if use != "read":
            stack.enter_context(fleet.ledger.locked(fleet.title, is_exclusive=use == "run"))
            trio.run(fleet.check_unused)
        try:
            yield fleet
        finally:
            with interrupts_deferred():
                fleet.close()


def _program(options: AttachOptions, scenario: Path | None) -> Program | None:
    """Return the program that the members run, or None to detect it."""
    name = options.program
    if name in BY_NAME:
        if BY_NAME[name] not in ATTACHABLE.values():
            raise UsageError(
                f"cannot attach to {BY_NAME[name].title}; describe it in a program file"
            )
        return Program(product=BY_NAME[name].name)
    cluster = (
        load_tree(read_tree(scenario), scenario, None).cluster if scenario else ScenarioCluster()
    )
    cluster = replace(cluster, program=find_program(name, cluster)) if name else cluster
    program = cluster.main_program
    if not program.command:
        product = program.definition
        return Program(product=product.name) if cluster.program and product else None
    commands = [
        shlex.join(one.command) for one in (program.members, program.leader) if one and one.command
    ]
    if commands and not options.allow_commands:
        raise UsageError(
            printable(f"the program would run {listed(commands)} in the containers; ")
            + "if you trust that, add --allow-commands"
        )
    return program


async def _find_containers(
    options: AttachOptions, program: Program | None, use: str
) -> ContainerFleet:
    keys = given_keys(options.key_file)
    engine = engine_address(allow_remote=options.allow_remote_engine)
    check_engine()
    project, containers = await find_project(options.target)
    digest = hashlib.sha256(f"{engine} {project}".encode()).hexdigest()[:16]
    ledger = Ledger(state_home() / "attached" / digest, [one.process for one in containers])
    named, killed = by_node_name(containers), ledger.read().killed
    lines: dict[str, list[str]] = {}

    async def read_lines(name: str) -> None:
        is_killed = name in killed and named[name].condition == "stopped"
        lines[name] = [killed[name].command] if is_killed else await named[name].command_lines()

    await run_for_each(read_lines, named)
    program = program or _main_program(project, lines)
    nodes, notes = {}, list[str]()
    for name, container in named.items():
        if line := next((one for one in lines[name] if runs_program(program, one)), None):
            nodes[name] = AttachedNode(name, "", program)
            nodes[name].container, nodes[name].command = container.name, line
    if not nodes:
        raise ClusterRefusal(f"no container of the Compose project {project} runs {program.title}")

    async def configure(node: AttachedNode) -> None:
        read, environment = named[node.name].read_files, named[node.name].environment
        node.configure(await read_settings(node.command, program, read, environment, notes), keys)

    await run_for_each(configure, nodes.values())
    fleet = ContainerFleet(f"{project}/{use}")
    fleet.title, fleet.target = f"the Compose project {project}", project
    fleet.ledger, fleet.notes = ledger, notes
    fleet.adopt(list(nodes.values()), containers)
    return fleet


def _main_program(project: str, lines: Mapping[str, Sequence[str]]) -> Program:
    """Return the product that the containers run. A single container is no rival to a cluster."""
    found = (next(filter(None, map(product_in, its)), None) for its in lines.values())
    counts = Counter(product.name for product in found if product)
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


async def drop_non_members(fleet: AttachedFleet) -> None:
    """Leave out the running nodes that are in no member list.

    Raises:
        ClusterRefusal: If a member's list cannot be read.
    """
    seen = await fleet.examine()
    members = {name for names in seen.values() for name in names} | set(seen)
    for name, node in list(fleet.nodes.items()):
        if node.problem and (name in members or not seen):
            raise ClusterRefusal(
                printable(f"cannot read the member list of {name}: {node.problem}. ")
                + f"If gossip is encrypted, pass the key with --key-file or in {KEY_VARIABLE}"
            )
        if node.problem:
            del fleet.nodes[name]


def describe(fleet: AttachedFleet) -> AttachedCluster:
    """Describe a cluster for a scenario, in which only the running members take part.

    Raises:
        ClusterRefusal: If it has faults, or cannot be observed.
    """
    return fleet.run(lambda: _describe(fleet))


async def _describe(fleet: AttachedFleet) -> AttachedCluster:
    fleet.check_no_faults()
    if paused := [name for name, node in fleet.nodes.items() if node.condition == "paused"]:
        raise ClusterRefusal(f"{paused[0]} is paused; resume it with `swimnomad cluster resume`")
    await drop_non_members(fleet)
    nodes = fleet.nodes = {
        name: one for name, one in fleet.nodes.items() if one.condition == "running"
    }
    if not nodes:
        raise ClusterRefusal(f"no member of {fleet.title} is running")
    notes = list(fleet.notes)
    cluster = await cluster_of(fleet, notes)
    refusals, first = await fleet.refusals(), next(iter(nodes.values()))
    if first.is_own and (why := await why_unwritable(first)):
        refusals["write"] = why
    elif first.program.definition is NOMAD:
        refusals["write"] = "would create namespaces, and is not supported on an attached Nomad"
    product = first.program.definition
    if product is DSKIT and PurePosixPath(first.command.split()[0]).name not in ATTACHABLE:
        notes.append(f"Assumed {DSKIT.title}'s defaults, since the nodes have -memberlist flags.")
    if hidden := next((one for one in nodes.values() if one.source.url != _api_of(one)), None):
        why = f"needs the HTTP API, which {hidden.name} does not offer without TLS or a token"
        refusals |= {word: why for word, kind in STEPS.items() if not kind.IS_UNIVERSAL}
        refusals |= {word: why for word, kind in CHECKS.items() if not kind.IS_UNIVERSAL}
        refusals |= {"leave": why} if "leave" in hidden.program.features else {}
        notes.append(f"The HTTP API of {hidden.name} could not be used, so Raft was not observed.")
        cluster = replace(cluster, raft=False, servers=())
    clients = tuple(fleet.running_clients())
    return AttachedCluster(
        fleet.title, cluster, tuple(nodes), refusals, tuple(dict.fromkeys(notes)), clients
    )


def _api_of(node: AttachedNode) -> str:
    """Return the URL of the member list of a product whose steps also use HTTP."""
    launcher = node.program.launcher
    return launcher.members.url if launcher and launcher.leader else node.source.url


async def cluster_of(fleet: AttachedFleet, notes: list[str]) -> ScenarioCluster:
    """Return the members and their settings as a `cluster` section; add what was assumed."""
    await fleet.read_settings()
    nodes = fleet.nodes
    first = next(iter(nodes.values()))
    cluster, *others = (timings_of(one.documents, one.program, notes) for one in nodes.values())
    if any(one.bound(len(nodes)) != cluster.bound(len(nodes)) for one in others):
        notes.append(
            f"The nodes' gossip settings differ; time limits follow those of {first.name}."
        )
    if alone := [name for name in fleet.all_nodes if name not in nodes | fleet.running_clients()]:
        notes.append(f"Left alone, because stopped or not gossiping: {abbreviated(alone, 8)}.")
    regions: dict[str, tuple[str, ...]] = {}
    for name, node in nodes.items():
        regions[fleet.region_of(node)] = (*regions.get(fleet.region_of(node), ()), name)
    servers = tuple(name for name, node in nodes.items() if node.is_server)
    return replace(
        cluster,
        nodes=tuple(nodes),
        regions=dict(regions) if len(regions) > 1 else {},
        raft=bool(servers),
        servers=servers if len(servers) < len(nodes) else (),
        program=None if first.program == OWN_AGENT else first.program,
        start="converged",
        version=await first.version(),
    )

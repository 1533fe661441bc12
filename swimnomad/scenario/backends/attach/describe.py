"""Attaches to a running cluster, and describes it in the terms of a scenario file."""

import logging
import re
import shlex
from collections.abc import Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path, PurePosixPath

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated, listed
from swimnomad.base.texts import printable
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.cluster import RunningCluster, open_cluster
from swimnomad.clusters.places.place import AttachOptions, FaultLimits, Use
from swimnomad.clusters.roster import Roster
from swimnomad.clusters.written_data import keys_url, why_unwritable
from swimnomad.errors import ClusterRefusal, UsageError
from swimnomad.nomad.config.blocks import GossipConfig
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.configuration.command_line import ATTACHABLE
from swimnomad.products.configuration.documents import ConfigDocument
from swimnomad.products.configuration.settings import configuration_in
from swimnomad.products.configuration.values import last_value
from swimnomad.products.dskit import DSKIT
from swimnomad.products.gaps import Area
from swimnomad.products.nomad import NOMAD
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import load_tree, read_tree
from swimnomad.scenario.files.program_file import find_program
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.initial_conditions import AttachedCluster
from swimnomad.scenario.steps import STEPS

logger = logging.getLogger(__name__)


def attach(
    options: AttachOptions, use: Use, scenario: Path | None = None
) -> AbstractContextManager[RunningCluster]:
    """Open a cluster, whose program the options or a scenario file may name; see `open_cluster`."""
    return open_cluster(options, use, partial(_program, options, scenario))


def _program(options: AttachOptions, scenario: Path | None) -> Program | None:
    """Return the program that the members run, or None to detect it."""
    if product := BY_NAME.get(options.program):
        if product not in ATTACHABLE.values():
            raise UsageError(f"cannot attach to {product.title}; describe it in a program file")
        return Program(product=product.name)
    cluster = ScenarioCluster()
    if scenario is not None:
        cluster = load_tree(read_tree(scenario), scenario, None).cluster
    if options.program:
        cluster = replace(cluster, program=find_program(options.program, cluster))
    program = cluster.main_program
    if not program.command:
        product = program.definition
        return Program(product=product.name) if cluster.program and product else None
    sources = filter(None, (program.members, program.leader))
    commands = [shlex.join(source.command) for source in sources if source.command]
    if commands and not options.allow_commands:
        raise UsageError(
            printable(f"the program would run {listed(commands)} in the containers; ")
            + "if you trust that, add --allow-commands"
        )
    return program


def describe(running: RunningCluster) -> AttachedCluster:
    """Describe a cluster for a scenario, in which only the running members take part.

    A cluster that is only watched may have faults. Their nodes then take part too.

    Raises:
        ClusterRefusal: If it has faults, or cannot be observed.
    """
    return running.run(partial(_describe, running))


async def _describe(running: RunningCluster) -> AttachedCluster:
    await _keep_running_members(running)
    members, notes = running.roster.members, list(running.place.notes)
    cluster = await cluster_of(running.roster, notes)
    refusals = _refusals(await running.faults.place.limits())
    first = next(node for node in members.values() if node.condition == "running")
    product = first.program.definition
    has_store = first.is_own or bool(cluster.raft and keys_url(first, ""))
    if has_store and (why := await why_unwritable(first)):
        refusals["write"] = why
    elif product is NOMAD:
        refusals["write"] = "would create namespaces, and is not supported on an attached Nomad"
    if product is DSKIT and PurePosixPath(first.command.split()[0]).name not in ATTACHABLE:
        notes.append(f"Assumed {DSKIT.title}'s defaults, since the nodes have -memberlist flags.")
    if closed := next(filter(_lacks_api, members.values()), None):
        why = f"needs the HTTP API, which {closed.name} does not offer without TLS or a token"
        refusals |= {word: why for word, kind in STEPS.items() if not kind.IS_UNIVERSAL}
        refusals |= {word: why for word, kind in CHECKS.items() if not kind.IS_UNIVERSAL}
        if "leave" in closed.program.features:
            refusals["leave"] = why
        notes.append(f"The HTTP API of {closed.name} could not be used, so Raft was not observed.")
        cluster = replace(cluster, raft=False, servers=())
    elif problem := running.survey.raft_problem:
        notes.append(f"Raft was not observed: {problem}.")
        logger.warning("note: %s", problem)
    clients = _running_clients(running.roster)
    if closed and clients:  # Only the servers' API has their status.
        notes.append("The clients were left alone, since their status could not be read.")
        clients = []
    return AttachedCluster(
        running.place.title,
        cluster,
        tuple(members),
        refusals,
        tuple(dict.fromkeys(notes)),
        tuple(clients),
        running.selected,
        tuple(sorted({running.roster.nodes[name].pool for name in clients})),
        has_outside=running.place.outside() is not None,
        left_alone=tuple(sorted(running.roster.nodes.keys() - {*members, *clients})),
    )


async def _keep_running_members(running: RunningCluster) -> None:
    faulty: set[str] = set()
    if running.is_watching:
        faults = running.faults.ledger.read()
        faulty = {*faults.killed, *faults.paused}
    else:
        running.faults.check_none_active()
    await running.survey.drop_non_members()
    members = running.roster.members
    for name, node in members.items():
        if node.condition == "paused" and not running.is_watching:
            raise ClusterRefusal(f"{name} is paused; resume it with `swimnomad cluster resume`")
    if note := await running.keep_one_datacenter():
        logger.warning("%s", note)
    for name, node in list(members.items()):
        if node.condition == "stopped" and name not in faulty:
            del members[name]
    if all(node.condition != "running" for node in members.values()):
        raise ClusterRefusal(f"no member of {running.place.title} is running")


def _refusals(limits: FaultLimits) -> dict[str, str]:
    """Return the limits under the keys of `AttachedCluster.refusals`."""
    reasons = asdict(limits) | {
        "api": limits.delays or limits.links,
        "client_api": limits.client_delays or limits.client_links,
    }
    return {name.replace("_", "-"): why for name, why in reasons.items() if why}


def _lacks_api(node: AttachedNode) -> bool:
    """Return whether a product whose steps use HTTP could be observed only with a push/pull."""
    launcher = node.program.launcher
    return bool(launcher and launcher.leader and node.source.url != launcher.members.url)


def _running_clients(roster: Roster[AttachedNode]) -> list[str]:
    nodes = roster.nodes.values()
    return [node.name for node in nodes if node.is_client and node.condition == "running"]


async def cluster_of(roster: Roster[AttachedNode], notes: list[str]) -> ScenarioCluster:
    """Return the members and their settings as a `cluster` section; add what was assumed."""
    members = list(roster.members.values())
    first, size = members[0], len(members)
    cluster, *others = (timings_of(node.documents, node.program, notes) for node in members)
    if any(other.bound(size) != cluster.bound(size) for other in others):
        notes.append(
            f"The nodes' gossip settings differ; time limits follow those of {first.name}."
        )
    taking_part = {*roster.members, *_running_clients(roster)}
    if left_alone := [name for name in roster.nodes if name not in taking_part]:
        notes.append(f"Left alone, because stopped or not gossiping: {abbreviated(left_alone, 8)}.")
    regions: dict[str, tuple[str, ...]] = {}
    for node in members:
        regions[node.pool] = (*regions.get(node.pool, ()), node.name)
    servers = tuple(node.name for node in members if node.is_server)
    if any(node.raft_problem for node in members):
        servers = ()
    return replace(
        cluster,
        nodes=tuple(roster.members),
        regions=dict(regions) if len(regions) > 1 else {},
        raft=bool(servers),
        servers=servers if len(servers) < size else (),
        program=None if first.program == OWN_AGENT else first.program,
        start="converged",
        version=await first.version(),
    )


def timings_of(
    documents: Sequence[ConfigDocument], program: Program, notes: list[str]
) -> ScenarioCluster:
    """Return a cluster with the profile and the settings of a node."""
    product = program.definition
    if product is None:
        notes.append(f"Assumed that {program.title} has memberlist's LAN timings.")
        return ScenarioCluster(profile="lan")
    is_own = product is OWN_AGENT.definition
    profile, settings, scale = product.profile, {}, 1.0
    config, problem = None, ""
    unsimulated: dict[str, Area] = {}
    try:
        config = configuration_in(documents, documents[0].path, product) if documents else None
    except UsageError as error:
        problem, unsimulated = printable(f" ({error})"), {"its configuration": "gossip"}
    if config is None:
        notes.append(
            f"Could not read the gossip settings{problem}, "
            f"so those of {product.title} were assumed."
        )
    else:
        profile, settings, unsimulated = config.profile, config.settings, config.unsimulated
        notes += [note for note in config.notes if "; assumed " in note]
        notes += config.unread
    flag = last_value(documents, ("-profile",))
    if protocol := re.fullmatch("[23]", last_value(documents, ("-raft-protocol",))):
        settings["raft_protocol"] = int(protocol[0])
        unsimulated.pop("raft-protocol", None)
    if is_own:
        # Scenarios turn coordinates off, but by default an agent sends them in every ack.
        settings.setdefault("coordinates", GossipConfig().coordinates)
        with suppress(ValueError):
            scale = float(last_value(documents, ("gossip.scale",)))
    return ScenarioCluster(
        product="" if is_own else product.name,
        profile=next((name for name in product.profiles if name == flag), profile),
        scale=scale,
        overrides=settings,
        version=config.version if config else "",
        join_self=bool(config and config.joins_self),
        unsimulated=unsimulated,
    )

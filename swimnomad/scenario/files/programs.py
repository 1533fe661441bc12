"""Prepares a scenario for the programs that its nodes run."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path

from msgspec.structs import replace

from swimnomad.base.prose import listed
from swimnomad.base.texts import printable
from swimnomad.errors import UsageError
from swimnomad.products.product import Product, is_before, version_in
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.protocol.swim.config import PROFILES, profile_settings
from swimnomad.scenario.files.storms import skips_joins
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, all_steps
from swimnomad.scenario.steps.base.step_traits import Requirement
from swimnomad.scenario.steps.loops import map_steps


def programs_of(scenario: Scenario) -> list[Program]:
    """Return each program that a node runs, at the start or after a restart."""
    cluster = scenario.cluster
    names = (step.args.new_program for step in all_steps(scenario.steps))
    later = [cluster.program_named(name) for name in names if name]
    found: list[Program] = []
    initial = cluster.node_programs.values() if cluster.kind else [cluster.main_program]
    for program in (*initial, *later):
        if program not in found:
            found.append(program)
    return found


def check_commands_allowed(scenario: Scenario, remedy: str) -> None:
    """Raise `UsageError` with the commands that a scenario names, if there are any."""
    commands = [
        f"{line}  (in {program.directory or '.'})"
        for program in programs_of(scenario)
        for line in program.commands
    ]
    commands += [
        f"the Python function {function}  (in {scenario.cluster.app_dir or '.'})"
        for function in filter(None, (scenario.cluster.app, scenario.cluster.app_members))
    ]
    if commands:
        lines = "".join(f"\n    {printable(line)}" for line in dict.fromkeys(commands))
        raise UsageError(
            f"{printable(scenario.name)} would run these commands with your permissions:{lines}\n"
            f"Nothing was started. If you trust them, {remedy}."
        )


def with_default_timings(scenario: Scenario) -> Scenario:
    """Return a scenario that names no profile, with the default profile of its real program."""
    products = _real_products(scenario)
    if scenario.cluster.product or not products:
        return scenario
    return replace(scenario, cluster=replace(scenario.cluster, profile=products[0].profile))


def as_configured(scenario: Scenario) -> Scenario:
    """Return the scenario with the gossip settings that its programs really get.

    The profile is translated into the product's settings as far as it has them, so that time
    bounds and simulated runs describe the same cluster as the real one.
    """
    cluster, product = scenario.cluster, _configured_product(scenario)
    if product is None or product is cluster.definition:
        return scenario
    has_profile = cluster.profile in product.profiles and cluster.scale == 1
    wanted = {**({} if has_profile else _profile_changes(cluster)), **cluster.settings}
    wanted |= cluster.overrides
    cluster = replace(
        cluster.with_product(product.name),
        profile=cluster.profile if has_profile else product.profile,
        overrides={name: value for name, value in wanted.items() if name in product.changeable},
    )
    return replace(scenario, cluster=cluster)


def with_real_version(scenario: Scenario) -> Scenario:
    """Return the scenario with the version that its program's binary reports.

    This runs the binary, so call `check_commands_allowed` first.

    Raises:
        UsageError: If the scenario names another version.
    """
    cluster, program = scenario.cluster, scenario.cluster.main_program
    if scenario.attached or not (program.launcher and program.launcher.version_path):
        return scenario
    binary = os.path.expanduser(program.binary or program.launcher.binaries[0])
    path = str(Path(program.directory, binary).absolute()) if "/" in binary else binary
    real = _version_of(shutil.which(path, path=program.env.get("PATH")) or "")
    if real and cluster.version and not f"{real}.".startswith(f"{version_in(cluster.version)}."):
        raise UsageError(
            f"cluster.version is {cluster.version}, but the binary is {program.title} {real}; "
            "remove the key, or select another binary with --binary"
        )
    return replace(scenario, cluster=replace(cluster, version=real or cluster.version))


@cache
def _version_of(binary: str) -> str:
    """Return the version that a binary prints; empty if it cannot be run."""
    with suppress(OSError, subprocess.SubprocessError):
        done = subprocess.run(
            [binary, "version"], stdin=subprocess.DEVNULL, capture_output=True, timeout=10
        )
        return version_in(done.stdout.decode(errors="replace"))
    return ""


def _real_products(scenario: Scenario) -> list[Product]:
    products = [one.definition for one in programs_of(scenario) if one.definition]
    return [product for product in products if product is not OWN_AGENT.definition]


def _configured_product(scenario: Scenario) -> Product | None:
    """Return the product that limits the settings of the whole pool, if there is one."""
    products = [one.definition for one in programs_of(scenario) if one.definition]
    others = _real_products(scenario)
    fixed = [product for product in others if len(product.profiles) == 1]
    if fixed:
        return fixed[0]
    # A product with a choice of profiles follows swimnomad's agents; validation ensures it can.
    return others[0] if others and others == products else None


def _profile_changes(cluster: ScenarioCluster) -> dict[str, object]:
    """Return the settings in which the cluster's scaled profile differs from the LAN profile."""
    lan, own = profile_settings("lan"), profile_settings(cluster.profile, cluster.scale)
    return {name: value for name, value in own.items() if value != lan.get(name)}


def may_leave(scenario: Scenario) -> bool:
    """Return whether a step of the scenario makes a node leave gracefully."""
    # A script's steps are not known in advance.
    return scenario.exact_timing or any(step.args.leaves for step in all_steps(scenario.steps))


def requirements_of(scenario: Scenario) -> set[Requirement]:
    """Return what real hosts must provide for the steps of a scenario."""
    return {one for step in all_steps(scenario.steps) for one in step.args.requirements()}


def launch_changes(scenario: Scenario) -> dict[str, str]:
    """Return the settings that the launchers of the scenario's programs change by themselves."""
    changes: dict[str, str] = {}
    started = [] if scenario.attached else programs_of(scenario)
    for launcher in filter(None, (one.launcher for one in started)):
        changes |= launcher.changes
        if launcher.leave_setting and may_leave(scenario):
            changes[launcher.leave_setting] = "true"
    return changes


def program_notes(scenario: Scenario, on: str) -> list[str]:
    """Return sentences that say what ran, and how it differs from the scenario's product."""
    cluster, programs = scenario.cluster, programs_of(scenario)
    if found := scenario.attached:
        return [f"This ran on {found.title}.", *found.notes]
    if programs == [OWN_AGENT]:
        notes = list(stand_in_notes(scenario, on))
        if capabilities(on).skips_joins and skips_joins(scenario):
            notes.append(
                "The cluster started converged, because the first step only waits for its joins. "
                "They would dominate the queues and the total traffic, so those are unknown."
            )
        return notes
    titles = listed(list(dict.fromkeys(one.title for one in programs)))
    changes = [f"{name} = {value}" for name, value in launch_changes(scenario).items()]
    notes = [f"The nodes ran {titles}{f', started with {listed(changes)}' if changes else ''}."]
    if cluster.overrides and any(one.command for one in programs):
        notes.append("The overrides were not applied to the command, which has its own settings.")
    product, real = _configured_product(scenario), as_configured(scenario).cluster
    if product is None or real is cluster:
        return notes
    if not product.settings:
        if PROFILES[real.profile] != PROFILES[cluster.profile] or cluster.scale != 1:
            notes.append(
                f"{product.title} always has the timings of the {real.profile} profile, "
                f"so the scenario's {cluster.profile} profile was not applied and its time limits "
                "may not fit."
            )
        return notes
    values = product.values(real.overrides, real.profile)
    wanted = {**_profile_changes(cluster), **cluster.settings}
    if missed := [name for name, value in wanted.items() if values.get(name) != value]:
        notes.append(
            f"The {cluster.product or cluster.profile} timings were applied except for "
            f"{listed(missed)}, which {product.title} does not let you change."
        )
    return notes


def _version_notes(scenario: Scenario) -> Iterator[str]:
    """Yield the settings that an earlier version ignores."""
    cluster, product = scenario.cluster, scenario.cluster.definition
    for earlier in product.differences(cluster.version):
        for name, value in earlier.fixed.items():
            if cluster.overrides.get(name, value) != value:
                yield f"{product.title} before {earlier.before} ignores `{name}`."


def stand_in_notes(scenario: Scenario, on: str) -> Iterator[str]:
    """Yield what is assumed when swimnomad's own code runs in place of a product."""
    cluster, product = scenario.cluster, scenario.cluster.definition
    if product.note:
        yield product.note
    if is_before(cluster.version, product.oldest_version):
        yield (
            f"{product.title} {cluster.version} is older than {product.oldest_version}, the oldest "
            "version that is modelled; its gossip, Raft and Autopilot may behave differently."
        )
    yield from _version_notes(scenario)
    if cluster.has_wan_pool:
        yield _pool_note(cluster)
    if cluster.clients and not capabilities(on).is_simulated:
        yield f"The clients ran swimnomad, which leaves a hung server sooner than {product.title}."
    if product.dskit and not capabilities(on).limits_tcp_writers:
        yield (
            f"The model does not simulate {product.title}'s limit on concurrent writers. Under "
            "network faults or high latency, it has too few suspicions and false positives."
        )
    if not cluster.raft or product is OWN_AGENT.definition:
        return
    if not capabilities(on).is_simulated:
        yield f"The nodes ran swimnomad, which elects a leader sooner than {product.title}."
    elif not product.has_raft:
        yield f"{product.title} has no Raft; the Raft servers were simulated with Nomad's timings."
    elif "raft_multiplier" not in product.agent_settings:
        yield f"Raft had Nomad's timings, because none are defined for {product.title}."
    limit = product.drops_protocol_2
    if (
        limit
        and cluster.agent_values["raft_protocol"] == 2
        and not is_before(cluster.version, limit)
    ):
        yield f"{product.title} {limit} and later refuses to start with Raft protocol 2."


def _pool_note(cluster: ScenarioCluster) -> str:
    """Return a sentence on the pool that was simulated, and the one that was not."""
    if cluster.is_wan_pool:
        return (
            "All nodes had the timings of the WAN pool, to which gossip_lan does not apply. Within "
            "a datacenter, nodes are marked failed much sooner; set `profile: lan` to see that."
        )
    return (
        "All nodes had the timings of a LAN pool. Other datacenters notice a failure much later, "
        "in the WAN pool; set `profile: wan` to see that."
    )


def for_simulator(scenario: Scenario) -> Scenario:
    """Return the scenario with its programs' settings, but without the programs."""
    return without_programs(as_configured(scenario))


def without_programs(scenario: Scenario) -> Scenario:
    """Return the scenario with swimnomad's agent on every node."""
    cluster = replace(scenario.cluster, program=None, programs={}, kind={})
    steps = tuple(map_steps(scenario.steps, _without_program))
    return replace(scenario, cluster=cluster, steps=steps, attached=None)


def _without_program(args: StepKind) -> StepKind:
    return replace(args, program="") if args.new_program else args

"""Adapts a scenario to the settings and versions of the real programs that it names."""

import os
import shutil
import subprocess
from contextlib import suppress
from functools import cache
from pathlib import Path

from msgspec.structs import replace

from swimnomad.base.prose import listed
from swimnomad.errors import UsageError
from swimnomad.products.product import Product, version_in
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.protocol.swim.config import PROFILES, profile_settings
from swimnomad.scenario.files.programs import programs_of
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, all_steps
from swimnomad.scenario.steps.loops import map_steps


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
    if scenario.attached or not (program.launcher and program.launcher.version_argument):
        return scenario
    names = program.launcher.binaries
    binary = os.path.expanduser(program.binary or next(filter(shutil.which, names), names[0]))
    path = str(Path(program.directory, binary).absolute()) if "/" in binary else binary
    found = shutil.which(path, path=program.env.get("PATH")) or ""
    real = _version_of(found, program.launcher.version_argument)
    if real and cluster.version and not f"{real}.".startswith(f"{version_in(cluster.version)}."):
        raise UsageError(
            f"cluster.version is {cluster.version}, but the binary is {program.title} {real}; "
            "remove the key, or select another binary with --binary"
        )
    return replace(scenario, cluster=replace(cluster, version=real or cluster.version))


@cache
def _version_of(binary: str, argument: str) -> str:
    """Return the version that a binary prints; empty if it cannot be run."""
    with suppress(OSError, subprocess.SubprocessError):
        done = subprocess.run(
            [binary, argument], stdin=subprocess.DEVNULL, capture_output=True, timeout=10
        )
        return version_in((done.stdout or done.stderr).decode(errors="replace"))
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


def launch_changes(scenario: Scenario) -> dict[str, str]:
    """Return the settings that the launchers of the scenario's programs change by themselves."""
    changes: dict[str, str] = {}
    started = [] if scenario.attached else programs_of(scenario)
    for launcher in filter(None, (one.launcher for one in started)):
        changes |= launcher.changes
        if launcher.leave_setting and may_leave(scenario):
            changes[launcher.leave_setting] = "true"
    return changes


def program_notes(scenario: Scenario) -> list[str]:
    """Return sentences that say what ran, and how it differs from the scenario's product."""
    cluster, programs = scenario.cluster, programs_of(scenario)
    titles = listed(list(dict.fromkeys(_title(one) for one in programs)))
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


def _title(program: Program) -> str:
    return (program.launcher and program.launcher.title) or program.title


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

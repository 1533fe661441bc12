"""Checks before a run that the user has the programs and kernel features that a scenario needs."""

from __future__ import annotations

import shutil

from swimnomad.errors import UsageError
from swimnomad.live.hosts.cpu_groups import group_folder
from swimnomad.live.hosts.packet_forwarder import why_no_device
from swimnomad.scenario.backends.hosts.node import check_executables
from swimnomad.scenario.programs import disk_steps, programs_of
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.links import needs_carrier
from swimnomad.scenario.steps.links import is_carried
from swimnomad.scenario.steps.loops import all_steps
from swimnomad.scenario.steps.machines import StarveStep


def check_requirements(scenario: Scenario) -> None:
    """Check that the scenario's programs exist, and the tools and devices that its steps need.

    Raises:
        UsageError: If not, naming the part of the scenario and the remedy.
    """
    for program in programs_of(scenario):
        check_executables(program)
    steps = list(all_steps(scenario.steps))
    forwarded = [f'the step "{one.word}"' for one in steps if is_carried(one.args)]
    if needs_carrier(scenario.network, scenario.cluster.node_places):
        forwarded.append('the "network" section')
    if forwarded and (why := why_no_device()):
        raise UsageError(f"{forwarded[0]} needs a TUN device: {why}")
    if any(step.delay_per_write for step in disk_steps(scenario)) and not shutil.which("strace"):
        raise UsageError('the step "disk" needs the program strace; install the package strace')
    if any(isinstance(one.args, StarveStep) and one.args.cpu for one in steps):
        try:
            with group_folder():
                pass
        except UsageError as error:
            raise UsageError(f'the step "starve" needs a cgroup for "cpu": {error}') from None

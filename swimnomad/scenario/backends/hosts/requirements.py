"""Checks before a run that the user has the programs and kernel features that a scenario needs."""

from __future__ import annotations

from swimnomad.errors import UsageError
from swimnomad.live.hosts.cpu_groups import group_folder
from swimnomad.live.hosts.filter import carriers_part
from swimnomad.live.hosts.packet_forwarder import why_no_device
from swimnomad.scenario.backends.hosts.node import check_executables
from swimnomad.scenario.programs import programs_of
from swimnomad.scenario.runtime.kinds import Scenario, StepKind
from swimnomad.scenario.runtime.links import standing_rules
from swimnomad.scenario.steps.links import LinkStep, StallStep
from swimnomad.scenario.steps.loops import all_steps
from swimnomad.scenario.steps.machines import StarveStep


def check_requirements(scenario: Scenario) -> None:
    """Check that the scenario's programs exist, and a TUN device and cgroups if it needs them.

    Raises:
        UsageError: If not, naming the part of the scenario and the remedy.
    """
    for program in programs_of(scenario):
        check_executables(program)
    steps = list(all_steps(scenario.steps))
    forwarded = [f'the step "{one.word}"' for one in steps if _is_forwarded(one.args)]
    if _network_is_forwarded(scenario):
        forwarded.append('the "network" section')
    if forwarded and (why := why_no_device()):
        raise UsageError(f"{forwarded[0]} needs a TUN device: {why}")
    if any(isinstance(one.args, StarveStep) and one.args.cpu for one in steps):
        try:
            with group_folder():
                pass
        except UsageError as error:
            raise UsageError(f'the step "starve" needs a cgroup for "cpu": {error}') from None


def _is_forwarded(step: StepKind) -> bool:
    """Return whether a step's fault needs the packet forwarder."""
    if isinstance(step, LinkStep):
        return any(fault and carriers_part(fault) for fault in (step.fault(), step.tcp_fault()))
    return isinstance(step, StallStep) and step.packets == "late"


def _network_is_forwarded(scenario: Scenario) -> bool:
    network = scenario.network
    rules = standing_rules(network, scenario.cluster.node_places, has_links=False)
    has_late_packets = any(stall.packets == "late" for stall in network.stalls)
    return has_late_packets or any(carriers_part(rule.fault) for rule in rules.values())

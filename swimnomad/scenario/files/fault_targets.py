"""Narrows `leader` and `random` in a drill, or in a selected region."""

from msgspec.structs import replace

from swimnomad.base.prose import listed
from swimnomad.scenario.files.aliases import renamed
from swimnomad.scenario.spec.targets import SERVERS
from swimnomad.scenario.steps.base.scenario import Scenario


def with_fault_targets(scenario: Scenario) -> Scenario:
    """Keep `leader` and `random` within one region, in a drill or if the user has selected one.

    In a drill without Raft, `leader` stands for `random`.
    """
    regions, aliases = scenario.cluster.regions, {}
    selected = scenario.attached.region if scenario.attached else ""
    if len(regions) > 1 and (selected or scenario.drill):
        region = selected or max(regions, key=scenario.cluster.sizes.__getitem__)
        aliases = {role: f"{role} {region}" for role in ("leader", "follower")}
        aliases["random"] = f"random of {region}"
        note = f"Of the regions {listed(sorted(regions))}, nodes were picked only in {region}."
        scenario = replace(scenario, notes=(*scenario.notes, note))
    if scenario.drill and scenario.cluster.clients:  # No peer detects the fault of a Nomad client.
        aliases["random"] = f"random of {SERVERS}"
    if scenario.drill and not scenario.cluster.raft:
        aliases["leader"] = aliases.get("random", "random")
    return renamed(scenario, aliases) if aliases else scenario

"""Validation of the policies of a cluster and its groups."""

from swimnomad.products.program import OWN_AGENT
from swimnomad.protocol.swim.config import PolicyChoice
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems

IMAGE_SOURCE_BYTES_MAX = 64_000
"""A container gets the source in a variable, which Linux limits to 128 kB after escaping."""


def policy_problems(cluster: ScenarioCluster, on: str) -> Problems:
    """Yield an error for each policy that no node would follow."""
    for group in ("", *cluster.groups):
        policy = cluster.group_named(group).policy if group else cluster.policy
        if not isinstance(policy, str) and (text := _refusal(cluster, group, policy, on)):
            yield Problem(f"cluster.groups.{group}.policy" if group else "cluster.policy", text)


def _refusal(cluster: ScenarioCluster, group: str, policy: PolicyChoice, on: str) -> str:
    backend, module = capabilities(on), policy.code.module
    programs = (
        program
        for name, program in cluster.node_programs.items()
        if not group or cluster.node_groups.get(name) == group
    )
    if not backend.runs_protocol:
        return f"not supported on {on}, which has memberlist's rules built in; use --on sim"
    if cluster.runs_function:
        return "not supported with cluster.app"
    if all(program.definition is not OWN_AGENT.definition for program in programs):
        return "only swimnomad's agent can follow a policy, but these nodes run another program"
    if module.why_local and not backend.is_simulated:
        return f"real agents cannot load it: {module.why_local}"
    if backend.runs_image and not module.is_file:
        return f"the image does not have the module {module.name}; name its file in `modules`"
    if backend.runs_image and len(module.source.encode()) > IMAGE_SOURCE_BYTES_MAX:
        return f"on {on}, {module.name} can have at most {IMAGE_SOURCE_BYTES_MAX:,} bytes"
    return ""

"""Validation of the nodes that run tools."""

from swimnomad.features.api.sim.api import api_problem
from swimnomad.features.api.steps import ApiFaultStep
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Rules


class ToolRules(Rules):
    """A tool is no agent. The engine already limits it to the steps that a Nomad client takes."""

    def cluster_problems(self) -> Problems:
        cluster = self.cluster
        for name in cluster.tool_nodes:
            if name in cluster.server_names:
                text = f"{name} runs a tool, and cannot be a server; list the servers by name"
                yield Problem("cluster.servers", text)
        if capabilities(self.on).is_exact_simulator and (problem := api_problem(cluster)):
            yield Problem("cluster.kind", f"{problem}; use --on hosts")

    def step_problems(self, args: StepTraits, key: str) -> Problems:
        cluster = self.cluster
        if args.new_program and cluster.program_named(args.new_program).is_tool:
            yield Problem(f"{key}.program", "a node cannot become a tool during a run")
        if isinstance(args, ApiFaultStep):
            for name in filter(cluster.tool_nodes.__contains__, args.target):
                yield Problem(key, f"{name} runs a tool, and has no Agent API")

"""A whole scenario: its cluster, its steps and its expectations."""

from swimnomad.base.user_code import Module, Reference
from swimnomad.scenario.spec.initial_conditions import AttachedCluster, Setup
from swimnomad.scenario.steps.base.check import Condition, Expectation
from swimnomad.scenario.steps.base.step import TimedStep, all_steps


class Scenario(Setup, frozen=True):
    """A complete scenario file."""

    steps: tuple[TimedStep, ...]
    expect: tuple[Expectation, ...]
    duration: float = 0.0
    """Minimum length of the run in seconds. With 0, it lasts until its effects are over."""
    settle: float = 0.0
    """Seconds before the scenario's time starts and its traffic is measured; 0 disables both."""
    skip_idle: bool = False
    """Whether the simulator skips the time in which nothing can change."""
    exact_timing: bool = False
    """Whether the run is like a script's: its time starts with the first node, it continues after
    a failed step, and its `duration` does not wait for faults to expire."""
    attached: AttachedCluster | None = None
    """The running cluster that it was loaded for. Scenario files cannot set this."""
    notes: tuple[str, ...] = ()
    """What `--like` has read and assumed. Scenario files cannot set this either."""
    drill: bool = False
    """Whether each kill, pause and partition waits for a healthy cluster, and is measured."""
    has_outside: bool = False
    """Whether real programs can join its simulated nodes. Scenario files cannot set this."""
    figures: tuple[Reference, ...] = ()
    """The user's figures that its results have."""

    @property
    def features(self) -> set[str]:
        """The features that the cluster and the steps use."""
        of_steps = (step.args.feature for step in all_steps(self.steps))
        of_keys = {"drills": self.drill, "extensions": self.figures}
        return {*self.cluster.features, *filter(None, of_steps), *filter(of_keys.get, of_keys)}

    @property
    def modules(self) -> list[Module]:
        """The modules with the user's policies, steps, checks and figures that the run needs."""
        steps = list(all_steps(self.steps))
        waits = (wait for step in steps for wait in (step.after, step.args.inner_wait))
        references = (
            *(policy.code for policy in self.cluster.policies),
            *(step.args.code for step in steps),
            *(wait.args.code for wait in waits if isinstance(wait, Condition)),
            *(check.args.code for check in self.expect),
            *self.figures,
        )
        return list(dict.fromkeys(one.module for one in references if one))

    @property
    def command_lines(self) -> list[str]:
        """The commands that its steps run."""
        return [line for step in all_steps(self.steps) if (line := step.args.command_line)]

    @property
    def runs_user_processes(self) -> bool:
        """Whether a node or a step runs a command or a function of the user's."""
        cluster = self.cluster
        return bool(cluster.runs_own_code or cluster.tool_nodes or self.command_lines)

    @property
    def lists_unfinished_steps(self) -> bool:
        """Whether the record has the background steps that the end of the run has interrupted."""
        return not self.exact_timing

"""The check on test programs, with which users state their own requirements."""

from typing import ClassVar

from msgspec.structs import replace

from swimnomad.base.prose import some_names
from swimnomad.features.apps.facts import Applications
from swimnomad.protocol.serf.bounds import ConvergenceBound
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.spec.targets import is_late, matching
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Judgement, Scene
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey

OUTPUT_WIDTH = 120
"""Characters that are shown of each of the last lines of a test."""


class FinishedCheck(CheckKind, tag="finished"):
    """The test programs among the nodes `of` have exited with 0, or their `app` has returned.

    `within` counts from the end of the last step or timed fault.
    """

    NEEDS_CORE: ClassVar[bool] = True
    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar = "news"
    IS_FINAL: ClassVar[bool] = True
    READS: ClassVar = ()
    SHORT: ClassVar[str] = "of"
    HITS_CLIENTS: ClassVar[bool] = True
    NEEDS_LISTS: ClassVar[bool] = False
    FOLLOWS_FAULTS: ClassVar[bool] = True
    of: Targets = ("*",)

    def nodes(self, cluster: ScenarioCluster) -> list[str]:
        """Return the nodes that must finish."""
        places = cluster.node_places
        named = {name for target in self.of for name in matching(target, places, places)}
        return [
            name
            for name in (places if cluster.runs_function else cluster.test_nodes)
            if name in named
        ]

    def problems(self, survey: Survey, key: str) -> Problems:
        for target in self.of:
            if is_late(target) or not FinishedCheck((target,)).nodes(survey.cluster):
                text = f"{target!r} selects no initial node that can finish"
                yield Problem(key, f"{text}; give its program `test: true`")

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        if expectation.always:
            yield Problem(f"{key}.always", "not supported by finished; use within or at")

    def time_needed(self, cluster: ScenarioCluster, bound: ConvergenceBound) -> float:
        return STEP_TIMEOUT

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._nodes = self.nodes(scene.cluster)

    def expected(self) -> str:
        return f"{some_names(self._nodes)} {'finishes' if len(self._nodes) == 1 else 'finish'}"

    def _last_exit(self) -> float | None:
        times = [self.scene.facts.of(Applications).finished.get(name) for name in self._nodes]
        return None if None in times else max(time or 0.0 for time in times)

    def judge(self) -> Judgement:
        last = self._last_exit()
        return Judgement(last is not None, len(self._nodes), since=last)

    def measured(self) -> str:
        """Return when the last test finished, or what the others are doing."""
        facts = self.scene.facts
        if (last := self._last_exit()) is not None:
            names, waited = some_names(self._nodes), last - self.scene.start
            if waited > 0:
                return f"{names} finished after {show_seconds(waited)}"
            return f"{names} had already finished"
        states = {"running": "is still running", "paused": "is paused"}
        return "; ".join(
            f"{name} {states.get(facts.nodes.processes[name], 'was stopped by a step')}"
            + self._output_of(name)
            for name in self._nodes
            if name not in facts.of(Applications).finished
        )

    def _output_of(self, name: str) -> str:
        output = self.scene.facts.of(Applications).last_output.get(name, ())
        lines = [repr(line[:OUTPUT_WIDTH]) for line in output if line]
        return f" (its last output: {', '.join(lines)})" if lines else ""


def with_test_check(scenario: Scenario) -> Scenario:
    """Return the scenario with a check for the test programs that its own checks leave out."""
    cluster = scenario.cluster
    checks = [one.args for one in scenario.expect if isinstance(one.args, FinishedCheck)]
    covered = {name for check in checks for name in check.nodes(cluster)}
    if not (others := tuple(name for name in cluster.test_nodes if name not in covered)):
        return scenario
    check = Expectation(
        FinishedCheck(others), within=None if scenario.exact_timing else STEP_TIMEOUT
    )
    return replace(scenario, expect=(check, *scenario.expect))

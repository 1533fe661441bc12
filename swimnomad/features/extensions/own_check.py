"""The base class of a user's check."""

from functools import partial
from typing import ClassVar, Literal

from swimnomad.base.user_code.modules import guarded
from swimnomad.errors import UserCodeError
from swimnomad.features.extensions.functions import PREFIX, OwnFunction, summary_of
from swimnomad.features.extensions.views import Members
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.problem import Problem, Problems, key_of
from swimnomad.scenario.spec.target_fields import target_lists
from swimnomad.scenario.spec.targets import of_step
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.check_context import Judgement, Scene, TargetNodes
from swimnomad.scenario.steps.base.survey import Survey


class OwnCheck(OwnFunction, CheckKind):
    """A function of the member lists, which is evaluated whenever they or the nodes change."""

    IS_UNIVERSAL: ClassVar[bool] = True
    KIND: ClassVar[Literal["state"]] = "state"
    HAS_HISTORY: ClassVar[bool] = True
    HAS_BOUND: ClassVar[bool] = True
    NEEDS_NODES: ClassVar[bool] = False

    def problems(self, survey: Survey, key: str) -> Problems:
        """Require a single node for each `NodeName`."""
        for field, _ in target_lists(self):
            target = getattr(self, field)
            if isinstance(target, str) and target not in survey.names and not of_step(target):
                text = f"expected one node name or `of STEP`, got {target!r}"
                yield Problem(f"{key}.{key_of(self, field)}", text)

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._members, self._measured = Members(scene.facts), ""
        self._targets = {field: TargetNodes(its, scene.facts) for field, its in target_lists(self)}

    def judge(self) -> Judgement:
        facts, arguments = self.scene.facts, self.arguments()
        for field, targets in self._targets.items():
            names = tuple(targets.nodes())
            is_single = isinstance(getattr(self, field), str)
            if not names:  # Its node has not started, or its step has not run.
                return Judgement(True, 0)
            if is_single and len(names) > 1:
                self._measured = (
                    f"`{key_of(self, field)}` selects {len(names)} nodes instead of one"
                )
                return Judgement(False, len(names), is_unknown=True)
            arguments[field.removeprefix(PREFIX)] = names[0] if is_single else names
        if not facts.lists.has_membership:
            return Judgement(True, 0)
        answer = guarded(self.DEFINITION, partial(self.FUNCTION, self._members, **arguments))
        holds, self._measured = self._read(answer)
        # Without a running node there is no list to examine, so a pass proves nothing.
        return Judgement(holds, len(facts.nodes.running if holds else facts.nodes.lives))

    def _read(self, answer: object) -> tuple[bool, str]:
        match answer:
            case (holds, str(measured)):
                pass
            case _:
                holds, measured = answer, ""
        if type(holds).__name__ == "bool":  # NumPy's is no subclass.
            usual = f"{self.call_text} is true" if holds else "the check returned False"
            return bool(holds), measured or usual
        expected = "expected True or False, or a pair of that and a text"
        raise UserCodeError(f"{self.DEFINITION} returned {answer!r:.80}; {expected}")

    def expected(self) -> str:
        summary = summary_of(self.FUNCTION)
        return f"{self.call_text}: {summary}" if summary else f"{self.call_text} is true"

    def measured(self) -> str:
        return self._measured

    def measured_throughout(self) -> str:
        if capabilities(self.scene.backend.name).is_approximate:
            return f"{self.call_text} was true whenever the model reported its lists"
        return f"{self.call_text} was true throughout"

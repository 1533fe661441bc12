"""What a Python script has done to a cluster so far, in the form of a scenario."""

from dataclasses import dataclass, field

from msgspec.structs import replace

from swimnomad.scenario.expect import is_condition
from swimnomad.scenario.expect.views import AgreeCheck
from swimnomad.scenario.running.actions import Action, scenario_of_actions
from swimnomad.scenario.spec.units import DURATION_MAX
from swimnomad.scenario.steps.base.check import Condition, Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT, TimedStep, all_steps

PLACES = 9
"""Decimal places of a time, which remove the rounding errors of the simulated clock."""
MOMENT = 0.001
"""Seconds between a step and a check or step that must come right after it."""
CALL_OVERHEAD = 1.0
"""Seconds that may pass between two steps in real time without counting as a wait."""


@dataclass
class Script:
    """The steps, waits and checks that have completed. A run can be replayed from them.

    Attributes:
        setup: The cluster and the network, without steps or checks.
        is_real_time: Whether a condition takes another time in each run.
        now: The run's time, in seconds.
        aliases: The names such as `s3` that it has used, and that therefore keep their nodes.
        starts: The steps that have started nodes.
    """

    setup: Scenario
    is_real_time: bool = False
    now: float = 0.0
    actions: list[Action] = field(default_factory=list)
    aliases: set[str] = field(default_factory=set)
    starts: list[TimedStep] = field(default_factory=list)
    _checks: list[Expectation] = field(default_factory=list)
    _opened: float = 0.0
    _condition: tuple[Condition, float] | None = None
    """The condition that the script has waited for since the last step, and its timeout."""
    _delay: float = 0.0
    """The seconds since that step which the condition does not explain."""

    @property
    def steps(self) -> tuple[TimedStep, ...]:
        """The steps so far, without their times."""
        return tuple(action.step for action in self.actions)

    @property
    def duration(self) -> float:
        """The run's time, without the rounding errors of the simulated clock."""
        return round(self.now, PLACES)

    @property
    def has_waited(self) -> bool:
        """Whether time has passed since the last step, or since the cluster was started."""
        return self.now > (self.actions[-1].released if self.actions else self._opened)

    def started(self, now: float) -> None:
        """Record that all nodes have been started."""
        self.now = self._opened = now

    def waited(self, now: float, condition: tuple[Condition, float] | None = None) -> None:
        """Record a wait, with the condition and timeout that ended it, if any."""
        if self.is_real_time:  # Of several conditions, the last to be met counts.
            is_decisive = self._condition is None or now - self.now > CALL_OVERHEAD / 4
        else:
            is_decisive = not self.has_waited
        if condition and is_decisive:
            self._condition = condition
        else:
            self._delay += now - self.now
        self.now = now

    def add_step(self, action: Action) -> None:
        """Record a step that has just returned."""
        after, timeout = self._awaited() or (None, STEP_TIMEOUT)
        action.step = replace(action.step, after=after, timeout=timeout)
        self.actions.append(action)
        if any(step.args.ADDS_NODES for step in all_steps((action.step,))):
            self.starts.append(action.step)
        self.now, self._condition, self._delay = action.released, None, 0.0

    def add_check(self, expectation: Expectation, decided: float, *, has_passed: bool) -> None:
        """Record a check, and the wait for its result."""
        condition = None
        if self.is_real_time and has_passed and self._can_await(expectation):
            last = self.actions[-1].step.id
            if expectation.within is not None and expectation.of == last:
                condition = Condition(expectation.args), STEP_TIMEOUT
            elif (
                expectation.at is not None and self._awaited() and expectation.args.KIND == "state"
            ):
                expectation = replace(expectation, at=None, within=STEP_TIMEOUT, of=last)
        self._checks.append(expectation)
        self.waited(decided, condition)

    def scenario(self) -> Scenario:
        """Return the steps and checks so far, for a replay."""
        checks = tuple(self._checks)
        return replace(self.setup, steps=self.steps, expect=checks, duration=self.duration)

    def finished(self) -> Scenario:
        """Return the scenario that leads to the current state."""
        setup = replace(self.scenario(), duration=DURATION_MAX)
        return scenario_of_actions(
            setup, self.actions, origin=0.0, opened=self._opened, now=self.now
        )

    def _awaited(self) -> tuple[Condition, float] | None:
        """Return the condition, if the script has waited for nothing else since the last step."""
        return (
            None if self._delay > (CALL_OVERHEAD if self.is_real_time else 0) else self._condition
        )

    def _can_await(self, expectation: Expectation) -> bool:
        """Return whether a check is a condition that cannot be met before the last step acts."""
        check = expectation.args
        if not self.actions or not is_condition(type(check)):
            return False
        step = self.actions[-1].step
        if step.background or step.args.period:
            return False
        if check.KIND != "state" or not check.expects_health:
            return True
        has_stopped_nodes = step.args.fault_kind.ends_process and not isinstance(check, AgreeCheck)
        return not step.args.span and (has_stopped_nodes or not step.args.ENDED_BY)

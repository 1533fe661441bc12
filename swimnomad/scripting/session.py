"""What a call of a script does, on any backend.

It is parsed and validated as part of a scenario, executed by a `Driver`, and recorded in a
`Script`. Whatever has failed in the meantime is then raised, once.
"""

from collections.abc import Callable
from copy import copy

from msgspec.structs import replace

from swimnomad.errors import ConfigError, SwimnomadError
from swimnomad.scenario.expect.failures import DetectedCheck
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.files.aliases import with_aliases
from swimnomad.scenario.results.check_text import check_lines
from swimnomad.scenario.results.user_failures import app_check
from swimnomad.scenario.spec.python_values import Duration, timed
from swimnomad.scenario.spec.target_fields import targets_in
from swimnomad.scenario.spec.targets import raft_role
from swimnomad.scenario.spec.units import DURATION_MAX, show_seconds
from swimnomad.scenario.steps.base.agenda import EPSILON, POLL
from swimnomad.scenario.steps.base.check import CheckKind, Condition
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scripting.arguments import (
    CheckSpec,
    StepResult,
    StepSpec,
    given,
    parse_entry,
    python_name,
    with_new_names,
)
from swimnomad.scripting.driver import Driver
from swimnomad.scripting.playback import Playback
from swimnomad.scripting.script import MOMENT, PLACES, Script
from swimnomad.scripting.validation import ScriptValidator


class ExpectationFailed(SwimnomadError, AssertionError):
    """A check failed, a condition did not hold in time, or a step failed after it had started.

    An exception in the `app` also raises this, with the original as its `__cause__`. The cluster
    can still be inspected, saved and continued.

    Attributes:
        check: What was expected and what was measured.
    """

    __module__ = "swimnomad"  # Tracebacks show the name under which scripts import it.

    def __init__(self, check: CheckResult) -> None:
        super().__init__(check)
        self.check = check

    def __str__(self) -> str:
        return "\n".join(check_lines(self.check))


class Session:
    """The steps, waits and checks of one script."""

    def __init__(self, driver: Driver, seed: int) -> None:
        self._driver, self._seed = driver, seed
        self._validation = ScriptValidator(driver.script, driver.on)
        self._reported = self._app_reported = 0
        """Numbers of the playback's failures and application errors that have been raised."""
        with driver.advancing():
            driver.script.started(driver.read(Playback.now))

    @property
    def now(self) -> float:
        """The run's time in seconds, without the rounding errors of the simulated clock."""
        return round(self._driver.now, PLACES)

    @property
    def _script(self) -> Script:
        return self._driver.script

    @property
    def _validator(self) -> ScriptValidator:
        """The validator, which starts again if an attached cluster has gained members."""
        if self._validation.setup != self._script.setup:
            self._validation = ScriptValidator(self._script, self._driver.on)
        return self._validation

    def step(self, spec: StepSpec) -> StepResult:
        """Run a step, after the wait that its `at` or `after` asks for."""
        script = self.updated_script()
        spec = with_new_names(spec, script.setup, self._driver.names())
        (step,) = self._parse("steps", spec).steps
        step = replace(step, id=step.id or f"step-{len(script.actions) + 1}")
        self._validator.check_step(script, step)
        before = copy(script)
        if isinstance(step.after, Condition):
            self.wait_for(step.after, step.timeout)
        elif step.at is not None or step.after:
            self.wait_until(script.now + step.after if step.after else step.at or 0.0)
        self.raise_failures()
        step, start = replace(step, at=None, after=None), self.now
        with self._driver.advancing():
            action = self._driver.do(step, before)
            script.add_step(action)
        self.raise_failures()
        return StepResult(step.id, start, () if step.background else action.nodes)

    def expect(
        self,
        check: CheckSpec,
        within: Duration | None,
        *,
        always: bool,
        of: str,
        tolerate: Duration | None,
    ) -> CheckResult:
        """Add a check, and advance until it is decided; see `Cluster.expect`."""
        script = self.updated_script()
        if within is not None and not of and script.actions:
            of = script.actions[-1].step.id
        timing = given(
            {"within": timed(within), "always": always, "of": of, "tolerate": timed(tolerate)}
        )
        (expectation,) = self._parse("expect", {**check.entry, **timing}).expect
        expectation = replace(expectation, args=self._with_roles(expectation.args))
        needs_step = isinstance(expectation.args, DetectedCheck)  # Validation says so below.
        if expectation.within is not None and not of and not always and not needs_step:
            # In a scenario, the limit would count from a step that is added later.
            limit = expectation.within
            if limit == "bound":
                bound = self._driver.read(Playback.bound)
                limit = expectation.args.time_needed(script.setup.cluster, bound)
            self._try_waiting(self.condition(check, "check"), limit)  # If not, the check fails.
            within, expectation = None, replace(expectation, within=None)
        # In a scenario, a check at the time of a step is evaluated before the step.
        end = self.now if script.has_waited or within else round(self.now + MOMENT, PLACES)
        if within is None and not always:
            expectation = replace(expectation, at=end)
        self._validator.check_expectation(script, expectation, end)
        kind = expectation.args
        if within is not None and of and (kind.KIND == "state" or kind.FOLLOWS_FAULTS):
            step = self._validator.ids[of]
            if step.recurs_until_the_end:
                word = word_of(type(step))
                text = f"{word} recurs without end, and `within` counts from its end"
                raise ConfigError(f"within: {text}; pass `times` to the step")
        with self._driver.advancing():
            result = self._driver.expect(expectation, end)
            script.add_check(expectation, self._driver.now, has_passed=result.passed)
        self.raise_app_failure()
        if not result.passed:
            self._reported = len(self._driver.read(Playback.failures))
            raise ExpectationFailed(result)
        self.raise_failures()
        return result

    def wait_until(self, time: float) -> None:
        """Advance to a time."""
        if not self._script.now - EPSILON <= time <= DURATION_MAX:
            now, wanted = show_seconds(self.now), show_seconds(time)
            raise ConfigError(f"expected a time between now ({now}) and one week, got {wanted}")
        with self._driver.advancing():
            self._driver.call(Playback.wait_until, time)
            self._script.waited(self._driver.now)
        self.raise_app_failure()

    def sleep(self, seconds: float) -> None:
        """Advance by some seconds."""
        self.wait_until(round(self.updated_script().now + seconds, PLACES))

    def wait_for(self, condition: Condition, timeout: float) -> None:
        """Advance until a condition holds, or raise `ExpectationFailed` after `timeout`."""
        failure = self._try_waiting(condition, timeout)
        self.raise_app_failure()
        if failure:
            expected = f"the condition holds within {show_seconds(timeout)}"
            raise ExpectationFailed(replace(failure, name=condition.word, expected=expected))

    def poll(self, condition: Callable[[], object], timeout: float) -> None:
        """Advance until a function returns true, or raise `ExpectationFailed` after `timeout`."""
        limit = self._script.now + timeout
        while True:
            answer = condition()  # It may wait for another thread, so it runs without the lock.
            if isinstance(answer, CheckSpec):
                raise TypeError(f"call the check: until=checks.{python_name(answer.name)}()")
            if answer:
                return
            with self._driver.lock:
                if self._script.now >= limit - EPSILON:
                    expected = f"a true value, within {show_seconds(timeout)}"
                    measured = f"the function returned {answer!r}"
                    raise ExpectationFailed(CheckResult("until", False, expected, measured))
                self.wait_until(min(self._script.now + POLL, limit))

    def condition(self, check: CheckSpec, argument: str) -> Condition:
        """Parse and validate a check as a condition. An error names `argument`."""
        try:
            (step,) = self._parse("steps", {"heal": {}, "after": check}).steps
            self._validator.check_step(self._script, step)
        except ConfigError as error:
            raise ConfigError(f"{argument}{str(error).removeprefix('after')}") from None
        assert isinstance(step.after, Condition)
        return step.after

    def updated_script(self) -> Script:
        """Return the script, with the time that has passed on real agents since the last call."""
        self._script.waited(self._driver.now)
        return self._script

    def finish_app(self) -> None:
        """Raise the application's last failure, which may be a task that is never awaited."""
        __tracebackhide__ = True
        with self._driver.advancing():
            self._driver.call(Playback.wait_for_crashed_tasks)
            self._script.waited(self._driver.now)
        self.raise_app_failure()

    def raise_app_failure(self) -> None:
        """Raise the application's first new exception, which explains any other failure."""
        __tracebackhide__ = True
        errors = self._driver.read(Playback.app_errors)
        new, self._app_reported = errors[self._app_reported :], len(errors)
        for failure, error in new:
            raise ExpectationFailed(app_check(failure, self._seed)) from error

    def raise_failures(self) -> None:
        """Raise the first failure of the application, a step or a check since the last call."""
        self.raise_app_failure()
        failures = self._driver.read(Playback.failures)
        new, self._reported = failures[self._reported :], len(failures)
        if new:
            raise ExpectationFailed(new[0])

    def _with_roles(self, check: CheckKind) -> CheckKind:
        """Return a check with the current leader and follower in place of these words."""
        places = self._script.setup.cluster.node_places
        roles = [one for one in targets_in(check) if raft_role(one, places)]
        if not roles or not self._script.setup.cluster.raft:
            return check
        named: CheckKind = with_aliases(check, {one: self._driver.node_named(one) for one in roles})
        return named

    def _parse(self, section: str, entry: object) -> Scenario:
        return self._driver.resolved(parse_entry(self._script.setup.cluster, section, entry))

    def _try_waiting(self, condition: Condition, timeout: float) -> CheckResult | None:
        if timeout <= 0:
            raise ConfigError("timeout: must be greater than 0 s")
        with self._driver.advancing():
            failure = self._driver.call(Playback.wait_for, condition, timeout)
            self._script.waited(self._driver.now, None if failure else (condition, timeout))
        return failure

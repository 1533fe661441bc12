"""Validates each call of a script as the next part of a scenario."""

from collections.abc import Iterator
from contextlib import contextmanager
from copy import copy
from typing import Self

from msgspec.structs import replace

from swimnomad.scenario.files.validate import Validator
from swimnomad.scenario.steps.base.check import Expectation
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scripting.arguments import raise_first
from swimnomad.scripting.script import Script


class ScriptValidator(Validator):
    """Keeps the state of the steps that have run, so that a call does not validate them again."""

    def __init__(self, script: Script, on: str) -> None:
        super().__init__(script.setup, on)
        self.setup = script.setup
        self._known = 0
        """The number of the script's steps that are part of the state."""

    def check_step(self, script: Script, step: TimedStep) -> None:
        """Raise `ConfigError` if a step cannot follow those of the script."""
        self._catch_up(script)
        with self._trial() as trial:
            trial._prepare_for(replace(self.scenario, steps=(step,)))
            raise_first(trial._next_step(step, f"steps[{self._known}]"))
            raise_first(trial._too_many_steps())

    def check_expectation(self, script: Script, expectation: Expectation, end: float) -> None:
        """Raise `ConfigError` if a check is invalid in a run that lasts until `end`."""
        self._catch_up(script)
        self.scenario = replace(self.scenario, expect=(expectation,), duration=end)
        raise_first(self._expectation(expectation, "expect[0]"))

    def _catch_up(self, script: Script) -> None:
        self.scenario = replace(self.setup, duration=script.duration)
        for action in script.actions[self._known :]:
            self._prepare_for(replace(self.scenario, steps=(action.step,)))
            list(self._next_step(action.step, f"steps[{self._known}]"))
            self._known += 1

    @contextmanager
    def _trial(self) -> Iterator[Self]:
        """Yield a copy for a step that may never run, such as one that the cluster rejects."""
        trial = copy(self)
        trial.names, trial.stopped = dict(self.names), set(self.stopped)
        trial.places = self.places.copy()
        trial._rules = {kind: rules.following(trial) for kind, rules in self._rules.items()}
        # These tables grow with the script, so the copy shares them. Entries are only appended.
        sizes = [(table, len(table)) for table in (self.steps, self.ids, self._begins)]
        try:
            yield trial
        finally:
            for table, size in sizes:
                while len(table) > size:
                    table.popitem()

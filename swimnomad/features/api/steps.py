"""The steps that run a command, and that make the HTTP API fail."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import ClassVar, Self

from msgspec.structs import replace

from swimnomad.base.faults import ApiFault, LinkFault
from swimnomad.base.redaction import redact
from swimnomad.scenario.facts.faults import FaultKind
from swimnomad.scenario.running.runner import DrivingStep, Run
from swimnomad.scenario.spec.api_fault_text import effects_text, requests_text
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.features import FEATURES
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Share, Targets
from swimnomad.scenario.steps.base.backend import Backend
from swimnomad.scenario.steps.base.links import LinkRule
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.base.step_traits import FaultLook, Requirement
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.scenario.steps.links import ALL_NODES, NetworkFault
lazy from swimnomad.features.api.command import run_command
lazy from swimnomad.features.api.sim.api import api_problem

NODES_MAX = 1000
"""The most nodes whose addresses fit into the environment of a command."""
TEXT_LENGTH_MAX = 80


class RunStep(DrivingStep, frozen=True, tag="run"):
    """Runs `command` with the shell in `directory` (default: that of the file), and waits for it.

    The step fails unless the command exits with status 0 within `limit` (default: 5 minutes).
    """

    SHORT: ClassVar[str] = "command"
    IS_UNIVERSAL: ClassVar[bool] = True
    NEEDS_CORE: ClassVar[bool] = True
    command: str
    directory: str = ""
    limit: Duration = STEP_TIMEOUT

    @property
    def command_line(self) -> str:
        return f"{self.command or repr('')}  (in {self.directory or '.'})"

    def in_directory(self, directory: Path) -> Self:
        # Absolute, so that a scenario that is saved elsewhere finds its files too.
        return replace(self, directory=os.path.abspath(directory / self.directory))

    def without_secrets(self) -> Self:
        return replace(self, command=redact(self.command, of_program=True))

    def text(self, who: str) -> str:
        """Return a description such as ``run `./check.sh` ``."""
        command = " ".join(self.without_secrets().command.split())
        is_long = len(command) > TEXT_LENGTH_MAX
        return f"run `{command[:TEXT_LENGTH_MAX]}{'…' if is_long else ''}`"

    def problems(self, survey: Survey, key: str) -> Problems:
        if not self.command.strip() or "\0" in self.command:
            yield Problem(f"{key}.command", "expected a command for the shell")
        if not self.limit:
            yield Problem(f"{key}.limit", "must be greater than 0 s")
        if self.directory and not os.path.isdir(self.directory):
            yield Problem(f"{key}.directory", f"{self.directory} is not a directory")
        if os.name != "posix":
            yield Problem(key, "requires Linux or macOS")
        if (size := len(survey.places)) > NODES_MAX:
            yield Problem(key, f"supports up to {NODES_MAX:,} nodes, got {size:,}")
        elif capabilities(survey.on).is_exact_simulator:
            yield from _simulated_api_problems(survey, key)

    async def drive(
        self, run: Run[Backend], context: StepContext, label: str, place: str
    ) -> tuple[str, ...]:
        await run_command(run, self.command, self.directory, self.limit, label, self.text(""))
        return ()


class ApiFaultStep(NetworkFault, frozen=True, tag="api-fault"):
    """Makes the HTTP API of `target` (default: all nodes) fail, while gossip and Raft continue.

    `delay` holds back each response for that long, and `hang: true` until the fault ends. With
    `reset: true`, the agent resets the connection, and with `status` it returns that error; it
    then does not execute the request. The fault hits the requests whose path starts with `path`,
    at a `rate` (default: all). It ends after `for`, or on `heal`.
    `every` and `times` make it recur.
    """

    SHORT: ClassVar[str] = "target"
    NEEDS_CORE: ClassVar[bool] = True
    IS_UNIVERSAL: ClassVar[bool] = False
    HITS_OUTSIDE: ClassVar[bool] = False
    NOUN: ClassVar[str] = "an API fault"
    FAULT: ClassVar = FaultKind("api-fault", affects_gossip=False)
    LOOK: ClassVar = FaultLook("API fault", "host")
    LIVE: ClassVar[str] = "only swimnomad's agent, which injects it itself"
    target: Targets = ALL_NODES
    delay: Duration | None = None
    hang: bool = False
    reset: bool = False
    status: int | None = None
    rate: Share = 1.0
    path: str = "/"
    lasting: Duration | None = None
    every: Duration | None = None
    times: int | None = None

    @property
    def fault(self) -> ApiFault:
        """The fault that each target gets."""
        delay, status = self.delay or 0.0, self.status or 0
        return ApiFault(delay, self.hang, self.reset, status, self.rate, self.path)

    def requirements(self) -> Iterator[Requirement]:
        yield "api"

    def problems(self, survey: Survey, key: str) -> Problems:
        for field, text in self.fault.problems():
            yield Problem(f"{key}.{field}", text)
        if capabilities(survey.on).is_exact_simulator:
            yield from _simulated_api_problems(survey, key)

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        nodes = run.facts.nodes
        agents = [name for name in nodes.processes if name not in nodes.tools]
        targets = tuple(run.draw(self.target, agents))
        rule = LinkRule(LinkFault(api=self.fault), targets, targets, target_roles=self.target)
        run.note_hit(targets)
        await run.lasting.add(run.step, rule, self.lasting)
        return targets

    def text(self, who: str) -> str:
        """Return a description such as `disturb all requests to node-1 (status 500)`."""
        return f"disturb {requests_text(self.fault)} to {who} ({effects_text(self.fault)})"


def _simulated_api_problems(survey: Survey, key: str) -> Problems:
    if missing := next((one for one in ("servers", "clients") if one not in FEATURES), ""):
        yield Problem(key, f"needs the feature `{missing}`, which this copy does not have")
    elif problem := api_problem(survey.cluster):
        yield Problem(key, problem)

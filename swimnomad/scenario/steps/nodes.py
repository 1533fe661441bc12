"""Steps about processes and membership: nodes start, join, leave, stop and come back."""

from __future__ import annotations

import math
from functools import partial
from typing import ClassVar, Literal

from swimnomad.base.suggestions import choices
from swimnomad.errors import UsageError
from swimnomad.scenario.runtime.fault_log import Fault
from swimnomad.scenario.runtime.kinds import NodeStep, StepKind, Survey, word_of
from swimnomad.scenario.runtime.observer import Life
from swimnomad.scenario.runtime.step_context import StepContext
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import Targets
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration
from swimnomad.scenario.spec.targets import NAME_ALLOWED, Names, is_name, some_names
from swimnomad.scenario.spec.units import show_short
from swimnomad.scenario.spec.validate_cluster import text_problems

ROUNDING = 1e-9


class StartStep(StepKind, frozen=True, tag="start"):
    """Boots new nodes in `region`, which join up to three running ones.

    With `join: false` they join no node. A server can begin with a copy of another one's disk and
    node ID (`copy-of: node-2`). A cluster of real agents has a fixed size.
    """

    SHORT: ClassVar[str] = "target"
    LIVE: ClassVar[str] = ""
    ENDED_BY: ClassVar[str] = "kill or leave"
    target: Targets
    region: str = "global"
    join: bool = True
    copy_of: str = ""

    def problems(self, survey: Survey, key: str) -> Problems:
        """New names in a known region."""
        regions = survey.cluster.groups
        if self.region not in regions:
            text = f"found {self.region!r}; allowed are {choices(self.region, regions)}"
            yield Problem(f"{key}.region", text)
        for name in self.target:
            if not is_name(name):
                yield Problem(key, f"found {name!r}; allowed is {NAME_ALLOWED}")
            if name in survey.names:
                text = f"found {name!r}, which is there already; use restart for a dead node"
                yield Problem(key, text)
            survey.names[name] = survey.places[name] = self.region

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """One after the other."""
        facts, backend = run.facts, run.backend
        for name in self.target:
            if name in facts.lives:
                raise UsageError(f"{name} is there already: restart is for dead nodes")
            facts.set_label(name, run.cluster.label_of(name))
            facts.regions[name] = facts.places[name] = self.region
            seeds = run.seeds(name) if self.join else []
            facts.set_lives(backend.now, {name: "running"})
            await backend.start(name, self.region, seeds, self.copy_of)
            await run.lasting.node_runs(name)
        return self.target

    def text(self, who: str) -> str:
        """`start node-9`."""
        return f"start {who}" + (f" with a copy of {self.copy_of}'s disk" if self.copy_of else "")


class JoinStep(StepKind, frozen=True, tag="join"):
    """Lets nodes join others (`to`; any, if absent) and waits for the outcome."""

    SHORT: ClassVar[str] = "target"
    LIVE: ClassVar[str] = "`PUT /v1/agent/join`"
    TAKES_TIME: ClassVar[bool] = True
    target: Targets
    to: Targets = ()

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """All at once."""
        names, facts = run.choose(self.target, "running"), run.facts
        near = facts.running_with(names[0]) if names and not self.to else facts.running
        others = [name for name in near if name not in names]
        await run.backend.join(names, run.draw(self.to or ("random",), others))
        return names

    def text(self, who: str) -> str:
        """`join node-1 to others`."""
        return f"join {who} to {some_names(self.to) if self.to else 'others'}"


class GracefulLeaveStep(NodeStep, frozen=True, tag="leave"):
    """Lets nodes leave and waits until they are gone."""

    LIVE: ClassVar[str] = "the agent's leave endpoint"
    ENDED_BY: ClassVar[str] = "restart"
    TAKES_TIME: ClassVar[bool] = True
    TEXT: ClassVar[str] = "stop {who} gracefully"

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """All at once."""
        names = run.choose(self.target, "running")
        run.facts.set_lives(run.backend.now, dict.fromkeys(names, "left"))
        await run.backend.leave(names)
        return names


class ForceLeaveStep(NodeStep, frozen=True, tag="force-leave"):
    """Asks `by` (any node, if absent) to declare nodes left."""

    LIVE: ClassVar[str] = "`PUT /v1/agent/force-leave`"
    ENDED_BY: ClassVar[str] = "join, or restart if the node is dead"
    TAKES_TIME: ClassVar[bool] = True
    TEXT: ClassVar[str] = "force {who} to leave"
    by: str = ""

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """By a node of the same cluster."""
        near = run.facts.running if self.by else run.facts.running_with(name)
        others = [one for one in near if one != name]
        by = run.draw((self.by or "random",), others)[0]
        if by not in others:
            raise UsageError(f"{by} does not run, or is the node to be declared left")
        if run.facts.lives[name] in ("running", "paused"):
            now = run.backend.now
            run.facts.faults.add(Fault(word_of(type(self)), now, (name,), end=now))
        await run.backend.force_leave(by, name, prune=isinstance(self, PruneStep))


class PruneStep(ForceLeaveStep, frozen=True, tag="prune"):
    """Asks `by` (any node, if absent) to declare nodes left and to erase their record."""

    LIVE: ClassVar[str] = "with `prune`"
    TEXT: ClassVar[str] = "prune {who}"


class OutageStep(NodeStep, frozen=True):
    """Base of `kill` and `pause`, which can end by themselves and recur."""

    IS_DETECTED: ClassVar[bool] = True
    RECURS: ClassVar[bool] = True
    lasting: Duration | None = None
    every: Duration | None = None
    times: int | None = None

    def end_later(self, run: StepContext, name: str, place: str, ending: NodeStep) -> None:
        """Schedule the step that brings a node back after `for`."""
        fault = run.facts.life_faults[name]

        async def end() -> None:
            # Another step may have ended this fault, or replaced it, in the meantime.
            if run.facts.life_faults.get(name) is fault:
                await ending.act(run, name, place)

        if self.lasting is not None:
            run.agenda.add(fault.start + self.lasting, f"{place} ({fault.word})", end)


class KillStep(OutageStep, frozen=True, tag="kill"):
    """Kills processes; their connections are reset.

    With `for`, they restart after that time with their data. `every` and `times` make it recur.
    """

    LIVE: ClassVar[str] = "SIGKILL"
    ENDED_BY: ClassVar[str] = "restart"
    LIVES: ClassVar[tuple[Life, ...]] = ("running", "paused")
    TEXT: ClassVar[str] = "kill {who}"

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """Noted first: with real processes, reports may arrive before the call returns."""
        run.facts.set_lives(run.backend.now, {name: "killed"}, place)
        self.end_later(run, name, place, RestartStep((name,)))
        await run.backend.kill(name)


class RestartStep(NodeStep, frozen=True, tag="restart"):
    """Boots dead nodes again, with the data they had or none, at the same or a new address.

    `data: same` or `empty`, `address: same` or `new`, `join: false`, another `label` (`''` for
    none). Agents keep their address and join by themselves.
    """

    LIVE: ClassVar[str] = "same address only"
    LIVES: ClassVar[tuple[Life, ...]] = ("killed", "left")
    data: Literal["same", "empty"] = "same"
    address: Literal["same", "new"] = "same"
    join: bool = True
    label: str | None = None
    """That of the cluster they belong to from now on, empty for none; None: as before."""

    def problems(self, survey: Survey, key: str) -> Problems:
        """Agents have one address and join by themselves."""
        if not capabilities(survey.on).has_all_steps and self.address == "new":
            yield Problem(key, f"address: new is not possible on {survey.on}; allowed is same")
        if not capabilities(survey.on).has_all_steps and not self.join:
            text = f"join: false is not possible on {survey.on}: agents join by themselves"
            yield Problem(key, text)
        if survey.cluster.kind.serf and self.label:
            yield Problem(f"{key}.label", "found with real Serf agents, which have none")
        yield from text_problems(self.label or "", f"{key}.label")

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """A new process has no faults, and may have an address that the rules do not know."""
        run.lasting.forget(name)
        if self.label is not None:
            run.facts.set_label(name, self.label)
        seeds = run.seeds(name) if self.join else []
        if self.address == "new":
            run.facts.moves(name)
        run.facts.set_lives(run.backend.now, {name: "running"})
        await run.backend.restart(
            name,
            same_data=self.data == "same",
            new_address=self.address == "new",
            join=seeds,
            label=self.label,
        )
        await run.lasting.node_runs(name)

    def text(self, who: str) -> str:
        """`restart node-1 with empty data`."""
        changes = [f"{self.data} data"] if self.data != "same" else []
        changes += ["a new address"] if self.address != "same" else []
        return f"restart {who}" + (f" with {' and '.join(changes)}" if changes else "")


class PauseStep(OutageStep, frozen=True, tag="pause"):
    """Pauses processes; the kernel still accepts packets and connections for them.

    With `for`, they resume after that time. `every` and `times` make it recur.
    """

    LIVE: ClassVar[str] = "SIGSTOP"
    ENDED_BY: ClassVar[str] = "resume"
    LIVES: ClassVar[tuple[Life, ...]] = ("running",)
    TEXT: ClassVar[str] = "pause {who}"

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """Noted first, as a kill."""
        run.facts.set_lives(run.backend.now, {name: "paused"}, place)
        self.end_later(run, name, place, ResumeStep((name,)))
        await run.backend.pause(name)


class ResumeStep(NodeStep, frozen=True, tag="resume"):
    """Resumes paused nodes: overdue timers fire first, then queued input is read."""

    LIVE: ClassVar[str] = "SIGCONT"
    LIVES: ClassVar[tuple[Life, ...]] = ("paused",)
    TEXT: ClassVar[str] = "resume {who}"

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """Its links may have become worse meanwhile."""
        run.facts.set_lives(run.backend.now, {name: "running"})
        await run.backend.resume(name)
        await run.lasting.node_runs(name)


class ChurnStep(StepKind, frozen=True, tag="churn"):
    """Lets nodes come and go while the following steps are done.

    Every `every`, for `for`, one running node of `target` is taken away (`how: kill`, `leave` or
    `pause`), to be back after `down` with `data: same` or `empty`. The last running node stays.
    """

    SHORT: ClassVar[str] = "target"
    target: Targets = ("*",)
    every: Duration = 10.0
    down: Duration = 10.0
    lasting: Duration = 60.0
    how: Literal["kill", "leave", "pause"] = "kill"
    data: Literal["same", "empty"] = "same"

    @property
    def span(self) -> float:
        """Seconds until the last node is back."""
        return self.lasting + self.down

    def problems(self, survey: Survey, key: str) -> Problems:
        """At least one turn."""
        if not 0 < self.every <= self.lasting:
            text = f"found {self.every:g} s; allowed is above 0, up to `for`, {self.lasting:g} s"
            yield Problem(f"{key}.every", text)

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """Plan every departure now; the node is drawn when it happens."""
        names, title = run.choose((await run.settled(self)).target), f"{place} (churn)"
        start = run.backend.now
        # Counted, since adding up floats would lose the last turn now and then.
        for turn in range(1, int(self.lasting / self.every + ROUNDING) + 1):
            depart = partial(self._depart, run, title)
            run.agenda.add(start + turn * self.every, title, depart)
        return names

    async def _depart(self, run: StepContext, title: str) -> None:
        running = run.facts.running
        try:
            meant = Names((await run.settled(self)).target, run.facts.places)
        except UsageError:  # nobody leads just now
            return
        candidates = [name for name in running if name in meant]
        if not candidates or len(running) < 2:
            return
        name = run.rng.choice(candidates)
        kinds: dict[str, type[KillStep | GracefulLeaveStep | PauseStep]] = {
            "kill": KillStep,
            "leave": GracefulLeaveStep,
        }
        await kinds.get(self.how, PauseStep)((name,)).do(run, title)
        back = run.backend.now + self.down
        run.agenda.add(back, title, partial(self._return, run, name, title))

    async def _return(self, run: StepContext, name: str, title: str) -> None:
        # A step may have seen to the node in the meantime.
        life = run.facts.lives[name]
        if self.how == "pause":
            if life == "paused":
                await ResumeStep((name,)).do(run, title)
        elif life in ("killed", "left"):
            await RestartStep((name,), data=self.data).do(run, title)

    def text(self, who: str) -> str:
        """`kill one of node-1 and node-2 every 10 s`."""
        which = "a random node" if self.target == ("*",) else f"one of {who}"
        return (
            f"{'stop' if self.how == 'leave' else self.how} {which} every {show_short(self.every)}"
        )


class ConflictStep(NodeStep, frozen=True, tag="conflict"):
    """Boots a second node with the name of one that is there; it runs for `for`, or to the end."""

    LIVE: ClassVar[str] = ""
    LIVES: ClassVar[tuple[Life, ...]] = ("running",)
    TEXT: ClassVar[str] = "start a second node named {who}"
    lasting: Duration | None = None

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """The others have to find out which of the two keeps the name."""
        run.facts.excuse((name,))
        run.facts.wrong_addresses.setdefault(name, set())
        end = run.backend.now + (self.lasting or math.inf)
        run.facts.faults.add(Fault("conflict", run.backend.now, (name,), end=end))
        await run.backend.start_twin(name, run.seeds(name))
        if self.lasting is not None:
            run.agenda.add(end, f"{place} (conflict)", partial(self._end, run, name))

    async def _end(self, run: StepContext, name: str) -> None:
        await run.backend.kill_twin(name)
        run.facts.end_excuse(run.backend.now, (name,))

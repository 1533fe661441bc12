"""Steps that stop and pause processes, and that change membership."""

import math
from collections.abc import Callable, Sequence
from functools import cache, partial
from typing import ClassVar, Literal, Protocol, runtime_checkable

from msgspec.structs import replace

from swimnomad.base.prose import some_names
from swimnomad.errors import OperationError, UsageError
from swimnomad.scenario.facts.faults import CRASH, LEAVE, PAUSE, FaultInjected, FaultKind
from swimnomad.scenario.facts.lists import AddressesTracked
from swimnomad.scenario.facts.nodes import ForcedOut, LeavePending
from swimnomad.scenario.spec.capabilities import supports
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Target, Targets
from swimnomad.scenario.spec.targets import is_random
from swimnomad.scenario.spec.units import show_short
from swimnomad.scenario.steps.base.backend import AddressReuse, ForcedLeaves, Growth, ability
from swimnomad.scenario.steps.base.check_context import TargetNodes
from swimnomad.scenario.steps.base.step import NodeStep, StepKind
from swimnomad.scenario.steps.base.step_context import NONE_RUNNING, StepContext
from swimnomad.scenario.steps.base.step_traits import FaultLook, rounds_in
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.scenario.steps.boots import BootStep, RestartStep, wait_until_stopped
lazy from swimnomad.scenario.steps.steady_replacement import replace_steadily
lazy from swimnomad.scenario.steps.wan_pool import force_leave_refusal

JOIN_WAIT, JOIN_POLL = 10.0, 0.01
"""Seconds that `replace` waits at most for a new node to join, and between two checks."""


class JoinStep(StepKind, frozen=True, tag="join"):
    """Joins nodes to others (`to`, default: a random node), and waits for the result."""

    NEEDS_MEMBER: ClassVar[bool] = True
    SHORT: ClassVar[str] = "target"
    LIVE: ClassVar[str] = "`PUT /v1/agent/join`"
    CHANGES_MEMBERS: ClassVar[bool] = True
    TAKES_TIME: ClassVar[bool] = True
    target: Targets
    to: Targets = ()

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        names, facts = run.choose(self.target, "running"), run.facts
        near = facts.nodes.running_with(names[0]) if names and not self.to else facts.nodes.running
        others = [name for name in near if name not in names]
        seeds = run.draw(self.to or ("random",), others)
        # With a random pick, the scenario does not ask for a separate cluster.
        is_named = self.to and not any(map(is_random, self.to))
        if is_named:
            run.check_join((*names, *seeds))
        statuses = (facts.lists.tables.status(name, seed) for name in names for seed in seeds)
        if facts.lists.converged_since is not None and all(seen == "alive" for seen in statuses):
            run.note_no_effect(f"{some_names(names)} had already joined")
        await run.backend.join(names, seeds)
        return names

    def text(self, who: str) -> str:
        return f"join {who} to {some_names(self.to) if self.to else 'others'}"


class GracefulLeaveStep(NodeStep, frozen=True, tag="leave"):
    """Makes nodes leave gracefully, and waits until they have stopped."""

    IS_UNIVERSAL: ClassVar[bool] = True
    NOUN: ClassVar[str] = "a graceful leave"
    FLAP_DURING: ClassVar[str] = "despite a graceful leave"
    FLAP_AFTER: ClassVar[str] = FLAP_DURING
    FAULT: ClassVar = LEAVE
    LIVE: ClassVar[str] = "the agent's leave endpoint"
    ENDED_BY: ClassVar[str] = "restart"
    TAKES_TIME: ClassVar[bool] = True
    TEXT: ClassVar[str] = "stop {who} gracefully"

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        names = run.choose(self.target, "running")
        await _leave(run, names)
        return names


async def _leave(run: StepContext, names: Sequence[str]) -> None:
    for name in names:
        run.set_life(name, "left")
    run.stream.emit(LeavePending(run.backend.now, names, is_pending=True))
    try:
        await run.backend.leave(names)
    finally:
        run.stream.emit(LeavePending(run.backend.now, names, is_pending=False))


class ForceLeaveStep(NodeStep, frozen=True, tag="force-leave"):
    """Asks the node `by` (default: a random node) to force nodes into the `left` state."""

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = ForcedLeaves
    NOUN: ClassVar[str] = "a force-leave"
    LOOK: ClassVar = FaultLook("force-leave", "host", is_instant=True)
    LIVE: ClassVar[str] = "`PUT /v1/agent/force-leave`"
    NEEDS_SERF: ClassVar[bool] = True
    ENDED_BY: ClassVar[str] = "join, or restart if the node is dead"
    CHANGES_MEMBERS: ClassVar[bool] = True
    TAKES_TIME: ClassVar[bool] = True
    TEXT: ClassVar[str] = "force {who} to leave"
    PRUNES: ClassVar[bool] = False
    by: Target = ""

    async def act(self, run: StepContext, name: str, place: str) -> None:
        near = run.facts.nodes.running if self.by else run.facts.nodes.running_with(name)
        others = [one for one in near if one != name]
        able = [one for one in others if not force_leave_refusal(run, one, name)]
        by = run.draw((self.by or "random",), others if self.by else able or others)[0]
        if by not in others:
            raise UsageError(f"{by} is not running, or is the force-leave target itself")
        if refusal := force_leave_refusal(run, by, name):
            raise OperationError(refusal, may_have_happened=False)
        now = run.backend.now
        if run.facts.nodes.is_live(name):
            run.stream.emit(FaultInjected(now, self.fault_kind, (name,), end=now))
        statuses = run.facts.lists.tables.peers_by_status(name).keys()
        if statuses <= {"none"}:
            run.note_no_effect(f"no peer listed {name}")
        elif statuses <= {"none", "left"} and not self.PRUNES:
            run.note_no_effect(f"its peers already listed {name} as left")
        run.stream.emit(ForcedOut(now, name, self.PRUNES, has_left="left" in statuses))
        await ability(run.backend, ForcedLeaves).force_leave(by, name, prune=self.PRUNES)


class PruneStep(ForceLeaveStep, frozen=True, tag="prune"):
    """Like `force-leave` by the node `by`, but also removes the nodes from all member lists."""

    NOUN: ClassVar[str] = "a prune"
    LOOK: ClassVar = FaultLook("prune", "host", is_instant=True)
    LIVE: ClassVar[str] = "with `prune`"
    TEXT: ClassVar[str] = "prune {who}"
    PRUNES: ClassVar[bool] = True


class OutageStep(NodeStep, frozen=True):
    """Base class for `kill` and `pause`, which can expire and recur."""

    IS_UNIVERSAL: ClassVar[bool] = True
    HITS_CLIENTS: ClassVar[bool] = True
    RECURS: ClassVar[bool] = True
    lasting: Duration | None = None
    every: Duration | None = None
    times: int | None = None

    def end_later(self, run: StepContext, name: str, place: str, ending: NodeStep) -> None:
        """Schedule the step that brings a node back after `for`."""
        fault = run.facts.faults.of_process[name]

        async def end() -> None:
            # Another step may have ended this fault, or replaced it, in the meantime.
            if (
                run.facts.faults.of_process.get(name) is fault
                and name not in run.facts.nodes.successors
            ):
                await ending.act(run, name, place)

        if self.lasting is not None:
            run.agenda.add(fault.start + self.lasting, f"{place} ({fault.kind.word})", end)


class KillStep(OutageStep, frozen=True, tag="kill"):
    """Kills processes; their connections are reset.

    With `for`, they restart after that time with their data. `every` and `times` make it recur.
    """

    NOUN: ClassVar[str] = "a crash"
    FLAP_DURING: ClassVar[str] = "just after a restart"
    FLAP_AFTER: ClassVar[str] = FLAP_DURING
    FAULT: ClassVar = CRASH
    DETECTED_NODES: ClassVar[str] = "the killed nodes"
    LIVE: ClassVar[str] = "SIGKILL"
    ENDED_BY: ClassVar[str] = "restart"
    LIVES: ClassVar = ("running", "paused")
    TEXT: ClassVar[str] = "kill {who}"

    async def act(self, run: StepContext, name: str, place: str) -> None:
        run.set_life(name, "killed", place)
        self.end_later(run, name, place, RestartStep((name,)))
        await run.backend.kill(name)


class PauseStep(OutageStep, frozen=True, tag="pause"):
    """Pauses processes; the kernel still accepts packets and connections for them.

    With `for`, they resume after that time. `every` and `times` make it recur.
    """

    NOUN: ClassVar[str] = "a pause"
    FLAP_DURING: ClassVar[str] = "while paused"
    FLAP_AFTER: ClassVar[str] = "after resuming"
    FAULT: ClassVar = PAUSE
    DETECTED_NODES: ClassVar[str] = "the paused nodes"
    LIVE: ClassVar[str] = "SIGSTOP"
    ENDED_BY: ClassVar[str] = "resume"
    LIVES: ClassVar = ("running",)
    TEXT: ClassVar[str] = "pause {who}"

    async def act(self, run: StepContext, name: str, place: str) -> None:
        run.set_life(name, "paused", place)
        self.end_later(run, name, place, ResumeStep((name,)))
        try:
            await run.backend.pause(name)
        except UsageError:  # The backend cannot pause this node.
            run.set_life(name, "running")
            raise


class ResumeStep(NodeStep, frozen=True, tag="resume"):
    """Resumes paused nodes: overdue timers fire first, then queued input is read."""

    IS_UNIVERSAL: ClassVar[bool] = True
    HITS_CLIENTS: ClassVar[bool] = True
    LIVE: ClassVar[str] = "SIGCONT"
    LIVES: ClassVar = ("paused",)
    TEXT: ClassVar[str] = "resume {who}"

    async def act(self, run: StepContext, name: str, place: str) -> None:
        run.set_life(name, "running")
        await run.backend.resume(name)
        await run.lasting.install()


class ReplaceStep(BootStep, frozen=True, tag="replace"):
    """Replaces nodes by new ones, as a Deployment rollout or an autoscaling group does.

    The old node stops (`how`: `leave` or `kill`). The new one has its zone, group, role and
    settings, but a new name: `node-3` becomes `node-3-r1`, then `node-3-r2`. With `overlap`, the
    new node starts that long before the old one stops. `overrides` and `encrypt` work as in
    `restart`. The step waits up to 10 s for each new node to join.

    `address` is `new` (default), or `same` for the address that the old node has freed. That works
    on `sim` and `model`.

    With `rate`, it replaces that many nodes per second `for` a time, while the following steps run.
    It takes them one by one in random order, and then continues with their replacements.
    """

    IS_UNIVERSAL: ClassVar[bool] = True
    NEEDS: ClassVar = Growth
    TAKES_TIME: ClassVar[bool] = True
    how: Literal["leave", "kill"] = "leave"
    overlap: Duration = 0.0
    address: Literal["new", "same"] = "new"
    rate: float | None = None
    lasting: Duration | None = None

    @property
    def replaces_nodes(self) -> bool:
        return True

    @property
    def rounds(self) -> int:
        return max(rounds_in(self.length * (self.rate or 0.0)), 1)

    def nodes_per_round(self, nodes: int) -> int:
        return 1 if self.rate else nodes

    @property
    def round_noun(self) -> str:
        return "replacement" if self.rate else ""

    @property
    def span(self) -> float:
        """Seconds until the step starts to stop its last node."""
        return self.length + self.overlap

    def problems(self, survey: Survey, key: str) -> Problems:
        yield from super().problems(survey, key)
        if self.rate == 0:
            yield Problem(f"{key}.rate", "must be greater than 0")
        elif (self.rate is None) != (self.lasting is None):
            yield Problem(
                key, "expected both `rate` (replacements per second) and `for`, or neither"
            )
        if self.address == "same":
            yield from self._address_problems(survey, f"{key}.address")
        if self.overlap and not self.rate:
            names = survey.matching(self.target) & survey.names.keys()
            yield from survey.limit_problems(key, len(names), survey.server_regions(names))

    def _address_problems(self, survey: Survey, key: str) -> Problems:
        if self.overlap:
            yield Problem(key, "cannot be `same` with `overlap`, since the old node still has it")
        elif not supports(survey.on, AddressReuse) or survey.cluster.runs_own_code:
            yield Problem(key, "`same` works only on sim and model, without an app or a command")

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        names = run.choose([run.facts.nodes.successor(one) for one in self.target])
        if self.rate:
            self._schedule(run, names, self.rate, place)
            return names
        if not self.overlap:
            await self._stop(run, names, place)
        run.check_limits(len(names), run.facts.nodes.server_regions(names))
        await run.backend.for_each(partial(self._boot_successor, run), names)
        if self.overlap:
            stop = partial(self._stop, run, names, place)
            run.agenda.add(
                run.backend.now + self.overlap, f"{place} (replace)", stop, is_background=True
            )
        return names

    def _schedule(self, run: StepContext, names: Sequence[str], rate: float, place: str) -> None:
        # Without the step's ID, so that `of ID` keeps all `names`.
        once, inner = replace(self, rate=None, lasting=None), run.for_step(run.step)
        times = [run.backend.now + turn / rate for turn in range(self.rounds)]

        async def replace_one(name: str) -> None:
            await replace(once, target=(name,)).do(inner, place)

        replace_steadily(run, names, times, replace_one)

    async def _boot_successor(self, run: StepContext, name: str) -> None:
        nodes, takes_address = run.facts.nodes, self.address == "same"
        if takes_address:
            await wait_until_stopped(run, name)
        new, region = nodes.successor_name(name), nodes.regions[name]
        settings = self.applied(run, run.settings.for_new_node(run.settings[name]))
        await run.boot(new, settings, region, replaces=name, takes_address=takes_address)
        limit = run.backend.now + JOIN_WAIT
        while not run.facts.lists.tables.has_peers(new) and run.backend.now < limit:
            await run.backend.wait_until(run.backend.now + JOIN_POLL)

    async def _stop(self, run: StepContext, names: tuple[str, ...], place: str) -> None:
        lives = run.facts.nodes.lives
        leaving = [name for name in names if self.how == "leave" and lives[name] == "running"]
        for name in names:
            if name not in leaving and lives[name] in KillStep.LIVES:
                await KillStep((name,)).act(run, name, place)
        if leaving:
            await _leave(run, leaving)

    def text(self, who: str) -> str:
        others = ["no leave"] * (self.how == "kill") + ["the same address"] * (
            self.address == "same"
        )
        rate = f" at {self.rate:g} per second" if self.rate else ""
        return f"replace {who}{self.with_changes(others)}{rate}"


class ChurnStep(StepKind, frozen=True, tag="churn"):
    """Takes nodes down and brings them back, while the following steps run.

    At intervals of `every`, for a total of `for`, one running node of `target` goes down (`how`:
    `kill`, `leave` or `pause`). It returns after `down`, with `data: same` or `empty`. The last
    running node is spared.
    """

    IS_UNIVERSAL: ClassVar[bool] = True
    SHORT: ClassVar[str] = "target"
    RESOLVES_TARGETS: ClassVar[bool] = True
    target: Targets = ("*",)
    every: Duration = 10.0
    down: Duration = 10.0
    lasting: Duration = 60.0
    how: Literal["kill", "leave", "pause"] = "kill"
    data: Literal["same", "empty"] = "same"

    @property
    def rounds(self) -> int:
        return rounds_in(self.lasting / self.every) if self.every else 0

    def nodes_per_round(self, nodes: int) -> int:
        return 1

    @property
    def round_noun(self) -> str:
        return "departure"

    @property
    def stops_processes(self) -> bool:
        return self.how != "pause"

    @property
    def starts_processes(self) -> bool:
        return self.stops_processes

    @property
    def span(self) -> float:
        """Seconds until the last node is back."""
        return self.lasting + self.down

    def problems(self, survey: Survey, key: str) -> Problems:
        if not 0 < self.every <= self.lasting:
            text = f"must be above 0 s and at most `for` ({self.lasting:g} s), got {self.every:g} s"
            yield Problem(f"{key}.every", text)

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """Schedule all departures. Each node is picked only when its departure is due."""
        names, title = run.choose((await run.settled(self)).target), f"{place} (churn)"
        start = run.backend.now
        selections = cache(partial(TargetNodes, facts=run.facts))
        # Without the step's ID, so that `of ID` keeps all `names`.
        depart = partial(self._depart, run.for_step(run.step), title, selections)
        # Multiply rather than add: accumulated rounding errors could drop the last round.
        for turn in range(1, self.rounds + 1):
            run.agenda.add(start + turn * self.every, title, depart, is_background=True)
        return names

    async def _depart(
        self, run: StepContext, title: str, selections: Callable[[Targets], TargetNodes]
    ) -> None:
        running = run.facts.nodes.with_life("running")
        try:
            selected = selections((await run.settled(self)).target)
        except UsageError as error:  # There is no leader at the moment.
            run.note_no_effect(str(error))
            return
        candidates = selected.nodes() & running
        if not candidates or len(running) < 2:
            run.note_no_effect("it spares the last running node" if candidates else NONE_RUNNING)
            return
        name = run.rng.choice(candidates)
        run.note_round(name)
        kinds: dict[str, type[KillStep | GracefulLeaveStep | PauseStep]] = {
            "kill": KillStep,
            "leave": GracefulLeaveStep,
        }
        await kinds.get(self.how, PauseStep)((name,)).do(run, title)
        back = run.backend.now + self.down
        run.agenda.add(back, title, partial(self._return, run, name, title))

    async def _return(self, run: StepContext, name: str, title: str) -> None:
        # Another step may have brought the node back in the meantime.
        life = run.facts.nodes.lives[name]
        if self.how == "pause":
            if life == "paused":
                await ResumeStep((name,)).do(run, title)
        elif life in ("killed", "left") and name not in run.facts.nodes.successors:
            await RestartStep((name,), data=self.data).do(run, title)

    def text(self, who: str) -> str:
        which = "a random node" if self.target == ("*",) else f"one of {who}"
        return (
            f"{'stop' if self.how == 'leave' else self.how} {which} every {show_short(self.every)}"
        )


@runtime_checkable
class Twins(Protocol):
    """A backend that can run two nodes with one name."""

    async def start_twin(self, name: str, join: Sequence[str]) -> None:
        """Boot a second node with the same name at another address."""
        ...

    async def kill_twin(self, name: str) -> None:
        """Kill the second node that `start_twin` booted."""
        ...


class ConflictStep(NodeStep, frozen=True, tag="conflict"):
    """Boots a second node with the name of an existing one, `for` a time or until the end."""

    NEEDS: ClassVar = Twins
    NOUN: ClassVar[str] = "a name conflict"
    FAULT: ClassVar = FaultKind("conflict", silences=True)
    LOOK: ClassVar = FaultLook("name conflict", "host")
    LIVES: ClassVar = ("running",)
    TEXT: ClassVar[str] = "start a second node named {who}"
    lasting: Duration | None = None

    async def act(self, run: StepContext, name: str, place: str) -> None:
        now, twins = run.backend.now, ability(run.backend, Twins)
        end = now + (self.lasting or math.inf)
        probed_until = end + run.facts.faults.timing.grace  # Peers may have the second address.
        run.stream.emit(AddressesTracked(now, name, is_tracked=True))
        run.stream.emit(
            FaultInjected(now, self.fault_kind, (name,), end=end, lingers_until=probed_until)
        )
        await twins.start_twin(name, run.seeds(name))
        if self.lasting is not None:
            run.agenda.add(end, f"{place} (conflict)", partial(twins.kill_twin, name))

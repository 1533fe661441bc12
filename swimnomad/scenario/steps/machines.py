"""Steps that affect a node's machine: CPU starvation, clock skew and disk faults."""

from collections.abc import Iterator
from functools import partial
from typing import ClassVar, Protocol, runtime_checkable

from swimnomad.base.latency import Latency
from swimnomad.scenario.facts.faults import FaultInjected
from swimnomad.scenario.spec.capabilities import refusal, supports
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Share, SignedDuration
from swimnomad.scenario.spec.units import show_latency, show_short
from swimnomad.scenario.spec.validate_cluster import cpu_problems
from swimnomad.scenario.steps.base.backend import CpuLimits, ability
from swimnomad.scenario.steps.base.step import NodeStep
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.base.step_traits import FaultLook, Requirement
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.sim.clock import DRIFT_INTERVAL_MIN, DRIFT_MAX, JUMP_MAX, RATE_MAX, RATE_MIN

_ANY_DELAY = Latency("uniform", 0.0, 1.0)


class MachineFault(NodeStep, frozen=True):
    """Base class for faults that `act` applies to a node, and `undo` ends after `for` or on `heal`.

    A later step of the same kind replaces the fault without undoing it first.
    """

    ENDED_BY: ClassVar[str] = "heal"
    UNDO_ORDER: ClassVar[int] = 2
    """Faults that end together are undone in ascending order, on which journals depend."""

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        names = await super().do(run, place)
        self.record(run, names)
        return names

    def record(self, run: StepContext, names: tuple[str, ...]) -> None:
        """Log the fault that these nodes now have, and schedule its end."""
        undo = partial(self.undo, run)
        run.lasting.add_node_fault(run.step, names, self.length or None, self.UNDO_ORDER, undo)

    async def undo(self, run: StepContext, name: str) -> None:
        """End the fault on one node, whose process may have stopped in the meantime."""
        raise NotImplementedError


@runtime_checkable
class Starvation(Protocol):
    """A backend that can delay the work of a node."""

    async def starve(self, name: str, delay: Latency) -> None:
        """Delay each input of a running node by a random sample of `delay`."""
        ...

    async def feed(self, name: str) -> None:
        """End a node's starvation and CPU limit, if it has any."""
        ...


class StarveStep(MachineFault, frozen=True, tag="starve"):
    """Starves nodes of CPU: each packet, connection and timer waits for a random `delay`.

    With `cpu` in place of `delay`, nodes are limited to this fraction of one CPU. It ends after
    `for`, or on `heal`. `every` and `times` make it recur.
    """

    NEEDS: ClassVar = Starvation
    IS_UNIVERSAL: ClassVar[bool] = True
    NOUN: ClassVar[str] = "CPU starvation"
    LOOK: ClassVar = FaultLook("starved", "host")
    LIVE: ClassVar[str] = (
        "alternately stopped for `delay` and run for 10 ms; `cpu` only on hosts, with a cgroup"
    )
    LIVES: ClassVar = ("running",)
    UNDO_ORDER: ClassVar[int] = 0
    SLOWS_RAFT: ClassVar[bool] = True
    RECURS: ClassVar[bool] = True
    delay: Latency = _ANY_DELAY
    lasting: Duration | None = None
    cpu: Share | None = None
    every: Duration | None = None
    times: int | None = None

    @property
    def sampled_delay(self) -> Latency:
        return self.delay

    def problems(self, survey: Survey, key: str) -> Problems:
        """Require a CPU fraction that the kernel can enforce, and a backend that can set it."""
        if self.cpu is None:
            return
        if not supports(survey.on, CpuLimits):
            yield Problem(f"{key}.cpu", f"{refusal(survey.on, CpuLimits)}; or use delay")
        if self.delay != _ANY_DELAY:
            yield Problem(f"{key}.cpu", "cannot be combined with delay")
        yield from cpu_problems(self.cpu, f"{key}.cpu")

    def requirements(self) -> Iterator[Requirement]:
        if self.cpu:
            yield "cgroup"

    async def act(self, run: StepContext, name: str, place: str) -> None:
        if self.cpu is None:
            await ability(run.backend, Starvation).starve(name, self.delay)
        else:
            await run.limit_cpu(name, self.cpu)

    async def undo(self, run: StepContext, name: str) -> None:
        if run.facts.nodes.is_live(name) or name in run.facts.nodes.leaving:
            await ability(run.backend, Starvation).feed(name)
            await run.limit_cpu(name)

    def text(self, who: str) -> str:
        """Return a description such as `starve node-1 of CPU (delays of 0 s to 1 s)`."""
        if self.cpu is not None:
            return f"limit {who} to {100 * self.cpu:g}% of a CPU"
        return f"starve {who} of CPU (delays of {show_latency(self.delay)})"


@runtime_checkable
class ClockControl(Protocol):
    """A backend that controls its nodes' clocks."""

    async def skew(
        self, name: str, *, rate: float | None, jump: float, drift: float, every: float
    ) -> None:
        """Skew a node's clock; the arguments match the `skew` step."""
        ...


class SkewStep(MachineFault, frozen=True, tag="skew"):
    """Skews the clocks of nodes.

    `rate` is the clock's seconds per real second. `jump` advances it at once; a negative jump stops
    it for that long, since monotonic clocks never go back. With `drift`, a new rate within that
    fraction of 1 is picked at intervals of `every`. Rate and drift end after `for`, or on `heal`.
    """

    NEEDS: ClassVar = ClockControl
    NOUN: ClassVar[str] = "clock skew"
    LOOK: ClassVar = FaultLook("clock skew", "host")
    SLOWS_RAFT: ClassVar[bool] = True
    rate: float | None = None
    jump: SignedDuration = 0.0
    drift: Share = 0.0
    every: Duration = 1.0
    lasting: Duration | None = None

    def problems(self, survey: Survey, key: str) -> Problems:
        rate, drift = self.rate, self.drift
        if rate is None and not self.jump and not drift:
            yield Problem(key, "expected at least one of rate, jump and drift")
        if rate is not None and drift:
            yield Problem(f"{key}.drift", "cannot be combined with a fixed rate")
        if rate is not None and not RATE_MIN <= rate <= RATE_MAX:
            text = f"expected {RATE_MIN:g} to {RATE_MAX:g}, got {rate:g}"
            yield Problem(f"{key}.rate", text)
        if not abs(self.jump) <= JUMP_MAX:
            text = f"expected at most one day in either direction, got {self.jump:g} s"
            yield Problem(f"{key}.jump", text)
        if not drift <= DRIFT_MAX:
            yield Problem(f"{key}.drift", f"expected 0 to {DRIFT_MAX:g}, got {drift:g}")
        if drift and not self.every >= DRIFT_INTERVAL_MIN:
            text = f"must be at least {DRIFT_INTERVAL_MIN:g} s, got {self.every:g} s"
            yield Problem(f"{key}.every", text)

    @property
    def is_instant(self) -> bool:
        return self.rate is None and not self.drift

    async def act(self, run: StepContext, name: str, place: str) -> None:
        await ability(run.backend, ClockControl).skew(
            name, rate=self.rate, jump=self.jump, drift=self.drift, every=self.every
        )

    def record(self, run: StepContext, names: tuple[str, ...]) -> None:
        if self.is_instant:
            now = run.backend.now
            end = now + max(-self.jump, 0.0)
            run.stream.emit(FaultInjected(now, self.fault_kind, names, end=end))
        else:
            super().record(run, names)

    async def undo(self, run: StepContext, name: str) -> None:
        await SkewStep((name,), rate=1.0).act(run, name, "")

    def text(self, who: str) -> str:
        """Return a description such as `advance the clock of node-1 by 5 s`.

        A rate or drift comes first, because a duration that the caller appends refers to it.
        """
        clock, jump = f"the clock of {who}", show_short(abs(self.jump))
        if self.is_instant:
            return f"stop {clock} for {jump}" if self.jump < 0 else f"advance {clock} by {jump}"
        text = f"make {clock} drift"
        if self.rate is not None:
            text = f"run {clock} at {self.rate:g} times its speed"
        if self.jump:
            text += f" (after a {'stop' if self.jump < 0 else 'jump'} of {jump})"
        return text

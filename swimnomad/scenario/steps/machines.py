"""Steps about what nodes run on: slow processes, wrong clocks, bad disks."""

from __future__ import annotations

from typing import ClassVar

from swimnomad.base.faults import Latency
from swimnomad.live.hosts.cpu_groups import SHARE_MIN
from swimnomad.scenario.runtime.fault_log import Fault
from swimnomad.scenario.runtime.kinds import NodeStep, Survey
from swimnomad.scenario.runtime.step_context import StepContext
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import DiskCrash
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Share, SignedDuration
from swimnomad.scenario.spec.units import show_latency, show_short
from swimnomad.sim.clock import JUMP_MAX, RATE_MAX, RATE_MIN
from swimnomad.sim.host import DRIFT_INTERVAL_MIN, DRIFT_MAX

_ANY_DELAY = Latency("uniform", 0.0, 1.0)


class StarveStep(NodeStep, frozen=True, tag="starve"):
    """Starves nodes of CPU: each packet, connection and timer waits for a random `delay`.

    With `cpu` in place of `delay`, nodes are limited to this fraction of one CPU. It ends after
    `for`, or by a `heal`. `every` and `times` make it recur.
    """

    LIVE: ClassVar[str] = (
        "stopped for a `delay`, 10 ms running, again; `cpu`: on hosts only, by a control group"
    )
    ENDED_BY: ClassVar[str] = "heal"
    RECURS: ClassVar[bool] = True
    delay: Latency = _ANY_DELAY
    lasting: Duration | None = None
    cpu: Share | None = None
    every: Duration | None = None
    times: int | None = None

    def problems(self, survey: Survey, key: str) -> Problems:
        """A share that the kernel can give, on a backend that can limit processes."""
        if self.cpu is None:
            return
        if not capabilities(survey.on).has_cpu_limits:
            yield Problem(f"{key}.cpu", f"not possible on {survey.on}; allowed is delay")
        if self.delay != _ANY_DELAY:
            yield Problem(f"{key}.cpu", "found beside delay; allowed is one of them")
        if not SHARE_MIN <= self.cpu < 1:
            text = f"found {100 * self.cpu:g}%; allowed are {SHARE_MIN:.1%} to less than 100%"
            yield Problem(f"{key}.cpu", text)

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """Until it ends."""
        names = run.choose(self.target, "running")
        for name in names:
            if self.cpu is None:
                await run.backend.starve(name, self.delay)
            else:
                await run.backend.limit_cpu(name, self.cpu)
        run.lasting.add_node_fault("starve", names, self.lasting)
        return names

    def text(self, who: str) -> str:
        """Return a text such as `starve node-1 of CPU (delays of 0 s to 1 s)`."""
        if self.cpu is not None:
            return f"limit {who} to {100 * self.cpu:g}% of a CPU"
        return f"starve {who} of CPU (delays of {show_latency(self.delay)})"


class SkewStep(NodeStep, frozen=True, tag="skew"):
    """Lets clocks run wrong.

    `rate`: seconds that they count in a real one. `jump`: they show so much more at once; below 0
    they stand still for as long, since monotonic clocks never go back. `drift`: the rate wanders, a
    new one every `every`, at most this share from 1. Rate and drift end after `for` or by a `heal`.
    """

    LIVE: ClassVar[str] = ""
    ENDED_BY: ClassVar[str] = "heal"
    rate: float | None = None
    jump: SignedDuration = 0.0
    drift: Share = 0.0
    every: Duration = 1.0
    lasting: Duration | None = None

    def problems(self, survey: Survey, key: str) -> Problems:
        """A change, within what clocks can do."""
        rate, drift = self.rate, self.drift
        if rate is None and not self.jump and not drift:
            yield Problem(key, "found no change; allowed are rate, jump, drift")
        if rate is not None and drift:
            yield Problem(f"{key}.drift", "found beside rate; a rate that wanders is not fixed")
        if rate is not None and not RATE_MIN <= rate <= RATE_MAX:
            text = f"found {rate:g}; allowed are {RATE_MIN:g} to {RATE_MAX:g}"
            yield Problem(f"{key}.rate", text)
        if not abs(self.jump) <= JUMP_MAX:
            text = f"found {self.jump:g} s; allowed is up to a day either way"
            yield Problem(f"{key}.jump", text)
        if not drift <= DRIFT_MAX:
            yield Problem(f"{key}.drift", f"found {drift:g}; allowed are 0 to {DRIFT_MAX:g}")
        if drift and not self.every >= DRIFT_INTERVAL_MIN:
            text = f"found {self.every:g} s; allowed is {DRIFT_INTERVAL_MIN:g} s or more"
            yield Problem(f"{key}.every", text)

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """A clock that only jumped is right again, if late."""
        names = run.choose(self.target)
        for name in names:
            await run.backend.skew(
                name, rate=self.rate, jump=self.jump, drift=self.drift, every=self.every
            )
        if self.rate is not None or self.drift:
            run.lasting.add_node_fault("skew", names, self.lasting)
        else:
            now = run.backend.now
            run.facts.faults.add(Fault("skew", now, names, end=now + max(-self.jump, 0.0)))
        return names

    def text(self, who: str) -> str:
        """Return a text such as `advance the clock of node-1 by 5 s`."""
        clock = f"the clock of {who}"
        if self.jump < 0:
            return f"stop {clock} for {show_short(-self.jump)}"
        if self.jump:
            return f"advance {clock} by {show_short(self.jump)}"
        if self.rate is not None:
            return f"run {clock} at {self.rate:g} times its speed"
        return f"make {clock} drift"


class DiskStep(NodeStep, frozen=True, tag="disk"):
    """Lets disks of servers fail until a `heal`; the last step about a disk counts.

    `crash`: what a crash leaves of the newest write: `keep` (as it happens), `lose` (a power cut:
    nothing that was not synchronised), `tear` (half of it). `full: true`: nothing can be written,
    and the server that tries stops. `slow`: every write takes so much longer.
    """

    LIVE: ClassVar[str] = ""
    ENDED_BY: ClassVar[str] = "heal"
    NEEDS_RAFT: ClassVar[bool] = True
    crash: DiskCrash = "keep"
    full: bool = False
    slow: Duration = 0.0

    def problems(self, survey: Survey, key: str) -> Problems:
        """At least one fault."""
        if self.crash == "keep" and not self.full and not self.slow:
            yield Problem(key, "found no fault; allowed are crash, full, slow")

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """Until it is healed."""
        names = run.choose(self.target)
        for name in names:
            await run.backend.set_disk(name, crash=self.crash, full=self.full, slow=self.slow)
        run.lasting.add_node_fault("disk", names)
        return names

    def text(self, who: str) -> str:
        """`fill the disk of node-1`."""
        if self.full:
            return f"fill the disk of {who}"
        if self.slow:
            return f"slow the disk of {who} by {show_short(self.slow)} a write"
        return f"make crashes {self.crash} unsynced writes on {who}"

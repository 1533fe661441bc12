"""The check of the nodes' traffic."""

import math
from collections.abc import Mapping
from typing import ClassVar, NamedTuple

from swimnomad.base.prose import listed
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.backend import Usage
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Judgement, Scene, some
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.sim.rest import HORIZON

SHORTEST_PERIOD = 1.0
"""The seconds over which the traffic is averaged if no part has a period."""
_NOTHING = Usage(0, 0)
_UNITS = {
    "messages": "messages/s",
    "bytes": "bytes/s",
    "connections": "connections/s",
    "cross_zone_bytes": "bytes/s to other zones",
}
"""The counters of `Usage` that can be limited, each with the unit of its rate."""
NodeRates = Mapping[str, float]
"""The rates of one node, by counter."""
Rates = Mapping[str, NodeRates]


class _Sample(NamedTuple):
    time: float
    usage: Mapping[str, Usage]


class LoadCheck(CheckKind, tag="load", rename="kebab"):
    """No node's average send rate exceeds a limit.

    The limits are `messages-per-second`, `bytes-per-second` and, on the simulators,
    `connections-per-second` and `cross-zone-bytes-per-second`.
    Without a time limit, it is unknown if the rate towards the end of the run is higher than that.
    """

    NEEDS_MEMBER: ClassVar[bool] = True
    READS: ClassVar = ()
    IS_SAMPLED: ClassVar[bool] = True
    NEEDS_TRAFFIC: ClassVar[bool] = True
    KEEPS_SAMPLES: ClassVar[bool] = True
    IS_AVERAGE: ClassVar[bool] = True
    messages_per_second: float | None = None
    bytes_per_second: float | None = None
    connections_per_second: float | None = None
    cross_zone_bytes_per_second: float | None = None

    @property
    def _limits(self) -> dict[str, float]:
        limits = {counter: getattr(self, f"{counter}_per_second") for counter in _UNITS}
        return {counter: limit for counter, limit in limits.items() if limit is not None}

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        keys = {counter: f"{counter.replace('_', '-')}-per-second" for counter in _UNITS}
        if not self._limits:
            yield Problem(f"{key}.load", f"expected at least one of {listed(list(keys.values()))}")
        for counter in self._limits.keys() & {"connections", "cross_zone_bytes"}:
            if not capabilities(survey.on).is_simulated:
                yield Problem(f"{key}.load.{keys[counter]}", "supported only on sim and model")

    def expected(self) -> str:
        wanted = [f"{limit:.12g} {_UNITS[counter]}" for counter, limit in self._limits.items()]
        return f"a node sends at most {' and '.join(wanted) or 'anything'}"

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._samples = [_Sample(scene.start, scene.usage or {})]
        self._rates: Rates = {}
        self._highest: NodeRates = {}
        """The highest average of each rate in any sample."""
        self._settled_at: float | None = None
        """When a run without `duration` had only its checks left to wait for."""

    async def sample(self) -> None:
        backend = self.scene.backend
        usage = await backend.usage()
        if backend.now <= self.scene.start:
            return
        self._samples.append(_Sample(backend.now, usage))
        self._rates = self._rates_since(self._samples[0])
        self._highest = _highest(self._highest, *self._rates.values())

    def _rates_since(self, first: _Sample) -> Rates:
        last = self._samples[-1]
        seconds = last.time - first.time
        counters = dict.fromkeys(("messages", "bytes", *self._limits))
        return {
            name: {
                counter: _since(usage, first.usage.get(name, _NOTHING), counter) / seconds
                for counter in counters
            }
            for name, usage in last.usage.items()
        }

    def judge(self) -> Judgement:
        return Judgement(not self._too_busy(self._rates), len(self._rates))

    def _too_busy(self, rates: Rates) -> str:
        """Describe the nodes that exceed a limit, the busiest first; empty if there are none."""
        limits = self._limits.items()
        busy = [
            name
            for name, own in rates.items()
            if any(own[counter] > limit for counter, limit in limits)
        ]
        busy.sort(key=lambda name: [rates[name][counter] for counter, _ in limits], reverse=True)
        return some([f"{name}: {_text(rates[name])}" for name in busy], "; ")

    def measured(self) -> str:
        """Return the highest rates, or those of the nodes that exceed a limit."""
        if not self._rates:
            return "nothing measured"
        highest = f"no node sent more than {_text(_highest(*self._rates.values()))}"
        return self._too_busy(self._rates) or highest

    def measured_throughout(self) -> str:
        return f"no node sent more than {_text(self._highest)}"

    # A short run may lack a push/pull, and a fault may have kept the nodes from sending.

    @property
    def _period(self) -> float:
        """The seconds in which the traffic of all parts repeats."""
        return max(part.period for part in self.scene.backend.parts) or SHORTEST_PERIOD

    def _last_change(self) -> float:
        """Return when the check started, or a fault last started or ended."""
        now, faults = self.scene.backend.now, self.scene.facts.faults.all
        times = (fault.end if fault.end <= now else fault.start for fault in faults)
        return max((self.scene.start, *times))

    def time_to_decide(self) -> float:
        """Return the time until the settled cluster has been sampled for a whole period."""
        if self._settled_at is None:
            self._settled_at = self.scene.backend.now
        end = self._settled_at + min(self._period, HORIZON)
        return max(end - self.scene.backend.now, 0.0)

    def doubt_at_the_end(self, remedy: str) -> str:
        now, interval = self.scene.backend.now, self._period
        if (missing := self.scene.start + interval - now) > EPSILON:
            remedy = remedy if interval <= HORIZON else "set a `duration` that is long enough"
            return f"the average needs {math.ceil(missing)} s more to cover all timers; {remedy}"
        period = interval
        if self._settled_at is None:  # A longer period varies less.
            period = max(interval, (now - self._last_change()) / 2)
        first = next(one for one in reversed(self._samples) if one.time <= now - period + EPSILON)
        if busy := self._too_busy(self._rates_since(first)):
            recent = f"in the last {show_seconds(now - first.time)}, the rate was higher ({busy})"
            return f"{recent}; set a longer `duration`, or check the average with `at`"
        return ""


def _highest(*nodes: NodeRates) -> NodeRates:
    return {counter: max(one.get(counter, 0.0) for one in nodes) for counter in nodes[-1]}


def _text(rates: NodeRates) -> str:
    return ", ".join(
        f"{rate:.{0 if 'bytes' in counter else 1}f} {_UNITS[counter]}"
        for counter, rate in rates.items()
        if rate or counter != "messages"
    )


def _since(now: Usage, before: Usage, counter: str) -> int:
    """Return the increase of a counter, which restarts at zero with its process."""
    later: int = getattr(now, counter) or 0
    earlier: int = getattr(before, counter) or 0
    return later - earlier if later >= earlier else later

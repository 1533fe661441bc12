"""The check of the nodes' traffic."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import ClassVar, NamedTuple

from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.agenda import EPSILON
from swimnomad.scenario.steps.base.backend import Usage
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Judgement, Scene, some
from swimnomad.scenario.steps.base.step_traits import StepTraits
from swimnomad.scenario.steps.base.survey import Survey

_NOTHING = Usage(0, 0)
Rates = Mapping[str, tuple[float, float]]
"""Each node's messages and bytes per second."""


class _Sample(NamedTuple):
    time: float
    usage: Mapping[str, Usage]


class LoadCheck(CheckKind, tag="load", rename="kebab"):
    """No node's average send rate exceeds `messages-per-second` or `bytes-per-second`.

    Without a time limit, it is unknown if the rate towards the end of the run is higher than that.
    """

    NEEDS_MEMBER: ClassVar[bool] = True
    READS: ClassVar = ()
    IS_SAMPLED: ClassVar[bool] = True
    NEEDS_TRAFFIC: ClassVar[bool] = True
    KEEPS_SAMPLES: ClassVar[bool] = True
    messages_per_second: float | None = None
    bytes_per_second: float | None = None

    def problems_expected(
        self, expectation: Expectation, step: StepTraits | None, survey: Survey, key: str
    ) -> Problems:
        if self.messages_per_second is None and self.bytes_per_second is None:
            allowed = "messages-per-second, bytes-per-second or both"
            yield Problem(f"{key}.load", f"expected {allowed}")

    def expected(self) -> str:
        limits = {"messages": self.messages_per_second, "bytes": self.bytes_per_second}
        wanted = [f"{limit:g} {what}/s" for what, limit in limits.items() if limit is not None]
        return f"a node sends at most {' and '.join(wanted) or 'anything'}"

    def begin(self, scene: Scene) -> None:
        super().begin(scene)
        self._samples = [_Sample(scene.start, scene.usage or {})]
        self._rates: Rates = {}
        self._highest = 0.0, 0.0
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
        messages, sent = zip(self._highest, *self._rates.values(), strict=True)
        self._highest = max(messages), max(sent)

    def _rates_since(self, first: _Sample) -> Rates:
        last = self._samples[-1]
        seconds = last.time - first.time
        return {
            name: (
                _since(usage.messages, first.usage.get(name, _NOTHING).messages) / seconds,
                _since(usage.bytes, first.usage.get(name, _NOTHING).bytes) / seconds,
            )
            for name, usage in last.usage.items()
        }

    def judge(self) -> Judgement:
        return Judgement(not self._too_busy(self._rates), looked=bool(self._rates))

    def _too_busy(self, rates: Rates) -> str:
        """Describe the nodes that exceed a limit, the busiest first; empty if there are none."""
        limits = (self.messages_per_second, self.bytes_per_second)
        busy = [
            name
            for name, own in rates.items()
            if any(
                limit is not None and rate > limit for rate, limit in zip(own, limits, strict=True)
            )
        ]
        busy.sort(key=rates.__getitem__, reverse=True)
        return some([f"{name}: {_text(*rates[name])}" for name in busy], "; ")

    def measured(self) -> str:
        """Return the highest rates, or those of the nodes that exceed a limit."""
        if not self._rates:
            return "nothing measured"
        messages, sent = zip(*self._rates.values(), strict=True)
        highest = f"no node sent more than {_text(max(messages), max(sent))}"
        return self._too_busy(self._rates) or highest

    def measured_throughout(self) -> str:
        return f"no node sent more than {_text(*self._highest)}"

    # A short run may lack a push/pull, and a fault may have kept the nodes from sending.

    @property
    def _push_pull_interval(self) -> float:
        return self.scene.cluster.bound(self.scene.facts.nodes.count).push_pull

    def _last_change(self) -> float:
        """Return when the check started, or a fault last started or ended."""
        now, faults = self.scene.backend.now, self.scene.facts.faults.all
        times = (fault.end if fault.end <= now else fault.start for fault in faults)
        return max((self.scene.start, *times))

    def time_to_decide(self) -> float:
        """Return the time until the settled cluster has been sampled for a push/pull interval."""
        if self._settled_at is None:
            self._settled_at = self.scene.backend.now
        end = self._settled_at + self._push_pull_interval
        return max(end - self.scene.backend.now - EPSILON, 0.0)

    def doubt_at_the_end(self, remedy: str) -> str:
        now, interval = self.scene.backend.now, self._push_pull_interval
        if (missing := self.scene.start + interval - now) > EPSILON:
            return f"the average needs {math.ceil(missing)} s more to cover a push/pull; {remedy}"
        period = interval
        if self._settled_at is None:  # A longer period varies less.
            period = max(interval, (now - self._last_change()) / 2)
        first = next(one for one in reversed(self._samples) if one.time <= now - period + EPSILON)
        if busy := self._too_busy(self._rates_since(first)):
            recent = f"in the last {show_seconds(now - first.time)}, the rate was higher ({busy})"
            return f"{recent}; set a longer `duration`, or check the average with `at`"
        return ""


def _text(messages: float, sent: float) -> str:
    counted = f"{messages:.1f} messages/s, " if messages else ""
    return f"{counted}{sent:.0f} bytes/s"


def _since(now: int | None, before: int | None) -> int:
    """Return the increase of a counter, which restarts at zero with its process."""
    now, before = now or 0, before or 0
    return now - before if now >= before else now

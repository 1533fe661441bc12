"""Generate random fault schedules for a service, which must recover from each of them.

Every fault ends by itself, so a shrunk schedule needs no `heal`. Most bugs of a service need a
fault at a certain point of a request, or a second fault during the first. Independent faults rarely
do that, so the schedules are biased in three ways:

- Faults often overlap on one node.
- A node often keeps working while everything that it sends is lost, and may then crash. Its callers
  cannot know what it has done.
- The first fault of an *aimed* run strikes next to a message of the baseline run.
"""

import math
import random
from collections.abc import Mapping
from typing import Literal

from msgspec.structs import replace

from swimnomad.features.apps.checks import FinishedCheck
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.steps import boots, links, nodes
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.tools.explore.repertoire import EMPTY_DATA, NEW_ADDRESS, Repertoire
from swimnomad.tools.explore.schedules import (
    CONVERGES,
    DRAWS_MAX,
    TROUBLE,
    WINDOW,
    Draw,
    ScheduleDraft,
    sample_vocabulary,
)

FAULTS_MAX = 4
LOST_REPLIES_RATE = 0.25
"""Fraction of the faults that lose what a node sends."""
LENGTHS = (0.5, 30.0)
"""Range of a fault's duration in seconds, which spans the usual timeouts and leases."""
AIM = 0.00002
"""Seconds between an aimed fault and its message, less than a process needs for its next step."""


class ServiceDraft(ScheduleDraft):
    """A schedule in which nodes come back by themselves, and tests are never stopped.

    Attributes:
        focus: The node that the next fault should hit, if any.
    """

    def __init__(self, rng: random.Random, base: Scenario, repertoire: Repertoire) -> None:
        super().__init__(rng, base, repertoire)
        checks = [one.args for one in repertoire.tests if isinstance(one.args, FinishedCheck)]
        self._tests = {name for check in checks for name in check.nodes(base.cluster)}
        self._sends_udp = repertoire.baseline.sends_udp
        self.packets = "tcp"  # Loss then affects both transports.
        self.focus = ""
        self.returns: dict[str, float] = {}
        """When each stopped or paused node runs again."""

    def advance(self, time: float) -> None:
        """Let the nodes run again whose faults have ended."""
        for name, end in list(self.returns.items()):
            if end < time:
                del self.returns[name]
                self.lives[name] = "running"

    def names(self, *lives: str) -> list[str]:
        return [name for name in super().names(*lives) if name not in self._tests]

    def expendable(self) -> list[str]:
        return self.names("running")

    def pick(self, names: list[str]) -> Targets:
        return (self.focus,) if self.focus in names else super().pick(names)

    def some(self) -> Targets:
        return self.pick(list(self.lives))

    def where(self) -> tuple[Targets, Targets, Literal["in", "out", "both"]]:
        (node,) = self.some()
        others = [name for name in self.lives if name != node]
        peers = self.pick(others) if others and self.rng.random() < 0.3 else ("*",)
        return (node,), peers, self.direction()

    def transport(self) -> Literal["udp", "tcp", "both"]:
        return super().transport() if self._sends_udp else "both"


def _restart(draft: ScheduleDraft) -> StepKind | None:
    target = draft.pick(draft.names("running", "paused"))
    draft.lives.update(dict.fromkeys(target, "running"))
    return draft.restart_of(target) if target else None


def _partition(draft: ScheduleDraft) -> StepKind | None:
    if len(draft.lives) < 2:
        return None
    if len(draft.lives) > 3 and draft.rng.random() < 0.3:
        return TROUBLE["partition"](draft)
    side, against, _ = draft.where()
    return links.PartitionStep(side, against, one_way=draft.rng.random() < 0.5)


_TROUBLE: Mapping[str, Draw] = frozendict({**TROUBLE, "restart": _restart, "partition": _partition})


def random_service_scenario(
    base: Scenario, rng: random.Random, repertoire: Repertoire, settle: float, *, is_aimed: bool
) -> Scenario:
    """Return the base scenario with random faults after its steps.

    Args:
        base: The cluster, network and initial steps.
        rng: The source of all randomness.
        repertoire: The faults to pick from.
        settle: Seconds to keep running after the last fault, if there are no tests to wait for.
        is_aimed: Whether the run will have the seed of the baseline run.
    """
    draft, baseline = ServiceDraft(rng, base, repertoire), repertoire.baseline
    usable = [name for name in repertoire.faults if name not in (EMPTY_DATA, NEW_ADDRESS)]
    words, weights = sample_vocabulary(rng, usable)
    window = rng.uniform(*WINDOW)
    if baseline.tests_end is not None:  # A later fault would not be tested.
        window = max(baseline.tests_end - baseline.start, 0.0)
    time = round(baseline.start + rng.uniform(0.0, window), 3)
    if is_aimed and baseline.sends:
        sent_at, draft.focus = rng.choice(baseline.sends)
        time = round(sent_at + rng.choice((-AIM, AIM)), 6)
    steps: list[TimedStep] = []
    end = time
    for _ in range(rng.randint(1, FAULTS_MAX)):
        draft.advance(time)
        length = round(math.exp(rng.uniform(*map(math.log, LENGTHS))), 1)
        if "partition" in usable and rng.random() < LOST_REPLIES_RATE:
            added = _lose_replies(draft, time, length)
        else:
            drawn = (_TROUBLE[word](draft) for word in rng.choices(words, weights, k=DRAWS_MAX))
            args = next((one for one in drawn if one is not None), None)
            added = [] if args is None else _ending_steps(draft, args, time, length)
        if not added:
            continue
        steps += added
        end = max(end, time + length)
        draft.focus = _node_of(added[0].args) if rng.random() < 0.5 else ""
        gap = length if rng.random() < 0.7 else length + window / 4
        time = round(time + rng.uniform(0.001, gap), 3)
    steps.sort(key=lambda step: step.at or 0.0)
    if base.steps:  # Their faults may have no end.
        paused = tuple(name for name in draft.names("paused") if name not in draft.returns)
        endings = [*([nodes.ResumeStep(paused)] if paused else []), links.HealStep()]
        steps += [TimedStep(ending, at=round(end + 0.001, 3)) for ending in endings]
    duration = base.duration if repertoire.tests else round(end + settle, 1)
    expect = (*repertoire.tests, *([CONVERGES] if base.cluster.declares_members else []))
    return Scenario(
        name=base.name,
        description="",
        cluster=base.cluster,
        network=base.network,
        steps=(*base.steps, *steps),
        expect=expect,
        duration=duration,
    )


def _node_of(fault: StepKind) -> str:
    """Return the first node that a generated step names."""
    return fault.subjects[0]


def _lose_replies(draft: ServiceDraft, time: float, length: float) -> list[TimedStep]:
    """Return the steps that drop what a node sends, and may restart it in the meantime."""
    target = draft.pick(draft.names("running"))
    if not target or len(draft.lives) < 2:
        return []
    steps = [TimedStep(links.PartitionStep(target, one_way=True, lasting=length), at=time)]
    if "restart" in draft.faults and draft.rng.random() < 0.6:
        at = round(time + length * draft.rng.uniform(0.5, 1.0), 3)
        steps.append(TimedStep(draft.restart_of(target), at=at))
    return steps


def _ending_steps(
    draft: ServiceDraft, args: StepKind, time: float, length: float
) -> list[TimedStep]:
    """Return the steps that inject a fault at a time, and end it after `length` seconds."""
    if args.is_ended_by(boots.RestartStep, nodes.ResumeStep):
        draft.returns[_node_of(args)] = time + length
    if args.leaves:
        restart = TimedStep(boots.RestartStep((_node_of(args),)), at=round(time + length, 3))
        return [TimedStep(args, at=time), restart]
    if hasattr(args, "lasting") and not args.is_instant:
        args = replace(args, lasting=length)
    return [TimedStep(args, at=time)]

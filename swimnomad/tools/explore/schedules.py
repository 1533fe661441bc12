"""Random fault schedules: a cluster's own scenario with trouble of every kind added to it.

Each run draws a *subset* of the vocabulary and how severe its faults are, and only then its steps
(swarm testing: Groce et al., ISSTA 2012). Drawing every step from the whole vocabulary would make
all runs alike: a little of everything, and never the long quiet stretch, or the hail of one fault,
that many bugs need.

The schedule ends by taking back what it did to links, clocks and slow or paused nodes; dead nodes
stay dead. So the promise of agreement is due after it.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Literal

import msgspec

from swimnomad.base.faults import Latency
from swimnomad.scenario.expect.nodes import InvariantsCheck
from swimnomad.scenario.expect.views import ConvergedCheck
from swimnomad.scenario.runtime.kinds import Expectation, NodeStep, Scenario, StepKind, TimedStep
from swimnomad.scenario.spec.cluster import DiskCrash, ScenarioCluster, Targets
from swimnomad.scenario.steps import links, machines, nodes, requests

STEPS_MAX = 10
"""Steps of trouble in one schedule; more only drown each other, and cost time to shrink."""
DRAWS_MAX = 4
"""Words drawn for a step until one is possible."""
WINDOW = (5.0, 60.0)
"""Shortest and longest time (seconds, times the cluster's scale) in which the trouble happens."""
ANNOUNCED_MAX = 6
"""Servers that do not exist in one announcement: more than any cluster here has."""
STARTED_MAX = 2
"""Nodes added to the cluster by one schedule."""
DELAY_MAX = 20.0
"""Longest delay (seconds, times scale) that a schedule puts on a link: past a suspicion's end."""
FLOOD_RATE_MAX = 100
"""Junk datagrams a second: enough to meet every state of a node, few enough to stay fast."""
FLOOD_SECONDS = 5.0
WRITE_RATE_MAX = 20
"""Accesses to tokens a second."""

Life = Literal["running", "paused", "dead"]
Lives = dict[str, Life]


class ScheduleDraft:
    """A schedule in the making: what it has done to nodes so far, and how severe its faults are."""

    def __init__(self, rng: random.Random, lives: Lives, cluster: ScenarioCluster) -> None:
        self.rng = rng
        self.lives = lives
        self.scale = cluster.scale
        self.region = next(iter(cluster.groups))
        """Of the nodes that are started."""
        self.severity = rng.random()
        """Upper limit of shares, and of delays relative to `DELAY_MAX`."""
        self.started = 0

    def names(self, *lives: str) -> list[str]:
        """Nodes in one of these states, in order of appearance."""
        return [name for name, life in self.lives.items() if life in lives]

    def expendable(self) -> list[str]:
        """Running nodes of which one may stop: one always goes on, or nobody could join."""
        running = self.names("running")
        return running if len(running) > 1 else []

    def pick(self, names: list[str]) -> Targets:
        """One of them; nobody if there is none."""
        return (self.rng.choice(names),) if names else ()

    def share(self) -> float:
        """A probability, 1 … 100 %."""
        return round(max(self.rng.random() * self.severity, 0.01), 2)

    def delay(self) -> float:
        """Seconds, small ones as likely as large ones."""
        magnitude = math.exp(self.rng.uniform(math.log(0.001), 0.0))
        return round(max(magnitude * self.severity * DELAY_MAX * self.scale, 0.001), 3)

    def some(self) -> Targets:
        """Everybody, or a few."""
        names = list(self.lives)
        if self.rng.random() < 0.5:
            return ("*",)
        return tuple(self.rng.sample(names, self.rng.randint(1, len(names))))

    def direction(self) -> Literal["in", "out", "both"]:
        """Both ways as often as one way."""
        return self.rng.choice(("both", "both", "in", "out"))

    def where(self) -> tuple[Targets, Targets, Literal["in", "out", "both"]]:
        """The links that a step makes worse: their ends, and the direction."""
        return self.some(), self.some(), self.direction()

    def transport(self) -> Literal["udp", "tcp", "both"]:
        """What of the traffic."""
        return self.rng.choice(("both", "udp", "tcp"))


Draw = Callable[[ScheduleDraft], StepKind | None]
"""Draws the arguments of a step; None if it is not possible as things stand."""


def _become(
    life: Life, kind: type[NodeStep], candidates: Callable[[ScheduleDraft], list[str]]
) -> Draw:
    """Steps after which one of the candidates is something else."""

    def draw(draft: ScheduleDraft) -> StepKind | None:
        target = draft.pick(candidates(draft))
        draft.lives.update(dict.fromkeys(target, life))
        return kind(target) if target else None

    return draw


def _at_running(make: Callable[[ScheduleDraft, Targets], StepKind]) -> Draw:
    """Steps about a running node."""

    def draw(draft: ScheduleDraft) -> StepKind | None:
        target = draft.pick(draft.names("running"))
        return make(draft, target) if target else None

    return draw


def _on_links(kind: type[links.ShareStep]) -> Draw:
    """Steps that do something to a share of datagrams."""
    return lambda draft: kind(*draft.where(), share=draft.share())


def _restart(draft: ScheduleDraft) -> StepKind | None:
    target = draft.pick(draft.names("dead"))
    draft.lives.update(dict.fromkeys(target, "running"))
    has_data, has_moved = draft.rng.random() < 0.5, draft.rng.random() < 0.5
    if not target:
        return None
    return nodes.RestartStep(
        target, data="same" if has_data else "empty", address="new" if has_moved else "same"
    )


def _start(draft: ScheduleDraft) -> nodes.StartStep | None:
    if draft.started == STARTED_MAX:
        return None
    draft.started += 1
    name = f"extra-{draft.started}"
    draft.lives[name] = "running"
    return nodes.StartStep((name,), draft.region)


def _copy(draft: ScheduleDraft) -> StepKind | None:
    """A server begins with a copy of another one's disk."""
    started = _start(draft)
    if started is None:
        return None
    others = [name for name in draft.lives if name not in started.target]
    return msgspec.structs.replace(started, copy_of=draft.rng.choice(others))


def _force_leave(draft: ScheduleDraft) -> nodes.ForceLeaveStep | None:
    by = draft.pick(draft.names("running"))
    target = draft.pick([name for name in draft.lives if name not in by])
    return nodes.ForceLeaveStep(target, by[0]) if target and by else None


def _prune(draft: ScheduleDraft) -> StepKind | None:
    left = _force_leave(draft)
    return nodes.PruneStep(left.target, left.by) if left else None


def _partition(draft: ScheduleDraft) -> StepKind | None:
    names = list(draft.lives)
    draft.rng.shuffle(names)
    cut = draft.rng.randint(1, len(names) - 1) if len(names) > 1 else 0
    if not cut:
        return None
    others = names[cut:]
    # Now and then only a part of the others: the rest sees both sides.
    against = ("*",) if draft.rng.random() < 0.7 else (others[0],)
    return links.PartitionStep(tuple(names[:cut]), against, one_way=draft.rng.random() < 0.3)


def _latency(draft: ScheduleDraft) -> StepKind | None:
    low, high = sorted((draft.delay(), draft.delay()))
    delay = Latency("uniform", low, high) if draft.rng.random() < 0.5 else Latency("constant", high)
    return links.LatencyStep(*draft.where(), delay=delay, transport=draft.transport())


def _reorder(draft: ScheduleDraft) -> StepKind | None:
    return links.ReorderStep(*draft.where(), share=draft.share(), delay=draft.delay())


def _block(draft: ScheduleDraft) -> StepKind | None:
    return links.BlockStep(*draft.where(), transport=draft.transport())


def _skew(draft: ScheduleDraft, target: Targets) -> StepKind:
    if draft.rng.random() < 0.5:
        return machines.SkewStep(
            target, rate=round(draft.rng.uniform(1 - draft.severity, 2.0) + 0.01, 2)
        )
    return machines.SkewStep(target, jump=draft.delay())


def _flood(draft: ScheduleDraft, target: Targets) -> StepKind:
    rate = 1 + int(draft.severity * FLOOD_RATE_MAX)
    return requests.FloodStep(target, rate=rate, lasting=FLOOD_SECONDS)


def _disk(draft: ScheduleDraft) -> StepKind | None:
    # A torn write that was acknowledged keeps a server from starting, a full disk ends it: both are
    # right, and both end the run when the next step wants the node.
    crashes: tuple[DiskCrash, ...] = ("keep", "lose", "lose", "lose", "tear")
    crash = draft.rng.choice(crashes)
    is_full = draft.rng.random() < 0.1
    return machines.DiskStep(draft.some(), crash=crash, full=is_full, slow=draft.delay())


def _write(draft: ScheduleDraft) -> StepKind | None:
    lasting = round(draft.rng.uniform(*WINDOW) * draft.scale, 1)
    return requests.WriteStep(rate=draft.rng.randint(1, WRITE_RATE_MAX), lasting=lasting)


TROUBLE: Mapping[str, Draw] = MappingProxyType(
    {
        "kill": _become(
            "dead", nodes.KillStep, lambda draft: draft.expendable() + draft.names("paused")
        ),
        "restart": _restart,
        "pause": _become("paused", nodes.PauseStep, ScheduleDraft.expendable),
        "resume": _become("running", nodes.ResumeStep, lambda draft: draft.names("paused")),
        "leave": _become("dead", nodes.GracefulLeaveStep, ScheduleDraft.expendable),
        "start": _start,
        "force-leave": _force_leave,
        "prune": _prune,
        "partition": _partition,
        "heal": lambda _: links.HealStep(),
        "loss": _on_links(links.LossStep),
        "latency": _latency,
        "duplicate": _on_links(links.DuplicateStep),
        "reorder": _reorder,
        "corrupt": _on_links(links.CorruptStep),
        "block": _block,
        "tags": _at_running(
            lambda draft, one: requests.TagsStep(one, {"mood": f"{draft.rng.randrange(100)}"})
        ),
        "event": _at_running(
            lambda draft, one: requests.EventStep(f"event-{draft.rng.randrange(100)}", target=one)
        ),
        "starve": _at_running(
            lambda draft, one: machines.StarveStep(one, Latency("uniform", 0.0, draft.delay()))
        ),
        "skew": _at_running(_skew),
        "flood": _at_running(_flood),
    }
)
"""Word to what draws its arguments.

`join` is missing: nodes join when they start, and a join that reaches nobody is a failed step.
`churn` and `repeat` only say shortly what these say one by one.
"""

RAFT_TROUBLE: Mapping[str, Draw] = MappingProxyType(
    {
        **TROUBLE,
        "disk": _disk,
        "write": _write,
        "announce": _at_running(
            lambda draft, one: requests.AnnounceStep(one, draft.rng.randint(1, ANNOUNCED_MAX))
        ),
        "copy": _copy,
    }
)
"""The same for servers that elect a leader; `copy` is a `start` with another's disk."""

NEEDS: Mapping[str, str] = MappingProxyType({"restart": "kill", "resume": "pause"})
"""A word that means nothing in a run without another: it brings that one along."""


def random_scenario(base: Scenario, rng: random.Random, settle: float) -> Scenario:
    """The base with trouble added: its steps first, then those drawn from `rng`.

    The expectations of the base are replaced: they speak of its own steps.

    Args:
        base: Cluster, network, and steps that come before.
        rng: Decides everything.
        settle: Seconds the run goes on at least after the last step.
    """
    cluster = base.cluster
    if cluster.raft:
        protocol: Literal["2", "3"] = rng.choice(("2", "3"))
        cluster = msgspec.structs.replace(cluster, raft_protocol=protocol)
    lives: Lives = dict.fromkeys(cluster.node_regions, "running")
    _live_through(lives, base.steps)
    draft = ScheduleDraft(rng, lives, cluster)
    trouble = RAFT_TROUBLE if cluster.raft else TROUBLE
    words, weights = _vocabulary(rng, trouble)
    count = rng.randint(1, STEPS_MAX)
    pause_mean = rng.uniform(*WINDOW) * cluster.scale / count
    steps = list(base.steps)
    for _ in range(count):
        for word in rng.choices(words, weights, k=DRAWS_MAX):
            if (args := trouble[word](draft)) is not None:
                break
        if args is not None:
            after = round(min(rng.expovariate(1.0 / pause_mean), 3 * pause_mean), 1)
            steps.append(TimedStep(args, after=after))
    end = round(rng.uniform(0.0, 2 * pause_mean), 1)
    if paused := tuple(draft.names("paused")):
        steps.append(TimedStep(nodes.ResumeStep(paused), after=end))
        end = 0.0
    steps.append(TimedStep(links.HealStep(), after=end))
    return Scenario(
        name=base.name,
        description="",
        cluster=cluster,
        network=base.network,
        steps=tuple(steps),
        expect=EXPECTED,
        duration=round(length_of(steps) + settle, 1),
    )


def _vocabulary(rng: random.Random, trouble: Mapping[str, Draw]) -> tuple[list[str], list[float]]:
    """The words of one run, few or many, and how often each comes up."""
    share = rng.uniform(0.1, 0.6)
    words = [word for word in trouble if rng.random() < share] or [rng.choice(("kill", "leave"))]
    words += [need for word, need in NEEDS.items() if word in words and need not in words]
    # Nodes that are gone may come back: half of all faults with members occur then.
    if ("kill" in words or "leave" in words) and "restart" not in words and rng.random() < 0.5:
        words.append("restart")
    return words, [rng.uniform(0.1, 1.0) for _ in words]


INVARIANTS_HOLD = (Expectation(InvariantsCheck(), always=True),)
EXPECTED = (
    *INVARIANTS_HOLD,
    # Whether nodes that lost each other's addresses need not agree is for the invariant to say;
    # this one ends a run as soon as all is well.
    Expectation(ConvergedCheck(), within="bound"),
)


def length_of(steps: list[TimedStep] | tuple[TimedStep, ...]) -> float:
    """Seconds until the last step begins, were all of them done in no time."""
    total = 0.0
    for step in steps:
        if isinstance(step.after, float):
            total += step.after
        elif step.at is not None:
            total = max(total, step.at)
    return total


def _live_through(lives: Lives, steps: tuple[TimedStep, ...]) -> None:
    """Update the lives of nodes that the base's own steps name.

    Globs and chance are not followed: a step of trouble that turns out to be impossible ends its
    run, which is counted.
    """
    becomes: Mapping[str, Literal["running", "paused", "dead"]] = {
        "kill": "dead",
        "leave": "dead",
        "pause": "paused",
        "resume": "running",
        "restart": "running",
        "start": "running",
    }
    for step in steps:
        if step.word in becomes:
            for name in getattr(step.args, "target", ()):
                if name in lives or step.word == "start":
                    lives[name] = becomes[step.word]

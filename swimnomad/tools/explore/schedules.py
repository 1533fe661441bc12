"""Generate random fault schedules for a membership protocol, on top of a base scenario.

Each run first samples a *subset* of the fault types and a severity, and then its steps (swarm
testing: Groce et al., ISSTA 2012). Sampling every step from all types would make the runs alike,
without the long quiet periods or repeated faults of one type that many bugs need.

A schedule ends by healing links, clocks, and slow or paused nodes; dead nodes stay dead. The
cluster is then expected to converge.
"""

import math
import random
from collections.abc import Callable, Mapping
from typing import Literal

import msgspec

from swimnomad.base.latency import Latency
from swimnomad.features.servers import steps as servers
from swimnomad.scenario.expect.nodes import InvariantsCheck
from swimnomad.scenario.expect.views import ConvergedCheck
from swimnomad.scenario.spec.cluster import DiskCrash, ScenarioCluster
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.steps import boots, links, machines, nodes, requests
from swimnomad.scenario.steps.base.check import Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import NodeStep, StepKind, TimedStep
from swimnomad.tools.explore.repertoire import EMPTY_DATA, NEW_ADDRESS, Repertoire, repertoire_of

STEPS_MAX = 10
"""Maximum number of faults per schedule; more would mask each other and slow down shrinking."""
DRAWS_MAX = 4
"""Maximum number of attempts to sample a step that is currently possible."""
WINDOW = (5.0, 60.0)
"""Range of the fault period's duration in seconds, before the cluster's time scale is applied."""
ANNOUNCED_MAX = 6
"""Maximum number of fake servers per announcement, more than any generated cluster has."""
STARTED_MAX = 2
"""Maximum number of nodes that a schedule adds to the cluster."""
DELAY_MAX = 20.0
"""Maximum link delay in seconds, before scaling; longer than a suspicion timeout."""
FLOOD_RATE_MAX = 100
"""Maximum junk packets per second: enough to hit every node state without slowing the run."""
FLOOD_SECONDS = 5.0
WRITE_RATE_MAX = 20
"""Maximum token operations per second."""

Life = Literal["running", "paused", "dead"]
Lives = dict[str, Life]


class ScheduleDraft:
    """The state of a schedule being generated: each node's status and the fault severity."""

    def __init__(self, rng: random.Random, base: Scenario, repertoire: Repertoire) -> None:
        self.rng, self.faults, cluster = rng, repertoire.faults, base.cluster
        self.lives: Lives = dict.fromkeys(cluster.node_regions, "running")
        _live_through(self.lives, base.steps)
        self.scale = cluster.scale
        self.packets = cluster.definition.packets
        self.region = next(iter(cluster.by_region))
        """The region in which new nodes start."""
        self.severity = rng.random()
        """Upper limit for fault rates, and for delays as a fraction of `DELAY_MAX`."""
        self.started = 0

    def names(self, *lives: str) -> list[str]:
        """Return the nodes in any of these states, in order of creation."""
        return [name for name, life in self.lives.items() if life in lives]

    def expendable(self) -> list[str]:
        """Return the nodes that may be stopped, always leaving one running as a join target."""
        running = self.names("running")
        return running if len(running) > 1 else []

    def pick(self, names: list[str]) -> Targets:
        """Pick one of the names at random, or return no targets if the list is empty."""
        return (self.rng.choice(names),) if names else ()

    def share(self) -> float:
        """Sample a probability between 1% and 100%."""
        return round(max(self.rng.random() * self.severity, 0.01), 2)

    def delay(self) -> float:
        """Sample a delay in seconds, giving each order of magnitude equal weight."""
        magnitude = math.exp(self.rng.uniform(math.log(0.001), 0.0))
        return round(max(magnitude * self.severity * DELAY_MAX * self.scale, 0.001), 3)

    def some(self) -> Targets:
        """Pick either all nodes or a small random subset."""
        names = list(self.lives)
        if self.rng.random() < 0.5:
            return ("*",)
        return tuple(self.rng.sample(names, self.rng.randint(1, len(names))))

    def direction(self) -> Literal["in", "out", "both"]:
        """Pick a direction, with two-way and one-way faults equally likely."""
        return self.rng.choice(("both", "both", "in", "out"))

    def where(self) -> tuple[Targets, Targets, Literal["in", "out", "both"]]:
        """Pick the endpoints and direction of the links to degrade."""
        return self.some(), self.some(), self.direction()

    def transport(self) -> Literal["udp", "tcp", "both"]:
        """Pick the transport that a fault affects."""
        return self.rng.choice(("both", "udp", "tcp"))

    def restart_of(self, target: Targets) -> StepKind:
        """Return a restart that may lose the data or the address, if those are faults to inject."""
        is_empty, has_moved = self.rng.random() >= 0.5, self.rng.random() < 0.5
        return boots.RestartStep(
            target,
            data="empty" if is_empty and EMPTY_DATA in self.faults else "same",
            address="new" if has_moved and NEW_ADDRESS in self.faults else "same",
        )


Draw = Callable[[ScheduleDraft], StepKind | None]
"""A generator of random step arguments; it returns None if the step is currently impossible."""


def _become(
    life: Life, kind: type[NodeStep], candidates: Callable[[ScheduleDraft], list[str]]
) -> Draw:
    """Return a generator of steps that change the state of one candidate node."""

    def draw(draft: ScheduleDraft) -> StepKind | None:
        target = draft.pick(candidates(draft))
        draft.lives.update(dict.fromkeys(target, life))
        return kind(target) if target else None

    return draw


def _at_running(make: Callable[[ScheduleDraft, Targets], StepKind]) -> Draw:
    """Return a generator of steps that target a running node."""

    def draw(draft: ScheduleDraft) -> StepKind | None:
        target = draft.pick(draft.names("running"))
        return make(draft, target) if target else None

    return draw


def _on_links(kind: type[links.ShareStep]) -> Draw:
    """Return a generator of steps that affect a fraction of UDP packets."""
    return lambda draft: kind(*draft.where(), rate=draft.share())


def _loss(draft: ScheduleDraft) -> StepKind:
    transport: Literal["udp", "both"] = "udp" if draft.packets == "udp" else "both"
    return links.LossStep(*draft.where(), rate=draft.share(), transport=transport)


def _restart(draft: ScheduleDraft) -> StepKind | None:
    target = draft.pick(draft.names("dead"))
    draft.lives.update(dict.fromkeys(target, "running"))
    step = draft.restart_of(target)
    return step if target else None


def _start(draft: ScheduleDraft) -> boots.StartStep | None:
    if draft.started == STARTED_MAX:
        return None
    draft.started += 1
    name = f"extra-{draft.started}"
    draft.lives[name] = "running"
    return boots.StartStep((name,), draft.region)


def _copy(draft: ScheduleDraft) -> StepKind | None:
    """Generate a step that starts a server from a copy of another server's disk."""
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
    # Sometimes cut off only some of the other nodes, so that the rest can reach both sides.
    against = ("*",) if draft.rng.random() < 0.7 else (others[0],)
    return links.PartitionStep(tuple(names[:cut]), against, one_way=draft.rng.random() < 0.3)


def _latency(draft: ScheduleDraft) -> StepKind | None:
    low, high = sorted((draft.delay(), draft.delay()))
    delay = Latency("uniform", low, high) if draft.rng.random() < 0.5 else Latency("constant", high)
    return links.LatencyStep(*draft.where(), delay=delay, transport=draft.transport())


def _reorder(draft: ScheduleDraft) -> StepKind | None:
    return links.ReorderStep(*draft.where(), rate=draft.share(), delay=draft.delay())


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
    # A torn acknowledged write prevents a server from starting, and a full disk stops it. Both
    # are correct behaviour, but would abort the run at the next step that needs the node.
    crashes: tuple[DiskCrash, ...] = ("keep", "lose", "lose", "lose", "tear")
    crash = draft.rng.choice(crashes)
    is_full = draft.rng.random() < 0.1
    return servers.DiskStep(draft.some(), crash=crash, full=is_full, slow=draft.delay())


def _write(draft: ScheduleDraft) -> StepKind | None:
    lasting = round(draft.rng.uniform(*WINDOW) * draft.scale, 1)
    return servers.WriteStep(rate=draft.rng.randint(1, WRITE_RATE_MAX), lasting=lasting)


TROUBLE: Mapping[str, Draw] = frozendict(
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
        "loss": _loss,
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
"""The argument generator for each step type.

`join` is omitted: nodes join on startup, and a join that reaches no node is a failed step.
`churn` and `repeat` are only shorthand for sequences of these steps.
"""

RAFT_TROUBLE: Mapping[str, Draw] = frozendict(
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
"""Additional generators for Raft clusters; `copy` is a `start` from another server's disk."""

NEEDS: Mapping[str, str] = frozendict({"restart": "kill", "resume": "pause"})
"""Dependencies between step types: enabling one also enables its counterpart."""


def random_scenario(
    base: Scenario, rng: random.Random, settle: float, repertoire: Repertoire | None = None
) -> Scenario:
    """Return the base scenario with random faults appended to its steps.

    The base's expectations are replaced, because they only apply to its own steps.

    Args:
        base: The cluster, network and initial steps.
        rng: The source of all randomness.
        settle: Minimum number of seconds to keep running after the last step.
        repertoire: The faults to pick from; the default is all that the cluster can take.
    """
    cluster, repertoire = base.cluster, repertoire or repertoire_of(base)
    if cluster.raft:
        protocol: Literal["2", "3"] = rng.choice(("2", "3"))
        cluster = msgspec.structs.replace(cluster, raft_protocol=protocol)
    draft = ScheduleDraft(rng, base, repertoire)
    usable = [word for word in RAFT_TROUBLE if word in (*repertoire.faults, "resume", "heal")]
    words, weights = sample_vocabulary(rng, usable)
    count = rng.randint(1, STEPS_MAX)
    pause_mean = rng.uniform(*WINDOW) * cluster.scale / count
    steps = list(base.steps)
    for _ in range(count):
        for word in rng.choices(words, weights, k=DRAWS_MAX):
            if (args := RAFT_TROUBLE[word](draft)) is not None:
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
        expect=_expected(cluster),
        duration=round(length_of(steps) + settle, 1),
    )


def _expected(cluster: ScenarioCluster) -> tuple[Expectation, ...]:
    if cluster.declares_members or cluster.runs_function:
        return (CONVERGES,)
    return () if cluster.runs_commands else EXPECTED


def sample_vocabulary(rng: random.Random, usable: list[str]) -> tuple[list[str], list[float]]:
    """Sample the step types for one run, and their weights."""
    share = rng.uniform(0.1, 0.6)
    fallback = [word for word in ("kill", "leave") if word in usable] or usable
    words = [word for word in usable if rng.random() < share] or [rng.choice(fallback)]
    words += [need for word, need in NEEDS.items() if word in words and need not in words]
    # Let stopped nodes return: half of all membership bugs occur when they do.
    if ("kill" in words or "leave" in words) and "restart" not in words and rng.random() < 0.5:
        words.append("restart")
    words = [word for word in words if word in usable]
    return words, [rng.uniform(0.1, 1.0) for _ in words]


INVARIANTS_HOLD = (Expectation(InvariantsCheck(), always=True),)
# The invariant decides whether nodes that lost each other's addresses must converge. This check
# only ends the run as soon as the cluster has converged.
CONVERGES = Expectation(ConvergedCheck(), within="bound")
EXPECTED = (*INVARIANTS_HOLD, CONVERGES)


def length_of(steps: list[TimedStep] | tuple[TimedStep, ...]) -> float:
    """Return the start time of the last step in seconds, assuming that steps take no time."""
    total = 0.0
    for step in steps:
        if isinstance(step.after, float):
            total += step.after
        elif step.at is not None:
            total = max(total, step.at)
    return total


def _live_through(lives: Lives, steps: tuple[TimedStep, ...]) -> None:
    """Update the states of the nodes named in the base scenario's steps.

    Globs and random targets are ignored. If a generated step turns out to be impossible as a
    result, the search runs its schedule again without it.
    """
    becomes: Mapping[type[StepKind], Life] = {
        nodes.KillStep: "dead",
        nodes.GracefulLeaveStep: "dead",
        nodes.PauseStep: "paused",
        nodes.ResumeStep: "running",
        boots.RestartStep: "running",
        boots.StartStep: "running",
    }
    for step in steps:
        if life := becomes.get(type(step.args)):
            for name in step.args.subjects:
                if name in lives or step.args.ADDS_NODES:
                    lives[name] = life

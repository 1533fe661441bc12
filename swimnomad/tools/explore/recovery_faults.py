"""Generate single faults for servers. `recovery_schedules` decides when they happen."""

import random
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Literal

from msgspec.structs import replace

from swimnomad.base.latency import Latency
from swimnomad.features.servers import steps as servers
from swimnomad.scenario.spec.cluster import DiskCrash, ScenarioCluster
from swimnomad.scenario.spec.quantities import Targets
from swimnomad.scenario.steps import boots, links, machines, nodes, requests
from swimnomad.scenario.steps.base.step import StepKind

LENGTHS = (0.3, 2.0, 6.0, 25.0)
EXTRAS_MAX = 2


@dataclass
class Draft:
    """What the generators know about the schedule so far."""

    rng: random.Random
    cluster: ScenarioCluster
    kinds: list[str]
    names: list[str]
    target: Targets = ()
    """The node of the next fault."""
    extras: int = 0
    lost_disks: int = 0

    def pick[T](self, *options: T) -> T:
        return self.rng.choice(options)

    def may_lose_disk(self) -> bool:
        """Count the loss of a disk, unless all servers could then bootstrap a new cluster."""
        self.lost_disks += 1
        return self.lost_disks < len(self.cluster.node_regions)

    def some(self, least: int) -> Targets:
        return tuple(self.rng.sample(self.names, self.rng.randint(least, len(self.names))))

    @property
    def length(self) -> float:
        return self.pick(*LENGTHS)


def _restart(draft: Draft, kind: str) -> list[StepKind]:
    """Restart a node. Its address, disk and protocol also vary by the run's other kinds."""
    chosen = {one for one in draft.kinds if draft.rng.random() < 0.25} | {kind}
    changes: dict[str, Any] = {}
    for name, data in (
        ("older-data", "older"),
        ("empty-log", "empty-log"),
        ("empty-data", "empty"),
    ):
        if name in chosen:
            changes["data"] = data
    if changes and not draft.may_lose_disk():
        del changes["data"]
    if "new-address" in chosen:
        changes["address"] = "new"
    if "upgrade" in chosen:
        changes["overrides"] = {"raft_protocol": 3}
    if "other-address" not in chosen:
        return [boots.RestartStep(draft.target, **changes)]
    other = draft.pick(*(name for name in draft.names if name not in draft.target))
    taking = boots.RestartStep(draft.target, address_of=other, **changes)
    return [nodes.KillStep((other,), draft.pick(0.001, *LENGTHS)), taking]


def _start(draft: Draft, copy_of: str = "") -> list[StepKind]:
    if draft.extras == EXTRAS_MAX:
        return []
    draft.extras += 1
    draft.names.append(name := f"extra-{draft.extras}")
    region = draft.cluster.node_regions.get(copy_of) or next(iter(draft.cluster.by_region))
    return [boots.StartStep((name,), region, copy_of=copy_of, server=True)]


def _replace(draft: Draft) -> list[StepKind]:
    if len(draft.names) <= 2 or not draft.may_lose_disk():
        return []
    draft.names.remove(name := draft.pick(*draft.names))
    ways: tuple[Literal["kill", "leave"], ...] = ("kill", "leave")
    return [nodes.ReplaceStep((name,), how=draft.pick(*ways))]


def _partition(draft: Draft) -> list[StepKind]:
    """Partition some nodes. Moving a partition can give the lagging side a majority."""
    side = draft.pick(draft.target, draft.target, draft.some(2)[1:])
    cut = links.PartitionStep(side, one_way=draft.rng.random() < 0.3)
    return (
        [links.HealStep(), cut] if draft.pick(True, False) else [replace(cut, lasting=draft.length)]
    )


def _disk(draft: Draft) -> list[StepKind]:
    faults: list[dict[str, Any]] = [{"slow": 0.3}, {"frozen": True}, {"full": True}]
    if draft.pick(True, False):
        return [servers.DiskStep(draft.target, lasting=draft.length, **draft.pick(*faults))]
    crash: DiskCrash = "tear" if draft.rng.random() < 0.3 and draft.may_lose_disk() else "lose"
    target = draft.target if crash == "tear" else draft.some(1)
    return [servers.DiskStep(target, crash, slow=0.02, lasting=draft.length)]


def _skew(draft: Draft) -> list[StepKind]:
    if draft.pick(True, False):
        return [machines.SkewStep(draft.target, jump=draft.pick(-3.0, 5.0, 3600.0))]
    return [machines.SkewStep(draft.target, rate=draft.pick(0.3, 3.0), lasting=draft.length)]


def _timed(
    kind: Callable[..., StepKind], **options: tuple[object, ...]
) -> Callable[[Draft], list[StepKind]]:
    """Return a generator of faults that expire, with one of the options for each argument."""

    def draw(draft: Draft) -> list[StepKind]:
        arguments = {name: draft.pick(*values) for name, values in options.items()}
        return [kind(target=draft.target, lasting=draft.length, **arguments)]

    return draw


FAULTS: Mapping[str, Callable[[Draft], list[StepKind]]] = {
    "kill": lambda draft: [nodes.KillStep(draft.target, draft.pick(None, draft.length))],
    "restart": lambda draft: [boots.RestartStep(draft.pick(draft.target, draft.some(2)))],
    "leave": lambda draft: [nodes.GracefulLeaveStep(draft.target)],
    "start": _start,
    "copy": lambda draft: _start(draft, draft.pick(*draft.names)),
    "replace": _replace,
    "force-leave": lambda draft: [nodes.ForceLeaveStep(draft.target)],
    "prune": lambda draft: [nodes.PruneStep(draft.target)],
    "announce": lambda draft: [requests.AnnounceStep(draft.target)],
    "transfer-leadership": lambda draft: [servers.TransferLeadershipStep(draft.target)],
    "remove-peer": lambda draft: [servers.RemovePeerStep(draft.target)],
    "partition": _partition,
    "disk": _disk,
    "skew": _skew,
    "pause": _timed(nodes.PauseStep),
    "starve": _timed(machines.StarveStep, delay=(Latency("uniform", 0.001, 0.8),)),
    "loss": _timed(links.LossStep, rate=(0.1, 0.4), transport=("both",)),
    "latency": _timed(
        links.LatencyStep, delay=tuple(Latency("constant", one) for one in (0.05, 0.4, 2.0))
    ),
    "block": _timed(links.BlockStep, transport=("tcp", "udp")),
    "duplicate": _timed(links.DuplicateStep, rate=(0.3,)),
    "reorder": _timed(links.ReorderStep, rate=(0.3,), delay=(2.0,)),
}
"""The generator of each kind of fault, except for the variants of `restart`."""


def random_fault(draft: Draft, kind: str, target: str) -> list[StepKind]:
    """Return the steps of a fault of this kind."""
    draft.target = (target,)
    return FAULTS[kind](draft) if kind in FAULTS else _restart(draft, kind)

"""The context in which steps run: the backend, the facts, and the scheduled actions."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TypeVar

import msgspec

from swimnomad.errors import UsageError
from swimnomad.scenario.runtime.active_faults import LastingFaults
from swimnomad.scenario.runtime.agenda import Agenda
from swimnomad.scenario.runtime.backend import FIRST_KEY, Backend
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.observer import Life
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.targets import TARGET_FIELDS, leader_region, of_step, resolve

Args = TypeVar("Args", bound=msgspec.Struct)
ANY_LIFE: tuple[Life, ...] = ("running", "paused", "killed", "left")
JOIN_SEEDS_MAX = 3
"""Maximum number of running nodes that a started or restarted node joins."""


@dataclass(eq=False, repr=False)
class StepContext:
    """The interface through which steps access the cluster."""

    cluster: ScenarioCluster
    backend: Backend
    facts: Facts
    agenda: Agenda
    rng: random.Random

    def __post_init__(self) -> None:
        self.lasting = LastingFaults(self.cluster, self.backend, self.facts, self.agenda)
        """The active faults."""
        self.key = FIRST_KEY
        """The current gossip key, if the cluster is encrypted."""
        self.acting = ""
        """The ID of the current step; empty if it has none."""

    def note_hit(self, names: Sequence[str]) -> None:
        """Record the current step's nodes early, since running checks may refer to them."""
        if self.acting:
            self.facts.set_hits(self.backend.now, self.acting, tuple(names))

    def choose(self, targets: Sequence[str], *lives: Life) -> tuple[str, ...]:
        """Return the selected nodes, which must be in one of the given states (default: any).

        Raises:
            UsageError: If a target matches no node, or a node in another state.
        """
        facts, lives = self.facts, lives or ANY_LIFE
        eligible = [name for name, life in facts.lives.items() if life in lives]
        names = resolve(targets, list(facts.lives), eligible, self.rng, facts.places)
        for name in names:
            if name not in eligible:
                allowed = " or ".join(lives)
                raise UsageError(f"{name} is {facts.lives[name]}; it must be {allowed}")
        self.note_hit(names)
        return tuple(names)

    def draw(self, targets: Sequence[str], eligible: Sequence[str]) -> list[str]:
        """Resolve targets, limiting globs and random picks to the eligible nodes."""
        return resolve(targets, list(self.facts.lives), eligible, self.rng, self.facts.places)

    def seeds(self, name: str) -> list[str]:
        """Return the nodes that a booting node joins: the first few running in its cluster."""
        return self.facts.running_with(name)[:JOIN_SEEDS_MAX]

    async def settled(self, args: Args) -> Args:
        """Return the arguments with `leader` and `of STEP` replaced by node names.

        Raises:
            UsageError: If there is no leader, or the step acted on no node.
        """
        changes: dict[str, object] = {}
        for field in TARGET_FIELDS:
            found = getattr(args, field, ())
            targets = (found,) if isinstance(found, str) else found
            if not any(of_step(one) or leader_region(one) is not None for one in targets):
                continue
            names: dict[str, None] = {}
            for target in targets:
                names.update(dict.fromkeys(await self._found_out(target)))
            changes[field] = next(iter(names)) if isinstance(found, str) else tuple(names)
        return msgspec.structs.replace(args, **changes)

    async def _found_out(self, target: str) -> Sequence[str]:
        """Resolve `leader` or `of STEP` to node names; return any other target unchanged."""
        facts = self.facts
        if (step := of_step(target)) is not None:
            if not (names := facts.hit_by(step)):
                raise UsageError(f"{target}: no matching node at this point of the run")
            return names
        if (region := leader_region(target)) is None:
            return (target,)
        leaders: list[str] = []
        for servers in facts.groups(facts.running):
            if region in ("", facts.regions.get(servers[0])):
                if (leader := await leading(self.backend, servers)) is None:
                    raise UsageError(f"{target}: there is no leader at this point of the run")
                leaders.append(leader)
        if not leaders:
            raise UsageError(f"{target}: no server is running in that region")
        return leaders


async def leading(backend: Backend, names: Sequence[str]) -> str | None:
    """Return the leader among some running servers, or None.

    A partitioned leader may briefly still claim to lead, so the highest term wins.
    """
    views = await backend.raft_views(names)
    claims = [(view.term, name) for name, view in views.items() if view.leader == name]
    return max(claims)[1] if claims else None

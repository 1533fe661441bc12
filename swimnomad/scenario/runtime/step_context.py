"""What a step acts with: the backend, what is known of the nodes, and what is yet to happen."""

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
"""Running nodes that a started or restarted one joins, at most."""


@dataclass(eq=False, repr=False)
class StepContext:
    """The cluster of one run, as its steps see it."""

    cluster: ScenarioCluster
    backend: Backend
    facts: Facts
    agenda: Agenda
    rng: random.Random

    def __post_init__(self) -> None:
        """No step has been done yet."""
        self.lasting = LastingFaults(self.cluster, self.backend, self.facts, self.agenda)
        """What steps have made worse until further notice."""
        self.key = FIRST_KEY
        """The gossip key of all nodes, if they encrypt."""
        self.acting = ""
        """Id of the step in hand; empty if it has none."""

    def note_hit(self, names: Sequence[str]) -> None:
        """Note the nodes of the step in hand: checks may be about them while it goes on."""
        if self.acting:
            self.facts.set_hits(self.backend.now, self.acting, tuple(names))

    def choose(self, targets: Sequence[str], *lives: Life) -> tuple[str, ...]:
        """The nodes meant, all in one of the given states; any state if none is given.

        Raises:
            UsageError: If a target means nobody, or a node in another state.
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
        """The nodes that targets mean, those of globs and random ones among the eligible."""
        return resolve(targets, list(self.facts.lives), eligible, self.rng, self.facts.places)

    def seeds(self, name: str) -> list[str]:
        """The nodes that a booting node joins: the first few that run in its cluster."""
        return self.facts.running_with(name)[:JOIN_SEEDS_MAX]

    async def settled(self, args: Args) -> Args:
        """Arguments with names in place of the leader and of the nodes of an earlier step.

        Raises:
            UsageError: If nobody leads, or the step acted upon nobody.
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
        """The nodes that a target means now if only the run shows that; else the target itself."""
        facts = self.facts
        if (step := of_step(target)) is not None:
            if not (names := facts.hit_by(step)):
                raise UsageError(f"{target}: there is no such node at this moment")
            return names
        if (region := leader_region(target)) is None:
            return (target,)
        leaders: list[str] = []
        for servers in facts.groups(facts.running):
            if region in ("", facts.regions.get(servers[0])):
                if (leader := await leading(self.backend, servers)) is None:
                    raise UsageError(f"{target}: there is no leader at this moment")
                leaders.append(leader)
        if not leaders:
            raise UsageError(f"{target}: no server runs there at this moment")
        return leaders


async def leading(backend: Backend, names: Sequence[str]) -> str | None:
    """Which of some running servers leads; None if none does.

    One that was cut off may believe for a moment that it still does: the latest term counts.
    """
    views = await backend.raft_views(names)
    claims = [(view.term, name) for name, view in views.items() if view.leader == name]
    return max(claims)[1] if claims else None

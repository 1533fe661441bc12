"""Maps scenario targets to the model's member numbers, and those numbers back to names."""

from __future__ import annotations

import random
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property

import numpy as np

from swimnomad.errors import UsageError
from swimnomad.scenario.spec.targets import Places, matching, of_step, random_pick
from swimnomad.scenario.steps.base.check_context import EXAMPLES_SHOWN_MAX
from swimnomad.sim.model.arrays import Ints, Mask, where

SEARCHED_MAX = 8
"""Maximum number of names for which a linear search is faster than building an index."""


class NodeNumbers:
    """The nodes of a run in boot order. `hits` maps each step ID to the nodes it acted on."""

    def __init__(self, places: Places, hits: Mapping[str, tuple[str, ...]]) -> None:
        self.names = tuple(places)
        self.all_nodes: Mask = np.ones(len(places), np.bool_)
        self._places = places
        self._hits = hits
        self._globs = {"*": self.all_nodes}
        self._steps: dict[str, tuple[tuple[str, ...], Mask]] = {}

    def selected(self, targets: Sequence[str]) -> Mask:
        """Return the nodes that names, globs and `of ID` targets currently match."""
        found = ~self.all_nodes
        for target in targets:
            found |= self._one(target)
        return found

    def draw(self, targets: Sequence[str], eligible: Mask, rng: random.Random) -> Mask:
        """Resolve targets like `targets.resolve`, so that a seed selects the same nodes as `sim`.

        Raises:
            UsageError: If a target matches no node, or asks for more nodes than are eligible.
        """
        chosen = ~self.all_nodes
        for target in targets:
            if pick := random_pick(target):
                free = where(self._one(pick.among) & eligible & ~chosen)
                count = pick.size(len(free))
                if count > len(free):
                    raise UsageError(f"{target}: only {len(free)} nodes to choose from")
                chosen[free[rng.sample(range(len(free)), count)]] = True
                continue
            is_group = target not in self._places and of_step(target) is None
            found = self._one(target) & eligible if is_group else self._one(target)
            if not found.any():
                raise UsageError(f"{target}: no such node at this point of the run")
            chosen |= found
        return chosen

    def names_of(self, nodes: Mask) -> tuple[str, ...]:
        """Return the names of the nodes in a mask."""
        if nodes.all():
            return self.names
        return tuple(self.names[number] for number in where(nodes).tolist())

    def some(self, numbers: Ints) -> str:
        """Format the first few node names, followed by a count of the rest."""
        shown = ", ".join(self.names[number] for number in numbers[:EXAMPLES_SHOWN_MAX])
        more = len(numbers) - EXAMPLES_SHOWN_MAX
        return f"{shown} and {more} more" if more > 0 else shown

    def mask_of(self, names: Sequence[str]) -> Mask:
        """Return a mask of the nodes with these names."""
        number_of = self.names.index if len(names) <= SEARCHED_MAX else self._numbers.__getitem__
        mask = ~self.all_nodes
        mask[list(map(number_of, names))] = True
        return mask

    def number_of(self, name: str) -> int:
        """Return a node's index."""
        return self._numbers[name]

    def _one(self, target: str) -> Mask:
        if (step := of_step(target)) is None:
            if target not in self._globs:
                self._globs[target] = self.mask_of(matching(target, self.names, self._places))
            return self._globs[target]
        if (hit := self._hits.get(step.step)) is None:
            return ~self.all_nodes
        known = self._steps.get(step.step)
        if known is None or known[0] is not hit:
            known = self._steps[step.step] = hit, self.mask_of(hit)
        return ~known[1] if step.others else known[1]

    @cached_property
    def _numbers(self) -> dict[str, int]:
        return {name: number for number, name in enumerate(self.names)}


class MaskedNames(Collection[str]):
    """A lazy collection of the names of the nodes in a mask."""

    def __init__(self, nodes: NodeNumbers, mask: Mask) -> None:
        self._nodes = nodes
        self.mask = mask

    def __contains__(self, name: object) -> bool:
        return bool(self.mask[self._nodes.number_of(str(name))])

    def __iter__(self) -> Iterator[str]:
        """Yield the names in boot order."""
        return (self._nodes.names[number] for number in where(self.mask))

    def __len__(self) -> int:
        return int(np.count_nonzero(self.mask))

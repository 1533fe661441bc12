"""Maps scenario targets to the model's member numbers, and those numbers back to names."""

from __future__ import annotations

import random
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cached_property

import numpy as np

from swimnomad.errors import UsageError
from swimnomad.scenario.facts.nodes import NodeTable
from swimnomad.scenario.spec.targets import matching, of_step, random_pick
from swimnomad.scenario.steps.base.check_context import EXAMPLES_SHOWN_MAX
from swimnomad.sim.model.arrays import Ints, Mask, where


class NodeNumbers:
    """The nodes of a run in boot order. Each mask has room for all that the run can ever have.

    Attributes:
        all_nodes: The nodes so far.
        running: The nodes that are running, and have not started to leave.
        paused: The nodes that are paused.
        killed: The nodes that were killed. Any other has left, or is leaving.
    """

    def __init__(self, table: NodeTable, capacity: int) -> None:
        self._table = table
        self.names = list(table.places)
        self.all_nodes: Mask = np.arange(capacity) < len(self.names)
        self.running, self.paused, self.killed = self.all_nodes.copy(), self.none(), self.none()
        self._globs = {"*": self.all_nodes}
        self._steps: dict[str, tuple[tuple[str, ...], Mask]] = {}

    def add(self, name: str) -> int:
        """Give a new node its number, and return it."""
        number = self._numbers[name] = len(self.names)
        self.names.append(name)
        for target, mask in self._globs.items():
            mask[number] = bool(matching(target, (name,), self._table.places))
        return number

    def none(self) -> Mask:
        """Return a new mask without any node."""
        return np.zeros_like(self.all_nodes)

    def selected(self, targets: Sequence[str]) -> Mask:
        """Return the nodes that names, globs and `of ID` targets currently match."""
        found = self.none()
        for target in targets:
            found |= self._one(target)
        return found

    def draw(self, targets: Sequence[str], eligible: Mask, rng: random.Random) -> Mask:
        """Resolve targets like `targets.resolve`, so that a seed selects the same nodes as `sim`.

        Raises:
            UsageError: If a target matches no node, or asks for more nodes than are eligible.
        """
        chosen = self.none()
        for target in targets:
            if pick := random_pick(target):
                free = where(self._one(pick.among) & eligible & ~chosen)
                count = pick.size(len(free))
                if count > len(free):
                    raise UsageError(f"{target}: only {len(free)} nodes to choose from")
                chosen[free[rng.sample(range(len(free)), count)]] = True
                continue
            is_group = target not in self._table.places and of_step(target) is None
            found = self._one(target) & eligible if is_group else self._one(target)
            if not found.any():
                raise UsageError(f"{target}: no such node at this point of the run")
            chosen |= found
        return chosen

    def names_of(self, nodes: Mask) -> tuple[str, ...]:
        """Return the names of the nodes in a mask."""
        return tuple(map(self.names.__getitem__, where(nodes).tolist()))

    def some(self, numbers: Ints) -> str:
        """Format the first few node names, followed by a count of the rest."""
        shown = ", ".join(self.names[number] for number in numbers[:EXAMPLES_SHOWN_MAX])
        more = len(numbers) - EXAMPLES_SHOWN_MAX
        return f"{shown} and {more:,} more" if more > 0 else shown

    def mask_of(self, names: Iterable[str]) -> Mask:
        """Return a mask of the nodes with these names."""
        mask = self.none()
        mask[list(map(self.number_of, names))] = True
        return mask

    def number_of(self, name: str) -> int:
        """Return a node's index."""
        return self._numbers[name]

    def _one(self, target: str) -> Mask:
        if (step := of_step(target)) is None:
            if target not in self._globs:
                places = self._table.places
                self._globs[target] = self.mask_of(matching(target, self._numbers, places))
            return self._globs[target]
        if (hit := self._table.hits.get(step.step)) is None:
            return self.none()
        known = self._steps.get(step.step)
        # A step names its new nodes before it starts them.
        if known is None or known[0] is not hit or np.count_nonzero(known[1]) < len(hit):
            mask = self.mask_of(name for name in hit if name in self._numbers)
            known = self._steps[step.step] = hit, mask
        return self.all_nodes & ~known[1] if step.others else known[1]

    @cached_property
    def _numbers(self) -> dict[str, int]:
        return dict(zip(self.names, range(len(self.names)), strict=True))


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

"""Picks the names of a scenario from which the sizes of its messages are measured."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import NamedTuple, TypeVar

from swimnomad.scenario.spec.targets import matching, of_step, random_pick
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.boots import StartStep
from swimnomad.scenario.steps.loops import EACH, all_steps

T = TypeVar("T")
SAMPLE_MAX = 200
"""Maximum sample size. The LZW dictionary is full at this size, so compression levels off."""


class Node(NamedTuple):
    """A node's name in the scenario, and its region."""

    name: str
    region: str


class NameSamples(NamedTuple):
    """Samples of a scenario's nodes, each with at least one and at most `SAMPLE_MAX` of them.

    Attributes:
        members: The initial and the added nodes, which probe each other and fill a push/pull.
        arriving: The nodes that steps start, restart or otherwise make announce themselves.
        departing: The nodes that steps stop or disturb.
    """

    members: tuple[Node, ...]
    arriving: tuple[Node, ...]
    departing: tuple[Node, ...]


def name_samples(scenario: Scenario) -> NameSamples:
    """Return the samples of a scenario. Without steps, gossip may be about any member."""
    cluster = scenario.cluster
    regions = cluster.node_regions
    places: Mapping[str, str] = cluster.node_places if cluster.zones else regions
    steps = [step.args for step in all_steps(scenario.steps)]
    starts = [step for step in steps if isinstance(step, StartStep)]
    added = {name: step.region for step in starts for name in step.target}
    regions |= added
    members = _spaced(list(regions))
    arriving, departing = list(added), []
    for step in steps:
        if step.DISTURBS and not step.ADDS_NODES:
            selected = (_selected(one, members, regions, places) for one in step.subjects)
            names = list(chain.from_iterable(selected))
            departing += names
            for name in names:
                successor = f"{name}-r1" if step.replaces_nodes else name
                regions[successor] = regions[name]
                arriving.append(successor)

    def nodes(names: Sequence[str]) -> tuple[Node, ...]:
        distinct = list(dict.fromkeys(names or members))
        return tuple(Node(name, regions[name]) for name in _spaced(distinct))

    return NameSamples(nodes(members), nodes(arriving), nodes(departing))


def _selected(
    target: str, members: Sequence[str], regions: Mapping[str, str], places: Mapping[str, str]
) -> Iterator[str]:
    """Yield some nodes that a target can select; none if an earlier step determines them."""
    if pick := random_pick(target):
        target = pick.among
    if target in regions:
        yield target
    elif names := matching(target, members, places):
        yield from names
    elif target != EACH and not of_step(target):  # The sample can miss a small group.
        yield from islice(matching(target, regions, places), SAMPLE_MAX)


def _spaced(items: Sequence[T]) -> list[T]:
    """Return at most `SAMPLE_MAX` items, at even intervals."""
    count = min(len(items), SAMPLE_MAX)
    return [items[number * len(items) // count] for number in range(count)]

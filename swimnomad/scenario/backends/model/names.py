"""Picks the names of a scenario from which the sizes of its messages are measured."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import NamedTuple

from swimnomad.scenario.spec.targets import matching, of_step, random_pick
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import all_steps
from swimnomad.scenario.steps.boots import StartStep
from swimnomad.scenario.steps.loops import EACH

SAMPLE_MAX = 200
"""Maximum sample size. The LZW dictionary is full at this size, so compression levels off."""


class Node(NamedTuple):
    """A node's name in the scenario, its region, and the tags that its group or a step gives it."""

    name: str
    region: str
    tags: tuple[tuple[str, str], ...]


class NameSamples(NamedTuple):
    """Samples of a scenario's nodes, each with at least one and at most `SAMPLE_MAX` of them.

    Attributes:
        members: The initial and the added nodes, which probe each other and fill a push/pull.
        arriving: The nodes that steps start, restart or otherwise make announce themselves.
        departing: The nodes that steps stop or disturb.
        has_joins: Whether any node starts, and then gossips all the members that it learns of.
    """

    members: tuple[Node, ...]
    arriving: tuple[Node, ...]
    departing: tuple[Node, ...]
    has_joins: bool


def name_samples(scenario: Scenario) -> NameSamples:
    """Return the samples of a scenario. Without steps, gossip may be about any member."""
    cluster = scenario.cluster
    regions = cluster.node_regions
    places: Mapping[str, str] = (
        cluster.node_places if cluster.zones or cluster.groups or cluster.raft else regions
    )
    steps = [step.args for step in all_steps(scenario.steps)]
    starts = [step for step in steps if isinstance(step, StartStep)]
    added = {name: step.region for step in starts for name in step.target}
    regions |= added
    groups = {**cluster.node_groups, **{name: one.group for one in starts for name in one.target}}
    changed_tags: dict[str, Mapping[str, str]] = {}
    members = _spaced(list(regions))
    arriving, departing = list(added), []
    for step in steps:
        selected = (_selected(one, members, regions, places) for one in step.subjects)
        if step.new_tags is not None:
            changed_tags |= dict.fromkeys(chain.from_iterable(selected), step.new_tags)
        elif (step.DISTURBS or step.stops_processes) and not step.ADDS_NODES:
            names = list(chain.from_iterable(selected))
            departing += names
            for name in names:
                successor = f"{name}-r1" if step.replaces_nodes else name
                regions[successor], groups[successor] = regions[name], groups.get(name, "")
                arriving.append(successor)

    def node(name: str, changes: Mapping[str, Mapping[str, str]]) -> Node:
        tags = {**cluster.group_named(groups.get(name, "")).tags, **changes.get(name, {})}
        return Node(name, regions[name], tuple(tags.items()))

    def nodes(names: Sequence[str], changes: Mapping[str, Mapping[str, str]]) -> tuple[Node, ...]:
        return tuple(node(name, changes) for name in _spaced(list(dict.fromkeys(names or members))))

    return NameSamples(
        nodes(members, {}),
        nodes([*arriving, *changed_tags], changed_tags),
        nodes(departing, {}),
        has_joins=cluster.start == "empty" or any(step.starts_processes for step in steps),
    )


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


def _spaced[T](items: Sequence[T]) -> list[T]:
    """Return at most `SAMPLE_MAX` items, at even intervals."""
    count = min(len(items), SAMPLE_MAX)
    return [items[number * len(items) // count] for number in range(count)]

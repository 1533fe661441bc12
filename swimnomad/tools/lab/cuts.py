"""Summarizes the links that are cut as groups of nodes, and the cuts between those groups."""

from collections.abc import Mapping, Sequence
from itertools import combinations_with_replacement

from swimnomad.base.prose import plural
from swimnomad.base.values import Value
from swimnomad.scenario.facts.faults import Links

NAMES_MAX = 2
"""Number of nodes beyond which a caption counts a group instead of naming it."""


class Cut(Value, frozen=True):
    """The links from one group to another. The groups are indexes in `Cuts.groups`."""

    source: int
    target: int
    is_one_way: bool
    text: str


class Cuts(Value, frozen=True):
    """What the ring draws. Both lists are empty if no link is cut."""

    groups: Sequence[Sequence[int]] = ()
    """The numbers of the nodes. All nodes of a group have lost the same links."""
    cuts: Sequence[Cut] = ()
    is_split: bool = False
    """Whether there are several groups, and none of them can send to any other."""


def find_cuts(
    blocked: Sequence[Links], numbers: Mapping[str, int], zones: Mapping[str, str]
) -> Cuts:
    """Return the cuts between the nodes of a ring.

    Args:
        blocked: The senders and the receivers of each set of links that drops all packets.
        numbers: The number of each node in the ring.
        zones: The zone of each node that is in one.
    """
    if not blocked:
        return Cuts()
    ends = [(set(senders), set(receivers)) for senders, receivers in blocked]
    # Comparing groups instead of nodes keeps the work linear in the size of the cluster.
    by_role: dict[tuple[tuple[bool, bool], ...], list[str]] = {}
    for name in numbers:
        role = tuple((name in senders, name in receivers) for senders, receivers in ends)
        by_role.setdefault(role, []).append(name)
    groups = list(by_role.values())

    def is_cut(source: int, target: int) -> bool:
        sender, receiver = groups[source][0], groups[target][-1]
        return sender != receiver and any(
            sender in senders and receiver in receivers for senders, receivers in ends
        )

    titles = [_title(group, zones) for group in groups]
    cuts = []
    for first, second in combinations_with_replacement(range(len(groups)), 2):
        forward, backward = is_cut(first, second), is_cut(second, first)
        if forward and first == second:
            cuts.append(Cut(first, first, False, f"cut within {titles[first]}"))
        elif forward and backward:
            text = f"cut between {titles[first]} and {titles[second]}"
            cuts.append(Cut(first, second, False, text))
        elif forward or backward:
            source, target = (first, second) if forward else (second, first)
            cuts.append(Cut(source, target, True, f"cut from {titles[source]} to {titles[target]}"))
    if not cuts:
        return Cuts()
    walls = sum(cut.source != cut.target and not cut.is_one_way for cut in cuts)
    is_split = walls > 0 and walls == len(groups) * (len(groups) - 1) // 2
    return Cuts([[numbers[name] for name in group] for group in groups], cuts, is_split)


def _title(group: Sequence[str], zones: Mapping[str, str]) -> str:
    """Name a group by its zone if it is exactly that zone, or else by its nodes."""
    zone = zones.get(group[0])
    if zone and {name for name in zones if zones[name] == zone} == set(group):
        return f"zone {zone}"
    return ", ".join(group) if len(group) <= NAMES_MAX else plural(len(group), "node")

"""Formats flaps as a summary sentence and as a per-node table."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence

from swimnomad.base.prose import all_of, plural, some_names, times
from swimnomad.scenario.runtime.fault_log import NETWORK_LOSS, NETWORK_STALL
from swimnomad.scenario.runtime.flaps import Flap
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps import STEPS

CAUSES_MAX = 2
FAULT_NOUNS: Mapping[str, str] = {
    **{word: kind.NOUN for word, kind in STEPS.items() if kind.NOUN},
    NETWORK_LOSS: "packet loss",
    NETWORK_STALL: "a network stall",
}
"""The display name of each fault, by step keyword."""
NameNodes = Callable[[Sequence[str]], str]


def describe_flaps(flaps: Sequence[Flap]) -> str:
    """Return a sentence that says who was marked failed, how often, why, and for how long."""
    return "; ".join(text for _, text in flap_clauses(flaps, some_names))


def flap_clauses(flaps: Sequence[Flap], name_nodes: NameNodes) -> Iterator[tuple[str, str]]:
    """Yield the summary's clauses on flaps, starting with the most common cause."""
    groups: dict[str, list[Flap]] = {}
    for flap in flaps:
        groups.setdefault(_cause(flap, has_ended=False), []).append(flap)
    ranked = sorted(groups.values(), key=len, reverse=True)
    for rank, group in enumerate(ranked[:CAUSES_MAX]):
        yield "more flaps" if rank else "flaps", _clause(group, name_nodes)
    if rest := sum(map(len, ranked[CAUSES_MAX:])):
        yield "more flaps", f"{plural(rest, 'more flap')} had other causes"
    elif all(flap.fault_node == flap.node for flap in flaps):
        yield "no other flaps", "no other node flapped"


def flap_rows(flaps: Sequence[Flap]) -> list[tuple[str, int, str, str]]:
    """Return each node with its number of flaps, the longest one and the most common cause.

    The node with the most flaps comes first.
    """
    by_node: dict[str, list[Flap]] = {}
    for flap in flaps:
        by_node.setdefault(flap.node, []).append(flap)
    rows = []
    for node, group in sorted(by_node.items(), key=lambda item: -len(item[1])):
        causes = Counter(_cause(flap, has_ended=flap.fault_had_ended) for flap in group)
        longest = "until the end" if _is_ongoing(group) else show_seconds(_longest(group))
        rows.append((node, len(group), longest, causes.most_common(1)[0][0]))
    return rows


def _clause(group: Sequence[Flap], name_nodes: NameNodes) -> str:
    nodes = list(dict.fromkeys(flap.node for flap in group))
    count = len(group)
    if len(nodes) == 1:
        often = times(count)
    else:
        often = "once each" if count == len(nodes) else f"{count:,} times in total"
    cause = _cause(group[0], has_ended=all(flap.fault_had_ended for flap in group))
    if _is_ongoing(group):
        length = "until the end" if count == 1 else "in some cases until the end"
    else:
        length = f"for {'up to ' if count > 1 else ''}{show_seconds(_longest(group))}"
    who = f"{name_nodes(nodes)} {'was' if len(nodes) == 1 else 'were'}"
    return f"{who} marked failed {often} {cause}, by {_observers(group)}, {length}"


def _observers(group: Sequence[Flap]) -> str:
    least, most = (pick(flap.observers for flap in group) for pick in (min, max))
    if most == 1:
        names = list(dict.fromkeys(flap.first_observer for flap in group))
        return names[0] if len(names) == 1 else "one peer each time"
    if all(flap.observers >= flap.peers for flap in group):
        return all_of(most, "peer") if least == most else "all running peers"
    return f"{most:,} peers" if least == most else f"{least:,} to {most:,} peers"


def _cause(flap: Flap, *, has_ended: bool) -> str:
    if flap.fault is None:
        return "with no fault active"
    noun = f"{'just after' if has_ended else 'during'} {FAULT_NOUNS[flap.fault]}"
    if flap.fault_node not in (None, flap.node):
        return f"{noun} on {flap.fault_node}"
    if flap.fault == "pause" and not has_ended:
        return "while paused"
    return {"leave": "despite a graceful leave", "kill": "just after a restart"}.get(
        flap.fault, noun
    )


def _is_ongoing(group: Sequence[Flap]) -> bool:
    return any(flap.end_s is None for flap in group)


def _longest(group: Sequence[Flap]) -> float:
    return max(flap.end_s - flap.start_s for flap in group if flap.end_s is not None)

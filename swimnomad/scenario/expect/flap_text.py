"""Formats flaps as a summary sentence and as a per-node table."""

from collections import Counter
from collections.abc import Callable, Sequence

from swimnomad.base.prose import all_of, plural, some_names, times
from swimnomad.scenario.facts.faults import NETWORK_LOSS, NETWORK_STALL
from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps import STEPS

CAUSES_MAX = 2
_NETWORK_NOUNS = {NETWORK_LOSS.word: "packet loss", NETWORK_STALL.word: "a network stall"}
NO_OTHER_FLAPS = "no other node flapped"
NameNodes = Callable[[Sequence[str]], str]


def fault_noun(word: str, default: str = "") -> str:
    """Return the display name of a fault, such as `a partition`, by the name of its step."""
    if word in _NETWORK_NOUNS:
        return _NETWORK_NOUNS[word]
    return (STEPS[word].NOUN if word in STEPS else "") or default


def describe_flaps(flaps: Sequence[Flap]) -> str:
    """Return a sentence that says who was marked failed, how often, why, and for how long."""
    clauses = flap_clauses(flaps, some_names)
    return "; ".join([*clauses, NO_OTHER_FLAPS] if only_faulty_nodes_flapped(flaps) else clauses)


def flap_clauses(flaps: Sequence[Flap], name_nodes: NameNodes) -> list[str]:
    """Return a clause for each of the most common causes, and one that counts the other flaps."""
    groups = _by_cause(flaps)
    clauses = [_clause(group, name_nodes) for group in groups[:CAUSES_MAX]]
    if others := [flap for group in groups[CAUSES_MAX:] for flap in group]:
        clauses.append(f"{plural(len(others), 'more flap')} had other causes{late_note(others)}")
    return clauses


def late_note(flaps: Sequence[Flap], fault: str = "the fault") -> str:
    """Return a suffix that counts the episodes that started after their fault, if any did."""
    late = sum(flap.fault_had_ended for flap in flaps)
    if not late:
        return ""
    return f" ({late:,} of {plural(len(flaps), 'episode')} started after {fault} had ended)"


def only_faulty_nodes_flapped(flaps: Sequence[Flap]) -> bool:
    """Return whether the clauses name all nodes that flapped, and each had a fault of its own."""
    are_all_named = len(_by_cause(flaps)) <= CAUSES_MAX
    return are_all_named and all(flap.fault_node == flap.node for flap in flaps)


def flap_rows(flaps: Sequence[Flap]) -> list[tuple[str, int, str, str]]:
    """Return each node with its number of flaps, the longest one and the most common cause.

    The node with the most flaps comes first.
    """
    by_node: dict[str, list[Flap]] = {}
    for flap in flaps:
        by_node.setdefault(flap.node, []).append(flap)
    rows = []
    for node, group in sorted(by_node.items(), key=lambda item: -len(item[1])):
        longest = "until the end" if _is_ongoing(group) else show_seconds(_longest(group))
        if not (_is_ongoing(group) or _longest(group)):
            longest = "an instant"
        rows.append((node, len(group), longest, _timing(_by_cause(group)[0])))
    return rows


def describe_cause(flap: Flap) -> str:
    """Say during or after which fault an episode started."""
    return _cause(flap, has_ended=flap.fault_had_ended)


def describe_fault(fault: str | None, node: str | None, start: float | None) -> str:
    """Name the cause of a close call. Whether it had ended by the refutation matters little."""
    if fault is None:
        return "no direct cause"
    where = f" on {node}" if node else ""
    when = "" if start is None else f", starting at {show_seconds(start)}"
    return f"{fault_noun(fault, fault)}{where}{when}"


def _by_cause(flaps: Sequence[Flap]) -> list[list[Flap]]:
    """Group flaps by their cause, starting with the most common."""
    groups: dict[str, list[Flap]] = {}
    for flap in flaps:
        groups.setdefault(_cause(flap, has_ended=False), []).append(flap)
    return sorted(groups.values(), key=len, reverse=True)


def _clause(group: Sequence[Flap], name_nodes: NameNodes) -> str:
    nodes = list(dict.fromkeys(flap.node for flap in group))
    count = len(group)
    if len(nodes) == 1:
        often = times(count)
    else:
        often = "once each" if count == len(nodes) else f"{count:,} times in total"
    cause = f"({_timing(group)})" if len(_phases(group)) > 1 else _timing(group)
    if _is_ongoing(group):
        are_all = all(flap.end_s is None for flap in group)
        length = "until the end" if are_all else "in some cases until the end"
    elif not _longest(group):
        length = "only for an instant"
    else:
        length = f"for {'up to ' if count > 1 else ''}{show_seconds(_longest(group))}"
    who = f"{name_nodes(nodes)} {'was' if len(nodes) == 1 else 'were'}"
    return f"{who} marked failed {often} {cause}, by {_observers(group)}, {length}"


def _phases(group: Sequence[Flap]) -> Counter[str]:
    """Count the flaps of one cause that started during the fault, and those that started later."""
    in_order = sorted(group, key=lambda flap: flap.fault_had_ended)
    return Counter(map(describe_cause, in_order))


def _timing(group: Sequence[Flap]) -> str:
    """Say when the flaps of one cause started, with counts if only some did during the fault."""
    phases = _phases(group)
    if len(phases) == 1:
        return next(iter(phases))
    return ", ".join(f"{times(count)} {phase}" for phase, count in phases.items())


def _observers(group: Sequence[Flap]) -> str:
    counts = [flap.observers for flap in group]
    least, most = min(counts), max(counts)
    if most == 1:
        names = list(dict.fromkeys(flap.first_observer for flap in group))
        return names[0] if len(names) == 1 else "one peer each time"
    if all(flap.observers >= flap.peers for flap in group):
        return all_of(most, "peer") if least == most else "all running peers"
    return f"{most:,} peers" if least == most else f"{least:,} to {most:,} peers"


def _cause(flap: Flap, *, has_ended: bool) -> str:
    if flap.fault is None:  # A fault on a third node may still have started the suspicion.
        return "with no direct cause"
    fault, step = fault_noun(flap.fault, flap.fault), STEPS.get(flap.fault)
    if flap.fault_node not in (None, flap.node):
        fault = f"{fault} on {flap.fault_node}"
    elif step and (own_words := step.FLAP_AFTER if has_ended else step.FLAP_DURING):
        return own_words
    if step and step.LOOK and step.LOOK.is_instant:
        return f"after {fault}"
    return f"after {fault} had ended" if has_ended else f"during {fault}"


def _is_ongoing(group: Sequence[Flap]) -> bool:
    return any(flap.end_s is None for flap in group)


def _longest(group: Sequence[Flap]) -> float:
    return max(flap.end_s - flap.start_s for flap in group if flap.end_s is not None)

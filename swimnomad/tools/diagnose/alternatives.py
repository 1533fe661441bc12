"""Chooses the few repairs of a finding that fit on one screen. JSON and the report have all."""

from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.base.prose import listed
from swimnomad.tools.diagnose.findings import Finding, Repair, RepairStep

SHOWN_MAX = 3


def main_alternatives(repairs: Sequence[Repair]) -> list[Repair]:
    """Return at most `SHOWN_MAX` repairs: the safest ones, and the last resort."""
    if len(repairs) <= SHOWN_MAX:
        return list(repairs)
    merged = _with_merged_starts(repairs)
    return merged if len(merged) <= SHOWN_MAX else [*merged[: SHOWN_MAX - 1], merged[-1]]


def advice_for(finding: Finding, shown: Sequence[Repair]) -> list[str]:
    """Return a finding's general advice, followed by the advice of the repairs in `shown`."""
    on_steps = {sentence for repair in finding.repairs for sentence in repair.advice}
    general = [sentence for sentence in finding.advice if sentence not in on_steps]
    specific = [sentence for repair in shown for sentence in repair.advice]
    return list(dict.fromkeys(general + specific))


def _with_merged_starts(repairs: Sequence[Repair]) -> list[Repair]:
    """Merge the repairs that differ only in which of the stopped servers they start.

    The planner makes one repair for each subset of the stopped servers. If each of those starts its
    subset first, a single repair that says "start whichever you can" replaces them.
    """
    first = repairs[0]
    names = _started_first(first)
    alike = [repair for repair in repairs if _started_first(repair) and repair.risk == first.risk]
    if len(first.steps) != len(names) or len(alike) != 2 ** len(names) - 1 or len(names) < 2:
        return list(repairs)
    steps = (RepairStep(name, "manual", content="start it, if it has its data") for name in names)
    merged = replace(
        first,
        condition=f"any of {listed(names)} still has its data",
        steps=tuple(steps),
        advice=(*first.advice, "If only some of them start, run this command again afterwards."),
    )
    return [merged, *(repair for repair in repairs if repair not in alike)]


def _started_first(repair: Repair) -> tuple[str, ...]:
    """Return the stopped nodes that a repair starts in its first steps.

    The result is empty if the repair does something else first, or if it assumes anything other
    than that nodes are stopped or gone.
    """
    premises = {premise.kind: premise.nodes for premise in repair.premises}
    names = premises.get("stopped", ())
    starts = {RepairStep(name, "start") for name in names}
    is_plain = premises.keys() <= {"stopped", "gone"} and set(repair.steps[: len(names)]) == starts
    return names if is_plain else ()

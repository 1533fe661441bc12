"""When each fault on an attached cluster started and ended. `diagnose --attach` reads this."""

from collections.abc import Sequence

import msgspec

HISTORY_MAX = 500
REPEATED_WITHIN = 1.0
"""Seconds within which a repeated fault continues the previous one, as starvation's pauses do."""
ActiveFault = tuple[str, tuple[str, ...]]
"""The `kind` and the `nodes` of a fault."""


class PastFault(msgspec.Struct):
    """An injected fault, with Unix times. It has no `end` until it is undone."""

    kind: str
    """The keyword of the step that injects it."""
    nodes: tuple[str, ...]
    start: float
    end: float | None = None


def update_history(history: list[PastFault], active: Sequence[ActiveFault], now: float) -> None:
    """End the faults that are no longer active, and append the new ones."""
    latest = {(fault.kind, fault.nodes): fault for fault in history}
    current = dict.fromkeys(active)
    for key, fault in latest.items():
        if fault.end is None and key not in current:
            fault.end = now
    for kind, nodes in current:
        previous = latest.get((kind, nodes))
        if previous and (previous.end is None or now - previous.end <= REPEATED_WITHIN):
            previous.end = None
        else:
            history.append(PastFault(kind, nodes, now))
    del history[:-HISTORY_MAX]

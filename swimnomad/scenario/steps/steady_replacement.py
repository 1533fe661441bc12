"""Schedules the replacements of a `replace` step that has a `rate`."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from swimnomad.errors import UsageError
from swimnomad.scenario.steps.base.step_context import StepContext


def replace_steadily(
    run: StepContext,
    names: Sequence[str],
    times: Sequence[float],
    replace_one: Callable[[str], Awaitable[object]],
) -> None:
    """Replace one node at each time, in random order. After the last, its successors follow."""
    order, in_progress = run.rng.sample(names, len(names)), set[str]()

    async def replace_next(first: str) -> None:
        name = run.facts.nodes.successor(first)
        if first in in_progress:
            raise UsageError(
                f"{name} is due again before its replacement has ended; lower `rate`, or select "
                "more nodes"
            )
        in_progress.add(first)
        run.note_round(first)
        try:
            await replace_one(name)
        finally:
            in_progress.remove(first)

    for turn, time in enumerate(times):
        action = partial(replace_next, order[turn % len(order)])
        run.agenda.add(time, run.step.title, action, is_background=True)

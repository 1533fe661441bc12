"""Compares the results of two simulations, for the lab's *Compare*."""

from collections.abc import Iterator

from swimnomad.scenario.results.check_text import CHECK_STATUS
from swimnomad.scenario.results.result import Result, flat_fields
from swimnomad.scenario.running.reporting import preview
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.backend import run_to_end
from swimnomad.tools.lab.settings import differences
from swimnomad.tools.lab.sim_stage import SimStage
from swimnomad.tools.report.figures import drawn_lanes, shown_figures

NO_VALUE = "–"


def comparison(before: SimStage, after: SimStage) -> dict[str, object]:
    """Return the settings that have `changed`, the `figures` of both runs, and their `lanes`.

    The figures include the outcome that each check would have if the runs ended now.
    """
    results = [run_to_end(preview(stage.run)) for stage in (before, after)]
    old, new = (dict(_rows(result)) for result in results)
    return {
        "changed": differences((before.scenario, before.seed), (after.scenario, after.seed)),
        "figures": [
            (title, old.get(title, NO_VALUE), new.get(title, NO_VALUE)) for title in old | new
        ],
        "lanes": [drawn_lanes(flat_fields(result)) for result in results],
    }


def _rows(result: Result) -> Iterator[tuple[str, str]]:
    for number, check in enumerate(result.checks, 1):
        yield f"Check {number}: {check.name}", CHECK_STATUS[check.outcome]
    yield from shown_figures(flat_fields(result))
    if (median := result.detection.p50_s) is not None:
        yield "Median detection time", show_seconds(median)
    if result.closest_call:
        yield "Time left at the closest call", show_seconds(result.closest_call.left_s)
    if result.messages is not None:
        yield "Messages sent", f"{result.messages:,}"
    if result.bytes is not None:
        yield "Bytes sent", f"{result.bytes:,}"

"""Synthetic results for overview page tests."""

from collections.abc import Sequence

from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.failures import CloseCall
from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.results.result import Result, detection_of

UNDECIDED = CheckResult("converged", False, "it converges", "add `duration: 2m`", unknown=True)


def result(
    seed: int,
    *,
    passed: bool = True,
    last: float | None = None,
    left: float | None = None,
    false_positives: int = 0,
    measured: str = "nothing",
    convergence: float = 0.0,
    flaps: Sequence[Flap] = (),
) -> Result:
    """Return a run with detection time `last` and a close call with `left` seconds to spare."""
    call = None if left is None else CloseCall(3.0, "node-1", "node-2", left, 1)
    return Result(
        scenario="lab",
        backend="sim",
        seed=seed,
        passed=passed,
        checks=(
            CheckResult("detected", passed, "all report it, within 9.000 s", measured, last),
            CheckResult("agree", True, "one checksum, at the end", "one"),
        ),
        wall_seconds=0.1,
        cluster_seconds=30.0,
        nodes=5,
        journal_sha256=None,
        detection=detection_of({} if last is None else {last: 1}),
        false_positives=false_positives,
        messages=None,
        bytes=None,
        close_calls=0 if left is None else 1,
        closest_call=call,
        convergence_s=convergence,
        flaps=sum(not flap.across_partition for flap in flaps),
        flap_episodes=tuple(flaps),
    )

"""The outcome of a run: the one JSON object that `run --json` writes."""

from __future__ import annotations

import builtins
import math
from collections.abc import Sequence

import msgspec

from swimnomad.base.names import Value
from swimnomad.scenario.runtime.close_calls import CloseCall
from swimnomad.scenario.runtime.flaps import Flap


class CheckResult(Value, frozen=True):
    """One expectation: what was wanted and what was found, both for people.

    `after_s`: seconds from its step until it held (if that started processes, from when they ran);
    null unless it had to hold within a time, and did. `limit_s`: that time, or null.
    """

    name: str
    passed: bool
    expected: str
    measured: str
    after_s: float | None = None
    limit_s: float | None = None


class Detection(Value, frozen=True):
    """Times from a kill to each surviving observer's report of the failure.

    Percentiles are by nearest rank; null if nothing was detected.
    """

    count: int
    p50_s: float | None
    p90_s: float | None
    p99_s: float | None
    max_s: float | None


class Load(Value, frozen=True):
    """What a node sent a second, on average over those that ran the whole time.

    `messages` are datagrams and connections, null where nobody counts them.
    """

    nodes: int
    messages: float | None
    bytes: float


class Result(Value, frozen=True):
    """One run of one scenario.

    `cluster_seconds`: how long the cluster ran, in its own time; `nodes`: how many there were at
    most; `journal_sha256`: null on a backend that is not deterministic; `messages` and `bytes`:
    what all nodes sent, null where that is not known; `load`: null unless it was asked for;
    `busy_seconds`: for how much of the time all processors of the machine were busy, so that real
    agents were late for that reason; null in the simulator, whose time waits; `close_calls`: how
    often a node suspected a living member that then refuted, null where the nodes do not tell;
    `closest_call`: the one that left the least time, null without any; `convergence_s`: from the
    last step until every view was true for good, 0 if all were by then, null if some never were;
    `excused_reports`: reports that a living member failed which do not count as false positives,
    since it was frozen, cut off or restarted lately; `reserve_s`: the least time left at a
    refutation if twice as many and one more had confirmed the suspicions that were confirmed, below
    0 if only their absence saved a member; null where nodes do not tell, or without a refutation.

    `flaps`: the number of `flap_episodes` that are not across a partition; `warnings`: the number
    of agent warnings by kind, null on the model; `summary`: the sentences that open the result.
    """

    scenario: str
    backend: str
    seed: int
    passed: bool
    checks: tuple[CheckResult, ...]
    wall_seconds: float
    cluster_seconds: float
    nodes: int
    journal_sha256: str | None
    detection: Detection
    false_positives: int
    messages: int | None
    bytes: int | None
    load: Load | None = None
    busy_seconds: float | None = None
    close_calls: int | None = None
    closest_call: CloseCall | None = None
    convergence_s: float | None = None
    excused_reports: int = 0
    reserve_s: float | None = None
    flaps: int = 0
    flap_episodes: tuple[Flap, ...] = ()
    warnings: dict[str, int] | None = None
    summary: tuple[str, ...] = ()

    def to_json(self) -> builtins.bytes:
        """The JSON object, fields in this order."""
        return msgspec.json.encode(self)


def detection_of(times: Sequence[float]) -> Detection:
    """Count and percentiles of detection times (seconds)."""
    ordered = sorted(times)
    if not ordered:
        return Detection(0, None, None, None, None)

    def rank(share: float) -> float:
        return round(ordered[math.ceil(share * len(ordered)) - 1], 6)

    return Detection(len(ordered), rank(0.5), rank(0.9), rank(0.99), rank(1.0))

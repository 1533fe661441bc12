"""What a result says about skipped idle time, and when to suggest skipping it."""

from __future__ import annotations

from collections.abc import Iterator

from swimnomad.scenario.files.validate import minimum_length
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.runtime.result import Result, SkippedTime
from swimnomad.scenario.spec.prose import plural
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.sim.idle import IdleSkipper

LONG_SECONDS = 1800.0
LONG_NODE_SECONDS = 300_000.0
"""A run is long if it exceeds both limits. It then takes at least ten CPU seconds."""


def skipped_time(idle: IdleSkipper | None) -> SkippedTime:
    """Return what a run with `skip-idle` has skipped; `idle` is None if its backend cannot."""
    if idle is None:
        return SkippedTime(0.0, 0, "only the sim backend can do that")
    return SkippedTime(round(idle.skipped, 6), idle.jumps, None if idle.jumps else idle.obstacle)


def skipped_sentences(result: Result) -> Iterator[str]:
    """Yield the summary's sentence on skipped time, if skipping was requested."""
    if (skipped := result.skipped) is None:
        return
    if skipped.reason:
        yield f"No idle time was skipped, because {skipped.reason}."
        return
    simulated = show_seconds(max(result.cluster_seconds - skipped.seconds, 0.0))
    yield (
        f"Skipped {show_seconds(skipped.seconds)} of idle time in {plural(skipped.jumps, 'jump')} "
        f"and simulated {simulated}; traffic in the skipped time is extrapolated."
    )


def skipping_hint(scenario: Scenario) -> str:
    """Return a suggestion to skip idle time if a run on `sim` is long and might benefit."""
    network = scenario.network
    links = (network, *network.links)
    is_lossy = any(one.loss or one.mtu or one.bandwidth for one in links)
    if scenario.skip_idle or scenario.cluster.raft or is_lossy:
        return ""
    checks = (one.at or 0.0 for one in scenario.expect)
    seconds = max(scenario.duration, minimum_length(scenario.steps), *checks)
    if seconds < LONG_SECONDS or seconds * sum(scenario.cluster.sizes.values()) < LONG_NODE_SECONDS:
        return ""
    return f"hint: this run simulates {show_seconds(seconds)}; --skip-idle can make it much faster"

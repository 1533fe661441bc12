"""Build scenarios that demonstrate a set of settings, in the simulator or on real agents.

That is the user's scenario, if there is one. Otherwise it is a stall, if the network has stalls,
followed by crashes.
"""

from __future__ import annotations

import math

import msgspec

from swimnomad.scenario.expect.failures import DetectedCheck, FalsePositivesCheck, FlapsCheck
from swimnomad.scenario.runtime.kinds import Expectation, Scenario, TimedStep
from swimnomad.scenario.spec.cluster import StallSpec
from swimnomad.scenario.steps.links import StallStep
from swimnomad.scenario.steps.nodes import KillStep
from swimnomad.tools.tune.distributions import quantile
from swimnomad.tools.tune.targets import Targets
from swimnomad.tools.tune.timings import Timings

MEMBERS_MAX = 20
"""Maximum cluster size, because real agents on one machine compete for CPU."""
CRASHES = 2
BEFORE = 5.0
"""Seconds before the first step."""


def demonstration(name: str, targets: Targets, timings: Timings) -> Scenario:
    """Return a scenario that runs these settings on the user's network.

    It uses only settings that the product has, so a scaled-down cluster has shorter suspicions.
    """
    if targets.scenario is not None:
        return _with_settings(targets.scenario, name, targets, timings)
    members = min(targets.members, MEMBERS_MAX)
    steps: list[TimedStep] = []
    pause = BEFORE
    for spec in targets.network.stalls[:1]:
        steps.append(TimedStep(_stall(spec), after=pause, id="stall"))
        pause = round(steps[0].args.length + 2 * timings.suspicion_least(members), 3)
    names = [f"crash-{number}" for number in range(1, CRASHES + 1)]
    for crash in names:
        steps.append(TimedStep(KillStep(("random",)), after=pause, id=crash))
        pause = BEFORE
    cluster = targets.cluster(timings, members)
    bound = cluster.bound(members)
    # Use a generous limit, so that the run reports the detection time even if it misses the target.
    limit = round(2 * bound.probing + bound.suspicion_max + bound.spread, 3)
    detected = (Expectation(DetectedCheck(), within=limit, of=crash) for crash in names)
    return Scenario(
        name=name,
        description="",
        cluster=cluster,
        network=msgspec.structs.replace(targets.network, stalls=()),
        steps=tuple(steps),
        expect=(*detected, Expectation(FalsePositivesCheck(0), always=True)),
    )


def _with_settings(given: Scenario, name: str, targets: Targets, timings: Timings) -> Scenario:
    """Return the user's scenario with these settings, and a check that no node flaps."""
    has_check = any(one.word == "flaps" for one in given.expect)
    # A longer suspicion must not pass the check by outlasting the run.
    longer = timings.suspicion_least(targets.members) - targets.current.suspicion_least(
        targets.members
    )
    return msgspec.structs.replace(
        given,
        name=name,
        cluster=targets.cluster(timings, targets.members),
        duration=given.duration and given.duration + max(math.ceil(longer), 0),
        expect=given.expect if has_check else (*given.expect, Expectation(FlapsCheck())),
    )


def _stall(spec: StallSpec) -> StallStep:
    """Return a stall step with the median duration."""
    target = "*" if spec.of == "all" else "random"
    length = round(quantile(spec.lasting, 0.5), 3)
    return StallStep(lasting=length, target=(target,), packets=spec.packets)

"""Scenario files that show settings at work: to be run again, also on real agents.

They have what the search simulated apart, one thing after another: a stall, if the network has any,
and then crashes.
"""

from __future__ import annotations

import msgspec

from swimnomad.scenario.expect.failures import DetectedCheck, FalsePositivesCheck
from swimnomad.scenario.runtime.kinds import Expectation, Scenario, TimedStep
from swimnomad.scenario.spec.cluster import ScenarioCluster, StallSpec
from swimnomad.scenario.steps.links import StallStep
from swimnomad.scenario.steps.nodes import KillStep
from swimnomad.tools.tune.causes import drawn
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.wishes import Wishes

MEMBERS_MAX = 20
"""Real agents of one machine take its processors from each other."""
CRASHES = 2
BEFORE = 5.0
"""Seconds before the first step."""


def demonstration(name: str, wishes: Wishes, timings: Timings) -> Scenario:
    """A scenario of these settings in the wished network.

    With fewer members than wished for, suspicions are like those with all of them.
    """
    members = min(wishes.members, MEMBERS_MAX)
    settings = timings.settings_in(wishes.members, members)
    steps: list[TimedStep] = []
    pause = BEFORE
    for spec in wishes.network.stalls[:1]:
        steps.append(TimedStep(_stall(spec), after=pause, id="stall"))
        pause = round(steps[0].args.length + 2 * timings.suspicion_least(wishes.members), 3)
    names = [f"crash-{number}" for number in range(1, CRASHES + 1)]
    for crash in names:
        steps.append(TimedStep(KillStep(("random",)), after=pause, id=crash))
        pause = BEFORE
    cluster = ScenarioCluster(
        nodes=members, profile=wishes.profile, overrides=settings, start="converged"
    )
    bound = cluster.bound(wishes.members)
    # Above what any crash takes: the run should show how long it was, whatever was wished for.
    limit = round(2 * bound.probing + bound.suspicion_max + bound.spread, 3)
    detected = (Expectation(DetectedCheck(), within=limit, of=crash) for crash in names)
    return Scenario(
        name=name,
        description="",
        cluster=cluster,
        network=msgspec.structs.replace(wishes.network, stalls=()),
        steps=tuple(steps),
        expect=(*detected, Expectation(FalsePositivesCheck(0), always=True)),
    )


def _stall(spec: StallSpec) -> StallStep:
    """A stall of the usual length."""
    lengths = drawn(spec.lasting)
    target = "*" if spec.of == "all" else "random"
    length = round(lengths[len(lengths) // 2], 3)
    return StallStep(lasting=length, target=(target,), packets=spec.packets)

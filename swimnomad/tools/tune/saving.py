"""Build scenarios that demonstrate a set of settings, in the simulator or on real agents.

That is the user's scenario, if there is one. Otherwise it is a stall, if the network has stalls,
followed by crashes. `saved_scenarios` adds a check for each target that the change meets.
"""

import math

from msgspec.structs import replace

from swimnomad.features.clients.checks import ClientsDownCheck
from swimnomad.features.servers.checks import LeaderChangesCheck
from swimnomad.scenario.expect.failures import DetectedCheck, FalsePositivesCheck, FlapsCheck
from swimnomad.scenario.expect.load import LoadCheck
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.network import StallSpec
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.links import StallStep
from swimnomad.scenario.steps.loops import minimum_length
from swimnomad.scenario.steps.nodes import KillStep
from swimnomad.tools.tune.advice import Advice
from swimnomad.tools.tune.targets import Targets
from swimnomad.tools.tune.timings import Timings
from swimnomad.tools.tune.trials import STORM_MEMBERS_MAX, Trials

MEMBERS_MAX = 20
"""Maximum cluster size for real agents, which compete for the CPU of one machine."""
CRASHES = 2
BEFORE = 5.0
"""Seconds before the first step."""
ATTEMPTS_MAX, ATTEMPT_NODE_SECONDS = 100, 300_000
"""Limits on the search for a run that tells the current settings from the recommended ones."""
SHIFT = 0.37
"""Seconds by which each attempt delays the faults, which changes the run as another seed would."""
LOAD_SECONDS = 600.0
"""Idle time over which traffic is averaged."""


def saved_scenarios(advice: Advice) -> tuple[list[Scenario], bool]:
    """Return scenarios for the recommended and the current settings, which must differ.

    Also return whether, with the default seed, the first passes and the second fails. The
    cluster is small enough for real agents, unless only a larger one shows the difference.
    """
    small = _find_pair(advice, MEMBERS_MAX)
    if small[1] or advice.targets.scenario or advice.targets.members <= MEMBERS_MAX:
        return small
    large = _find_pair(advice, STORM_MEMBERS_MAX)
    return large if large[1] else small


def _find_pair(advice: Advice, members_max: int) -> tuple[list[Scenario], bool]:
    targets, spent, fallback = advice.targets, 0.0, None
    names = {"recommended": advice.recommended.timings, targets.baseline: targets.current}
    for attempt in range(ATTEMPTS_MAX):
        pair = [
            _with_targets(advice, name, one, members_max, attempt) for name, one in names.items()
        ]
        if capabilities(advice.backend).is_approximate and targets.scenario:
            break
        good = run_scenario(pair[0], options=NO_JOURNAL)
        if targets.has_servers:  # Some elections are necessary, as after killing the leader.
            check = Expectation(LeaderChangesCheck(good.leader_changes or 0))
            pair = [replace(one, expect=(*one.expect, check)) for one in pair]
        if good.passed and run_scenario(pair[1], options=NO_JOURNAL).outcome == "failed":
            return pair, True
        fallback = fallback or (pair if good.passed else None)
        spent += good.nodes * good.cluster_seconds
        if spent > ATTEMPT_NODE_SECONDS:
            break
    return fallback or pair, False


def _with_targets(
    advice: Advice, name: str, timings: Timings, members_max: int, attempt: int
) -> Scenario:
    """Return a demonstration that also checks the targets that the current settings miss."""
    targets, current, best = advice.targets, advice.options[-1], advice.recommended.figures
    # The stalls of successive attempts are spread over their distribution.
    scenario = demonstration(name, targets, timings, members_max, 1 - 0.5 ** (1 + attempt % 10))
    if targets.scenario and set(current.unmet) <= {"detect-within", "bandwidth"}:
        plain = replace(targets, scenario=None)  # The scenario itself passes with both settings.
        crashes = demonstration(name, plain, timings, members_max)
        scenario = replace(crashes, cluster=scenario.cluster)
    elif targets.scenario:
        return replace(scenario, settle=round(scenario.settle + attempt * SHIFT, 2))
    steps, expect = list(scenario.steps), list(scenario.expect)
    if targets.detect_within:
        expect = [replace(one, within=one.within and targets.detect_within) for one in expect]
    if "false-positives" in current.unmet:
        expect.append(Expectation(FlapsCheck()))
    if "bandwidth" in current.unmet and targets.bandwidth:
        # The check is about the busiest node, and the target about the mean.
        margin = min(1.2 * best.bandwidth, (best.bandwidth + current.figures.bandwidth) / 2)
        load = LoadCheck(bytes_per_second=float(round(max(targets.bandwidth, margin))))
        expect.append(Expectation(load, at=LOAD_SECONDS))
        steps[0] = replace(steps[0], after=LOAD_SECONDS + BEFORE)
    settle = round(attempt * SHIFT, 2)
    return replace(scenario, steps=tuple(steps), expect=tuple(expect), settle=settle)


def demonstration(
    name: str,
    targets: Targets,
    timings: Timings,
    members_max: int = MEMBERS_MAX,
    stall_quantile: float = 0.5,
) -> Scenario:
    """Return a scenario that runs these settings on the user's network.

    It uses only settings that the product has, so a scaled-down cluster has shorter suspicions.
    """
    if targets.scenario is not None:
        return _with_settings(targets.scenario, name, targets, timings)
    members = min(targets.members, members_max)
    steps: list[TimedStep] = []
    pause = BEFORE
    for spec in targets.network.stalls[:1]:
        steps.append(TimedStep(_stall(spec, stall_quantile), after=pause, id="stall"))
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
        network=replace(targets.network, stalls=()),
        steps=tuple(steps),
        expect=(*detected, Expectation(FalsePositivesCheck(0), always=True)),
    )


def _with_settings(given: Scenario, name: str, targets: Targets, timings: Timings) -> Scenario:
    """Return the user's scenario with these settings, and checks that no live node is lost."""
    checks: list[CheckKind] = [FlapsCheck(), *[ClientsDownCheck()] * targets.has_clients]
    added = [one for one in map(Expectation, checks) if one not in given.expect]
    cluster = targets.cluster(timings, targets.members)
    return replace(
        given,
        name=name,
        cluster=cluster,
        duration=_duration(given, cluster.bound(targets.members).detection),
        settle=Trials(targets, timings).given().settle,
        expect=(*given.expect, *added),
    )


def _duration(given: Scenario, detection: float) -> float:
    """Return a duration that lets the faults of a scenario have their effects; 0 for none.

    A run without a duration waits for those effects. The duration is therefore kept only if it
    prolongs the faults or the observation, and is then extended by the `detection` bound.
    """
    steps, network = given.steps, given.network
    ends = (minimum_length(steps[:count]) + one.args.span for count, one in enumerate(steps, 1))
    steps_end = max(ends, default=0.0)
    has_recurring = network.highest_loss or network.stalls or any(one.args.period for one in steps)
    is_needed = given.duration and (has_recurring or given.duration > steps_end)
    return given.duration + math.ceil(detection) if is_needed else 0.0


def _stall(spec: StallSpec, fraction: float) -> StallStep:
    """Return a stall step whose duration is this quantile."""
    target = "*" if spec.of == "all" else "random"
    length = round(spec.lasting.quantile(fraction), 3)
    return StallStep(lasting=length, target=(target,), packets=spec.packets)

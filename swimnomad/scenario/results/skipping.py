"""What a result says about skipped idle time, and when to suggest skipping it."""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from swimnomad.base.prose import plural
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.scenario.facts.faults import CRASH
from swimnomad.scenario.results.result import Result, SkippedTime
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.spec.wiring import default_link, links_of
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.links import HealStep
from swimnomad.scenario.steps.loops import minimum_length
from swimnomad.scenario.steps.nodes import ResumeStep
lazy from swimnomad.sim.idle import MISSED_MAX, IdleSkipper, link_obstacle
lazy from swimnomad.sim.loss_risk import LossRisk

LONG_NODE_SECONDS = 200_000.0
"""Nodes times simulated seconds from which runs take about ten CPU seconds."""
RECOVERY_PROBES = 20
"""Typical number of probe intervals from the end of a fault until a cluster is idle."""


def skipped_time(idle: IdleSkipper | None, now: float) -> SkippedTime:
    """Return what a run with `skip-idle` has skipped; `idle` is None if its backend cannot."""
    if idle is None:
        return SkippedTime(0.0, 0, "only the sim backend can do that")
    return SkippedTime(
        round(idle.skipped, 6),
        idle.jumps,
        None if idle.skipped or idle.is_skipping else idle.obstacle,
        idle.missed,
        idle.refused_rate * now or None,
    )


def skipped_sentences(result: Result) -> Iterator[str]:
    """Yield the summary's sentence on skipped time, if skipping was requested."""
    if (skipped := result.skipped) is None:
        return
    risk = ""
    if skipped.expected_in_run:
        expected = f"{float(f'{skipped.expected_in_run:.2g}'):,.12g}"
        risk = f" (up to {expected} expected in this run; the limit is {MISSED_MAX})"
    if skipped.reason:
        yield f"No idle time was skipped, because {skipped.reason}{risk}."
        return
    simulated = show_seconds(max(result.cluster_seconds - skipped.seconds, 0.0))
    yield (
        f"Skipped {show_seconds(skipped.seconds)} of idle time in {plural(skipped.jumps, 'jump')} "
        f"and simulated {simulated}; traffic in the skipped time is computed."
    )
    if skipped.expected_missed:
        yield (
            "The expected number of suspicions and elections that packet loss would have caused in "
            f"that time is at most {skipped.expected_missed:.2g}."
        )
    if risk:
        yield "Some idle time was simulated, because packet loss made them too likely."


def planned_seconds(scenario: Scenario) -> float:
    """Return how long a run lasts at least."""
    steps = scenario.steps
    recurring = (one.args.period * (one.args.injections(scenario.duration) - 1) for one in steps)
    checks = (one.at or 0.0 for one in scenario.expect)
    return max(scenario.duration, minimum_length(steps), *recurring, *checks)


def promised_seconds(scenario: Scenario) -> float:
    """Return the length that skipping may rely on.

    A script does not know its length, and its saved file must repeat its run. The checks do not
    count either, because they must not change the run.
    """
    return 0.0 if scenario.exact_timing else planned_seconds(replace(scenario, expect=()))


def skipping_hint(scenario: Scenario, runs: int = 1) -> str:
    """Return a suggestion to skip idle time if runs on `sim` are long and mostly idle."""
    network, cluster, steps = scenario.network, scenario.cluster, scenario.steps
    seconds = planned_seconds(scenario)
    nodes = sum(cluster.sizes.values())
    if scenario.skip_idle or runs * seconds * nodes < LONG_NODE_SECONDS:
        return ""
    swim = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
    links = [default_link(network), *(link for _, link in links_of(network, cluster.all_places))]
    is_faulty = any(
        one.corrupt or one.duplicate or one.reorder for one in (network, *network.links)
    )
    delay = max(link.latency.longest for link in links)
    if is_faulty or link_obstacle(links) or 2 * delay >= swim.probe_timeout:
        return ""
    risk = LossRisk(links, delay, is_tcp=cluster.definition.packets == "tcp")
    if nodes * seconds * risk.suspicions(swim, nodes) >= MISSED_MAX:
        return ""
    recovery = RECOVERY_PROBES * swim.probe_interval
    stalls = sum(seconds / one.every for one in network.stalls)
    if recovery * (1 + stalls) + _busy_seconds(steps, seconds, recovery, nodes) > seconds / 2:
        return ""
    return f"hint: this run simulates {show_seconds(seconds)}; --skip-idle can skip most of that"


def _busy_seconds(steps: Sequence[TimedStep], seconds: float, recovery: float, nodes: int) -> float:
    """Estimate how long the faults of some steps and their effects last, in a run of `seconds`."""
    busy = now = 0.0
    since: dict[str, float] = {}
    for step in steps:
        args = step.args
        now = max(now, step.at) if step.at is not None else now + minimum_length([step])
        busy += now - since.pop(step.word, now)
        if args.inner_steps:
            times = sum(rounds.times for rounds in args.inner_rounds(nodes))
            busy += times * _busy_seconds(args.inner_steps, seconds, recovery, nodes)
        elif args.is_ended_by(HealStep, ResumeStep) and not args.length:
            since.setdefault(args.ENDED_BY, now)
        else:  # A cluster is idle while a node stays dead.
            lasting = min(args.span, recovery) if args.FAULT == CRASH else args.span
            busy += args.injections(seconds) * (lasting + recovery)
    return busy + seconds - min(since.values(), default=seconds)

"""Withholds the verdicts and figures that depend on something that was not simulated."""

from collections.abc import Iterator

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated
from swimnomad.products.gaps import Area, Gap, Trigger
from swimnomad.products.program import OWN_AGENT
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import LEAVE
from swimnomad.scenario.files.storms import skips_joins
from swimnomad.scenario.results.result import QueueResults, Result
from swimnomad.scenario.spec.capabilities import DEFAULT, capabilities
from swimnomad.scenario.spec.cluster import ClusterKeys, ScenarioCluster
from swimnomad.scenario.spec.features import declared, feature_of
from swimnomad.scenario.steps.base.check import CheckKind, Expectation
from swimnomad.scenario.steps.base.check_context import Scene
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import all_steps
from swimnomad.sim.tcp_packets import tcp_settings

BACKLOG_DEPTH, BACKLOG_TIME = 4096, 900.0
"""The queue depth, and the seconds of a run, from which Alertmanager would drop updates."""
_ON_HOSTS = "run the real program on hosts"


def as_far_as_simulated(
    result: CheckResult, expectation: Expectation, scene: Scene, scenario: Scenario
) -> CheckResult:
    """Return the result of a check, which is unknown if the real cluster could give another."""
    # A stopped node refuses a connection at once, and the kernel of a paused one accepts it.
    has_link_fault = not all(kind.silences for kind in scene.facts.faults.kinds)
    why = _unlimited_writers(scenario, scene.backend.name, has_link_fault=has_link_fault)
    for gap in gaps_of(scene.cluster, scene.backend.name, scene.facts, scene.backend.now):
        if _can_change(gap.area, expectation.args) and (result.passed or not gap.only_adds_load):
            why = why or gap.text
    if not why and result.passed:
        why = _skipped_joins(expectation, scene, scenario)
    return result.as_unknown(f"{result.measured}, but {why}") if why else result


def gaps_of(cluster: ScenarioCluster, on: str, facts: Facts, now: float) -> list[Gap]:
    """Return what was not simulated, as far as a run has depended on it until now."""
    if capabilities(on).is_attached:
        return []
    return [
        gap
        for gap in _possible_gaps(cluster, on)
        if _was_used(gap.area, cluster, facts) and _has_happened(gap.trigger, facts, now)
    ]


def decides_as_much(scenario: Scenario, on: str) -> bool:
    """Return whether a simulator can be expected to decide the checks that `sim` decides."""
    cluster, checks = scenario.cluster, [one.args for one in scenario.expect]
    areas = {
        gap.area for gap in {*_possible_gaps(cluster, on)} - {*_possible_gaps(cluster, DEFAULT)}
    }
    if any(_can_change(area, check) for area in areas for check in checks):
        return False
    network = scenario.network
    steps = (step.args for step in all_steps(scenario.steps) if step.args.DISTURBS)
    are_silent = all(one.fault_kind.silences or one.starts_processes for one in steps)
    has_link_fault = not are_silent or bool(network.highest_loss or network.stalls)
    return not _unlimited_writers(scenario, on, has_link_fault=has_link_fault)


def _possible_gaps(cluster: ScenarioCluster, on: str) -> Iterator[Gap]:
    yield from _unknown_keys(cluster)  # A real program does not get these keys either.
    if cluster.main_program == OWN_AGENT:
        yield from _of_product(cluster, on)
        for kind in declared(ClusterKeys, "keys", cluster.features):
            yield from cluster.of(kind).gaps(cluster, on)


def _unknown_keys(cluster: ScenarioCluster) -> Iterator[Gap]:
    for area in dict.fromkeys(cluster.unsimulated.values()):
        names = [f"`{name}`" for name, its in cluster.unsimulated.items() if its == area]
        verb = "is" if len(names) == 1 else "are"
        remedy = "to ignore all such keys, set `cluster.unsimulated: {}`"
        yield Gap(area, f"{abbreviated(names)} {verb} not simulated; {remedy}")


def _of_product(cluster: ScenarioCluster, on: str) -> Iterator[Gap]:
    product, unsimulated = cluster.definition, "which is not simulated"
    if product.app_gossip:
        text = f"{product.title} also gossips {product.app_gossip}, {unsimulated}; {_ON_HOSTS}"
        yield Gap("traffic", text, only_adds_load=True)
    for gap in product.gaps:
        yield gap._replace(text=f"{product.title} {gap.text}, {unsimulated}")
    for earlier in product.differences(cluster.version):
        if bug := earlier.bug:
            remedy = f"set `version` to {earlier.before} or later, or {_ON_HOSTS}"
            text = f"{product.title} {cluster.version} {bug.text}, {unsimulated}; {remedy}"
            yield bug._replace(text=text)
    if cluster.join_self and cluster.raft and not capabilities(on).is_exact_simulator:
        yield Gap("joins", f"`join-self` has no effect on {on}; use `--on sim`", "failure")


def _was_used(area: Area, cluster: ScenarioCluster, facts: Facts) -> bool:
    """Return whether a run has needed a part of its product's behaviour."""
    nodes = facts.nodes
    match area:
        case "joins":
            has_started = cluster.start == "empty" or any(nodes.started.values())
            return has_started or bool(facts.lists.ever_failed)
        case "leaves":
            return LEAVE in facts.faults.kinds
        case "raft":
            return cluster.raft
        case "gossip" | "ring" | "traffic":
            return True


def _has_happened(trigger: Trigger, facts: Facts, now: float) -> bool:
    match trigger:
        case "always":
            return True
        case "failure":
            return bool(facts.lists.ever_failed)
        case "second-leave":
            return facts.nodes.second_leave is not None
        case "backlog":
            peak = facts.queues.peak("updates")
            return now >= BACKLOG_TIME and peak is not None and peak.depth > BACKLOG_DEPTH


def _can_change(area: Area, check: CheckKind) -> bool:
    """Return whether a check depends on an area. The user's own check may read anything."""
    if area not in ("ring", "traffic") or check.NEEDS_TRAFFIC or check.code:
        return True
    return area == feature_of(type(check))


def without_unsimulated_figures(result: Result, scenario: Scenario) -> Result:
    """Return the result without the figures that skipped joins would have dominated."""
    if not (capabilities(result.backend).skips_joins and skips_joins(scenario)):
        return result
    return replace(result, queues=QueueResults(), queue_peak=None, messages=None, bytes=None)


def _unlimited_writers(scenario: Scenario, on: str, *, has_link_fault: bool) -> str:
    """Return why the product could have dropped packets for lack of a writer; or else nothing."""
    product, network = scenario.cluster.definition, scenario.network
    if capabilities(on).limits_tcp_writers or product.packets != "tcp":
        return ""
    links = (network, *network.links)
    delay = max((link.latency.longest for link in links if link.latency), default=0.0)
    if has_link_fault:
        cause = "a network fault"
    elif not tcp_settings(scenario.cluster.settings).is_reliable(delay):
        cause = "this latency"
    else:
        return ""
    return (
        f"{cause} can occupy all of {product.title}'s TCP writers, which the model does not "
        "limit; use `--on sim`"
    )


def _skipped_joins(expectation: Expectation, scene: Scene, scenario: Scenario) -> str:
    """Return why a check could have failed during the joins, or in their backlog; or nothing."""
    check = expectation.args
    covers_joins = check.KIND == "state" and expectation.always and not expectation.of
    are_skipped = capabilities(scene.backend.name).skips_joins and skips_joins(scenario)
    if not (are_skipped and (check.NEEDS_TRAFFIC or covers_joins)):
        return ""
    return (
        "the model skipped the joins; set `start: converged` to leave them out, or give the "
        "first step an `at` to simulate them"
    )

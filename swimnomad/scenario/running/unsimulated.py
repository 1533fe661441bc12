"""Withholds the verdicts and figures that depend on something that was not simulated."""

from msgspec.structs import replace

from swimnomad.products.program import OWN_AGENT
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.files.storms import skips_joins
from swimnomad.scenario.results.result import QueueResults, Result
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.check import Expectation
from swimnomad.scenario.steps.base.check_context import Scene
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.tcp_packets import tcp_settings


def as_far_as_simulated(
    result: CheckResult, expectation: Expectation, scene: Scene, scenario: Scenario
) -> CheckResult:
    """Return the result of a check, which is unknown if the real cluster could give another."""
    gap = _unlimited_writers(scene, scenario)
    if not gap and result.passed:
        gap = unsimulated_traffic(scene) if expectation.args.NEEDS_TRAFFIC else ""
        gap = gap or _skipped_joins(expectation, scene, scenario)
    return result.as_unknown(f"{result.measured}, but {gap}") if gap else result


def without_unsimulated_figures(result: Result, scenario: Scenario) -> Result:
    """Return the result without the figures that skipped joins would have dominated."""
    if not (capabilities(result.backend).skips_joins and skips_joins(scenario)):
        return result
    return replace(result, queues=QueueResults(), queue_peak=None, messages=None, bytes=None)


def _unlimited_writers(scene: Scene, scenario: Scenario) -> str:
    """Return why the product could have dropped packets for lack of a writer; or else nothing."""
    product, network = scene.cluster.definition, scenario.network
    if capabilities(scene.backend.name).limits_tcp_writers or product.packets != "tcp":
        return ""
    links = (network, *network.links)
    delay = max((link.latency.longest for link in links if link.latency), default=0.0)
    # A stopped node refuses a connection at once, and the kernel of a paused one accepts it.
    if not all(fault.kind.silences for fault in scene.facts.faults.all):
        cause = "a network fault"
    elif not tcp_settings(scene.cluster.settings).is_reliable(delay):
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


def unsimulated_traffic(scene: Scene) -> str:
    """Return what the real product would also have sent by now, with a remedy; or else nothing."""
    cluster, product = scene.cluster, scene.cluster.definition
    if capabilities(scene.backend.name).is_attached or cluster.main_program != OWN_AGENT:
        return ""
    if product.app_gossip:
        gossip = f"{product.title} also gossips {product.app_gossip}"
        return f"{gossip}, which is not simulated; run the real program on hosts"
    if leave := scene.facts.nodes.second_leave:
        for earlier in product.differences(cluster.version):
            if earlier.second_leave_bug:
                return (
                    f"{leave.node} left twice, and {product.title} {cluster.version}"
                    f" {earlier.second_leave_bug}, which is not simulated; use `prune`,"
                    f" set `version` to {earlier.before} or later, or run the real program on hosts"
                )
    return ""

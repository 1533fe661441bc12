"""Starts the cluster of a run, and waits for the conditions of `start: ready`."""

from collections.abc import Sequence

from swimnomad.base.prose import listed, plural
from swimnomad.errors import OperationError
from swimnomad.scenario.facts.events import ClusterReady
from swimnomad.scenario.facts.lists import ConvergenceTracked
from swimnomad.scenario.facts.nodes import AllStarted, ClientLifeChanged, ClusterDeclared
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.running.overseer import Overseer
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.spec.wiring import given_of
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT
from swimnomad.scenario.steps.base.step_context import StepContext
lazy from swimnomad.scenario.running.stalls import StallSource

INTERVAL = 0.5
"""Seconds between two evaluations."""


async def start_cluster(
    run: StepContext, scenario: Scenario, seed: int, overseers: Sequence[Overseer]
) -> None:
    """Start the nodes and the faults of the network, and emit `ClusterReady`.

    Raises:
        OperationError: If the cluster could not be started.
    """
    backend, cluster, network = run.backend, scenario.cluster, scenario.network
    verb = "attaching to" if capabilities(backend.name).is_attached else "starting"
    run.stream.on_progress(f"{verb} {plural(sum(cluster.sizes.values()), 'node')}")
    at_once = not capabilities(backend.name).runs_protocol
    declare_cluster(run.stream, cluster, has_outside=scenario.has_outside, at_once=at_once)
    await backend.open(cluster, network)
    for name in cluster.node_groups:
        await run.limit_cpu(name)
    origin = scenario.settle
    if cluster.start == "ready":
        await wait_until_ready(run, network, overseers)
        if not scenario.exact_timing:  # A script's times are those of its events.
            origin += backend.now
    await backend.start_tools()
    run.stream.emit(ClusterReady(backend.now, origin))
    await run.lasting.install_network(network)
    for number in range(len(network.stalls)):
        StallSource(network, number, run.lasting, seed).plan()


def declare_cluster(
    stream: EventStream,
    cluster: ScenarioCluster,
    *,
    has_outside: bool = False,
    at_once: bool = False,
) -> None:
    """Emit the events with which the nodes of a cluster enter a run, one by one or `at_once`."""
    regions, tests = cluster.member_regions, cluster.test_nodes
    labelled = regions if cluster.labels else ()
    labels = {name: label for name in labelled if (label := cluster.label_of(name))}
    # With a label of its own, a test program is not expected in any member list.
    labels |= {name: f"test {name}" for name in tests if name in regions}
    tools = {*tests, *cluster.tool_nodes}
    stream.emit(ClusterDeclared(0.0, regions, cluster.all_places, labels, tools, has_outside))
    for name in (*cluster.client_places, *cluster.tool_nodes):
        stream.emit(ClientLifeChanged(0.0, name, "running"))
    if at_once:
        stream.emit(AllStarted(0.0))
    else:
        for name in regions:
            stream.set_life(0.0, name, "running")
    stream.emit(ConvergenceTracked(0.0))


async def wait_until_ready(
    run: StepContext, network: NetworkSpec, overseers: Sequence[Overseer]
) -> None:
    """Wait for converged members, and for what the features need, such as a leader.

    Raises:
        OperationError: If that takes too long.
    """
    backend = run.backend
    limit = backend.now + STEP_TIMEOUT
    while awaited := _awaited(run, overseers):
        if backend.now >= limit:
            text = f"the cluster was not ready after {show_seconds(STEP_TIMEOUT)}"
            text += f": still waiting for {awaited}"
            if capabilities(backend.name).simulates_links and (keys := _link_keys(network)):
                text += f". The simulated network applies from the start, so check {listed(keys)}"
            raise OperationError(text, may_have_happened=False)
        run.stream.on_progress(f"waiting for {awaited}")
        await backend.wait_until(backend.now + INTERVAL)
        backend.inspect_nodes()


def _link_keys(network: NetworkSpec) -> list[str]:
    """Return the keys of the `network` section that change the simulated links."""
    keys = list(given_of(network))
    if any(map(given_of, network.links)):
        keys.append("links")
    return [f"`network.{key}`" for key in keys]


def _awaited(run: StepContext, overseers: Sequence[Overseer]) -> str:
    """Return the first condition that is not met; empty if the cluster is ready."""
    facts = run.facts
    if facts.user_errors.all:  # The run reports it, and waiting would hide it.
        return ""
    has_lists = facts.lists.has_membership or run.cluster.declares_members
    if has_lists and facts.lists.converged_since is None:
        return "membership to converge"
    return next(filter(None, (overseer.awaited() for overseer in overseers)), "")

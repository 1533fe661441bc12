"""The conditions of `start: ready`."""

from __future__ import annotations

from swimnomad.base.prose import listed, some_names
from swimnomad.errors import OperationError
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import NetworkSpec
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.spec.wiring import given_of
from swimnomad.scenario.steps.base.kinds import STEP_TIMEOUT
from swimnomad.scenario.steps.base.step_context import StepContext

INTERVAL = 0.5
"""Seconds between two evaluations."""


async def wait_until_ready(run: StepContext, network: NetworkSpec) -> None:
    """Wait for converged members, a leader, a vote for each server, and registered clients.

    Raises:
        OperationError: If that takes too long.
    """
    backend = run.backend
    limit = backend.now + STEP_TIMEOUT
    while awaited := _awaited(run):
        if backend.now >= limit:
            text = f"the cluster was not ready after {show_seconds(STEP_TIMEOUT)}"
            text += f": still waiting for {awaited}"
            if capabilities(backend.name).simulates_links and (keys := _link_keys(network)):
                text += f". The simulated network applies from the start, so check {listed(keys)}"
            raise OperationError(text, may_have_happened=False)
        run.facts.on_progress(f"waiting for {awaited}")
        await backend.wait_until(backend.now + INTERVAL)
        backend.inspect_nodes()


def _link_keys(network: NetworkSpec) -> list[str]:
    """Return the keys of the `network` section that change the simulated links."""
    keys = list(given_of(network))
    if any(map(given_of, network.links)):
        keys.append("links")
    return [f"`network.{key}`" for key in keys]


def _awaited(run: StepContext) -> str:
    """Return the first condition that is not met; empty if the cluster is ready."""
    facts = run.facts
    if facts.app_errors:  # The run reports it, and waiting would hide it.
        return ""
    has_lists = facts.has_membership or run.cluster.declares_members
    if has_lists and facts.converged.holds_since is None:
        return "membership to converge"
    for servers in facts.groups(facts.running_servers):
        views = {name: facts.raft[name] for name in servers if name in facts.raft}
        leaders = {views[name].leader if name in views else None for name in servers}
        if len(leaders) > 1 or not leaders <= set(servers):
            return "all servers to agree on a leader"
        for view in views.values():
            if others := [name for name in servers if name not in view.voters]:
                return f"{some_names(others)} to get a vote"
    return "" if facts.clients.are_settled else "the clients to register"

"""The backends that a scenario can run on, and the features that each one supports.

The table is separate from the backends' code so that a file can be validated without importing
NumPy, trio or a container client.
"""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.base.names import Value
from swimnomad.scenario.spec.quantities import LOCAL_NODES_MAX, NODES_MAX
from swimnomad.sim.model.limits import MEMBERS_MAX, MEMBERS_MIN


class Capabilities(Value, frozen=True, kw_only=True):
    """The features of one backend. The defaults describe real agents."""

    nodes_min: int = 1
    nodes_max: int = NODES_MAX
    is_simulated: bool = False
    """Whether it runs in virtual time within this process, instead of starting real agents."""
    runs_protocol: bool = True
    """Whether every node runs the protocol code, which is required for events and records."""
    has_journal: bool = False
    """Whether a run produces a single journal that can be replayed."""
    has_all_steps: bool = False
    """Whether it supports the steps, checks and options that real agents cannot perform."""
    simulates_links: bool = False
    """Whether links have their own queues, which bandwidth limits require."""
    has_tcp_loss: bool = True
    """Whether packet loss can be applied to TCP only."""
    has_cpu_limits: bool = False
    """Whether a node can be limited to a fraction of a CPU."""
    runs_programs: bool = False
    """Whether nodes can run programs other than swimnomad's agent."""
    has_node_settings: bool = False
    """Whether nodes can differ in their settings and in their role."""
    exposes_api: bool = True
    """Whether other programs on this machine can reach the agents' HTTP APIs."""


CAPABILITIES: Mapping[str, Capabilities] = {
    "sim": Capabilities(
        is_simulated=True,
        has_journal=True,
        has_all_steps=True,
        has_node_settings=True,
        simulates_links=True,
        has_cpu_limits=True,
        exposes_api=False,
    ),
    "live": Capabilities(nodes_max=LOCAL_NODES_MAX, has_tcp_loss=False),
    "hosts": Capabilities(
        nodes_max=LOCAL_NODES_MAX,
        has_cpu_limits=True,
        runs_programs=True,
        has_node_settings=True,
        exposes_api=False,
    ),
    "compose": Capabilities(),
    "model": Capabilities(
        nodes_min=MEMBERS_MIN,
        nodes_max=MEMBERS_MAX,
        is_simulated=True,
        runs_protocol=False,
        exposes_api=False,
    ),
}
SIMULATORS = tuple(name for name, backend in CAPABILITIES.items() if backend.is_simulated)
"""Names of the backends that run in virtual time."""
_OTHER = Capabilities()


def capabilities(backend: str) -> Capabilities:
    """Return the features of the backend with this name.

    Any other name, such as `agents` in the record of a running cluster, counts as real agents.
    The loader rejects scenarios for unknown backends.
    """
    return CAPABILITIES.get(backend, _OTHER)

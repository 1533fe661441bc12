"""The backends that a scenario can run on, and the features that each one supports.

Which steps and checks a backend supports follows from the methods of its class; see `supports`. The
table has the other facts, so that they can be read without importing NumPy or trio.
"""

from collections.abc import Mapping
from pkgutil import resolve_name

from swimnomad.base.prose import listed
from swimnomad.base.values import Value
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.features import classes_in, feature_of
from swimnomad.scenario.spec.quantities import LOCAL_NODES_MAX, NODES_MAX
from swimnomad.sim.model_limits import MEMBERS_MAX, MEMBERS_MIN


class Capabilities(Value, frozen=True, kw_only=True):
    """The features of one backend. The defaults describe real agents."""

    implementation: str = "agents.backend:AgentsBackend"
    """The module, below `scenario.backends`, and the name of the backend's class."""
    launcher: str = "agents:LiveLauncher"
    """Likewise its `Launcher`, below `scenario.launching`."""
    limits: str = ""
    """Likewise any function, below `scenario.backends`, that yields what it cannot run."""
    feature_module: str = "on_agents"
    """The module in which a feature defines its part on this backend."""
    nodes_min: int = 1
    nodes_max: int = NODES_MAX
    is_simulated: bool = False
    """Whether it runs in virtual time within this process, instead of starting real agents."""
    is_attached: bool = False
    """Whether its cluster was already running, and is therefore valid as it is."""
    runs_protocol: bool = True
    """Whether every node runs the protocol code, which is required for events and records."""
    has_journal: bool = False
    """Whether a run produces a single journal that can be replayed."""
    has_node_logs: bool = False
    """Whether it can write a log for each node, and trace their packets."""
    skips_idle: bool = False
    """Whether it can skip the time in which nothing can change."""
    skips_joins: bool = False
    """Whether it starts converged if the first step only waits for the joins."""
    limits_tcp_writers: bool = True
    """Whether a product that gossips over TCP drops packets while all of its writers are busy."""
    counts_dropped_messages: bool = False
    """Whether a result says which messages the nodes have discarded."""
    simulates_links: bool = False
    """Whether links have their own queues, which bandwidth limits require."""
    has_tcp_loss: bool = True
    """Whether packet loss can be applied to TCP only."""
    has_faults_outside_nodes: bool = False
    """Whether the network applies link faults, so that they can change on a stopped node."""
    needs_sandbox: bool = False
    """Whether a run must be in a child process that has its own namespaces."""
    runs_programs: bool = False
    """Whether nodes can run programs other than swimnomad's agent."""
    runs_image: bool = False
    """Whether nodes run a container image, which lacks the packages that the user has installed."""
    runs_python: bool = False
    """Whether they can run Python commands on a simulated operating system."""
    has_node_settings: bool = False
    """Whether nodes can differ in their settings and in their role."""
    has_nomad_clients: bool = False
    """Whether it can start Nomad's client nodes."""

    @property
    def is_exact_simulator(self) -> bool:
        """Whether it runs the protocol code of every node in virtual time."""
        return self.is_simulated and self.runs_protocol

    @property
    def is_approximate(self) -> bool:
        """Whether it models the protocol, in order to handle far more nodes."""
        return not self.runs_protocol


CAPABILITIES: Mapping[str, Capabilities] = {
    "sim": Capabilities(
        implementation="sim.backend:SimBackend",
        launcher="sim:SimLauncher",
        limits="sim.limits:sim_problems",
        feature_module="on_sim",
        is_simulated=True,
        has_journal=True,
        has_node_logs=True,
        skips_idle=True,
        counts_dropped_messages=True,
        runs_python=True,
        has_node_settings=True,
        simulates_links=True,
        has_faults_outside_nodes=True,
        has_nomad_clients=True,
    ),
    "live": Capabilities(nodes_max=LOCAL_NODES_MAX, has_tcp_loss=False, has_nomad_clients=True),
    "hosts": Capabilities(
        implementation="hosts.backend:HostsBackend",
        launcher="agents:HostsLauncher",
        nodes_max=LOCAL_NODES_MAX,
        has_faults_outside_nodes=True,
        needs_sandbox=True,
        runs_programs=True,
        has_node_settings=True,
    ),
    "compose": Capabilities(launcher="agents:ComposeLauncher", runs_image=True),
    "model": Capabilities(
        implementation="model.backend:ModelBackend",
        launcher="model:ModelLauncher",
        limits="model.limits:model_problems",
        feature_module="on_model",
        nodes_min=MEMBERS_MIN,
        nodes_max=MEMBERS_MAX,
        is_simulated=True,
        runs_protocol=False,
        skips_joins=True,
        limits_tcp_writers=False,
        has_node_settings=True,
        simulates_links=True,
        has_faults_outside_nodes=True,
    ),
}
DEFAULT = "sim"
"""The backend that a command uses without `--on`."""
ATTACHED = "attach"
"""The backend of a run on a cluster that is already running. It is not a choice of `--on`."""
_ALL = {
    **CAPABILITIES,
    ATTACHED: Capabilities(
        implementation="attach.backend:AttachedBackend",
        launcher="agents:AttachLauncher",
        is_attached=True,
    ),
}
_OTHER = Capabilities()


def capabilities(backend: str) -> Capabilities:
    """Return the features of the backend with this name.

    Any other name, such as `agents` in the record of a running cluster, counts as real agents.
    The loader rejects scenarios for unknown backends.
    """
    return _ALL.get(backend, _OTHER)


def runs_raft(cluster: ScenarioCluster, backend: str) -> bool:
    """Return whether a cluster has servers that run Raft. On the model, they only gossip."""
    return cluster.raft and capabilities(backend).runs_protocol


def supports(backend: str, protocol: type | None) -> bool:
    """Return whether a backend, or a feature on it, implements an optional protocol.

    This imports the backend.
    """
    if protocol is None:
        return True
    known = capabilities(backend)
    own = resolve_name(f"swimnomad.scenario.backends.{known.implementation}")
    kinds = (own, *classes_in(feature_of(protocol), known.feature_module))
    return any(issubclass(kind, protocol) for kind in kinds)


def approximate_backends() -> list[str]:
    """Return the backends to suggest for a cluster that is too large or too slow elsewhere."""
    return [name for name, known in CAPABILITIES.items() if known.is_approximate]


def refusal(backend: str, protocol: type | None) -> str:
    """Return the error for a backend that lacks a protocol, with the backends that have it."""
    known = (name for name, features in CAPABILITIES.items() if features.runs_protocol)
    usable = listed([name for name in known if supports(name, protocol)])
    where = "an attached cluster" if capabilities(backend).is_attached else backend
    return f"not supported on {where}; it works on {usable}"

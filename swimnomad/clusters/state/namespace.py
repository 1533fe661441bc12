"""What the objects of a Kubernetes namespace say about a cluster. These records are saved too.

They hold no command line, variable or configuration file, since those may contain secrets.
"""

from __future__ import annotations

import shlex

from swimnomad.base.names import Value


class Exit(Value, frozen=True):
    """How a container ended."""

    reason: str
    code: int
    time: float
    uptime: float = 0.0
    """Seconds for which it had run."""


class PodFacts(Value, frozen=True, kw_only=True, omit_defaults=True):
    """A pod, and the container with the product in it."""

    name: str
    workload: str
    address: str = ""
    created: float = 0.0
    is_running: bool = False
    is_ready: bool = False
    is_terminating: bool = False
    is_updated: bool = False
    """Whether it is of the new revision of a rollout that has not finished."""
    waiting_reason: str = ""
    waiting_message: str = ""
    """Why it cannot start."""
    restarts: int = 0
    last_exit: Exit | None = None
    failed_liveness: bool = False
    """Whether an event says that its liveness probe has restarted it."""
    warnings: tuple[str, ...] = ()
    """Its latest events of the type Warning."""
    last_lines: tuple[str, ...] = ()
    """The end of the log of the container that has exited."""

    @property
    def status(self) -> str:
        """Its state in a word or two."""
        if self.is_terminating:
            return "terminating"
        if self.is_running:
            return "ready" if self.is_ready else "not ready"
        return self.waiting_reason or (self.last_exit.reason if self.last_exit else "pending")


class JoinService(Value, frozen=True, kw_only=True, omit_defaults=True):
    """A Service of the same namespace that a join address names."""

    name: str
    exists: bool
    selector: dict[str, str] | None = None
    pods: int = 0
    """The number of members that it selects."""
    ready_pods: int = 0
    other_pods: int = 0
    """The number of pods outside this cluster that it selects."""
    hides_unready: bool = False


class WorkloadFacts(Value, frozen=True, kw_only=True, omit_defaults=True):
    """A StatefulSet, a Deployment or a DaemonSet, or pods that have another owner or none."""

    resource: str
    """Its name for kubectl, such as `statefulset/consul`."""
    container: str
    replicas: int | None = None
    """The number of pods that it asks for; None if that is unknown."""
    selector: dict[str, str] | None = None
    is_server: bool = False
    gossip_port: int = 0
    memory_limit: str = ""
    has_readiness_probe: bool = False
    volatile_data: str = ""
    """Where its data directory is, if that is deleted with the pod."""
    join_services: tuple[JoinService, ...] = ()
    other_joins: tuple[str, ...] = ()
    """The join addresses that could not be checked."""
    tcp_only: tuple[str, ...] = ()
    """What lets TCP through to the gossip port, but not UDP."""
    declares_udp: bool = True
    sidecar: str = ""
    """The service mesh's container, if it captures the gossip port."""
    sidecar_annotations: dict[str, str] | None = None
    """The annotations that would stop that."""

    @property
    def kind(self) -> str:
        """Its kind in lower case."""
        return self.resource.partition("/")[0]

    @property
    def has_template(self) -> bool:
        """Whether it replaces a deleted pod, from a template that kubectl can change."""
        return self.kind in ("statefulset", "deployment", "daemonset")

    @property
    def loses_raft_data(self) -> bool:
        """Whether its pods are servers whose data is deleted with them."""
        return self.is_server and bool(self.volatile_data)

    @property
    def name(self) -> str:
        """Its name without the kind."""
        return self.resource.partition("/")[2]


class UnreadObjects(Value, frozen=True):
    """Objects that could not be read."""

    what: str
    problem: str
    permission: str = ""


class NamespaceFacts(Value, frozen=True, kw_only=True):
    """The members' pods and workloads at one Unix time."""

    context: str
    name: str
    time: float
    pods: tuple[PodFacts, ...]
    workloads: tuple[WorkloadFacts, ...]
    unread: tuple[UnreadObjects, ...] = ()
    notes: tuple[str, ...] = ()
    """Sentences about what was assumed or left out."""

    def kubectl(self, *arguments: str) -> str:
        """Return a command line for this namespace, quoted for a shell."""
        context = [f"--context={self.context}"] if self.context else []
        return shlex.join(["kubectl", *context, "-n", self.name, *arguments])

    def workload_of(self, pod: PodFacts) -> WorkloadFacts:
        """Return the workload of one of the pods."""
        return next(workload for workload in self.workloads if workload.resource == pod.workload)

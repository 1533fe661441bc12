"""What the objects of a Kubernetes namespace say about a cluster. These records are saved too.

They hold no command line, variable or configuration file, since those may contain secrets.
"""

import shlex

from swimnomad.base.values import Value
from swimnomad.products.charts import Chart, chart_named, key_for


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
    revision: str = ""
    is_outdated: bool = False
    """Whether its StatefulSet has a newer template than the one from which it was created."""
    is_resized: bool = False
    """Whether its memory limit differs from that in the template from which it was created."""
    is_guaranteed: bool = False
    """Whether its QoS class is Guaranteed, which a resize must preserve."""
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


class UpdatePolicy(Value, frozen=True, kw_only=True, omit_defaults=True):
    """How a workload replaces its pods; see `kubernetes/controllers.py`."""

    strategy: str = "RollingUpdate"
    has_limits: bool = False
    """Whether the strategy has a `rollingUpdate` block."""
    partition: int = 0
    max_unavailable: int | str = 1
    max_surge: int | str = 0
    is_parallel: bool = False
    min_ready_seconds: int = 0
    rollout_group: str = ""
    """The label that Grafana's charts give to the StatefulSets of one component's zones."""


class HelmRelease(Value, frozen=True, kw_only=True, omit_defaults=True):
    """What a workload's metadata says about the chart from which it comes."""

    name: str
    namespace: str
    chart: str = ""
    chart_version: str = ""
    image: str = ""
    component: str = ""
    is_installed: bool = True
    """False if another tool applies the chart, so that Helm's commands are of no use."""
    upgraded: float = 0.0
    """When an upgrade last changed the workload; 0 if none is known."""
    is_edited: bool = False
    """Whether another program than Helm has changed the pod template last."""

    @property
    def known_chart(self) -> Chart | None:
        """Its chart, if swimnomad knows that."""
        return chart_named(self.chart, self.image)

    @property
    def resources_key(self) -> str:
        """The key of the container's resources in the chart's values; empty if unknown."""
        return key_for(self.known_chart.resources, self.component) if self.known_chart else ""

    @property
    def extra_config_key(self) -> str:
        """The key of the additional configuration in the chart's values; empty if unknown."""
        return key_for(self.known_chart.extra_config, self.component) if self.known_chart else ""


class WorkloadFacts(Value, frozen=True, kw_only=True, omit_defaults=True):
    """A StatefulSet, a Deployment or a DaemonSet, or pods that have another owner or none."""

    resource: str
    """Its name for kubectl, such as `statefulset/consul`."""
    container: str
    replicas: int | None = None
    """The number of pods that it asks for; None if that is unknown."""
    selector: dict[str, str] | None = None
    updates: UpdatePolicy | None = None
    """None if the workload was not read."""
    release: HelmRelease | None = None
    operator: str = ""
    """The kind and name of the resource that owns it, if any."""
    is_server: bool = False
    is_ingester: bool | None = False
    """None in an old saved state, which then has no `volatile_data` either."""
    gossip_port: int = 0
    memory_limit: str = ""
    resources: dict[str, dict[str, str]] | None = None
    """The container's `requests` and `limits` in the pod template."""
    has_go_memory_limit: bool = False
    """Whether `GOMEMLIMIT` has a fixed value, which some charts compute from the memory limit."""
    has_readiness_probe: bool = False
    has_shell: bool = False
    """Whether its image is known to have a shell."""
    data_directory: str = ""
    flushes_on_stop: bool = False
    """Whether an ingester that is stopped gracefully writes its data to long-term storage."""
    volatile_data: str = ""
    """Where its data directory is, if that is deleted with the pod."""
    join_services: tuple[JoinService, ...] = ()
    other_joins: tuple[str, ...] = ()
    """The join addresses that could not be checked."""
    tcp_only: tuple[str, ...] = ()
    """The objects that allow TCP to the gossip port, but not UDP."""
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
    def keeps_pod_names(self) -> bool:
        """Whether a new pod has the name of the pod that it replaces."""
        return self.kind == "statefulset"

    @property
    def policy(self) -> UpdatePolicy:
        """How it replaces its pods, or else the policy that guarantees the least."""
        return self.updates or UpdatePolicy()

    @property
    def sets_strategy(self) -> bool:
        """Whether its manifests may have an `updateStrategy`, which would undo a patch of it."""
        chart = self.release.known_chart if self.release else None
        return chart is None or chart.sets_strategy or bool(self.policy.partition)

    @property
    def loses_data(self) -> bool:
        """Whether its pods hold Raft data or unflushed writes, which are deleted with them."""
        return bool((self.is_server or self.is_ingester) and self.volatile_data)

    @property
    def needs_flush(self) -> bool:
        """Whether its pods are ingesters that lose their data even if they stop gracefully."""
        return bool(self.is_ingester) and self.loses_data and not self.flushes_on_stop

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
    version: str = ""
    """That of the API server; empty if it is unknown."""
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

    def pods_of(self, workload: WorkloadFacts) -> list[PodFacts]:
        """Return the pods of one of the workloads, in natural order."""
        return [pod for pod in self.pods if pod.workload == workload.resource]

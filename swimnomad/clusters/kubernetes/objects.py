"""The fields of Kubernetes' objects that are read. The defaults are those of its API."""

import re
from collections.abc import Collection, Mapping
from datetime import datetime

import msgspec
from msgspec import field

IntOrString = int | str


class _Object(msgspec.Struct, rename="camel", frozen=True, kw_only=True):
    """Base class of all objects and their parts."""


class Items[T](_Object, frozen=True):
    """The output of `kubectl get` for a kind."""

    items: tuple[T, ...]


class Reference(_Object, frozen=True):
    """Another object, or one of its keys."""

    kind: str = ""
    name: str = ""
    key: str = ""
    uid: str = ""


class ManagedFields(_Object, frozen=True):
    """The fields that one program has set, and when it last changed one of them."""

    manager: str = ""
    time: datetime | None = None
    fields_v1: dict[str, dict[str, object]] = field(default_factory=dict)

    @property
    def has_template(self) -> bool:
        """Whether some of them are in the pod template."""
        return "f:template" in self.fields_v1.get("f:spec", {})


class Metadata(_Object, frozen=True):
    name: str = ""
    uid: str = ""
    labels: dict[str, str] = field(default_factory=dict)
    annotations: dict[str, str] = field(default_factory=dict)
    owner_references: tuple[Reference, ...] = ()
    managed_fields: tuple[ManagedFields, ...] = ()
    creation_timestamp: datetime | None = None
    deletion_timestamp: datetime | None = None


class Selector(_Object, frozen=True):
    match_labels: dict[str, str] = field(default_factory=dict)
    match_expressions: tuple[object, ...] = ()


def has_labels(metadata: Metadata, labels: Mapping[str, str]) -> bool:
    """Return whether an object has all these labels."""
    return labels.items() <= metadata.labels.items()


# --- containers -----------------------------------------------------------------------------------


class FieldReference(_Object, frozen=True):
    field_path: str


class VariableSource(_Object, frozen=True):
    field_ref: FieldReference | None = None
    config_map_key_ref: Reference | None = None


class Variable(_Object, frozen=True):
    name: str
    value: str = ""
    value_from: VariableSource | None = None


class VariablesSource(_Object, frozen=True):
    prefix: str = ""
    config_map_ref: Reference | None = None


class Port(_Object, frozen=True):
    container_port: int
    name: str = ""
    protocol: str = "TCP"
    host_port: int = 0


class Mount(_Object, frozen=True):
    name: str
    mount_path: str
    sub_path: str = ""


class Action(_Object, frozen=True):
    """The details of a `Handler`, whatever its type."""

    command: tuple[str, ...] = ()
    path: str = ""
    seconds: int = 0


class Handler(_Object, frozen=True):
    exec: Action | None = None
    http_get: Action | None = None
    sleep: Action | None = None

    @property
    def text(self) -> str:
        """The command that it runs, or the path that it requests."""
        if self.sleep:
            return f"sleep {self.sleep.seconds}"
        if self.exec:
            return " ".join(self.exec.command)
        return self.http_get.path if self.http_get else ""


class Probe(Handler, frozen=True):
    initial_delay_seconds: int = 0
    period_seconds: int = 10


class Lifecycle(_Object, frozen=True):
    pre_stop: Handler | None = None


class Resources(_Object, frozen=True):
    limits: dict[str, IntOrString | float] = field(default_factory=dict)
    requests: dict[str, IntOrString | float] = field(default_factory=dict)


class Container(_Object, frozen=True):
    name: str
    image: str = ""
    command: tuple[str, ...] = ()
    args: tuple[str, ...] = ()
    env: tuple[Variable, ...] = ()
    env_from: tuple[VariablesSource, ...] = ()
    ports: tuple[Port, ...] = ()
    volume_mounts: tuple[Mount, ...] = ()
    resources: Resources = field(default_factory=Resources)
    readiness_probe: Probe | None = None
    lifecycle: Lifecycle = field(default_factory=Lifecycle)

    @property
    def repository(self) -> str:
        """Its image without the tag and the digest."""
        return re.sub(r":[^/]*$", "", self.image.partition("@")[0])

    def declares_any(self, numbers: Collection[int]) -> bool:
        """Return whether it declares one of these ports."""
        return any(port.container_port in numbers for port in self.ports)


# --- pods -----------------------------------------------------------------------------------------


class KeyPath(_Object, frozen=True):
    key: str
    path: str


class ConfigMapSource(_Object, frozen=True):
    name: str = ""
    items: tuple[KeyPath, ...] = ()


class Projection(_Object, frozen=True):
    config_map: ConfigMapSource | None = None


class Projected(_Object, frozen=True):
    sources: tuple[Projection, ...] = ()


class Volume(_Object, frozen=True):
    name: str
    config_map: ConfigMapSource | None = None
    projected: Projected | None = None
    persistent_volume_claim: object = None
    host_path: object = None
    empty_dir: object = None
    ephemeral: object = None

    @property
    def config_maps(self) -> list[ConfigMapSource]:
        """The ConfigMaps whose keys are its files."""
        projected = (source.config_map for source in (self.projected or Projected()).sources)
        return [source for source in (self.config_map, *projected) if source]


class PodSpec(_Object, frozen=True):
    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] = ()
    volumes: tuple[Volume, ...] = ()
    node_name: str = ""
    host_network: bool = False
    termination_grace_period_seconds: int = 30


class StateDetails(_Object, frozen=True):
    reason: str = ""
    message: str = ""
    exit_code: int = 0
    started_at: datetime | None = None
    finished_at: datetime | None = None


class ContainerState(_Object, frozen=True):
    running: StateDetails | None = None
    waiting: StateDetails | None = None
    terminated: StateDetails | None = None


class ContainerStatus(_Object, frozen=True):
    name: str
    restart_count: int = 0
    state: ContainerState = field(default_factory=ContainerState)
    last_state: ContainerState = field(default_factory=ContainerState)


class PodCondition(_Object, frozen=True):
    type: str
    status: str
    reason: str = ""
    message: str = ""


class PodStatus(_Object, frozen=True):
    phase: str = ""
    qos_class: str = ""
    pod_ip: str = field(default="", name="podIP")
    host_ip: str = field(default="", name="hostIP")
    conditions: tuple[PodCondition, ...] = ()
    container_statuses: tuple[ContainerStatus, ...] = ()
    init_container_statuses: tuple[ContainerStatus, ...] = ()


class Pod(_Object, frozen=True):
    """A pod, or the template of a workload's pods."""

    metadata: Metadata = field(default_factory=Metadata)
    spec: PodSpec = field(default_factory=PodSpec)
    status: PodStatus = field(default_factory=PodStatus)

    @property
    def owner(self) -> str:
        """Its workload as kubectl names it, such as `statefulset/consul`, or else the pod."""
        owner = next(iter(self.metadata.owner_references), Reference(kind="Pod"))
        revision = self.metadata.labels.get("pod-template-hash")
        if owner.kind == "ReplicaSet" and revision:
            return f"deployment/{owner.name.removesuffix(f'-{revision}')}"
        return f"{owner.kind.lower()}/{owner.name or self.metadata.name}"

    @property
    def is_ready(self) -> bool:
        conditions = {condition.type: condition.status for condition in self.status.conditions}
        return conditions.get("Ready") == "True"

    @property
    def revision(self) -> str:
        """The hash of the template from which it was created."""
        labels = self.metadata.labels
        return labels.get("controller-revision-hash") or labels.get("pod-template-hash", "")


# --- workloads ------------------------------------------------------------------------------------


class RollingUpdate(_Object, frozen=True):
    partition: int = 0
    max_unavailable: IntOrString = 1
    max_surge: IntOrString = 0


class Strategy(_Object, frozen=True):
    type: str = "RollingUpdate"
    rolling_update: RollingUpdate | None = None


class WorkloadSpec(_Object, frozen=True):
    template: Pod = field(default_factory=Pod)
    selector: Selector = field(default_factory=Selector)
    replicas: int | None = None
    min_ready_seconds: int = 0
    pod_management_policy: str = ""
    strategy: Strategy | None = None
    update_strategy: Strategy | None = None


class WorkloadStatus(_Object, frozen=True):
    update_revision: str = ""
    current_revision: str = ""


class Workload(_Object, frozen=True):
    """A StatefulSet, a Deployment or a DaemonSet."""

    kind: str
    metadata: Metadata
    spec: WorkloadSpec
    status: WorkloadStatus = field(default_factory=WorkloadStatus)

    @property
    def resource(self) -> str:
        """Its name as in `Pod.owner`."""
        return f"{self.kind.lower()}/{self.metadata.name}"

    @property
    def strategy(self) -> Strategy:
        """How it replaces its pods. The field's name depends on the kind."""
        default = Strategy(rolling_update=RollingUpdate())
        return self.spec.strategy or self.spec.update_strategy or default


# --- other objects --------------------------------------------------------------------------------


class ServiceSpec(_Object, frozen=True):
    selector: dict[str, str] = field(default_factory=dict)
    publish_not_ready_addresses: bool = False


class Service(_Object, frozen=True):
    metadata: Metadata
    spec: ServiceSpec


class ConfigMap(_Object, frozen=True):
    data: dict[str, str] = field(default_factory=dict)


class Event(_Object, frozen=True):
    involved_object: Reference
    type: str = ""
    reason: str = ""
    message: str = ""


class PolicyPort(_Object, frozen=True):
    protocol: str = "TCP"
    port: IntOrString | None = None
    end_port: int = 0


class PolicyRule(_Object, frozen=True):
    ports: tuple[PolicyPort, ...] = ()


class PolicySpec(_Object, frozen=True):
    pod_selector: Selector = field(default_factory=Selector)
    policy_types: tuple[str, ...] = ("Ingress",)
    ingress: tuple[PolicyRule, ...] = ()


class NetworkPolicy(_Object, frozen=True):
    metadata: Metadata
    spec: PolicySpec


class VersionInfo(_Object, frozen=True):
    git_version: str = ""


class Versions(_Object, frozen=True):
    """The output of `kubectl version`."""

    server_version: VersionInfo = field(default_factory=VersionInfo)

"""Lists the objects of a namespace, and finds the workloads that form one cluster."""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from swimnomad.base.prose import abbreviated, listed, natural_order
from swimnomad.base.redaction import redact
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.kubernetes.kubectl import Kubectl, KubectlError
from swimnomad.clusters.kubernetes.objects import (
    ConfigMap,
    Items,
    Pod,
    Port,
    Service,
    Workload,
    has_labels,
)
from swimnomad.clusters.kubernetes.programs import (
    ConfigMaps,
    PodProgram,
    assume_program,
    config_maps_of,
    find_program,
    read_pod_settings,
)
from swimnomad.clusters.kubernetes.releases import RELEASE_LABELS
from swimnomad.clusters.state.namespace import UnreadObjects
from swimnomad.errors import ClusterRefusal, UsageError
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.configuration.documents import ConfigDocument
from swimnomad.products.configuration.values import last_value, port_in, values_at
from swimnomad.products.joining import Places
from swimnomad.products.logs.messages import host_of
from swimnomad.products.product import Product
from swimnomad.products.program import Program

_WORKLOAD_KINDS = ("statefulsets", "deployments", "daemonsets")
_DNS_NAME = re.compile(r"[a-z0-9][a-z0-9-]*(?:\.[a-z0-9][a-z0-9-]*)*")


@dataclass
class Group:
    """The pods that have one owner.

    Attributes:
        resource: The owner's name for kubectl.
        model: The newest pod or, if there is none, the template. Its settings stand for all.
        workload: The owner; None if it is of another kind, or could not be read.
        pods: Its pods as they were last listed, in natural order.
    """

    resource: str
    model: Pod
    program: PodProgram
    workload: Workload | None
    documents: Sequence[ConfigDocument] = field(default=(), init=False)
    pods: list[Pod] = field(default_factory=list, init=False)

    @property
    def name(self) -> str:
        """The owner's name without its kind."""
        return self.resource.partition("/")[2]

    @property
    def installation(self) -> tuple[Product, str]:
        """Its product, and the name of its release, which may be empty."""
        labels = self.model.metadata.labels
        release = next((labels[key] for key in RELEASE_LABELS if key in labels), "")
        return self.program.product, release

    @property
    def gossip_port(self) -> int:
        """The configured gossip port, or else the default."""
        joining = self.program.product.joining
        return port_in(self.setting(joining.port_at)) or joining.port

    @property
    def declared_gossip_ports(self) -> dict[str, Port]:
        """The container's entries for the gossip port, by protocol."""
        ports, number = self.program.container.ports, self.gossip_port
        return {port.protocol: port for port in ports if port.container_port == number}

    def setting(self, places: Places) -> str:
        """Return the value of a setting; empty if it is not set, or comes from a Secret."""
        with suppress(UsageError):
            return last_value(self.documents, places)
        return ""

    @property
    def joins(self) -> list[str]:
        """The addresses that its nodes are configured to join."""
        addresses = []
        for value in values_at(self.documents, self.program.product.joining.addresses_at):
            # A cloud auto-join may hold credentials.
            addresses += ["provider=…"] if "=" in value else redact(value).split(",")
        return [address for address in dict.fromkeys(addresses) if address]

    def node(self, pod: Pod) -> AttachedNode:
        """Return a new node for one of its pods."""
        program = Program(product=self.program.product.name)
        node = AttachedNode(pod.metadata.name, pod.status.pod_ip, program)
        node.container, node.command = self.program.container.name, self.program.command
        with suppress(UsageError):  # A port or the label comes from a Secret.
            node.configure(self.documents, ())
        return node


class Inventory:
    """The objects of a namespace, as far as they may be read.

    Attributes:
        groups: The workloads of the cluster, by their names for kubectl.
        selected: The one that the user has named; empty if none.
        services: The Services by name; None if they could not be read.
    """

    def __init__(self, kubectl: Kubectl) -> None:
        self.kubectl = kubectl
        self.all_pods: Sequence[Pod] = ()
        self.groups: dict[str, Group] = {}
        self.selected = ""
        self.services: dict[str, Service] | None = None
        self.unread: dict[str, UnreadObjects] = {}
        self.notes: list[str] = []
        self._given_product: Product | None = None
        self._given_name = ""

    @property
    def product(self) -> Product:
        """The product that the members run."""
        return next(iter(self.groups.values())).program.product

    @property
    def pods(self) -> list[Pod]:
        """The pods of the cluster, in natural order."""
        return [pod for pod in self.all_pods if pod.owner in self.groups]

    async def list_pods(self) -> None:
        """List the pods again, or raise `ClusterRefusal`."""
        try:
            pods = (await self.kubectl.read(Items[Pod], "get", "pods")).items
        except KubectlError as error:
            needs = f"; this needs {error.permission}" if error.permission else ""
            text = f"cannot list the pods in the namespace {self.kubectl.namespace}: {error}{needs}"
            raise ClusterRefusal(text) from None
        # A name becomes an argument of kubectl, and the name of a log file.
        valid = (pod for pod in pods if _DNS_NAME.fullmatch(pod.metadata.name))
        live = (pod for pod in valid if pod.status.phase not in ("Succeeded", "Failed"))
        self.all_pods = sorted(live, key=lambda pod: natural_order(pod.metadata.name))
        self._assign_pods()

    def _assign_pods(self) -> None:
        for group in self.groups.values():
            group.pods = []
        for pod in self.pods:
            self.groups[pod.owner].pods.append(pod)

    def service_in(self, address: str) -> str:
        """Return the name of the Service in a join address; empty if it is not in this namespace.

        The form is `[dns+][_PORT._tcp.][POD.]SERVICE[.NAMESPACE[.svc[.DOMAIN]]][:PORT]`.
        """
        host = host_of(address.rpartition("+")[2]).lower().rstrip(".")
        host = re.sub(r"^_[\w-]+\._(?:tcp|udp)\.", "", host)
        if host == "localhost" or not _DNS_NAME.fullmatch(host):
            return ""
        labels = host.split(".")
        workload, _, ordinal = labels[0].rpartition("-")
        if ordinal.isdecimal() and f"statefulset/{workload}" in self.groups:
            del labels[0]
        match labels:
            case [service]:
                return service
            case [service, namespace] | [service, namespace, "svc", *_]:
                return service if namespace == self.kubectl.namespace else ""
            case _:
                return ""

    async def list_all[T](self, kind: type[T], resource: str, *flags: str) -> Sequence[T] | None:
        """Return the objects of a kind; if that fails, note why and return None."""
        try:
            listing: Items[T] = await self.kubectl.read(Items[kind], "get", resource, *flags)  # type: ignore[valid-type]
        except KubectlError as error:
            self.note_unread(resource, error)
            return None
        return listing.items

    def note_unread(self, what: str, error: KubectlError) -> None:
        """Record that something could not be read."""
        self.unread[what] = UnreadObjects(what, str(error), error.permission)

    async def find_cluster(self, name: str, product: Product | None) -> None:
        """Find the cluster of the workload with this name or, without one, the only cluster.

        A `product` overrides what is recognised; see `_program_of`.

        Raises:
            ClusterRefusal: If there is none.
            UsageError: If there are several.
        """
        await self.list_pods()  # This goes first, so that a login happens only once.
        workloads: list[Workload] = []

        async def list_kind(resource: str) -> None:
            workloads.extend(await self.list_all(Workload, resource, "--show-managed-fields") or ())

        await run_for_each(list_kind, _WORKLOAD_KINDS)
        if (services := await self.list_all(Service, "services")) is not None:
            self.services = {service.metadata.name: service for service in services}
        self._given_product, self._given_name = product, name
        groups = self._groups_of({workload.resource: workload for workload in workloads})
        self.groups = {group.resource: group for group in self._select(groups, name)}
        await self._read_settings()
        if self.product.dskit:
            members = {key: group for key, group in self.groups.items() if self._gossips(group)}
            self.groups = members or self.groups
        self._assign_pods()

    def _gossips(self, group: Group) -> bool:
        """Return whether a component of Loki, Mimir or Tempo gossips. All have the same file."""
        for address in group.joins:
            service = (self.services or {}).get(self.service_in(address))
            selector = service.spec.selector if service else None
            if selector and has_labels(group.model.metadata, selector):
                return True
        return bool(group.declared_gossip_ports)

    def _groups_of(self, workloads: dict[str, Workload]) -> list[Group]:
        models = {resource: workload.spec.template for resource, workload in workloads.items()}
        for pod in sorted(self.all_pods, key=lambda pod: str(pod.metadata.creation_timestamp)):
            models[pod.owner] = pod
        return [
            Group(resource, model, program, workloads.get(resource))
            for resource, model in sorted(models.items())
            if (program := self._program_of(resource, model, {}))
        ]

    def _program_of(self, resource: str, pod: Pod, config_maps: ConfigMaps) -> PodProgram | None:
        """Return what a workload runs; None if that is no product, or not the given one.

        The given product is assumed for the given workload. It is also assumed for any other that
        declares the product's gossip port, unless its executable has another product's name.
        """
        namespace, product = self.kubectl.namespace, self._given_product
        program = find_program(pod, namespace, config_maps)
        if product is None or (program and program.product is product):
            return program
        is_given = self._given_name in (resource, resource.partition("/")[2])
        has_port = any(one.declares_any([product.joining.port]) for one in pod.spec.containers)
        is_other = program is not None and program.is_named
        if pod.spec.containers and (is_given or (has_port and not is_other)):
            return assume_program(product, pod, namespace, config_maps)
        return None

    def _select(self, groups: Sequence[Group], name: str) -> list[Group]:
        where = f"the namespace {self.kubectl.namespace}"
        if not groups:
            what = self._given_product.title if self._given_product else "a known product"
            raise ClusterRefusal(
                f"no pod in {where} was recognised as {what}; name the product and one of its"
                f" workloads, as in --attach k8s:{self.kubectl.namespace}/WORKLOAD --program NAME"
            )
        if name:
            named = [group for group in groups if name in (group.resource, group.name)]
            if len(named) != 1:
                resources = abbreviated([group.resource for group in groups], 8)
                raise ClusterRefusal(f"expected a workload of {where} ({resources}), got {name!r}")
            self.selected = named[0].resource
            return [group for group in groups if group.installation == named[0].installation]
        installations = {group.installation: group.name for group in groups}
        if len(installations) > 1:
            titles = listed(sorted({product.title for product, _ in installations}))
            names = abbreviated(list(installations.values()))
            raise UsageError(
                f"{where} has {len(installations)} installations of {titles}; select one with"
                f" k8s:{self.kubectl.namespace}/WORKLOAD, for example with {names}"
            )
        return list(groups)

    async def _read_settings(self) -> None:
        groups, config_maps = self.groups.values(), dict[str, dict[str, str]]()

        async def read_config_map(name: str) -> None:
            try:
                config_map = await self.kubectl.read(ConfigMap, "get", f"configmap/{name}")
                config_maps[name] = config_map.data
            except KubectlError as error:  # A missing one is optional, or keeps the pod pending.
                if "(NotFound)" not in str(error):
                    self.note_unread("configmaps", error)

        names = (config_maps_of(group.model, group.program.container) for group in groups)
        await run_for_each(read_config_map, set[str]().union(*names))
        for group in groups:
            program = self._program_of(group.resource, group.model, config_maps)
            group.program = program or group.program
            group.documents = await read_pod_settings(
                group.model, group.program, config_maps, self.notes
            )

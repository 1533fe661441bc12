"""Lists the objects of a namespace, and finds the workloads that form one cluster."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TypeVar

from swimnomad.base.prose import abbreviated, listed, natural_order
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.kubernetes.kubectl import Kubectl, KubectlError
from swimnomad.clusters.kubernetes.objects import ConfigMap, Items, Pod, Service, Workload
from swimnomad.clusters.kubernetes.programs import (
    PodProgram,
    config_maps_of,
    find_program,
    read_pod_settings,
)
from swimnomad.clusters.state.namespace import UnreadObjects
from swimnomad.errors import UsageError
from swimnomad.live.cluster.registry import ClusterRefusal
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.configuration.documents import ConfigDocument
from swimnomad.products.configuration.values import last_value, values_at
from swimnomad.products.joining import Places
from swimnomad.products.product import Product
from swimnomad.products.program import Program

_WORKLOAD_KINDS = ("statefulsets", "deployments", "daemonsets")
_RELEASE_LABELS = ("app.kubernetes.io/instance", "release")
"""The labels with which charts and operators mark the pods of one installation."""
T = TypeVar("T")


@dataclass
class Group:
    """The pods that have one owner.

    Attributes:
        resource: The owner's name for kubectl.
        model: The newest pod or, if there is none, the template. Its settings stand for all.
        workload: The owner; None if it is of another kind, or could not be read.
    """

    resource: str
    model: Pod
    program: PodProgram
    workload: Workload | None
    documents: Sequence[ConfigDocument] = field(default=(), init=False)

    @property
    def release(self) -> str:
        """The name of the installation that it is part of; empty if it has none."""
        return next(filter(None, map(self.model.metadata.labels.get, _RELEASE_LABELS)), "")

    def setting(self, places: Places) -> str:
        """Return the value of a setting; empty if it is not set, or comes from a Secret."""
        with suppress(UsageError):
            return last_value(self.documents, places)
        return ""

    @property
    def joins(self) -> list[str]:
        """The addresses that its nodes are configured to join."""
        values = values_at(self.documents, self.program.product.joining.addresses_at)
        return list(dict.fromkeys(one for value in values for one in value.split(",") if one))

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
        services: None if they could not be read.
    """

    def __init__(self, kubectl: Kubectl) -> None:
        self.kubectl = kubectl
        self.all_pods: Sequence[Pod] = ()
        self.groups: dict[str, Group] = {}
        self.selected = ""
        self.services: Sequence[Service] | None = None
        self.unread: dict[str, UnreadObjects] = {}
        self.notes: list[str] = []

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
        live = (pod for pod in pods if pod.status.phase not in ("Succeeded", "Failed"))
        self.all_pods = sorted(live, key=lambda pod: natural_order(pod.metadata.name))

    async def list_all(self, kind: type[T], resource: str, *flags: str) -> Sequence[T] | None:
        """Return the objects of a kind; if that fails, note why and return None."""
        try:
            found: Items[T] = await self.kubectl.read(Items[kind], "get", resource, *flags)  # type: ignore[valid-type]
        except KubectlError as error:
            self.note_unread(resource, error)
            return None
        return found.items

    def note_unread(self, what: str, error: KubectlError) -> None:
        """Record that something could not be read."""
        self.unread[what] = UnreadObjects(what, str(error), error.permission)

    async def find_cluster(self, name: str, product: Product | None) -> None:
        """Find the cluster of the workload with this name or, without one, the only cluster.

        Raises:
            ClusterRefusal: If there is none.
            UsageError: If there are several.
        """
        await self.list_pods()  # This goes first, so that a login happens only once.
        workloads: list[Workload] = []

        async def list_kind(resource: str) -> None:
            if resource == "services":
                self.services = await self.list_all(Service, resource)
            else:
                workloads.extend(await self.list_all(Workload, resource) or ())

        await run_for_each(list_kind, (*_WORKLOAD_KINDS, "services"))
        groups = self._groups_of({workload.resource: workload for workload in workloads})
        groups = [group for group in groups if product in (None, group.program.product)]
        self.groups = {group.resource: group for group in self._select(groups, name)}
        await self._read_settings()

    def _groups_of(self, workloads: dict[str, Workload]) -> list[Group]:
        models = {resource: workload.spec.template for resource, workload in workloads.items()}
        for pod in sorted(self.all_pods, key=lambda pod: str(pod.metadata.creation_timestamp)):
            models[pod.owner] = pod
        return [
            Group(resource, model, program, workloads.get(resource))
            for resource, model in sorted(models.items())
            if (program := find_program(model, self.kubectl.namespace, {}))
        ]

    def _select(self, groups: Sequence[Group], name: str) -> list[Group]:
        where, names = f"the namespace {self.kubectl.namespace}", _names(groups)
        if not groups:
            raise ClusterRefusal(f"no pod in {where} runs a known product")
        if name:
            named = [one for one in groups if name in (one.resource, *_names([one]))]
            if len(named) != 1:
                resources = abbreviated([group.resource for group in groups], 8)
                raise ClusterRefusal(f"expected a workload of {where} ({resources}), got {name!r}")
            self.selected = named[0].resource
            return [group for group in groups if _installation(group) == _installation(named[0])]
        installations = Counter(map(_installation, groups))
        if len(installations) > 1:
            titles = listed(sorted({product.title for product, _ in installations}))
            raise UsageError(
                f"{where} has {len(installations)} installations of {titles}; select one with"
                f" k8s:{self.kubectl.namespace}/WORKLOAD, where WORKLOAD is {abbreviated(names, 8)}"
            )
        return list(groups)

    async def _read_settings(self) -> None:
        groups, config_maps = self.groups.values(), dict[str, dict[str, str]]()

        async def read_config_map(name: str) -> None:
            try:
                found = await self.kubectl.read(ConfigMap, "get", f"configmap/{name}")
                config_maps[name] = found.data
            except KubectlError as error:  # A missing one is optional, or keeps the pod pending.
                if error.permission:
                    self.note_unread("configmaps", error)

        names = (config_maps_of(group.model, group.program.container) for group in groups)
        await run_for_each(read_config_map, set[str]().union(*names))
        for group in groups:
            program = find_program(group.model, self.kubectl.namespace, config_maps)
            group.program = program or group.program
            group.documents = await read_pod_settings(
                group.model, group.program, config_maps, self.notes
            )


def _installation(group: Group) -> tuple[Product, str]:
    return group.program.product, group.release


def _names(groups: Iterable[Group]) -> list[str]:
    return [group.resource.partition("/")[2] for group in groups]

"""The pods of a Kubernetes namespace. It is read-only."""

import heapq
import logging
import math
import re
import time
from collections.abc import Callable
from pathlib import Path, PurePosixPath

import trio

from swimnomad.base.prose import plural
from swimnomad.base.texts import printable
from swimnomad.clusters.attached_node import AttachedNode, NodeExit
from swimnomad.clusters.kubernetes.evidence import describe_pods, read_facts
from swimnomad.clusters.kubernetes.forwarding import PodTunnels
from swimnomad.clusters.kubernetes.inventory import Inventory
from swimnomad.clusters.kubernetes.kubectl import Kubectl, KubectlError
from swimnomad.clusters.places.place import AttachOptions, Place, Use
from swimnomad.clusters.state.namespace import NamespaceFacts, PodFacts, UnreadObjects
from swimnomad.clusters.state.reader import INTERVAL, StateReader
from swimnomad.errors import ClusterRefusal, UsageError
from swimnomad.live.cluster.state import Condition
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.program import Program
from swimnomad.products.state.views import NodeView

PODS_MAX = 20
"""The number of pods whose APIs and logs are read, unless there are more servers."""
LOG_LINES_MAX = 50_000
_TARGET = re.compile(r"k8s:([a-z0-9][a-z0-9-]{0,62})(?:/([a-z0-9][a-z0-9./-]*))?")
_UNREAD = NodeView(contact="skipped", problem="its API was not read")

logger = logging.getLogger("swimnomad")


async def open_kubernetes(
    options: AttachOptions, use: Use, find_program: Callable[[], Program | None]
) -> KubernetesPlace:
    """Find the cluster for `k8s:NAMESPACE` or `k8s:NAMESPACE/WORKLOAD`; see `OpenPlace`."""
    if (target := _TARGET.fullmatch(options.target)) is None:
        expected = "k8s:NAMESPACE or k8s:NAMESPACE/WORKLOAD"
        raise UsageError(f"expected {expected}, got {options.target!r}")
    program = find_program()
    if program and not (program.definition and program.definition.api):
        raise UsageError(f"{program.title} has no HTTP API that can be read on Kubernetes")
    kubectl = await Kubectl.in_current_context(target[1])
    logger.warning("Kubernetes context: %s", printable(kubectl.context) or "none")
    inventory = Inventory(kubectl)
    await inventory.find_cluster(target[2] or "", program.definition if program else None)
    if inventory.product.api is None:
        raise UsageError(f"{inventory.product.title} has no HTTP API that swimnomad can read")
    return KubernetesPlace(options.target, inventory, trusts_members=options.trust_members)


class KubernetesPlace(Place):
    """The pods of one cluster. A node has its pod's name, and the view from the latest reading.

    A pod that is replaced under its name stays the same node. One with a new name is added.
    """

    reads_views = True

    def __init__(self, target: str, inventory: Inventory, *, trusts_members: bool = False) -> None:
        self.inventory = inventory
        title = f"{inventory.product.title} in the namespace {inventory.kubectl.namespace}"
        super().__init__(title, target, ())
        self.notes = inventory.notes
        self._tunnels = PodTunnels(inventory.kubectl, self._list_pods, inventory.selected)
        self._reader = StateReader(
            inventory.product,
            {},
            finds_others=False,
            trusts_members=trusts_members,
            tunnels=self._tunnels,
        )
        self._read_at = -math.inf
        self._pods: dict[str, PodFacts] = {}
        self._sample: list[PodFacts] = []
        self._update_nodes()

    @property
    def image_tag(self) -> str:
        """The tag of the members' image, or empty if their version is not simulated."""
        if not self.inventory.product.earlier:
            return ""
        image = next(iter(self.inventory.groups.values())).program.container.image
        return PurePosixPath(image).name.partition("@")[0].partition(":")[2]

    def state_reader(self) -> StateReader:
        return self._reader

    async def read_objects(self) -> NamespaceFacts:
        """Return what Kubernetes says about the pods and their workloads."""
        return await read_facts(self.inventory)

    async def connect(self) -> None:
        await self.refresh()

    async def refresh(self) -> None:
        """Read the cluster again, at most as often as `diagnose` does."""
        # Trio's clock starts at a random time in each event loop, and a place outlasts those.
        if time.monotonic() < self._read_at + INTERVAL:
            return
        self._read_at = time.monotonic()
        views = {view.url: view for view in (await self._reader.read()).views}
        for name, pod in self._pods.items():
            node = self.roster.nodes[name]
            view = views.get(self._reader.url_of(name) or "", _UNREAD)
            node.take_view(view)
            node.host = view.host or pod.address or node.host
            if pod.is_terminating or view.contact == "skipped":
                node.condition = _condition_of(pod)
        self.roster.index_addresses()

    def close(self) -> None:
        self._tunnels.close()

    async def _list_pods(self) -> dict[str, PodFacts]:
        try:
            await self.inventory.list_pods()
            self.inventory.unread.pop("pods", None)
        except ClusterRefusal as error:  # A recording should outlast a restart of the API server.
            self.inventory.unread["pods"] = UnreadObjects(
                "the latest state of the pods", str(error)
            )
        self._update_nodes()
        nodes = self.roster.nodes
        return {nodes[pod.name].api_url(pod.address): pod for pod in self._sample if pod.address}

    def _update_nodes(self) -> None:
        inventory, before = self.inventory, self._pods
        self._pods = describe_pods(inventory)
        for pod in inventory.pods:
            known = self.roster.nodes.get(pod.metadata.name)
            self.roster.add(known or inventory.groups[pod.owner].node(pod))
        for name, node in self.roster.nodes.items():
            _update_node(node, before.get(name), self._pods.get(name))
        self._sample = self._choose_sample()

    def _choose_sample(self) -> list[PodFacts]:
        """Return the pods to read: all servers, then unready pods, then some of each workload."""
        servers = {name for name in self._pods if self.roster.nodes[name].is_server}
        groups = self.inventory.groups.values()
        ranks = {pod.metadata.name: rank for group in groups for rank, pod in enumerate(group.pods)}

        def priority(name: str) -> tuple[int, ...]:
            pod = self._pods[name]
            is_selected = pod.workload == self.inventory.selected
            return name in servers, bool(pod.address), not pod.is_ready, is_selected, -ranks[name]

        chosen = set(heapq.nlargest(max(len(servers), PODS_MAX), self._pods, key=priority))
        return [pod for name, pod in self._pods.items() if name in chosen]

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        """Write the log of each pod that is read, after that of its previous container."""

        async def read_log(pod: PodFacts, *, is_previous: bool) -> bytes:
            container = self.roster.nodes[pod.name].container
            flags = [f"--container={container}", f"--tail={LOG_LINES_MAX}"]
            if is_previous:
                flags.append("--previous")
            try:
                return await self.inventory.kubectl.run("logs", pod.name, *flags)
            except KubectlError as error:
                # Only a running container is certain to have a log.
                if error.permission or (pod.is_running and not is_previous):
                    self.inventory.note_unread("the logs", error)
                return b""

        async def save(pod: PodFacts) -> None:
            log = await read_log(pod, is_previous=False)
            if pod.is_running and pod.restarts:
                log = await read_log(pod, is_previous=True) + log
            if log:
                await trio.Path(directory, f"{pod.name}.log").write_bytes(log)

        await run_for_each(save, self._sample)
        if skipped := len(self._pods) - len(self._sample):
            self.notes.append(f"The API and the log of {plural(skipped, 'pod')} were not read.")


def _condition_of(pod: PodFacts | None) -> Condition:
    return "running" if pod and pod.is_running and not pod.is_terminating else "stopped"


def _update_node(node: AttachedNode, before: PodFacts | None, pod: PodFacts | None) -> None:
    """Update a node from its pod. `pod` is None if the pod no longer exists."""
    if pod is None or before is None:
        node.view, node.condition = _UNREAD, _condition_of(pod)
    if before is None or _condition_of(before) == "stopped":
        return
    if pod is None or pod.is_terminating or pod.created != before.created:
        node.exit = NodeExit(f"the pod {node.name} was deleted", is_planned=True)
    elif not pod.is_running or pod.restarts != before.restarts:
        how = f": {pod.last_exit.reason}, exit code {pod.last_exit.code}" if pod.last_exit else ""
        node.exit = NodeExit(f"the container of {node.name} ended{how}", is_planned=False)

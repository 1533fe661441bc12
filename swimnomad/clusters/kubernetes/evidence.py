"""Turns the objects of a namespace into facts. It checks what they state, and models no network."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime

from msgspec.structs import replace

from swimnomad.base.redaction import redact
from swimnomad.clusters.kubernetes.inventory import Group, Inventory
from swimnomad.clusters.kubernetes.kubectl import KubectlError
from swimnomad.clusters.kubernetes.objects import (
    ContainerStatus,
    Event,
    NetworkPolicy,
    Pod,
    PolicyRule,
    StateDetails,
    has_labels,
)
from swimnomad.clusters.kubernetes.programs import mount_of
from swimnomad.clusters.state.namespace import (
    Exit,
    JoinService,
    NamespaceFacts,
    PodFacts,
    WorkloadFacts,
)
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.logs.messages import host_of

WARNINGS_MAX = 2
LINES_MAX = 2
TAILS_MAX = 5
"""The number of pods of which the end of the previous log is quoted."""
_TEXT_MAX = 200
_MESH_ANNOTATIONS = {
    "istio-proxy": (
        "traffic.sidecar.istio.io/excludeInboundPorts",
        "traffic.sidecar.istio.io/excludeOutboundPorts",
    ),
    "linkerd-proxy": (
        "config.linkerd.io/skip-inbound-ports",
        "config.linkerd.io/skip-outbound-ports",
    ),
}
"""For each mesh's container, the annotations that list the ports which bypass it."""


async def read_facts(inventory: Inventory) -> NamespaceFacts:
    """Read the events and policies, and describe the pods as they were last listed."""
    events = await inventory.list_all(Event, "events", "--field-selector=type=Warning") or ()
    policies = await inventory.list_all(NetworkPolicy, "networkpolicies") or ()
    pods = {pod.metadata.name: pod_facts(pod, inventory, events) for pod in inventory.pods}

    async def add_last_lines(pod: PodFacts) -> None:
        container = f"--container={inventory.groups[pod.workload].program.container.name}"
        # Until the next start, the container that has exited is still the current one.
        which = ["--previous"] if pod.is_running else []
        with suppress(KubectlError):  # Reading the whole logs reports a missing permission.
            log = await inventory.kubectl.run("logs", pod.name, container, "--tail=50", *which)
            lines = [_excerpt(line) for line in log.decode(errors="replace").splitlines()]
            pods[pod.name] = replace(pod, last_lines=tuple(filter(None, lines))[-LINES_MAX:])

    await run_for_each(add_last_lines, [pod for pod in pods.values() if pod.last_exit][:TAILS_MAX])
    workloads = (workload_facts(group, inventory, policies) for group in inventory.groups.values())
    return NamespaceFacts(
        context=inventory.kubectl.context,
        name=inventory.kubectl.namespace,
        time=time.time(),
        pods=tuple(pods.values()),
        workloads=tuple(workloads),
        unread=tuple(inventory.unread.values()),
        notes=tuple(dict.fromkeys(inventory.notes)),
    )


def _excerpt(text: str) -> str:
    return redact(" ".join(text.split()))[:_TEXT_MAX]


def _seconds(moment: datetime | None) -> float:
    return moment.timestamp() if moment else 0.0


# --- pods -----------------------------------------------------------------------------------------


def pod_facts(pod: Pod, inventory: Inventory, events: Sequence[Event] = ()) -> PodFacts:
    """Describe one of the cluster's pods."""
    group = inventory.groups[pod.owner]
    name = group.program.container.name
    statuses = (status for status in pod.status.container_statuses if status.name == name)
    status = next(statuses, ContainerStatus(name=name))
    ended = status.state.terminated or status.last_state.terminated
    waiting = _obstacle(pod, status)
    own = (event for event in events if event.involved_object.uid == pod.metadata.uid)
    warnings = dict.fromkeys(_excerpt(f"{event.reason}: {event.message}") for event in own)
    return PodFacts(
        name=pod.metadata.name,
        workload=pod.owner,
        address=pod.status.pod_ip,
        created=_seconds(pod.metadata.creation_timestamp),
        is_running=status.state.running is not None,
        is_ready=pod.is_ready,
        is_terminating=pod.metadata.deletion_timestamp is not None,
        is_updated=_is_updated(pod, group, inventory.pods),
        waiting_reason=waiting.reason,
        waiting_message=_excerpt(waiting.message),
        restarts=status.restart_count,
        last_exit=Exit(ended.reason, ended.exit_code, _seconds(ended.finished_at))
        if ended
        else None,
        warnings=tuple(warnings)[-WARNINGS_MAX:],
    )


def _obstacle(pod: Pod, status: ContainerStatus) -> StateDetails:
    """Return why a container does not start: it, an init container or the pod is waiting."""
    for condition in pod.status.conditions:
        if (condition.type, condition.status) == ("PodScheduled", "False"):
            return StateDetails(reason=condition.reason, message=condition.message)
    for init in pod.status.init_container_statuses:
        if init.state.waiting and init.state.waiting.reason != "PodInitializing":
            return replace(init.state.waiting, reason=f"Init:{init.state.waiting.reason}")
    return status.state.waiting or StateDetails()


def _is_updated(pod: Pod, group: Group, pods: Sequence[Pod]) -> bool:
    def revision(one: Pod) -> str:
        labels = one.metadata.labels
        return labels.get("controller-revision-hash") or labels.get("pod-template-hash", "")

    if group.workload and (status := group.workload.status).update_revision:
        return revision(pod) == status.update_revision != status.current_revision
    revisions = {revision(other) for other in pods if other.owner == pod.owner}
    return len(revisions) > 1 and revision(pod) == revision(group.model)


# --- workloads ------------------------------------------------------------------------------------


def workload_facts(
    group: Group, inventory: Inventory, policies: Sequence[NetworkPolicy] = ()
) -> WorkloadFacts:
    """Describe one of the cluster's workloads."""
    container, node = group.program.container, group.node(group.model)
    port = node.ports.get(node.joining.port, node.joining.port)
    needs_udp = group.program.product.packets == "udp" and not node.is_client
    declared = {one.protocol: one for one in container.ports if one.container_port == port}
    tcp_only = list(_tcp_only_policies(group, port, policies))
    if {protocol for protocol, one in declared.items() if one.host_port} == {"TCP"}:
        tcp_only.append("its `hostPort`")
    names = {address: _service_name(address, inventory) for address in group.joins}
    services = {name: _join_service(name, inventory) for name in names.values() if name}
    sidecar, annotations = _capturing_sidecar(group.model, port)
    return WorkloadFacts(
        resource=group.resource,
        container=container.name,
        replicas=group.workload.spec.replicas if group.workload else None,
        selector=group.workload.spec.selector.match_labels if group.workload else None,
        is_server=node.is_server,
        gossip_port=port,
        memory_limit=container.resources.limits.get("memory", ""),
        has_readiness_probe=container.readiness_probe is not None,
        volatile_data=_volatile_data(group),
        join_services=tuple(filter(None, services.values())),
        other_joins=tuple(
            "provider=…" if "=" in address else address  # A cloud auto-join may hold credentials.
            for address, name in names.items()
            if services.get(name) is None
        ),
        tcp_only=tuple(tcp_only) if needs_udp and not group.model.spec.host_network else (),
        declares_udp=not needs_udp or set(declared) != {"TCP"},
        sidecar="" if node.is_client else sidecar,
        sidecar_annotations=annotations,
    )


def _volatile_data(group: Group) -> str:
    """Return where the data directory is, if it does not outlast the pod."""
    if not (directory := group.setting(group.program.product.joining.keyring_at)).startswith("/"):
        return ""
    if (mount := mount_of(group.program.container.volume_mounts, directory)) is None:
        return "the container's own file system"
    for volume in group.model.spec.volumes:
        if volume.name == mount.name and (volume.empty_dir, volume.ephemeral) != (None, None):
            return f"the {'ephemeral' if volume.ephemeral else 'emptyDir'} volume {volume.name}"
    return ""


def _service_name(address: str, inventory: Inventory) -> str:
    """Return the Service of this namespace that a join address names; empty if it names none."""
    host, namespace = host_of(address.rpartition("+")[2]), inventory.kubectl.namespace
    if not re.fullmatch(r"[\w.-]+", host) or re.fullmatch(r"[\d.]+|localhost", host):
        return ""
    labels = [label for label in host.lower().rstrip(".").split(".") if label[:1] != "_"]
    is_qualified = "svc" in labels[2:]
    if is_qualified:
        labels = labels[: labels.index("svc", 2)]
    pods = {pod.metadata.name for pod in inventory.pods}
    if len(labels) == 2 and labels[0] in pods and not is_qualified:
        return labels[1]
    if len(labels) > 1:
        return labels[-2] if labels[-1] == namespace else ""
    return "" if pods.issuperset(labels) else labels[0]


def _join_service(name: str, inventory: Inventory) -> JoinService | None:
    """Describe a Service; None if the Services are unread, or its endpoints are not pods."""
    if inventory.services is None:
        return None
    service = next((one for one in inventory.services if one.metadata.name == name), None)
    if service is None:
        return JoinService(name=name, exists=False)
    if not (selector := service.spec.selector):
        return None
    pods = [pod for pod in inventory.pods if has_labels(pod.metadata, selector)]
    return JoinService(
        name=name,
        exists=True,
        selector=selector,
        pods=len(pods),
        ready_pods=sum(pod.is_ready for pod in pods),
        hides_unready=not service.spec.publish_not_ready_addresses,
    )


def _tcp_only_policies(group: Group, port: int, policies: Sequence[NetworkPolicy]) -> Iterator[str]:
    """Yield the policies that admit TCP to a port, if none admits UDP from any source."""
    own = [one for one in group.program.container.ports if one.container_port == port]

    def admits(rule: PolicyRule, protocol: str) -> bool:
        names = [one.name for one in own if one.protocol == protocol]
        return not rule.ports or any(
            one.port in (None, port, *names)
            or (isinstance(one.port, int) and one.port <= port <= one.end_port)
            for one in rule.ports
            if one.protocol == protocol
        )

    applied = [
        policy
        for policy in policies
        if "Ingress" in policy.spec.policy_types
        and has_labels(group.model.metadata, policy.spec.pod_selector.match_labels)
    ]
    if any(admits(rule, "UDP") for policy in applied for rule in policy.spec.ingress):
        return
    for policy in applied:
        is_certain = not policy.spec.pod_selector.match_expressions
        if is_certain and any(admits(rule, "TCP") for rule in policy.spec.ingress):
            yield f"the NetworkPolicy {policy.metadata.name}"


def _capturing_sidecar(pod: Pod, port: int) -> tuple[str, dict[str, str] | None]:
    """Return the mesh's container that captures a port, and the annotations that would stop it."""
    for container in (*pod.spec.containers, *pod.spec.init_containers):
        given = {
            key: pod.metadata.annotations.get(key, "")
            for key in _MESH_ANNOTATIONS.get(container.name, ())
        }
        lacking = {key: ports for key, ports in given.items() if not _lists_port(ports, port)}
        if lacking:
            return container.name, {
                key: f"{ports},{port}".strip(",") for key, ports in lacking.items()
            }
    return "", None


def _lists_port(ports: str, port: int) -> bool:
    ranges = re.findall(r"(\d{1,5})(?:-(\d{1,5}))?", ports)
    return any(int(first) <= port <= int(last or first) for first, last in ranges)

"""Turns the objects of a namespace into facts. It checks what they state, and models no network."""

from __future__ import annotations

import re
import time
from collections import defaultdict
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
    PolicyPort,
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
    events = await inventory.list_all(Event, "events", "--field-selector=involvedObject.kind=Pod")
    policies = await inventory.list_all(NetworkPolicy, "networkpolicies") or ()
    pods = describe_pods(inventory, events or ())

    async def add_last_lines(pod: PodFacts) -> None:
        container = f"--container={inventory.groups[pod.workload].program.container.name}"
        # Until the next start, the container that has exited is still the current one.
        which = ["--previous"] if pod.is_running else []
        with suppress(KubectlError):  # Reading the whole logs reports a missing permission.
            log = await inventory.kubectl.run("logs", pod.name, container, "--tail=50", *which)
            lines = [_excerpt(line) for line in log.decode(errors="replace").splitlines()]
            pods[pod.name] = replace(pod, last_lines=tuple(filter(None, lines))[-LINES_MAX:])

    await run_for_each(add_last_lines, [pod for pod in pods.values() if pod.last_exit][:TAILS_MAX])
    workloads = (_workload_facts(group, inventory, policies) for group in inventory.groups.values())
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


def describe_pods(inventory: Inventory, events: Sequence[Event] = ()) -> dict[str, PodFacts]:
    """Describe the cluster's pods, by name."""
    events_by_uid = defaultdict(list)
    for event in events:
        events_by_uid[event.involved_object.uid].append(event)
    new_revisions = {key: _new_revision(group) for key, group in inventory.groups.items()}
    return {
        pod.metadata.name: _pod_facts(
            pod,
            inventory.groups[pod.owner].program.container.name,
            events_by_uid[pod.metadata.uid],
            is_updated=pod.revision == new_revisions[pod.owner],
        )
        for pod in inventory.pods
    }


def _pod_facts(pod: Pod, container: str, events: Sequence[Event], *, is_updated: bool) -> PodFacts:
    statuses = (status for status in pod.status.container_statuses if status.name == container)
    status = next(statuses, ContainerStatus(name=container))
    waiting = _obstacle(pod, status)
    warnings = dict.fromkeys(
        _excerpt(f"{event.reason}: {event.message}") for event in events if event.type == "Warning"
    )
    # A warning about the probe proves nothing: it also fails on a program that has crashed.
    killed = f"Container {container} failed liveness probe"
    return PodFacts(
        name=pod.metadata.name,
        workload=pod.owner,
        address=pod.status.pod_ip,
        created=_seconds(pod.metadata.creation_timestamp),
        is_running=status.state.running is not None,
        is_ready=pod.is_ready,
        is_terminating=pod.metadata.deletion_timestamp is not None,
        is_updated=is_updated,
        waiting_reason=waiting.reason,
        waiting_message=_excerpt(waiting.message),
        restarts=status.restart_count,
        last_exit=_last_exit(status),
        failed_liveness=any(event.message.startswith(killed) for event in events),
        warnings=tuple(warnings)[-WARNINGS_MAX:],
    )


def _last_exit(status: ContainerStatus) -> Exit | None:
    if (ended := status.state.terminated or status.last_state.terminated) is None:
        return None
    started, finished = _seconds(ended.started_at), _seconds(ended.finished_at)
    return Exit(ended.reason, ended.exit_code, finished, finished - started if started else 0.0)


def _obstacle(pod: Pod, status: ContainerStatus) -> StateDetails:
    """Return why a container does not start: it, an init container or the pod is waiting."""
    for condition in pod.status.conditions:
        if (condition.type, condition.status) == ("PodScheduled", "False"):
            return StateDetails(reason=condition.reason, message=condition.message)
    for init in pod.status.init_container_statuses:
        if init.state.waiting and init.state.waiting.reason != "PodInitializing":
            return replace(init.state.waiting, reason=f"Init:{init.state.waiting.reason}")
    return status.state.waiting or StateDetails()


def _new_revision(group: Group) -> str | None:
    """Return the revision that a workload is rolling out; None if no rollout is in progress."""
    # With OnDelete, the status can keep the old revision after the last pod was replaced. See
    # kubernetes/kubernetes#73492.
    if group.workload and group.workload.strategy.type != "OnDelete":
        status = group.workload.status
        if status.update_revision != status.current_revision:
            return status.update_revision
    revisions = {pod.revision for pod in group.pods}
    return group.model.revision if len(revisions) > 1 else None


# --- workloads ------------------------------------------------------------------------------------


def _workload_facts(
    group: Group, inventory: Inventory, policies: Sequence[NetworkPolicy]
) -> WorkloadFacts:
    container, node, port = group.program.container, group.node(group.model), group.gossip_port
    needs_udp = group.program.product.packets == "udp" and not node.is_client
    declared = group.declared_gossip_ports
    tcp_only = list(_tcp_only_policies(group, policies))
    if {protocol for protocol, entry in declared.items() if entry.host_port} == {"TCP"}:
        tcp_only.append("its `hostPort`")
    names = {address: inventory.service_in(address) for address in group.joins}
    services = {
        name: _join_service(name, inventory) for name in sorted(set(names.values())) if name
    }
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
        other_joins=tuple(address for address, name in names.items() if not services.get(name)),
        tcp_only=tuple(tcp_only) if needs_udp and not group.model.spec.host_network else (),
        declares_udp=not needs_udp or set(declared) != {"TCP"},
        sidecar="" if node.is_client else sidecar,
        sidecar_annotations=annotations,
    )


def _volatile_data(group: Group) -> str:
    """Return where the data directory is, if it does not outlast the pod."""
    directory = group.setting(group.program.product.joining.keyring_at)
    if not directory.startswith("/"):
        return ""
    if (mount := mount_of(group.program.container.volume_mounts, directory)) is None:
        return "the container's own file system"
    for volume in group.model.spec.volumes:
        if volume.name == mount.name and volume.empty_dir is not None:
            return f"the emptyDir volume {volume.name}"
        if volume.name == mount.name and volume.ephemeral is not None:
            return f"the ephemeral volume {volume.name}"
    return ""


def _join_service(name: str, inventory: Inventory) -> JoinService | None:
    """Describe a Service; None if the Services are unread, or its endpoints are not pods."""
    if inventory.services is None:
        return None
    if (service := inventory.services.get(name)) is None:
        return JoinService(name=name, exists=False)
    if not (selector := service.spec.selector):
        return None
    selected = [pod for pod in inventory.all_pods if has_labels(pod.metadata, selector)]
    pods = [pod for pod in selected if pod.owner in inventory.groups]
    return JoinService(
        name=name,
        exists=True,
        selector=selector,
        pods=len(pods),
        ready_pods=sum(pod.is_ready for pod in pods),
        other_pods=len(selected) - len(pods),
        hides_unready=not service.spec.publish_not_ready_addresses,
    )


def _tcp_only_policies(group: Group, policies: Sequence[NetworkPolicy]) -> Iterator[str]:
    """Yield the policies that admit TCP to the gossip port, if none admits UDP from any source."""
    port, declared = group.gossip_port, group.declared_gossip_ports

    def is_gossip(entry: PolicyPort) -> bool:
        if isinstance(entry.port, str):
            return entry.protocol in declared and declared[entry.protocol].name == entry.port
        return entry.port is None or entry.port <= port <= (entry.end_port or entry.port)

    def admits(policy: NetworkPolicy, protocol: str) -> bool:
        rules = policy.spec.ingress
        entries = (entry for rule in rules for entry in rule.ports if entry.protocol == protocol)
        return any(not rule.ports for rule in rules) or any(map(is_gossip, entries))

    applied = [
        policy
        for policy in policies
        if "Ingress" in policy.spec.policy_types
        and has_labels(group.model.metadata, policy.spec.pod_selector.match_labels)
    ]
    if any(admits(policy, "UDP") for policy in applied):
        return
    for policy in applied:
        is_certain = not policy.spec.pod_selector.match_expressions
        if is_certain and admits(policy, "TCP"):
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

"""Turns a workload, its Services and its policies into facts. It models no network."""

import re
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from swimnomad.clusters.kubernetes.inventory import Group, Inventory
from swimnomad.clusters.kubernetes.objects import (
    Container,
    NetworkPolicy,
    Pod,
    PolicyPort,
    RollingUpdate,
    Workload,
    has_labels,
)
from swimnomad.clusters.kubernetes.programs import has_shell, mount_of
from swimnomad.clusters.kubernetes.releases import release_of
from swimnomad.clusters.state.namespace import JoinService, UpdatePolicy, WorkloadFacts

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


def describe_workload(
    group: Group, inventory: Inventory, policies: Sequence[NetworkPolicy]
) -> WorkloadFacts:
    """Describe the pods that have one owner, and that owner if it could be read."""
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
    ingesters = group.program.product.ingesters
    facts = WorkloadFacts(
        resource=group.resource,
        container=container.name,
        is_server=node.is_server,
        is_ingester=_is_ingester(group),
        gossip_port=port,
        memory_limit=str(container.resources.limits.get("memory", "")),
        has_readiness_probe=container.readiness_probe is not None,
        has_go_memory_limit=any(one.name == "GOMEMLIMIT" and one.value for one in container.env),
        has_shell=has_shell(container),
        data_directory=_data_directory(group),
        flushes_on_stop=bool(ingesters and group.setting(ingesters.flush_on_stop_at) == "true"),
        volatile_data=_volatile_data(group),
        join_services=tuple(filter(None, services.values())),
        other_joins=tuple(address for address, name in names.items() if not services.get(name)),
        tcp_only=tuple(tcp_only) if needs_udp and not group.model.spec.host_network else (),
        declares_udp=not needs_udp or set(declared) != {"TCP"},
        sidecar="" if node.is_client else sidecar,
        sidecar_annotations=annotations,
    )
    return _with_owner(facts, group, inventory.kubectl.namespace)


def _with_owner(facts: WorkloadFacts, group: Group, namespace: str) -> WorkloadFacts:
    """Add what only the workload's own object says."""
    if (workload := group.workload) is None:
        return facts
    owners = (f"{owner.kind} {owner.name}" for owner in workload.metadata.owner_references)
    return replace(
        facts,
        replicas=workload.spec.replicas,
        selector=workload.spec.selector.match_labels,
        updates=_update_policy(workload),
        release=release_of(workload.metadata, namespace, group.program.container.repository),
        operator=next(owners, ""),
        resources=_template_resources(workload, facts.container),
    )


def _update_policy(workload: Workload) -> UpdatePolicy:
    strategy, group = workload.strategy, workload.metadata.labels.get("rollout-group", "")
    limits = strategy.rolling_update or RollingUpdate()
    if strategy.type == "OnDelete" and group:
        limit = workload.metadata.annotations.get("rollout-max-unavailable", 1)
        limits = RollingUpdate(max_unavailable=limit)
    return UpdatePolicy(
        strategy=strategy.type,
        has_limits=strategy.rolling_update is not None,
        partition=limits.partition,
        max_unavailable=limits.max_unavailable,
        max_surge=limits.max_surge,
        is_parallel=workload.spec.pod_management_policy == "Parallel",
        min_ready_seconds=workload.spec.min_ready_seconds,
        rollout_group=group,
    )


def _template_resources(workload: Workload, name: str) -> dict[str, dict[str, str]]:
    """Return a container's resources without the defaults that Kubernetes adds to a pod."""
    containers = (one for one in workload.spec.template.spec.containers if one.name == name)
    resources = next(containers, Container(name=name)).resources
    parts = {"limits": resources.limits, "requests": resources.requests}
    return {
        part: {resource: str(amount) for resource, amount in amounts.items()}
        for part, amounts in parts.items()
        if amounts
    }


def _is_ingester(group: Group) -> bool:
    ingesters = group.program.product.ingesters
    targets = (group.setting(("-target",)) or "all").split(",")
    return ingesters is not None and any(target in ingesters.targets for target in targets)


def _data_directory(group: Group) -> str:
    """Return where a server has its data, or an ingester its write-ahead log; empty if unknown."""
    product = group.program.product
    settings = product.ingesters.directory_at if product.ingesters else [product.joining.keyring_at]
    directory = next(filter(None, map(group.setting, settings)), "")
    return directory if directory.startswith("/") else ""


def _volatile_data(group: Group) -> str:
    """Return where the data directory is, if it does not outlast the pod."""
    if not (directory := _data_directory(group)):
        volumes = group.model.spec.volumes
        has_disk = any(one.persistent_volume_claim or one.host_path for one in volumes)
        return "a pod without a persistent volume" if _is_ingester(group) and not has_disk else ""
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

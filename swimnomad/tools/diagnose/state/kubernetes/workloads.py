"""Rules that check the specs of workloads, Services and policies."""

import json
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated, listed
from swimnomad.clusters.kubernetes.command_lines import drift_advice
from swimnomad.clusters.state.namespace import JoinService, NamespaceFacts, WorkloadFacts
from swimnomad.products.product import Product
from swimnomad.tools.diagnose.findings import Finding, Repair, RepairStep
from swimnomad.tools.diagnose.state.kubernetes.commands import kubectl_step, replacement_risk
from swimnomad.tools.diagnose.state.kubernetes.repairs import PodRepairs
from swimnomad.tools.diagnose.state.model.changes import Annotate, RestartAll
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.wording import finding, manual


def find_join_problems(
    cluster: Cluster, objects: NamespaceFacts, join_risk: str, *, has_symptoms: bool
) -> Iterator[Finding]:
    """Yield each Service that may give a workload no address to join, if it has no other address.

    Args:
        cluster: The model of the nodes.
        objects: Its pods and workloads.
        join_risk: What can be lost when the nodes find each other.
        has_symptoms: Whether nodes have failed to join. Otherwise a finding is only `is_stated`.
    """
    product, with_pods = cluster.product, {pod.workload for pod in objects.pods}
    workloads = [workload for workload in objects.workloads if workload.resource in with_pods]
    services: dict[str, JoinService] = {}
    users: dict[str, list[WorkloadFacts]] = {}
    for workload in workloads:
        for service in _unreliable_services(workload):
            services[service.name] = service
            users.setdefault(service.name, []).append(workload)
    servers = [workload for workload in workloads if workload.is_server]
    for name, service in services.items():
        if not has_symptoms and _may_be_intended(product, service):
            continue
        target = max(servers or users[name], key=lambda workload: workload.kind == "statefulset")
        condition = f"service/{name} should lead to the pods of {target.resource}"
        repairs = [Repair(condition, join_risk, tuple(_correct_service(objects, service, target)))]
        if product.hints.rejoin:  # The other products keep trying.
            repairs += _restart_to_join(cluster, objects, users[name])
        advice = [drift_advice(target)]
        if not service.exists:
            resources = listed([workload.resource for workload in users[name]])
            advice.insert(0, f"Or correct {product.hints.join} of {resources}.")
        summary, fact = _describe_service(service)
        labels = f"has pods with {_labels(target.selector)}"
        evidence = [(f"service/{name}", fact), (target.resource, labels)]
        problem = finding("join-service", (), summary, evidence, repairs=repairs, advice=advice)
        has_endpoints = bool(service.ready_pods or service.other_pods)
        yield replace(problem, is_stated=has_endpoints or not has_symptoms)


def _unreliable_services(workload: WorkloadFacts) -> Sequence[JoinService]:
    """Return a workload's join Services if all of them can fail to give it an address to join.

    The result is empty if the workload has any reliable Service or another join address.
    """
    for service in workload.join_services:
        if service.pods and not (service.hides_unready and workload.has_readiness_probe):
            return ()
    return () if workload.other_joins else workload.join_services


def _may_be_intended(product: Product, service: JoinService) -> bool:
    """Return whether healthy installations have such a Service too."""
    if service.pods:  # Loki's chart hides unready pods. With Raft, they could wait for each other.
        return not product.has_raft
    return bool(service.other_pods)  # They may be the servers of another release.


def _describe_service(service: JoinService) -> tuple[str, str]:
    """Return the summary of a finding on a Service, and its evidence."""
    subject = f"The Service {service.name}, through which the pods join,"
    if not service.exists:
        return f"{subject} does not exist.", "not found"
    if not service.pods:
        return f"{subject} selects none of the pods.", f"selects {_labels(service.selector)}"
    summary = f"{subject} hides the pods that are not ready."
    if service.ready_pods:
        summary += " If all of them restart at once, they may not find each other."
    return summary, f"selects {service.pods}, of which {service.ready_pods} are ready"


def _correct_service(
    objects: NamespaceFacts, service: JoinService, target: WorkloadFacts
) -> Iterator[RepairStep]:
    resource = f"service/{service.name}"
    changes: list[dict[str, object]] = [
        {"op": "add", "path": "/spec/publishNotReadyAddresses", "value": True}
    ]
    if not service.pods:
        # A new selector would take the Service away from the other pods.
        if service.other_pods or not target.selector:
            yield manual(resource, f"Join through a headless Service for {target.resource}.")
            return
        changes.append({"op": "add", "path": "/spec/selector", "value": target.selector})
    if not service.exists:
        create = "create", "service", "clusterip", service.name
        flags = "--clusterip=None", f"--tcp={target.gossip_port}"
        yield kubectl_step(objects, resource, *create, *flags)
    patch = f"--patch={json.dumps(changes)}"
    yield kubectl_step(objects, resource, "patch", resource, "--type=json", patch)


def _restart_to_join(
    cluster: Cluster, objects: NamespaceFacts, users: Sequence[WorkloadFacts]
) -> list[Repair]:
    repairs = PodRepairs(cluster, objects)
    if workloads := tuple(workload for workload in users if workload.has_template):
        repairs.add_plan(
            "the pods have still not joined two minutes after that", RestartAll(workloads)
        )
    return repairs.repairs


def _labels(labels: dict[str, str] | None) -> str:
    return ",".join(f"{key}={value}" for key, value in (labels or {}).items()) or "unknown labels"


def find_risks(cluster: Cluster, objects: NamespaceFacts) -> Iterator[Finding]:
    """Yield the misconfigurations in the objects, whether or not they have had an effect."""
    for workload in objects.workloads:
        resource, port = workload.resource, workload.gossip_port
        if workload.loses_raft_data:
            text = (
                "Save a snapshot, and then give it a persistent volume for its data directory. A"
                " StatefulSet must be created again to get `volumeClaimTemplates`."
            )
            yield _risk(
                "volatile-data",
                workload,
                f"{resource} loses its Raft data with each pod, so a rollout can lose all of it.",
                f"has its data directory in {workload.volatile_data}",
                Repair(
                    "the data matters",
                    "Without a snapshot, all is lost.",
                    (manual(resource, text),),
                ),
            )
        if workload.tcp_only:
            text = f"Add UDP port {port} to {listed(workload.tcp_only)}."
            yield _risk(
                "udp-blocked",
                workload,
                f"The gossip port of {resource} is open for TCP only, but probes use UDP.",
                f"{listed(workload.tcp_only)} has TCP port {port}, and no UDP port",
                Repair("that is enforced", replacement_risk(workload), (manual(resource, text),)),
            )
        if workload.sidecar:
            yield _mesh_risk(cluster, objects, workload)


def _mesh_risk(cluster: Cluster, objects: NamespaceFacts, workload: WorkloadFacts) -> Finding:
    resource, annotations = workload.resource, workload.sidecar_annotations or {}
    condition, repairs = "the mesh is not meant to carry gossip", PodRepairs(cluster, objects)
    if not repairs.add_plan(condition, Annotate((workload,), annotations=annotations)):
        text = f"Create its pods again with the annotations {_labels(annotations)}."
        repairs.repairs.append(
            Repair(condition, replacement_risk(workload), (manual(resource, text),))
        )
    risk = _risk(
        "mesh-sidecar",
        workload,
        f"A service mesh captures the gossip port of {resource}, and may reject or misroute"
        " connections between pods.",
        f"has the container {workload.sidecar}, and does not exclude port {workload.gossip_port}",
        repairs.repairs[0],
    )
    return replace(risk, advice=tuple(dict.fromkeys((*repairs.advice, drift_advice(workload)))))


def _risk(cause: str, workload: WorkloadFacts, summary: str, fact: str, repair: Repair) -> Finding:
    evidence = [(workload.resource, fact)]
    risk = finding(cause, (), summary, evidence, repairs=[repair], confidence="medium")
    return replace(risk, is_stated=True)


def workload_notes(product: Product, objects: NamespaceFacts) -> Iterator[str]:
    """Yield notes on harmless oddities in the workloads, and on checks that were skipped."""
    workloads = objects.workloads
    undeclared = (workload for workload in workloads if not workload.declares_udp)
    if names := [workload.resource for workload in undeclared if not workload.tcp_only]:
        yield (
            f"The gossip port of {abbreviated(names)} is declared for TCP only. That matters only"
            " if a policy, a mesh or a firewall goes by the declared ports."
        )
    services = (service for workload in workloads for service in _unreliable_services(workload))
    if not product.has_raft:  # With Raft, this is a finding.
        for name in sorted({service.name for service in services if service.pods}):
            yield (
                f"The Service {name} hides unready pods, which can delay joining after all pods"
                " have restarted. `publishNotReadyAddresses` prevents that."
            )
    if joins := sorted({address for workload in workloads for address in workload.other_joins}):
        yield f"These join addresses were not checked: {abbreviated(joins)}."

"""Rules for what the workloads, Services and policies state."""

from __future__ import annotations

import json
from collections.abc import Iterator

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated, listed
from swimnomad.clusters.state.namespace import JoinService, NamespaceFacts, WorkloadFacts
from swimnomad.products.product import Product
from swimnomad.tools.diagnose.findings import Finding, Repair, RepairStep
from swimnomad.tools.diagnose.state.kubernetes.commands import kubectl_step, restart_risk
from swimnomad.tools.diagnose.state.repairs import NOTHING_LOST, finding, manual

JOIN_SERVICE = "join-service"


def find_join_problems(product: Product, objects: NamespaceFacts) -> Iterator[Finding]:
    """Yield each Service that gives a workload no address to join, if it has no other address.

    A finding that is only `is_stated` describes a Service that would fail after a full restart.
    """
    by_service: dict[str, tuple[JoinService, list[WorkloadFacts]]] = {}
    for workload in objects.workloads:
        services = workload.join_services
        if not workload.other_joins and not any(_is_reliable(one, workload) for one in services):
            for service in services:
                by_service.setdefault(service.name, (service, []))[1].append(workload)
    for service, workloads in by_service.values():
        if any(pod.workload == one.resource for pod in objects.pods for one in workloads):
            yield _join_problem(product, objects, service, workloads)


def _is_reliable(service: JoinService, workload: WorkloadFacts) -> bool:
    return bool(service.pods) and not (service.hides_unready and workload.has_readiness_probe)


def _join_problem(
    product: Product, objects: NamespaceFacts, service: JoinService, workloads: list[WorkloadFacts]
) -> Finding:
    resource, users = f"service/{service.name}", [workload.resource for workload in workloads]
    target = max(workloads, key=lambda one: (one.is_server, one.kind == "statefulset"))
    changes: list[dict[str, object]] = [
        {"op": "add", "path": "/spec/publishNotReadyAddresses", "value": True}
    ]
    if service.pods:
        problem = "hides the pods that are not ready"
        evidence = f"selects {service.pods}, of which {service.ready_pods} are ready"
    else:
        problem = "selects none of the pods" if service.exists else "does not exist"
        evidence = f"selects {_labels(service.selector)}" if service.exists else "not found"
        changes.append({"op": "add", "path": "/spec/selector", "value": target.selector})
    patch = "patch", resource, "--type=json", f"--patch={json.dumps(changes)}"
    steps = [kubectl_step(objects, resource, *patch)]
    if not service.exists:
        flags = "--clusterip=None", f"--tcp={target.gossip_port}"
        create = "create", "service", "clusterip", service.name, *flags
        steps.insert(0, kubectl_step(objects, resource, *create))
    if not (service.pods or target.selector):
        steps = [manual(resource, f"Make it a headless Service that selects {target.resource}.")]
    condition = f"{resource} should lead to the pods of {target.resource}"
    risk = NOTHING_LOST if product.has_raft else "The state of separate members is merged."
    repairs = [Repair(condition, risk, tuple(steps))]
    if product.hints.rejoin and not (service.pods and service.ready_pods):
        restarts = (kubectl_step(objects, one, "rollout", "restart", one) for one in users)
        condition = "the pods have still not joined two minutes after that"
        repairs.append(Repair(condition, restart_risk(objects, target), tuple(restarts)))
    summary = f"The Service {service.name}, through which the pods join, {problem}."
    if service.ready_pods:
        summary += " If all of them restart at once, they may not find each other."
    found = finding(
        JOIN_SERVICE,
        (),
        summary,
        [(resource, evidence), (target.resource, f"has pods with {_labels(target.selector)}")],
        repairs=repairs,
        advice=[] if service.exists else [f"Or correct {product.hints.join} of {listed(users)}."],
    )
    return replace(found, is_stated=bool(service.ready_pods))


def _labels(labels: dict[str, str] | None) -> str:
    return ",".join(f"{key}={value}" for key, value in (labels or {}).items()) or "unknown labels"


def find_risks(product: Product, objects: NamespaceFacts) -> Iterator[Finding]:
    """Yield the mistakes that the objects state, whether or not they have had an effect."""
    for workload in objects.workloads:
        resource, port = workload.resource, workload.gossip_port
        if product.has_raft and workload.is_server and workload.volatile_data:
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
                Repair("that is enforced", NOTHING_LOST, (manual(resource, text),)),
            )
        if workload.sidecar:
            step = _annotate(objects, workload)
            yield _risk(
                "mesh-sidecar",
                workload,
                f"A service mesh captures the gossip port of {resource}, and may reject or misroute"
                " connections between pods.",
                f"has the container {workload.sidecar}, and does not exclude port {port}",
                Repair(
                    "the mesh is not meant to carry gossip",
                    restart_risk(objects, workload),
                    (step,),
                ),
            )


def _annotate(objects: NamespaceFacts, workload: WorkloadFacts) -> RepairStep:
    patch = {"spec": {"template": {"metadata": {"annotations": workload.sidecar_annotations}}}}
    resource = workload.resource
    return kubectl_step(objects, resource, "patch", resource, f"--patch={json.dumps(patch)}")


def _risk(cause: str, workload: WorkloadFacts, summary: str, fact: str, repair: Repair) -> Finding:
    evidence = [(workload.resource, fact)]
    found = finding(cause, (), summary, evidence, repairs=[repair], confidence="medium")
    return replace(found, is_stated=True)


def workload_notes(objects: NamespaceFacts) -> Iterator[str]:
    """Yield what has no effect by itself, and what was not checked."""
    workloads = objects.workloads
    if names := [one.resource for one in workloads if not (one.declares_udp or one.tcp_only)]:
        yield (
            f"The gossip port of {abbreviated(names)} is declared for TCP only. That matters only"
            " if a policy, a mesh or a firewall goes by the declared ports."
        )
    if joins := sorted({address for one in workloads for address in one.other_joins}):
        yield f"Not checked, since they are not Services in this namespace: {abbreviated(joins)}."

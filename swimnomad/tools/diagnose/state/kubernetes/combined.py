"""Combines what the nodes say with what Kubernetes says. A cause comes before its consequences."""

from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated
from swimnomad.clusters.state.namespace import NamespaceFacts, UnreadObjects
from swimnomad.products.state.views import Reading
from swimnomad.tools.diagnose.findings import Finding
from swimnomad.tools.diagnose.state.kubernetes.pods import (
    find_broken_pods,
    find_moved_pods,
    pod_remarks,
)
from swimnomad.tools.diagnose.state.kubernetes.workloads import (
    find_join_problems,
    find_risks,
    workload_notes,
)
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.result import Assessment, Unread
from swimnomad.tools.diagnose.state.wording import NOTHING_LOST, dated

_NOT_JOINED = ("isolated", "not-bootstrapped")
_MISSING_NODE = (
    *("isolated", "failed-members", "dead-voter", "stale-ring-entry", "not-in-raft"),
    *("too-few-voters", "unresponsive", "unhealthy"),
)
"""Causes that merely follow from a pod being down or moved. Their repairs would remove it."""
_DATA_IS_INTACT = ("oom-killed", "rejoin-age")
"""The causes whose repair starts a server with its data."""
_SPLIT_ADVICE = (
    "Do not correct it yet: the servers would join, and one side's data would be discarded. First"
    " repair the split."
)


def with_objects(assessment: Assessment, cluster: Cluster, objects: NamespaceFacts) -> Assessment:
    """Return an assessment with the findings on the objects. Their repairs use `cluster`."""
    product, reading = cluster.product, assessment.state.readings[-1]
    broken = list(find_broken_pods(cluster, objects))
    # The members of the other products usually take a new name at each start.
    moved = list(find_moved_pods(objects, reading)) if product.has_raft else []
    silent_nodes = _silent_nodes(broken, objects, reading)
    moved_nodes = {node for finding in moved for node in finding.nodes}
    symptoms = [
        _without_needless_repairs(finding, broken, cluster)
        for finding in assessment.findings
        if not _is_explained(finding, silent_nodes, moved_nodes)
    ]
    joins = _join_findings(cluster, objects, reading, symptoms)
    if any(not join.is_stated for join in joins):
        symptoms = [finding for finding in symptoms if finding.cause not in _NOT_JOINED]
    findings = [dated(cause, objects.time, objects.time) for cause in (*broken, *moved, *joins)]
    findings += symptoms
    findings += [dated(risk, objects.time, objects.time) for risk in find_risks(cluster, objects)]
    doubts, notes = pod_remarks(product, objects)
    is_stopped = bool(broken) and _are_all_down(objects, reading)
    return replace(
        assessment,
        findings=tuple(sorted(findings, key=lambda finding: finding.is_stated)),
        unread=(*assessment.unread, *map(_unread, objects.unread)),
        doubts=(*assessment.doubts, *doubts),
        notes=(*assessment.notes, *notes, *workload_notes(product, objects), *objects.notes),
        outage="No pod is ready or responds." if is_stopped else assessment.outage,
    )


def _are_all_down(objects: NamespaceFacts, reading: Reading) -> bool:
    responds = any(view.has_answered for view in reading.views)
    return not responds and not any(pod.is_ready for pod in objects.pods)


def _without_needless_repairs(
    finding: Finding, broken: Sequence[Finding], cluster: Cluster
) -> Finding:
    """Remove the repairs of a lost quorum if repairing the pods restores it with all data."""
    assert cluster.objects is not None
    if finding.cause != "no-quorum" or any(
        one.loses_raft_data for one in cluster.objects.workloads
    ):
        return finding
    names = {name for one in broken if one.cause in _DATA_IS_INTACT for name in one.nodes}
    silent = [node for node in cluster.voters if not node.view.has_answered]
    returning = [pod for pod in map(cluster.pod_of, silent) if pod and pod.name in names]
    if not returning or len(cluster.voters) - len(silent) + len(returning) < cluster.quorum:
        return finding
    advice = (
        f"Repair {abbreviated([pod.name for pod in returning])} as shown above, which restores the"
        " quorum. Do not write a peers.json: it can lose writes."
    )
    return replace(finding, repairs=(), advice=(advice,))


def _is_explained(finding: Finding, silent: set[str], moved: set[str]) -> bool:
    """Return whether a finding only repeats that these nodes are down or have moved."""
    witnesses = {observation.writer for observation in finding.observations}
    # A node that has moved sees its peers as isolated.
    if finding.cause == "isolated" and witnesses & moved:
        return True
    is_about_them = set(finding.nodes) <= silent | moved and bool(silent | moved)
    return finding.cause in _MISSING_NODE and is_about_them


def _silent_nodes(broken: Sequence[Finding], objects: NamespaceFacts, reading: Reading) -> set[str]:
    """Return the pod names, addresses and member names of the broken pods that do not answer."""
    names = {name for finding in broken for name in finding.nodes}
    answering = {view.host for view in reading.views if view.has_answered}
    pods = [pod for pod in objects.pods if pod.name in names and pod.address not in answering]
    addresses = {pod.address for pod in pods}
    members = (member for view in reading.views for member in view.members or ())
    member_names = {member.name for member in members if member.host in addresses}
    return {pod.name for pod in pods} | addresses | member_names


def _join_findings(
    cluster: Cluster, objects: NamespaceFacts, reading: Reading, symptoms: Sequence[Finding]
) -> list[Finding]:
    """Return the findings on join Services, given what the nodes say."""
    causes = {finding.cause for finding in symptoms}
    if not cluster.product.has_raft:
        risk = "The state of separate members is merged."
    elif all(view.members for view in reading.views):
        risk = NOTHING_LOST
    else:
        risk = "If the nodes that could not be read have their own leader, one side's data is lost."
    has_symptoms = not causes.isdisjoint(_NOT_JOINED)
    joins = find_join_problems(cluster, objects, risk, has_symptoms=has_symptoms)
    if "split-cluster" in causes:
        return [
            replace(join, repairs=(), advice=(_SPLIT_ADVICE,), is_stated=True) for join in joins
        ]
    return list(joins)


def _unread(objects: UnreadObjects) -> Unread:
    permissions = (objects.permission,) if objects.permission else ()
    return Unread((), (objects.what,), objects.problem, permissions)

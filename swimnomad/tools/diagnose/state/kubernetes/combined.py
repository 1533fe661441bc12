"""Combines what the nodes say with what Kubernetes says. A cause comes before its consequences."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from swimnomad.clusters.state.namespace import NamespaceFacts
from swimnomad.products.catalog import BY_NAME
from swimnomad.tools.diagnose.findings import Finding
from swimnomad.tools.diagnose.state.kubernetes.commands import Translator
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
from swimnomad.tools.diagnose.state.result import Assessment, Unread

_NOT_JOINED = ("isolated", "not-bootstrapped")
_MISSING_NODE = ("isolated", "failed-members", "dead-voter", "stale-ring-entry", "not-in-raft")
"""The causes that only repeat that a pod is down or has moved. Their repairs would remove it."""
_SPLIT_ADVICE = (
    "Do not correct it yet: the servers would join, and one side's data would be discarded. First"
    " repair the split."
)


def with_objects(assessment: Assessment, objects: NamespaceFacts) -> Assessment:
    """Return an assessment with the findings on the objects, and with repairs for kubectl."""
    product, reading = BY_NAME[assessment.state.product], assessment.state.readings[-1]
    causes = list(find_broken_pods(objects))
    if product.has_raft:  # The members of the other products take a new name at each start.
        causes += find_moved_pods(objects, reading)
    explained = {node for found in causes for node in found.nodes}
    explained |= {pod.address for pod in objects.pods if pod.name in explained}
    symptoms = [
        found
        for found in assessment.findings
        if not (found.cause in _MISSING_NODE and explained.issuperset(found.nodes))
    ]
    joins = [_in_context(found, symptoms) for found in find_join_problems(product, objects)]
    if any(not found.is_stated for found in joins):
        symptoms = [found for found in symptoms if found.cause not in _NOT_JOINED]
    voters = max((len(cluster.voters) for cluster in assessment.clusters), default=0)
    translator = Translator(product, objects, reading, voters)
    own = [_dated(found, objects.time) for found in (*causes, *joins)]
    risks = [_dated(found, objects.time) for found in find_risks(product, objects)]
    findings = [*own, *map(translator.finding, symptoms), *risks]
    doubts, notes = pod_remarks(objects)
    unread = (
        Unread((), (one.what,), one.problem, (one.permission,) if one.permission else ())
        for one in objects.unread
    )
    # That advice is about addresses on a network, and a port-forward does reach loopback.
    hint = product.api.listen_hint if product.api else ""
    own_notes = (note.removesuffix(hint).rstrip() for note in assessment.notes)
    return replace(
        assessment,
        findings=tuple(sorted(findings, key=lambda found: found.is_stated)),
        unread=(*assessment.unread, *unread),
        doubts=(*assessment.doubts, *doubts),
        notes=(*own_notes, *notes, *workload_notes(objects), *objects.notes),
    )


def _in_context(join: Finding, symptoms: Sequence[Finding]) -> Finding:
    """Return a finding on a join Service, as a fault only if the nodes have failed to join."""
    causes = {found.cause for found in symptoms}
    if "split-cluster" in causes:
        return replace(join, repairs=(), advice=(_SPLIT_ADVICE,), is_stated=True)
    return replace(join, is_stated=join.is_stated or causes.isdisjoint(_NOT_JOINED))


def _dated(found: Finding, time: float) -> Finding:
    observations = tuple(replace(observation, time=time) for observation in found.observations)
    return replace(found, start=time, end=time, observations=observations)

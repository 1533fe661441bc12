"""Works out whether broken pods come from the latest change, and what undoing that replaces."""

from collections.abc import Collection, Sequence

from swimnomad.clusters.state.namespace import HelmRelease, NamespaceFacts, PodFacts, WorkloadFacts
from swimnomad.tools.diagnose.state.model.changes import Undo

UPGRADE_TIME = 120.0
"""Seconds within which one `helm upgrade` changes all its workloads."""
SUSPECT_TIME = 86_400.0
"""Seconds for which an upgrade whose rollout is over is offered as a cause."""


def undo_for(
    objects: NamespaceFacts, pods: Sequence[PodFacts], all_broken: Collection[str]
) -> Undo | None:
    """Return the rollback of the latest change, or None unless all `pods` have that change.

    A Helm rollback covers the whole release. It therefore also repairs the pods in `all_broken`
    that have the change.
    """
    resources = {pod.workload for pod in pods}
    release = objects.workload_of(pods[0]).release
    if release and (not release.is_installed or release.is_edited):
        release = None
    workloads = [
        workload
        for workload in objects.workloads
        if workload.resource in resources or _is_upgraded_with(objects, workload, release)
    ]
    changed = [
        pod
        for workload in workloads
        for pod in objects.pods_of(workload)
        if _has_latest_change(pod, workload.release if release else None, objects.time)
    ]
    changed_pods = frozenset(pod.name for pod in changed)
    if not changed_pods.issuperset(pod.name for pod in pods):
        return None
    troubled = {pod.workload for pod in changed if pod.name in all_broken}
    return Undo(
        tuple(workload for workload in workloads if workload.resource in troubled),
        release,
        tuple(workload for workload in workloads if workload.resource not in troubled),
        changed_pods=changed_pods,
    )


def _is_upgraded_with(
    objects: NamespaceFacts, workload: WorkloadFacts, release: HelmRelease | None
) -> bool:
    """Return whether a release's latest upgrade has changed a workload, or is still changing it."""
    if release is None or workload.release is None or workload.release.name != release.name:
        return False
    is_rolling = any(pod.is_updated for pod in objects.pods_of(workload))
    distance = abs(workload.release.upgraded - release.upgraded)
    return is_rolling or (release.upgraded > 0 and distance <= UPGRADE_TIME)


def _has_latest_change(pod: PodFacts, release: HelmRelease | None, now: float) -> bool:
    upgraded = release.upgraded if release else 0.0
    # The newest pod may be left over from a change that has been undone already.
    if pod.is_outdated or pod.created < upgraded:
        return False
    return pod.is_updated or now - upgraded <= SUSPECT_TIME

"""The rules by which Kubernetes replaces pods. The planner of repairs and `--like` both use them.

Source: kubernetes v1.34, pkg/controller/statefulset/stateful_set_control.go, updateStatefulSet, and
stateful_set_utils.go, newVersionedStatefulSetPod; pkg/controller/deployment/rolling.go,
rolloutRolling; grafana/rollout-operator, README.md.
"""

import math
import re
from collections.abc import Callable, Sequence

from swimnomad.clusters.state.namespace import UpdatePolicy, WorkloadFacts
from swimnomad.products.product import is_before

PARALLEL_MIN_READY_SINCE = "1.34"
"""The first version in which a `Parallel` StatefulSet respects `minReadySeconds`.

Source: kubernetes/kubernetes#130909.
"""
EXACT_MIN_READY_SINCE = "1.36"
"""The first version in which a StatefulSet continues as soon as `minReadySeconds` are over.

Earlier ones check their pods only at that interval, which about doubles the pause.
Source: kubernetes/kubernetes#119352 and #135428.
"""
RESIZE_SINCE = "1.33"
"""The first version that by default can change the resources of a pod without replacing it."""


def is_automatic(policy: UpdatePolicy) -> bool:
    """Return whether a controller replaces the pods after their template has changed."""
    return policy.strategy != "OnDelete" or is_run_by_operator(policy)


def is_run_by_operator(policy: UpdatePolicy) -> bool:
    """Return whether Grafana's rollout-operator deletes the pods, one zone at a time."""
    return policy.strategy == "OnDelete" and bool(policy.rollout_group)


def rollout_order(workload: WorkloadFacts, pods: Sequence[str]) -> list[str]:
    """Return the pods that a rollout replaces, in its order. `pods` are in natural order.

    A StatefulSet with the `Parallel` policy starts at once, even if a pod that comes later is down.
    """
    if workload.kind != "statefulset" or workload.policy.strategy == "OnDelete":
        return list(pods)
    return [pod for pod in reversed(pods) if not _is_spared(workload, pod)]


def _is_spared(workload: WorkloadFacts, pod: str) -> bool:
    ordinal = pod.rpartition("-")[2]
    return ordinal.isdecimal() and int(ordinal) < workload.policy.partition


def returns_updated(workload: WorkloadFacts, pod: str, outdated: Sequence[str]) -> bool:
    """Return whether a deleted pod is certain to be created from the new template.

    `outdated` are the pods of the old revision, in natural order.
    """
    policy = workload.policy
    if workload.kind != "statefulset" or policy.strategy == "OnDelete":
        return True
    if policy.has_limits:
        return not _is_spared(workload, pod)
    # Without `rollingUpdate`, the number of outdated pods takes the place of the partition.
    return pod == outdated[-1]


def batch_size(workload: WorkloadFacts, total: int) -> int:
    """Return how many of a workload's pods are replaced at a time."""
    policy = workload.policy
    if policy.strategy == "Recreate":
        return total
    return min(unavailable_count(workload, total) + surge_count(workload, total), total) or 1


def unavailable_count(workload: WorkloadFacts, total: int) -> int:
    """Return how many pods may stop before their replacements are ready."""
    rounded = math.ceil if workload.kind == "daemonset" else math.floor
    return _count(workload.policy.max_unavailable, total, rounded)


def surge_count(workload: WorkloadFacts, total: int) -> int:
    """Return how many new pods may start before the old ones stop."""
    return _count(workload.policy.max_surge, total, math.ceil)


def _count(value: int | str, total: int, rounded: Callable[[float], int]) -> int:
    """Return the number of pods that a count or a percentage stands for; 0 if it is invalid."""
    if (match := re.fullmatch(r"(\d{1,9})(%?)", str(value))) is None:
        return 0
    number, percent_sign = match.groups()
    return rounded(total * int(number) / 100) if percent_sign else int(number)


def honours_min_ready(workload: WorkloadFacts, version: str) -> bool:
    """Return whether `minReadySeconds` delays the replacement of the next pod."""
    if workload.policy.strategy == "OnDelete":
        return False
    return not workload.policy.is_parallel or _is_at_least(version, PARALLEL_MIN_READY_SINCE)


def can_resize(version: str) -> bool:
    """Return whether this version of Kubernetes can raise a pod's memory limit in place."""
    return _is_at_least(version, RESIZE_SINCE)


def _is_at_least(version: str, release: str) -> bool:
    return bool(version) and not is_before(version, release)

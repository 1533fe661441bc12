"""Describes how Kubernetes would restart a workload, as the arguments of a `rollout` step.

Source: kubernetes v1.34, pkg/controller/statefulset/stateful_set_control.go, updateStatefulSet;
pkg/controller/deployment/rolling.go, rolloutRolling.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from contextlib import suppress

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated, plural
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.kubernetes.inventory import Group
from swimnomad.clusters.kubernetes.kubectl import KubectlError
from swimnomad.clusters.kubernetes.objects import IntOrString, Probe, Strategy, Versions
from swimnomad.clusters.places.kubernetes import KubernetesPlace
from swimnomad.live.cluster.registry import ClusterRefusal
from swimnomad.products.product import is_before
from swimnomad.scenario.files.like import RolledWorkload
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.rollout import Readiness, RolloutStep

PARALLEL_MIN_READY_SINCE = "1.34"
"""Earlier, a StatefulSet with the `Parallel` policy ignored `minReadySeconds`. See the pull request
kubernetes/kubernetes#130909."""
_NEEDS_LEADER = re.compile(
    r"agent/health|autopilot/health|list-peers|leader.*\b(?:grep|jq)\b", re.DOTALL
)
_READY_TEXTS: dict[Readiness, str] = {
    "running": "runs",
    "leader": "knows a leader",
    "voter": "knows a leader and is a voter",
}


async def workload_rollout(
    place: KubernetesPlace, cluster: ScenarioCluster
) -> tuple[RolloutStep, RolledWorkload, list[str]]:
    """Return the rollout of the selected or the main workload, and sentences about it."""
    inventory, objects = place.inventory, await place.read_objects()

    def pods_of(resource: str) -> list[str]:
        return [pod.name for pod in objects.pods if pod.workload == resource]

    gossiping = (
        one for one in objects.workloads if {*pods_of(one.resource)} & {*cluster.node_places}
    )
    facts = max(
        gossiping,
        key=lambda one: (
            one.resource == inventory.selected,
            one.is_server,
            len(pods_of(one.resource)),
        ),
    )
    if inventory.selected not in ("", facts.resource):
        raise ClusterRefusal(f"{inventory.selected} has no pod that gossips")
    group, names = inventory.groups[facts.resource], pods_of(facts.resource)
    notes = [
        f"Could not read {one.what}: {one.problem}."
        for one in objects.unread
        if one.what != "events"
    ]
    has_min_ready = await _honours_min_ready(place, group, notes)
    step = _with_strategy(RolloutStep(target=tuple(names)), group, notes)
    if not has_min_ready:
        step = replace(step, pause=0.0)
    node = place.roster.nodes[names[0]]
    step, stop_delay = _with_shutdown(step, group, node, notes)
    step = _with_identity(step, group, node, is_volatile=bool(facts.volatile_data))
    step = _with_probe(step, group.program.container.readiness_probe, has_raft=cluster.raft)
    others = [one.resource for one in objects.workloads if one is not facts]
    if others and not inventory.selected:
        example = f"k8s:{objects.name}/{others[0].partition('/')[2]}"
        notes.append(f"Not restarted: {abbreviated(others)}. Select one as in {example}.")
    rolled = RolledWorkload(objects, facts, has_min_ready, stop_delay)
    return step, rolled, [*_describe(step, group), *notes]


async def _honours_min_ready(place: KubernetesPlace, group: Group, notes: list[str]) -> bool:
    if group.workload is None or group.workload.spec.pod_management_policy != "Parallel":
        return True
    version = "0.0"
    with suppress(KubectlError):
        versions = await place.inventory.kubectl.read(Versions, "version")
        version = versions.server_version.git_version or version
    if not is_before(version, PARALLEL_MIN_READY_SINCE):
        return True
    if group.workload.spec.min_ready_seconds:
        notes.append(
            "Assumed no pause: with `podManagementPolicy: Parallel`, Kubernetes before"
            f" {PARALLEL_MIN_READY_SINCE} ignores `minReadySeconds`."
        )
    return False


def _with_strategy(step: RolloutStep, group: Group, notes: list[str]) -> RolloutStep:
    """Set the order, the batch size and the pause."""
    names = step.target
    if group.workload is None:
        notes.append(f"Assumed the order, batch size and pause: {group.resource} was not read.")
        return replace(step, target=names[::-1])
    spec, kind = group.workload.spec, group.workload.kind
    strategy = spec.strategy or spec.update_strategy or Strategy()
    limits, step = strategy.rolling_update, replace(step, pause=float(spec.min_ready_seconds))
    if strategy.type == "Recreate":
        return replace(step, batch=len(names))
    if strategy.type == "OnDelete":
        notes.append(
            "Assumed that whoever deletes the pods, as `OnDelete` requires, does the same."
        )
    if kind == "StatefulSet":
        if 0 < limits.partition < len(names):
            notes.append(f"Its `partition` spares {plural(limits.partition, 'pod')}.")
            names = names[limits.partition :]
        step = replace(step, target=names[::-1])
    rounded = math.ceil if kind == "DaemonSet" else math.floor
    unavailable = _count(limits.max_unavailable, len(names), rounded)
    surge = _count(limits.max_surge, len(names), math.ceil)
    if unavailable and surge:
        notes.append("Assumed that all new pods of a batch start before the old ones stop.")
    return replace(step, batch=max(unavailable + surge, 1), surge=bool(surge))


def _count(value: IntOrString, total: int, rounded: Callable[[float], int]) -> int:
    return value if isinstance(value, int) else rounded(total * int(value.rstrip("%")) / 100)


def _with_shutdown(
    step: RolloutStep, group: Group, node: AttachedNode, notes: list[str]
) -> tuple[RolloutStep, float]:
    """Set how a pod stops. Also return for how long its `preStop` hook delays that."""
    hook = group.program.container.lifecycle.pre_stop
    text, grace = hook.text if hook else "", group.model.spec.termination_grace_period_seconds
    has_leave = re.search(r"\bleave\b", text) is not None
    delay = 0 if has_leave else min(sum(map(int, re.findall(r"\bsleep (\d{1,5})", text))), grace)
    if hook and not (has_leave or delay):
        notes.append("Assumed that the `preStop` hook has no effect on membership.")
    how = "leave" if has_leave or node.leaves_on_sigterm else "kill"
    return replace(step, how=how, grace=float(grace - delay), pause=step.pause + delay), delay


def _with_identity(
    step: RolloutStep, group: Group, node: AttachedNode, *, is_volatile: bool
) -> RolloutStep:
    """Set what a new pod keeps from the old one."""
    pod, product = group.model, group.program.product
    has_random_name = product.logs is not None and product.logs.random_names
    has_host_name = node.view is not None and node.view.name == pod.spec.node_name
    is_named = group.resource.startswith("statefulset/") or has_host_name
    if step.surge or has_random_name or not is_named:
        return replace(step, name="new", address="new", data="empty")
    has_host_address = pod.spec.host_network or node.host == pod.status.host_ip
    address = "same" if has_host_address else "new"
    return replace(step, address=address, data="empty" if is_volatile else "same")


def _with_probe(step: RolloutStep, probe: Probe | None, *, has_raft: bool) -> RolloutStep:
    if probe is None:
        return step
    ready: Readiness = "running"
    if has_raft and _NEEDS_LEADER.search(probe.text):
        ready = "voter" if "voter" in probe.text else "leader"
    # On average, half a period passes before a probe sees a change.
    return replace(
        step, ready=ready, ready_after=probe.initial_delay_seconds + probe.period_seconds / 2
    )


def _describe(step: RolloutStep, group: Group) -> list[str]:
    order = "before the old ones stop" if step.surge else f"starting with {step.target[0]}"
    stop = "exits without leaving"
    if step.how == "leave":
        stop = f"leaves gracefully, for which it has {step.grace:g} s"
    identity = "a new member name and address"
    if not step.replaces_nodes:
        address = "a new address" if step.address == "new" else "its address"
        identity = f"its name, {address} and {'no' if step.data == 'empty' else 'its'} data"
    ready = "Without a readiness probe, it is ready at once."
    if group.program.container.readiness_probe:
        condition = f"{_READY_TEXTS[step.ready]}, but not before {step.ready_after:g} s"
        ready = f"Assumed that its probe passes when it {condition}."
    return [
        f"Read {group.resource}: it replaces {plural(step.batch, 'pod')} at a time, {order}, with a"
        f" pause of {step.pause:g} s. A pod {stop}, and returns with {identity}.",
        f"Assumed that a new pod starts {step.downtime:g} s after the old one has exited. {ready}",
    ]

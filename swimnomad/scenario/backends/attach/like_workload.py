"""Describes how Kubernetes would restart a workload, as the arguments of a `rollout` step.

Source: kubernetes v1.34, pkg/controller/statefulset/stateful_set_control.go, updateStatefulSet;
pkg/controller/deployment/rolling.go, rolloutRolling; grafana/rollout-operator, README.md.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator
from contextlib import suppress

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated, plural
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.kubernetes.inventory import Group
from swimnomad.clusters.kubernetes.kubectl import KubectlError
from swimnomad.clusters.kubernetes.objects import IntOrString, Probe, Versions, Workload
from swimnomad.clusters.places.kubernetes import KubernetesPlace
from swimnomad.clusters.state.namespace import NamespaceFacts, WorkloadFacts
from swimnomad.errors import ClusterRefusal
from swimnomad.products.joining import Fact
from swimnomad.products.product import is_before
from swimnomad.scenario.files.like import RolledWorkload
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.rollout import Readiness, RolloutStep

PARALLEL_MIN_READY_SINCE = "1.34"
"""Earlier, a StatefulSet with the `Parallel` policy ignored `minReadySeconds`. See the pull request
kubernetes/kubernetes#130909."""
EXACT_MIN_READY_SINCE = "1.36"
"""Earlier, a StatefulSet checked its pods only every `minReadySeconds`, which about doubles the
pause. See kubernetes/kubernetes#119352 and #135428."""
_NEEDS_LEADER = re.compile(
    r"agent/health|autopilot/health|list-peers|leader.*\b(?:grep|jq)\b", re.DOTALL
)
_INGESTER_TARGETS = ("ingester", "write", "all")
_RANDOM_NAME_AT = ("randomize_node_name", "-memberlist.randomize-node-name")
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
    members, names_by_workload = set(cluster.node_places), dict[str, list[str]]()
    for pod in objects.pods:
        if pod.name in members and inventory.selected in ("", pod.workload):
            names_by_workload.setdefault(pod.workload, []).append(pod.name)
    if not names_by_workload:
        raise ClusterRefusal(f"{inventory.selected or place.title} has no pod that gossips")

    def importance(workload: WorkloadFacts) -> tuple[bool, bool, int]:
        names = names_by_workload[workload.resource]
        target = inventory.groups[workload.resource].setting(("-target",))
        return place.roster.nodes[names[0]].is_server, target in _INGESTER_TARGETS, len(names)

    candidates = (facts for facts in objects.workloads if facts.resource in names_by_workload)
    facts = max(candidates, key=importance)
    group, names = inventory.groups[facts.resource], names_by_workload[facts.resource]
    notes = list(_unread_notes(objects))
    version = await _kubernetes_version(place)
    has_min_ready = _honours_min_ready(group.workload, version, notes)
    step = _with_strategy(RolloutStep(target=tuple(names)), group, notes)
    if group.workload and has_min_ready:
        step = _with_pause(step, group.workload, version, notes)
    node = place.roster.nodes.get(group.model.metadata.name) or place.roster.nodes[names[0]]
    if node.is_server and not group.setting(node.joining.keyring_at).startswith("/"):
        notes.append("Assumed that the data outlasts a pod: the data directory was not found.")
    step, stop_delay = _with_shutdown(step, group, node, notes)
    step = _with_identity(step, group, node, is_volatile=bool(facts.volatile_data))
    step = _with_probe(step, group.program.container.readiness_probe, has_raft=cluster.raft)
    others = [resource for resource in names_by_workload if resource != facts.resource]
    if others:
        example = f"k8s:{objects.name}/{inventory.groups[others[0]].name}"
        notes.append(f"Not restarted: {abbreviated(others)}. Select one as in {example}.")
    rolled = RolledWorkload(objects, facts, has_min_ready, stop_delay)
    return step, rolled, [*_describe(step, group), *notes]


def _unread_notes(objects: NamespaceFacts) -> Iterator[str]:
    for unread in objects.unread:
        if unread.what not in ("events", "networkpolicies"):  # No rollout depends on these.
            needs = f" This needs {unread.permission}." if unread.permission else ""
            yield f"Could not read {unread.what}: {unread.problem}.{needs}"


async def _kubernetes_version(place: KubernetesPlace) -> str:
    """Return the API server's version; empty if it cannot be read."""
    with suppress(KubectlError):
        return (await place.inventory.kubectl.read(Versions, "version")).server_version.git_version
    return ""


def _with_pause(
    step: RolloutStep, workload: Workload, version: str, notes: list[str]
) -> RolloutStep:
    pause = float(workload.spec.min_ready_seconds)
    is_polled = workload.kind == "StatefulSet" and is_before(version, EXACT_MIN_READY_SINCE)
    if not (pause and is_polled):
        return replace(step, pause=pause)
    notes.append(
        f"Kubernetes before {EXACT_MIN_READY_SINCE} checks the pods only every {pause:g} s, which"
        " makes the pause up to twice as long."
    )
    return replace(step, pause=pause, poll=pause)


def _honours_min_ready(workload: Workload | None, version: str, notes: list[str]) -> bool:
    """Return whether `minReadySeconds` delays the replacement of the next pod."""
    if workload and workload.strategy.type == "OnDelete":
        return False
    if workload is None or workload.spec.pod_management_policy != "Parallel":
        return True
    if version and not is_before(version, PARALLEL_MIN_READY_SINCE):
        return True
    if workload.spec.min_ready_seconds:
        notes.append(
            "Assumed no pause: with `podManagementPolicy: Parallel`, Kubernetes before"
            f" {PARALLEL_MIN_READY_SINCE} ignores `minReadySeconds`."
        )
    return False


def _with_strategy(step: RolloutStep, group: Group, notes: list[str]) -> RolloutStep:
    """Set the order and the batch size."""
    names, workload = step.target, group.workload
    if workload is None:
        notes.append(f"Assumed the order, batch size and pause: {group.resource} was not read.")
        return replace(step, target=names[::-1])
    if workload.strategy.type == "Recreate":
        return replace(step, batch=len(names))
    if workload.strategy.type == "OnDelete":
        return replace(step, batch=_on_delete_batch(workload, len(names), notes))
    limits = workload.strategy.rolling_update
    if limits.partition >= len(names):
        notes.append("Assumed that its `partition`, which now spares all pods, is lowered to 0.")
    elif limits.partition:
        notes.append(f"Its `partition` spares {plural(limits.partition, 'pod')}.")
        step = replace(step, target=names[limits.partition :])
    if workload.kind == "StatefulSet":
        step = replace(step, target=step.target[::-1])
    rounded = math.ceil if workload.kind == "DaemonSet" else math.floor
    unavailable = _count(limits.max_unavailable, len(names), rounded)
    surge = _count(limits.max_surge, len(names), math.ceil)
    if unavailable and surge:
        notes.append("Assumed that all new pods of a batch start before the old ones stop.")
    return replace(step, batch=min(unavailable + surge, len(names)) or 1, surge=bool(surge))


def _on_delete_batch(workload: Workload, total: int, notes: list[str]) -> int:
    """Return how many pods are deleted at a time, where Kubernetes leaves that to others."""
    if "rollout-group" not in workload.metadata.labels:
        notes.append("Assumed the order and batch size: with `OnDelete`, you delete the pods.")
        return 1
    notes.append("Assumed that Grafana's rollout-operator deletes the pods, one zone at a time.")
    limit = workload.metadata.annotations.get("rollout-max-unavailable", "")
    return min(_count(limit, total, math.floor), total) or 1


def _count(value: IntOrString, total: int, rounded: Callable[[float], int]) -> int:
    """Return the number of pods that a count or a percentage stands for; 0 if it is invalid."""
    if (match := re.fullmatch(r"(\d{1,9})(%?)", str(value))) is None:
        return 0
    number, percent_sign = match.groups()
    return rounded(total * int(number) / 100) if percent_sign else int(number)


def _with_shutdown(
    step: RolloutStep, group: Group, node: AttachedNode, notes: list[str]
) -> tuple[RolloutStep, float]:
    """Set how a pod stops. Also return for how long its `preStop` hook delays that."""
    hook = group.program.container.lifecycle.pre_stop
    text, grace = hook.text if hook else "", group.model.spec.termination_grace_period_seconds
    has_leave = re.search(r"(?<!force-)\bleave\b", text) is not None
    before_leave = text.partition("leave")[0] if has_leave else text
    sleeps = [int(seconds) for seconds in re.findall(r"\bsleep (\d{1,5})", before_leave)]
    delay = min(sum(sleeps), grace)
    if hook and not (has_leave or delay):
        notes.append("Assumed that the `preStop` hook has no effect on membership.")
    how = "leave" if has_leave or node.leaves_on_sigterm else "kill"
    return replace(step, how=how, grace=float(grace - delay), pause=step.pause + delay), delay


def _with_identity(
    step: RolloutStep, group: Group, node: AttachedNode, *, is_volatile: bool
) -> RolloutStep:
    """Set what a new pod keeps from the old one."""
    if step.surge or not _keeps_name(group):
        return replace(step, name="new", address="new", data="empty")
    pod = group.model
    advertised = {node.host, _configured(group, Fact.ADVERTISE)} - {""}
    address = "same" if pod.spec.host_network or pod.status.host_ip in advertised else "new"
    return replace(step, address=address, data="empty" if is_volatile else "same")


def _configured(group: Group, fact: Fact) -> str:
    return group.setting(group.program.product.joining.facts_at.get(fact, ()))


def _keeps_name(group: Group) -> bool:
    """Return whether a new pod has the member name of the one that it replaces."""
    product, spec = group.program.product, group.model.spec
    name = _configured(group, Fact.NODE_NAME)
    if product.dskit:  # It adds a random suffix even to a configured name.
        if group.setting(_RANDOM_NAME_AT).lower() != "false":
            return False
    elif product.logs and product.logs.random_names and not name:
        return False
    if group.resource.startswith("daemonset/"):
        return name == spec.node_name if name else spec.host_network
    return group.resource.startswith("statefulset/")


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
        data = "no data" if step.data == "empty" else "its data"
        has_raft = group.program.product.has_raft  # No other data is read or simulated.
        identity = f"its name, {address} and {data}" if has_raft else f"its name and {address}"
    start = f"Assumed that a new pod starts {step.downtime:g} s after the old one has exited."
    if step.surge:
        start = "An old pod stops once the new one is ready."
    ready = "Without a readiness probe, it is ready at once."
    if group.program.container.readiness_probe:
        condition = f"{_READY_TEXTS[step.ready]}, but not before {step.ready_after:g} s"
        ready = f"Assumed that its probe passes when it {condition}."
    return [
        f"Read {group.resource}: it replaces {plural(step.batch, 'pod')} at a time, {order}, with a"
        f" pause of {step.pause:g} s. A pod {stop}, and returns with {identity}.",
        f"{start} {ready}",
    ]

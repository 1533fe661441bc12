"""Describes how Kubernetes would restart a workload, as the arguments of a `rollout` step."""

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, zip_longest

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated, listed, plural
from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.kubernetes import controllers
from swimnomad.clusters.kubernetes.inventory import Group
from swimnomad.clusters.kubernetes.objects import Probe
from swimnomad.clusters.places.kubernetes import KubernetesPlace
from swimnomad.clusters.state.namespace import NamespaceFacts, WorkloadFacts
from swimnomad.errors import ClusterRefusal
from swimnomad.products.joining import Fact
from swimnomad.products.product import is_before
from swimnomad.products.state.views import NodeView
from swimnomad.scenario.backends.attach.like_ring import INGESTERS
from swimnomad.scenario.files.like import RolledWorkload
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.rollout import Readiness, RolloutStep

_NEEDS_LEADER = re.compile(
    r"agent/health|autopilot/health|list-peers|leader.*\b(?:grep|jq)\b", re.DOTALL
)
_READY_TEXTS: dict[Readiness, str] = {
    "running": "runs",
    "leader": "knows a leader",
    "voter": "knows a leader and is a voter",
    "ring": "has been ACTIVE in the ring for its `min_ready_duration`",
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
        return place.roster.nodes[names[0]].is_server, bool(workload.is_ingester), len(names)

    candidates = [facts for facts in objects.workloads if facts.resource in names_by_workload]
    facts = max(candidates, key=importance)
    group, names = inventory.groups[facts.resource], names_by_workload[facts.resource]
    notes = list(_unread_notes(objects))
    zones = _restarted_with(facts, candidates)
    step = _with_zones(zones, names_by_workload, notes)
    step = _with_pause(step, facts, objects.version, notes)
    node = place.roster.nodes.get(group.model.metadata.name) or place.roster.nodes[names[0]]
    if node.is_server and not facts.data_directory:
        notes.append("Assumed that the data outlasts a pod: the data directory was not found.")
    step, stop_delay = _with_shutdown(step, group, node, notes)
    step = _with_identity(step, group, node, is_volatile=bool(facts.volatile_data))
    step = _with_probe(step, group.program.container.readiness_probe, cluster)
    if step.by_zone and not cluster.zones:
        step = replace(step, by_zone=False)
    others = [workload.resource for workload in candidates if workload not in zones]
    if others:
        example = f"k8s:{objects.name}/{inventory.groups[others[0]].name}"
        notes.append(f"Not restarted: {abbreviated(others)}. Select one as in {example}.")
    rolled = RolledWorkload(
        objects,
        facts,
        controllers.honours_min_ready(facts, objects.version),
        stop_delay,
        local_url=node.api_url("127.0.0.1"),
        is_named_after_pod=facts.has_shell and (node.view or NodeView()).name == node.name,
        has_extra_config=_has_extra_config(facts, group),
    )
    return step, rolled, [*_describe(step, zones, group), *notes]


def _has_extra_config(workload: WorkloadFacts, group: Group) -> bool:
    """Return False only if the file with the chart's extra configuration was read, and is empty."""
    if workload.release is None or (chart := workload.release.known_chart) is None:
        return False
    files = [one for one in group.documents if one.path.name == chart.extra_config_file]
    return bool(chart.extra_config) and (not files or any(file.entries for file in files))


def _unread_notes(objects: NamespaceFacts) -> Iterator[str]:
    for unread in objects.unread:
        if unread.what not in ("events", "networkpolicies"):  # No rollout depends on these.
            needs = f" This needs {unread.permission}." if unread.permission else ""
            yield f"Could not read {unread.what}: {unread.problem}.{needs}"


def _restarted_with(
    workload: WorkloadFacts, candidates: Sequence[WorkloadFacts]
) -> list[WorkloadFacts]:
    """Return a workload and, unless the user deletes the pods, the other zones of its component."""
    policy, group = workload.policy, workload.policy.rollout_group
    is_paced = controllers.is_run_by_operator(policy) and workload.is_ingester
    if not group or (policy.strategy == "OnDelete" and not is_paced):
        return [workload]
    return [other for other in candidates if other.policy.rollout_group == group]


def _with_zones(
    zones: Sequence[WorkloadFacts], names: Mapping[str, Sequence[str]], notes: list[str]
) -> RolloutStep:
    """Return the rollout of workloads that take turns, or start at once and keep the same pace."""
    steps = [_with_strategy(zone, names[zone.resource], notes) for zone in zones]
    if len(steps) == 1:
        return steps[0]
    if controllers.is_run_by_operator(zones[0].policy):
        targets = tuple(chain.from_iterable(step.target for step in steps))
        return replace(steps[0], target=targets, by_zone=True)
    notes.append(
        "One `helm upgrade` changes all zones, and no operator makes them wait for each other. With"
        " several zones of ingesters down, writes fail."
    )
    in_turn = chain.from_iterable(zip_longest(*(step.target for step in steps)))
    batch = sum(step.batch for step in steps)
    return replace(steps[0], target=tuple(filter(None, in_turn)), batch=batch)


def _with_strategy(workload: WorkloadFacts, names: Sequence[str], notes: list[str]) -> RolloutStep:
    """Return a rollout with the order and the batch size of one workload."""
    policy = workload.policy
    if workload.updates is None:
        notes.append(f"Assumed the order, batch size and pause: {workload.resource} was not read.")
        return RolloutStep(target=tuple(reversed(names)))
    if controllers.is_run_by_operator(policy):
        notes.append(
            "Assumed that Grafana's rollout-operator deletes the pods, one zone at a time."
        )
    elif not controllers.is_automatic(policy):
        notes.append("Assumed the order and batch size: with `OnDelete`, you delete the pods.")
    if not (order := controllers.rollout_order(workload, names)):
        notes.append("Assumed that its `partition`, which now spares all pods, is lowered to 0.")
        order = list(reversed(names))
    elif len(order) < len(names):
        notes.append(f"Its `partition` spares {plural(len(names) - len(order), 'pod')}.")
    has_surge = controllers.surge_count(workload, len(names)) > 0
    if has_surge and controllers.unavailable_count(workload, len(names)):
        notes.append("Assumed that all new pods of a batch start before the old ones stop.")
    batch = controllers.batch_size(workload, len(names))
    return RolloutStep(target=tuple(order), batch=batch, surge=has_surge)


def _with_pause(
    step: RolloutStep, workload: WorkloadFacts, version: str, notes: list[str]
) -> RolloutStep:
    pause = float(workload.policy.min_ready_seconds)
    if not pause or workload.policy.strategy == "OnDelete":
        return step
    if not controllers.honours_min_ready(workload, version):
        notes.append(
            "Assumed no pause: with `podManagementPolicy: Parallel`, Kubernetes before"
            f" {controllers.PARALLEL_MIN_READY_SINCE} ignores `minReadySeconds`."
        )
        return step
    if workload.kind != "statefulset" or not is_before(version, controllers.EXACT_MIN_READY_SINCE):
        return replace(step, pause=pause)
    notes.append(
        f"Kubernetes before {controllers.EXACT_MIN_READY_SINCE} checks the pods only every"
        f" {pause:g} s, which makes the pause up to twice as long."
    )
    return replace(step, pause=pause, poll=pause)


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
    """Return whether a new pod is the same node as the one that it replaces."""
    product, spec = group.program.product, group.model.spec
    name = _configured(group, Fact.NODE_NAME)
    # A dskit pod keeps its ring entry, and `randomize_node_name` decides about its member name.
    if not product.dskit and product.logs and product.logs.random_names and not name:
        return False
    if group.resource.startswith("daemonset/"):
        return name == spec.node_name if name else spec.host_network
    return group.resource.startswith("statefulset/")


def _with_probe(step: RolloutStep, probe: Probe | None, cluster: ScenarioCluster) -> RolloutStep:
    if probe is None:
        return step
    ready: Readiness = "running"
    has_ingesters = any(cluster.node_groups.get(name) == INGESTERS for name in step.target)
    if has_ingesters and "/ready" in probe.text:
        ready = "ring"
    elif cluster.raft and _NEEDS_LEADER.search(probe.text):
        ready = "voter" if "voter" in probe.text else "leader"
    # On average, half a period passes before a probe sees a change.
    return replace(
        step, ready=ready, ready_after=probe.initial_delay_seconds + probe.period_seconds / 2
    )


def _describe(step: RolloutStep, zones: Sequence[WorkloadFacts], group: Group) -> list[str]:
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
    resources, batch = listed([zone.resource for zone in zones]), plural(step.batch, "pod")
    order = f"zone by zone, {order}" if step.by_zone else order
    return [
        f"Read {resources}: a rollout replaces {batch} at a time, {order}, with a pause of"
        f" {step.pause:g} s. A pod {stop}, and returns with {identity}.",
        f"{start} {ready}",
    ]

"""Turns the objects of a namespace into facts. `workloads.py` describes the workloads."""

import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime

from msgspec.structs import replace

from swimnomad.base.redaction import redact
from swimnomad.clusters.kubernetes.inventory import Group, Inventory
from swimnomad.clusters.kubernetes.kubectl import KubectlError
from swimnomad.clusters.kubernetes.objects import (
    ContainerStatus,
    Event,
    NetworkPolicy,
    Pod,
    StateDetails,
    Versions,
)
from swimnomad.clusters.kubernetes.workloads import describe_workload
from swimnomad.clusters.state.namespace import (
    Exit,
    NamespaceFacts,
    PodFacts,
)
from swimnomad.live.runtime.nurseries import run_for_each

WARNINGS_MAX = 2
LINES_MAX = 2
TAILS_MAX = 5
"""Maximum number of pods whose previous log is quoted."""
_TEXT_MAX = 200


async def read_facts(inventory: Inventory) -> NamespaceFacts:
    """Read the events and policies, and describe the pods as they were last listed."""
    events = await inventory.list_all(Event, "events", "--field-selector=involvedObject.kind=Pod")
    policies = await inventory.list_all(NetworkPolicy, "networkpolicies") or ()
    pods = describe_pods(inventory, events or ())

    async def add_last_lines(pod: PodFacts) -> None:
        container = f"--container={inventory.groups[pod.workload].program.container.name}"
        # Until the next start, the container that has exited is still the current one.
        which = ["--previous"] if pod.is_running else []
        with suppress(KubectlError):  # Reading the whole logs reports a missing permission.
            log = await inventory.kubectl.run("logs", pod.name, container, "--tail=50", *which)
            lines = [_excerpt(line) for line in log.decode(errors="replace").splitlines()]
            pods[pod.name] = replace(pod, last_lines=tuple(filter(None, lines))[-LINES_MAX:])

    await run_for_each(add_last_lines, [pod for pod in pods.values() if pod.last_exit][:TAILS_MAX])
    workloads = (
        describe_workload(group, inventory, policies) for group in inventory.groups.values()
    )
    return NamespaceFacts(
        context=inventory.kubectl.context,
        name=inventory.kubectl.namespace,
        time=time.time(),
        pods=tuple(pods.values()),
        workloads=tuple(workloads),
        version=await _version(inventory),
        unread=tuple(inventory.unread.values()),
        notes=tuple(dict.fromkeys(inventory.notes)),
    )


async def _version(inventory: Inventory) -> str:
    with suppress(KubectlError):
        return (await inventory.kubectl.read(Versions, "version")).server_version.git_version
    return ""


def _excerpt(text: str) -> str:
    return redact(" ".join(text.split()))[:_TEXT_MAX]


def _seconds(moment: datetime | None) -> float:
    return moment.timestamp() if moment else 0.0


def describe_pods(inventory: Inventory, events: Sequence[Event] = ()) -> dict[str, PodFacts]:
    """Describe the cluster's pods, by name."""
    events_by_uid = defaultdict(list)
    for event in events:
        events_by_uid[event.involved_object.uid].append(event)
    new_revisions = {key: _new_revision(group) for key, group in inventory.groups.items()}
    return {
        pod.metadata.name: _pod_facts(
            pod,
            inventory.groups[pod.owner],
            events_by_uid[pod.metadata.uid],
            is_updated=pod.revision == new_revisions[pod.owner],
        )
        for pod in inventory.pods
    }


def _pod_facts(pod: Pod, group: Group, events: Sequence[Event], *, is_updated: bool) -> PodFacts:
    container = group.program.container.name
    latest = group.workload.status.update_revision if group.workload else ""
    statuses = (status for status in pod.status.container_statuses if status.name == container)
    status = next(statuses, ContainerStatus(name=container))
    waiting = _obstacle(pod, status)
    warnings = dict.fromkeys(
        _excerpt(f"{event.reason}: {event.message}") for event in events if event.type == "Warning"
    )
    # A warning about the probe proves nothing: it also fails on a program that has crashed.
    killed = f"Container {container} failed liveness probe"
    return PodFacts(
        name=pod.metadata.name,
        workload=pod.owner,
        address=pod.status.pod_ip,
        created=_seconds(pod.metadata.creation_timestamp),
        is_running=status.state.running is not None,
        is_ready=pod.is_ready,
        is_terminating=pod.metadata.deletion_timestamp is not None,
        is_updated=is_updated,
        revision=pod.revision,
        is_outdated=latest not in ("", pod.revision),
        is_resized=latest == pod.revision and _has_own_limit(pod, group),
        is_guaranteed=pod.status.qos_class == "Guaranteed",
        waiting_reason=waiting.reason,
        waiting_message=_excerpt(waiting.message),
        restarts=status.restart_count,
        last_exit=_last_exit(status),
        failed_liveness=any(event.message.startswith(killed) for event in events),
        warnings=tuple(warnings)[-WARNINGS_MAX:],
    )


def _has_own_limit(pod: Pod, group: Group) -> bool:
    """Return whether a pod's memory limit differs from one that its workload's template sets."""

    def limit_in(model: Pod) -> object:
        containers = {container.name: container for container in model.spec.containers}
        container = containers.get(group.program.container.name)
        return container and container.resources.limits.get("memory")

    declared = limit_in(group.workload.spec.template) if group.workload else None
    return bool(declared) and limit_in(pod) != declared


def _last_exit(status: ContainerStatus) -> Exit | None:
    if (ended := status.state.terminated or status.last_state.terminated) is None:
        return None
    started, finished = _seconds(ended.started_at), _seconds(ended.finished_at)
    return Exit(ended.reason, ended.exit_code, finished, finished - started if started else 0.0)


def _obstacle(pod: Pod, status: ContainerStatus) -> StateDetails:
    """Return why a container does not start: it, an init container or the pod is waiting."""
    for condition in pod.status.conditions:
        if (condition.type, condition.status) == ("PodScheduled", "False"):
            return StateDetails(reason=condition.reason, message=condition.message)
    for init in pod.status.init_container_statuses:
        if init.state.waiting and init.state.waiting.reason != "PodInitializing":
            return replace(init.state.waiting, reason=f"Init:{init.state.waiting.reason}")
    return status.state.waiting or StateDetails()


def _new_revision(group: Group) -> str | None:
    """Return the revision that a workload is rolling out; None if no rollout is in progress."""
    # With OnDelete, the status can keep the old revision after the last pod was replaced. See
    # kubernetes/kubernetes#73492.
    if group.workload and group.workload.strategy.type != "OnDelete":
        status = group.workload.status
        if status.update_revision != status.current_revision:
            return status.update_revision
    revisions = {pod.revision for pod in group.pods}
    return group.model.revision if len(revisions) > 1 else None

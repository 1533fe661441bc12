"""Rules for pods that crash, do not start, or have a new address."""

from collections.abc import Iterator

from swimnomad.base.prose import abbreviated, times
from swimnomad.clusters.state.namespace import NamespaceFacts, PodFacts, WorkloadFacts
from swimnomad.products.product import Product
from swimnomad.products.state.views import Reading
from swimnomad.tools.diagnose.findings import Finding
from swimnomad.tools.diagnose.state.kubernetes.repairs import PodRepairs
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.wording import by_number, finding

START_TIME = 120.0
"""Seconds that a new pod may take to start."""
RECENT_TIME = 900.0
"""Seconds for which an OOM kill or repeated crashes count, although the pod runs again."""
CRASHES_MIN = 3
"""Minimum number of exits for a ready pod to be in a crash loop. An unready pod needs only two."""
_STARTING = ("", "ContainerCreating", "PodInitializing")
_BACKING_OFF = "CrashLoopBackOff"
_SIGKILL_CODE = 137
_SUMMARIES = {
    "oom-killed": ("was killed for lack of memory", "were killed for lack of memory"),
    "liveness-probe": ("is restarted by its liveness probe", "are restarted by a liveness probe"),
    "crash-loop": ("keeps exiting", "keep exiting"),
    "pod-pending": ("cannot start", "cannot start"),
    "rejoin-age": (
        "refuses to start, because it has been offline for too long",
        "refuse to start, because they have been offline for too long",
    ),
}


def cause_of(product: Product, pod: PodFacts, now: float) -> str:
    """Return the cause of a pod's trouble; empty if it has none."""
    if pod.is_terminating:
        return ""
    if pod.waiting_reason not in (*_STARTING, _BACKING_OFF):
        return "pod-pending"
    if (ended := pod.last_exit) is None:
        return "pod-pending" if not pod.is_running and now - pod.created > START_TIME else ""
    if pod.is_running and now - ended.time >= RECENT_TIME:
        return ""
    if (limit := product.rejoin_limit) and limit.setting in " ".join(pod.last_lines):
        return "" if pod.is_ready else "rejoin-age"
    if ended.reason == "OOMKilled":
        return "" if pod.is_resized and pod.is_ready else "oom-killed"
    # A pod in a crash loop runs for a moment after each restart, which must not hide the loop.
    exits = pod.restarts if pod.is_running else pod.restarts + 1
    # The restarts may have added up over months, so the last run must have been short too.
    is_repeated = exits >= (CRASHES_MIN if pod.is_ready else 2) and ended.uptime < RECENT_TIME
    if is_repeated or pod.waiting_reason == _BACKING_OFF:
        return "liveness-probe" if pod.failed_liveness else "crash-loop"
    return ""


def find_broken_pods(cluster: Cluster, objects: NamespaceFacts) -> Iterator[Finding]:
    """Yield a finding for each cause and workload. The zones of one component count as one."""
    groups: dict[tuple[str, str], list[PodFacts]] = {}
    for pod, cause in _causes(cluster.product, objects):
        zones = objects.workload_of(pod).policy.rollout_group
        groups.setdefault((cause, zones or pod.workload), []).append(pod)
    uncovered = {pod.name for pods in groups.values() for pod in pods}
    for (cause, _), pods in groups.items():
        names, repairs = [pod.name for pod in pods], PodRepairs(cluster, objects)
        repairs.add_for(cause, pods, uncovered)
        uncovered -= repairs.rolled_back
        yield finding(
            cause,
            names,
            f"{abbreviated(names)} {by_number(names, *_SUMMARIES[cause])}.",
            [(pod.name, text) for pod in pods for text in _evidence(pod, objects.workload_of(pod))],
            repairs=repairs.repairs,
            advice=repairs.advice,
        )


def _causes(product: Product, objects: NamespaceFacts) -> Iterator[tuple[PodFacts, str]]:
    causes = [(pod, cause_of(product, pod, objects.time)) for pod in objects.pods]
    short_of_memory = {pod.workload for pod, cause in causes if cause == "oom-killed"}
    for pod, cause in causes:
        # The container runtime sometimes misses an OOM kill, and reports only the signal.
        is_killed = pod.last_exit is not None and pod.last_exit.code == _SIGKILL_CODE
        if cause == "crash-loop" and is_killed and pod.workload in short_of_memory:
            yield pod, "oom-killed"
        elif cause:
            yield pod, cause


def _evidence(pod: PodFacts, workload: WorkloadFacts) -> Iterator[str]:
    parts = [pod.status]
    if pod.restarts:
        parts.append(f"restarted {times(pod.restarts)}")
    if ended := pod.last_exit:
        parts.append(f"last exit: {ended.reason}, code {ended.code}")
        if ended.reason == "OOMKilled":
            yield "; ".join([*parts, f"memory limit {workload.memory_limit or 'not set'}"])
            return
    yield "; ".join(parts)
    if pod.last_lines:
        yield from (f"logged: {line}" for line in pod.last_lines)
    elif pod.waiting_message:
        yield pod.waiting_message
    warnings = [warning for warning in pod.warnings if not warning.startswith("BackOff")]
    yield from warnings[-1:]


def find_moved_pods(objects: NamespaceFacts, reading: Reading) -> Iterator[Finding]:
    """Yield the running pods that their peers still list at an address which no pod has."""
    hosts = {pod.address for pod in objects.pods} | {view.host for view in reading.views}
    host_by_name = {view.name: view.host for view in reading.views if view.gossip_port}
    sightings = [
        (view, member)
        for view in reading.views
        for member in view.members or ()
        if member.name in host_by_name and member.host not in hosts and member.status != "left"
        if member.pool == view.pool
    ]
    if not (names := list(dict.fromkeys(member.name for _, member in sightings))):
        return
    yield finding(
        "address-change",
        names,
        f"{abbreviated(names)} {by_number(names, 'has a new address', 'have new addresses')} after"
        " a restart, and peers still list the old one.",
        [
            (
                view.name,
                f"lists {old.name} as {old.status} at {old.host}, not {host_by_name[old.name]}",
            )
            for view, old in sightings
        ],
        advice=[
            "Wait five minutes, and restart no other pod meanwhile: peers accept a new address only"
            " after they have marked the old one failed.",
            "To avoid this in the next rollout, run `swimnomad tune --scenario rollout --like"
            f" k8s:{objects.name}`.",
        ],
    )


def pod_remarks(product: Product, objects: NamespaceFacts) -> tuple[list[str], list[str]]:
    """Return the possible problems and the notes for pods without a finding."""
    pods = [pod for pod in objects.pods if not cause_of(product, pod, objects.time)]
    doubts = []
    if unready := [f"{pod.name} ({pod.status})" for pod in pods if pod.status != "ready"]:
        doubts.append(f"Not ready: {abbreviated(unready)}.")
    if rolling := sorted({pod.workload for pod in objects.pods if pod.is_updated}):
        doubts.append(f"A rollout of {abbreviated(rolling)} has not finished.")
    if resized := [pod.name for pod in pods if pod.is_resized and _was_killed(pod, objects.time)]:
        doubts.append(
            f"It is not known whether the recent OOM kill of {abbreviated(resized)} came before the"
            " resize. The pod template still has the old limit."
        )
    restarts = [
        f"{pod.name} {times(pod.restarts)} (last: {ended.reason}, code {ended.code})"
        for pod in pods
        if pod.restarts and (ended := pod.last_exit)
    ]
    return doubts, [f"Restarted earlier: {abbreviated(restarts)}."] if restarts else []


def _was_killed(pod: PodFacts, now: float) -> bool:
    ended = pod.last_exit
    return ended is not None and ended.reason == "OOMKilled" and now - ended.time < RECENT_TIME

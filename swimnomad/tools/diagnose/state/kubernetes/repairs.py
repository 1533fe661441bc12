"""Decides which change a broken pod needs, and has the planner find a safe way to make it."""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Iterator, Sequence
from pathlib import PurePosixPath

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated
from swimnomad.clusters.kubernetes import command_lines, controllers
from swimnomad.clusters.state.namespace import HelmRelease, NamespaceFacts, PodFacts, WorkloadFacts
from swimnomad.tools.diagnose.findings import Repair, RepairStep
from swimnomad.tools.diagnose.state.kubernetes.commands import (
    Kubectl,
    exec_step,
    replacement_risk,
    retried,
)
from swimnomad.tools.diagnose.state.model.changes import Change, RaiseMemory, Undo
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.rollout import Rollout
from swimnomad.tools.diagnose.state.planning.rollouts import plan_rollout
from swimnomad.tools.diagnose.state.planning.search import Plan
from swimnomad.tools.diagnose.state.pod_commands import flush_instruction
from swimnomad.tools.diagnose.state.rendering import repair_of
from swimnomad.tools.diagnose.state.wording import NOTHING_LOST, manual

LIMIT_MIN = 256
"""The lowest memory limit to suggest, in MiB."""
UPGRADE_TIME = 120.0
"""Seconds within which the changes of one `helm upgrade` reach all its workloads."""
SUSPECT_TIME = 86_400.0
"""Seconds for which a finished upgrade is offered as the cause of its pods' trouble."""
_UNITS = {"": 1, "k": 10**3, "M": 10**6, "G": 10**9, "Ki": 2**10, "Mi": 2**20, "Gi": 2**30}
_ROLLBACK_ADVICE = (
    "Do not use `kubectl rollout undo`: it keeps the new ConfigMaps, so a pod fails at its next"
    " restart. Correct your values file before the next upgrade."
)
_CONFLICT_ADVICE = (
    "If a later upgrade sets a field differently than kubectl has, Helm 3 undoes the change, and"
    " Helm 4 reports a conflict, which `--force-conflicts` overrides."
)


class PodRepairs:
    """Collects the repairs of one finding, the safest first, and the advice that goes with them."""

    def __init__(self, cluster: Cluster, objects: NamespaceFacts) -> None:
        self._cluster, self._objects = cluster, objects
        self.repairs: list[Repair] = []
        self.advice: list[str] = []

    def add_for(self, cause: str, pods: Sequence[PodFacts]) -> None:
        """Add the repairs of pods that have one cause, and belong to one component."""
        if cause == "rejoin-age":
            self._add_rejoin(pods)
            return
        self._add_undo(pods)
        if not (cause == "oom-killed" and self._add_memory(pods)):
            self._add_instruction(cause, pods[0])

    def add_plan(
        self,
        condition: str,
        change: Change,
        broken: Collection[str] = (),
        *,
        may_resize: bool = False,
    ) -> bool:
        """Add the repair that makes a change, and return whether there is a safe one."""
        if any(one.operator or not one.has_template for one in change.workloads) and not may_resize:
            return False
        if not (moves := plan_rollout(self._cluster, change, broken, may_resize=may_resize)):
            return False
        shell, result = Kubectl(self._cluster), moves[-1].after.rollout
        assert result is not None
        shell.risks += _leftovers(result)
        repair = repair_of(self._cluster, Plan((), moves), shell)
        self.repairs.append(replace(repair, condition=condition))
        self.advice += shell.advice
        if result.is_released and change.release and not change.needs_helm:
            self.advice.append(command_lines.chart_advice(change.release))
        return True

    def _workloads_of(self, pods: Sequence[PodFacts]) -> tuple[WorkloadFacts, ...]:
        resources = {pod.workload for pod in pods}
        return tuple(one for one in self._objects.workloads if one.resource in resources)

    # --- the latest change ------------------------------------------------------------------------

    def _add_undo(self, pods: Sequence[PodFacts]) -> None:
        workloads = self._workloads_of(pods)
        release = workloads[0].release
        if release and (not release.is_installed or release.is_edited):
            release = None
        others = self._upgraded_with(release, workloads) if release else ()
        changed = frozenset(
            pod.name
            for workload in (*workloads, *others)
            for pod in self._objects.pods_of(workload)
            if pod.is_updated or (release and self._is_from_upgrade(pod, workload))
        )
        if not changed.issuperset(pod.name for pod in pods):
            return
        change = Undo(workloads, release, others, changed_pods=changed)
        what = "`helm upgrade`" if release else "change to the workload"
        if self.add_plan(
            f"the latest {what} is the cause, and can be undone", change, _names(pods)
        ):
            self.advice += [
                _ROLLBACK_ADVICE if release else command_lines.drift_advice(workloads[0])
            ]
        elif release:
            running = sorted(changed.difference(_names(pods)))
            self.advice.append(
                f"`{change.helm_command(self._objects)}` would undo the latest upgrade, but also"
                f" replace {abbreviated(running or _names(pods))} in an order that can stop writes,"
                " or lose data that is on no persistent volume."
            )

    def _upgraded_with(
        self, release: HelmRelease, workloads: Sequence[WorkloadFacts]
    ) -> tuple[WorkloadFacts, ...]:
        """Return the other workloads that the same upgrade has changed, or is still changing."""

        def is_upgraded(workload: WorkloadFacts) -> bool:
            if workload.release is None or workload.release.name != release.name:
                return False
            is_rolling = any(pod.is_updated for pod in self._objects.pods_of(workload))
            since = abs(workload.release.upgraded - release.upgraded)
            return is_rolling or (release.upgraded > 0 and since <= UPGRADE_TIME)

        return tuple(
            filter(is_upgraded, (w for w in self._objects.workloads if w not in workloads))
        )

    def _is_from_upgrade(self, pod: PodFacts, workload: WorkloadFacts) -> bool:
        """Return whether a pod has the template of a recent upgrade, whose rollout may be over."""
        upgraded = workload.release.upgraded if workload.release else 0.0
        is_recent = self._objects.time - upgraded <= SUSPECT_TIME
        return is_recent and pod.created >= upgraded and not pod.is_outdated

    # --- memory -----------------------------------------------------------------------------------

    def _add_memory(self, pods: Sequence[PodFacts]) -> bool:
        workloads = self._workloads_of(pods)
        if not (limit := max(_mebibytes(workload.memory_limit) for workload in workloads)):
            return False
        higher = _quantity(max(2 * limit, LIMIT_MIN))
        change = self._memory_change(workloads, higher)
        condition, names = f"the limit is too low, and {higher} is enough", _names(pods)
        is_resized = False
        if workloads[0].loses_data and controllers.can_resize(self._objects.version):
            is_resized = self.add_plan(condition, change, names, may_resize=True)
        is_replaced = self.add_plan(
            "Kubernetes refuses to resize the pods" if is_resized else condition, change, names
        )
        self.advice += self._lasting_memory(change, is_resized=is_resized)
        return is_resized or is_replaced

    def _memory_change(self, workloads: tuple[WorkloadFacts, ...], limit: str) -> RaiseMemory:
        release = workloads[0].release
        if release is None or not (release.is_installed and release.resources_key):
            return RaiseMemory(workloads, limit=limit)
        sharing = (
            workload
            for workload in self._objects.workloads
            if workload not in workloads and workload.release
            if (workload.release.name, workload.release.resources_key)
            == (release.name, release.resources_key)
        )
        return RaiseMemory(workloads, release, tuple(sharing), limit=limit)

    def _lasting_memory(self, change: RaiseMemory, *, is_resized: bool) -> Iterator[str]:
        """Say how the limit outlasts the next upgrade, and what that upgrade does."""
        workload = change.workloads[0]
        if workload.release and (key := workload.release.resources_key):
            yield f"Put `{key}.limits.memory: {change.limit}` into your values file too."
        if change.release is None:
            yield command_lines.drift_advice(workload)
        elif workload.kind == "statefulset":  # Only then does the plan use kubectl too.
            yield _CONFLICT_ADVICE
        if is_resized:
            yield "A resized pod keeps its limit only until it is replaced."
        if workload.is_ingester:
            yield from self._hazards(workload)

    def _hazards(self, workload: WorkloadFacts) -> Iterator[str]:
        """Warn of what follows if the user changes a workload's template."""
        policy, has_peers = workload.policy, len(self._objects.pods_of(workload)) > 1
        if (
            workload.is_server
            and policy.is_parallel
            and policy.strategy != "OnDelete"
            and has_peers
        ):
            yield (
                f"A change to the template of {workload.resource} also stops a running server at"
                " once, which can lose the quorum. Switch its `updateStrategy` to `OnDelete` first."
            )
        if workload.is_ingester and policy.rollout_group and policy.strategy != "OnDelete":
            yield (
                "An upgrade that changes the ingesters' template restarts all zones at once, which"
                " stops writes meanwhile."
            )
        if workload.needs_flush:
            yield (
                "A rollout deletes the ingesters' unflushed data, unless they get a persistent"
                " volume. So first, for each running ingester:"
                f" {flush_instruction(self._cluster.product)}."
            )

    # --- other causes -----------------------------------------------------------------------------

    def _add_rejoin(self, pods: Sequence[PodFacts]) -> None:
        limit, workload = self._cluster.product.rejoin_limit, self._objects.workload_of(pods[0])
        assert limit is not None
        steps: list[RepairStep] = []
        for pod in pods:
            if workload.has_shell and workload.data_directory:
                path = str(PurePosixPath(workload.data_directory, limit.file))
                # Its container runs for a minute at each attempt, and no new pod is needed.
                steps.append(retried(exec_step(self._objects, pod, "rm", "-f", path)))
            else:
                steps.append(manual(pod.name, f"Remove only `{limit.file}` from its `data_dir`."))
        wait = command_lines.wait_for_state(self._objects, _names(pods))
        steps.append(RepairStep(pods[0].name, "run", command=wait))
        condition = (
            "the cluster has not been rebuilt, or recovered with peers.json, in the meantime"
        )
        self.repairs.append(Repair(condition, NOTHING_LOST, tuple(steps)))
        key = workload.release.extra_config_key if workload.release else ""
        self.advice += [
            "Although the error suggests wiping the data directory, keep it: the data is intact.",
            f"To allow a longer downtime, raise `{limit.setting}`, which is 168h by default"
            + (f", in the chart's `{key}`." if key else "."),
        ]

    def _add_instruction(self, cause: str, pod: PodFacts) -> None:
        name, workload, objects = pod.name, self._objects.workload_of(pod), self._objects
        logs = objects.kubectl("logs", name, f"--container={workload.container}", "--previous")
        describe = objects.kubectl("describe", "pod", name)
        text = {
            "oom-killed": f"Give {workload.resource} more memory, or a node that has more free.",
            "liveness-probe": f"Give the liveness probe of {workload.resource} more time. It must"
            " not depend on a leader or on peers.",
            "crash-loop": f"Read why it exits with `{logs}`, and correct {workload.resource}.",
            "pod-pending": f"Provide what it waits for: `{describe}`.",
        }[cause]
        condition, steps = f"{name} is still needed", (manual(name, text),)
        self.repairs.append(Repair(condition, replacement_risk(workload), steps))
        self.advice += [command_lines.drift_advice(workload), *self._hazards(workload)]


def _names(pods: Sequence[PodFacts]) -> list[str]:
    return [pod.name for pod in pods]


def _leftovers(result: Rollout) -> Iterator[str]:
    """Say what remains of lost data, what else a plan applies, and what it leaves unfinished."""
    objects = result.objects
    if wiped := result.zones_of(result.wiped):
        has_others = wiped < result.zones_of(_names(objects.pods))
        yield "Only the other ingesters' copies remain." if has_others else "No other copy exists."
    for workload in result.workloads:
        pods = objects.pods_of(workload)
        is_staged = any(pod.is_outdated for pod in pods) and not isinstance(result.change, Undo)
        if is_staged and workload.resource in result.edited:
            yield f"The new pods also get an earlier change to {workload.resource} that is pending."
        if workload.resource in result.held:
            yield (
                f"{workload.resource} stays at `OnDelete`, since its other pods cannot be replaced"
                " safely now. Once all run, replace those one at a time, and then run"
                f" `{command_lines.resume_rollout(objects, workload)}`."
            )


def _mebibytes(quantity: str) -> int:
    """Return a memory limit in MiB; 0 if there is none, or it has a rare form."""
    match = re.fullmatch(r"(\d{1,15}(?:\.\d+)?)(|[kMG]|[KMG]i)", quantity)
    return math.ceil(float(match[1]) * _UNITS[match[2]] / 2**20) if match else 0


def _quantity(mebibytes: int) -> str:
    """Format a limit as Kubernetes stores it. Helm 4 would take another form for a conflict."""
    return f"{mebibytes}Mi" if mebibytes % 1024 else f"{mebibytes // 1024}Gi"

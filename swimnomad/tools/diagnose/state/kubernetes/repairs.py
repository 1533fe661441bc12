"""Decides which change a broken pod needs, and has the planner find a safe way to make it."""

import math
import re
from collections.abc import Collection, Iterator, Sequence
from pathlib import PurePosixPath

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated
from swimnomad.clusters.kubernetes import command_lines, controllers
from swimnomad.clusters.state.namespace import NamespaceFacts, PodFacts, WorkloadFacts
from swimnomad.tools.diagnose.findings import Repair, RepairStep
from swimnomad.tools.diagnose.state.kubernetes.commands import (
    Kubectl,
    exec_step,
    replacement_risk,
    retried,
)
from swimnomad.tools.diagnose.state.kubernetes.undoing import undo_for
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
_UNITS = {"": 1, "k": 10**3, "M": 10**6, "G": 10**9, "Ki": 2**10, "Mi": 2**20, "Gi": 2**30}
_ROLLBACK_ADVICE = (
    "Roll back only once: a second rollback returns to the bad revision. `kubectl rollout undo` is"
    " not enough, since it keeps the new ConfigMaps. Correct your values file too."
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
        self.rolled_back: frozenset[str] = frozenset()
        """The broken pods that a rollback among the repairs covers."""

    def add_for(self, cause: str, pods: Sequence[PodFacts], all_broken: Collection[str]) -> None:
        """Add the repairs of pods that have one cause, and belong to one component.

        `all_broken` are the broken pods of all findings that no earlier rollback covers.
        """
        if cause == "rejoin-age":
            self._add_rejoin(pods)
            return
        if not (cause == "oom-killed" and self._add_memory(pods)):
            self._add_instruction(cause, pods[0])
        if pods[0].name not in all_broken:
            self.advice.insert(0, "The rollback above covers these pods too.")
        elif undo := undo_for(self._objects, pods, all_broken):
            self._add_undo(undo, undo.changed_pods.intersection(all_broken), pods)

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

    def _add_undo(self, undo: Undo, broken: frozenset[str], pods: Sequence[PodFacts]) -> None:
        what = "`helm upgrade`" if undo.release else "change to the workload"
        if self.add_plan(f"the latest {what} is the cause, and can be undone", undo, broken):
            if all(pod.is_updated for pod in pods):  # A rollout that is stuck is the likely cause.
                self.repairs.insert(0, self.repairs.pop())
            self.rolled_back = broken
            self.advice += [_ROLLBACK_ADVICE] if undo.release else []
        elif undo.release:
            replaced = abbreviated(sorted(undo.changed_pods - broken or broken))
            self.advice.append(
                f"`{undo.helm_command(self._objects)}` would undo the latest upgrade, but also"
                f" replace {replaced} in an order that can stop writes, or lose data that is on no"
                " persistent volume."
            )

    # --- memory -----------------------------------------------------------------------------------

    def _add_memory(self, pods: Sequence[PodFacts]) -> bool:
        resources = {pod.workload for pod in pods}
        workloads = tuple(one for one in self._objects.workloads if one.resource in resources)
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
        """Yield advice on how to keep the new memory limit after the next upgrade.

        For an ingester, also warn of what that upgrade does to its pods.
        """
        workload = change.workloads[0]
        if workload.release and (key := workload.release.resources_key):
            yield f"Put `{key}.limits.memory: {change.limit}` into your values file too."
        if change.release is None:
            yield command_lines.drift_advice(workload)
        # Only the plan for a StatefulSet uses both kubectl and Helm.
        elif workload.kind == "statefulset":
            yield _CONFLICT_ADVICE
        if is_resized:
            yield "A resized pod keeps its limit only until it is replaced."
        if workload.is_ingester:
            yield from self._hazards(workload)

    def _hazards(self, workload: WorkloadFacts) -> Iterator[str]:
        """Warn of what follows if the user changes a workload's template."""
        policy, has_peers = workload.policy, len(self._objects.pods_of(workload)) > 1
        is_rolling = policy.strategy != "OnDelete"
        if workload.is_server and has_peers and is_rolling and policy.is_parallel:
            yield (
                f"A change to the template of {workload.resource} also stops a running server at"
                " once, which can lose the quorum. Switch its `updateStrategy` to `OnDelete` first."
            )
        if workload.is_ingester and policy.rollout_group and is_rolling:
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
        if pod.is_outdated:
            self.advice.append(f"{name} has an earlier template. If that is the cause, delete it.")
        self.advice += [command_lines.drift_advice(workload), *self._hazards(workload)]


def _names(pods: Sequence[PodFacts]) -> list[str]:
    return [pod.name for pod in pods]


def _leftovers(result: Rollout) -> Iterator[str]:
    """Yield notes on the state after a plan.

    They say which copies of deleted data remain, which pending changes the plan also applies, and
    which workloads it leaves at `OnDelete`.
    """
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

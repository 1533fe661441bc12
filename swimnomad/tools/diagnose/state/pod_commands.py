"""Writes the commands for the actions on workloads and pods."""

from collections.abc import Collection, Iterable, Sequence

from swimnomad.base.prose import abbreviated
from swimnomad.clusters.kubernetes import command_lines, controllers
from swimnomad.clusters.state.namespace import WorkloadFacts
from swimnomad.products.product import Product
from swimnomad.tools.diagnose.findings import RepairStep
from swimnomad.tools.diagnose.state.commands import Shell, Steps
from swimnomad.tools.diagnose.state.model.changes import RaiseMemory
from swimnomad.tools.diagnose.state.model.rollout import Rollout
from swimnomad.tools.diagnose.state.wording import manual

_STARTED = "jsonpath={.status.phase}=Running"
_READY = "condition=Ready"


def flush_instruction(product: Product) -> str:
    """Say how to save the data of a running ingester, as a clause about "it"."""
    assert product.ingesters is not None
    return f"send it `POST {product.ingesters.flush_path}`, and wait until its flush queue is empty"


def _run(subject: str, *commands: str) -> Steps:
    return (RepairStep(subject, "run", command=command) for command in commands)


class PodCommands:
    """Builds the steps of one action.

    `rollout` is the state before the action. If the action changes templates, the state already has
    that change.
    """

    def __init__(self, rollout: Rollout, shell: Shell) -> None:
        self._rollout, self._objects, self._shell = rollout, rollout.objects, shell
        shell.advice.append(command_lines.STOP_ADVICE)

    def hold(self, workload: WorkloadFacts) -> Steps:
        """Switch a StatefulSet to `OnDelete`."""
        return _run(workload.name, command_lines.hold_rollout(self._objects, workload))

    def resume(self, workload: WorkloadFacts) -> Steps:
        """Restore the strategy of a StatefulSet."""
        return _run(workload.name, command_lines.resume_rollout(self._objects, workload))

    def edit(self, workload: WorkloadFacts) -> Steps:
        """Change a template with kubectl."""
        yield from _run(workload.name, self._rollout.change.edit(self._objects, workload))
        yield from self._wait_for_controllers([workload])

    def change_release(self) -> Steps:
        """Change the templates with Helm."""
        change = self._rollout.change
        assert change.release is not None
        yield from _run(change.workloads[0].name, change.helm_command(self._objects))
        yield from self._wait_for_controllers(self._rollout.workloads)

    def _wait_for_controllers(self, workloads: Iterable[WorkloadFacts]) -> Steps:
        """Wait for the rollouts that can finish without the deletion of a broken pod."""
        rollout = self._rollout
        for workload in workloads:
            is_stuck = workload.kind == "statefulset" and rollout.pods_in(workload, rollout.down)
            if rollout.doomed(workload) and not is_stuck:
                yield from self._wait_for_rollout(workload)

    def _wait_for_rollout(self, workload: WorkloadFacts) -> Steps:
        if controllers.is_run_by_operator(workload.policy):
            yield manual(workload.name, "Wait until the rollout-operator has replaced its pods.")
        else:
            words = "rollout", "status", workload.resource, f"--timeout={command_lines.WAIT}"
            yield from _run(workload.name, self._objects.kubectl(*words))

    def replace_broken(self, workload: WorkloadFacts, pods: Sequence[str]) -> Steps:
        """Delete pods that are down. Those with unflushed data go one zone at a time."""
        has_own_zones = workload.is_ingester and not workload.policy.rollout_group
        groups = [[pod] for pod in pods] if has_own_zones and workload.loses_data else [pods]
        state = self._rollout
        is_automatic = controllers.is_automatic(state.current(workload).policy)
        for group in groups:
            yield from self._delete(group, is_automatic=is_automatic)
            earlier, state = state.starting, state.with_repaired(group)
            if state.starting:
                yield from self._wait_for_new_pods(workload, group, _STARTED)
                continue
            if is_automatic:
                yield from self._wait_for_rollout(workload)
            else:
                yield from self._wait_for_new_pods(workload, group, _READY)
            yield from self._wait_until_ready(earlier)

    def _wait_for_new_pods(
        self, workload: WorkloadFacts, pods: Sequence[str], condition: str
    ) -> Steps:
        """Wait until the replacements of deleted pods meet a condition of `kubectl wait`."""
        if workload.keeps_pod_names:
            yield from _run(pods[0], *command_lines.wait_for_pods(self._objects, pods, condition))
        else:
            state = "ready" if condition == _READY else "running"
            text = f"Wait until its new pods are {state}. They have new names."
            yield manual(workload.name, text)

    def _wait_until_ready(self, replaced: Collection[str]) -> Steps:
        """Wait for those of some replaced pods that still exist under their names."""
        pods = self._rollout.select(replaced)
        if names := [pod.name for pod in pods if self._objects.workload_of(pod).keeps_pod_names]:
            yield from _run(names[0], command_lines.wait_for_state(self._objects, names))

    def _delete(self, pods: Sequence[str], *, is_automatic: bool) -> Steps:
        if not is_automatic:
            yield from _run(pods[0], *command_lines.delete_pods(self._objects, pods))
            return
        # The controller may have replaced a pod already, and its successor must stay.
        for pod in self._rollout.select(pods):
            which = [pod.name, "--ignore-not-found"]
            if pod.revision:
                revision = f"--selector=controller-revision-hash={pod.revision}"
                which = [f"--field-selector=metadata.name={pod.name}", revision]
            yield from _run(pod.name, command_lines.start_deletion(self._objects, *which))
        yield from _run(pods[0], command_lines.wait_for_deletion(self._objects, pods))

    def replace_running(
        self, workload: WorkloadFacts, pods: Sequence[str], *, is_gated: bool
    ) -> Steps:
        """Delete running pods one at a time; with `is_gated`, each once a quorum can spare it."""
        objects, product = self._objects, self._shell.cluster.product
        if workload.needs_flush:
            flush = flush_instruction(product)
            which = pods[0] if len(pods) == 1 else f"each of {abbreviated(pods)} in turn"
            text = f"For {which}: {flush}. Then delete it, and wait until the new pod is ready."
            yield manual(workload.name, text)
            return
        for pod in pods:
            if is_gated:
                yield from _run(
                    pod, *command_lines.delete_when_safe(objects, workload, pod, product)
                )
            else:
                yield from _run(pod, *command_lines.delete_pods(objects, [pod]))
            # Without a quorum, a server may be ready only once the others have the change too.
            needs_others = workload.is_server and not self._rollout.has_quorum
            condition = _STARTED if needs_others else _READY
            yield from self._wait_for_new_pods(workload, [pod], condition)

    def resize(self, change: RaiseMemory) -> Steps:
        """Raise the limit of each broken pod, and wait until its container has started again."""
        pods = self._rollout.select(self._rollout.broken)
        for pod in pods:
            yield from _run(pod.name, change.resize(self._objects, pod))
        names = [pod.name for pod in pods]
        yield from _run(names[0], command_lines.wait_for_state(self._objects, names))

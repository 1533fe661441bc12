"""Rewrites the steps of a repair as kubectl commands that need no shell in the image."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from urllib.parse import urlencode, urlsplit

from msgspec.structs import replace

from swimnomad.clusters.state.namespace import NamespaceFacts, PodFacts, WorkloadFacts
from swimnomad.products.product import Product
from swimnomad.products.state.views import Reading
from swimnomad.tools.diagnose.findings import Finding, Repair, RepairStep
from swimnomad.tools.diagnose.state.repairs import NOTHING_LOST, manual

MANAGED_ADVICE = (
    "If Helm or an operator manages the object, make the change there, or it is undone."
)
ONLY_VOLUMES_KEPT = "A pod that is replaced loses what is not on a persistent volume."
_RAFT_DATA_LOST = "A pod that is replaced loses its Raft data. Save a snapshot first."
_FILE_ADVICE = (
    "kubectl cannot change a pod's files, or stop its process. Use `kubectl debug`, or mount the"
    " volume in another pod. A replaced pod has a new address, which `peers.json` must have too."
)
REDIRECT_ADVICE = "kubectl reports status code 302 as an error, but it means that this has worked."
_TOKEN_ADVICE = "With ACLs, add `-token`: a command in a pod does not get your variables."


def kubectl_step(objects: NamespaceFacts, subject: str, *arguments: str) -> RepairStep:
    """Return a step about a pod or another object, which runs wherever the user's kubectl does."""
    return RepairStep(subject, "run", command=objects.kubectl(*arguments))


def replacement_risk(workload: WorkloadFacts) -> str:
    """Say what it can cost to replace some pods of a workload."""
    return _RAFT_DATA_LOST if workload.loses_raft_data else ONLY_VOLUMES_KEPT


def rollout_risk(workload: WorkloadFacts) -> str:
    """Say what a change to a workload's pod template can cost."""
    outage = ", which can stop writes for a while" if workload.is_server else ""
    return f"All pods of {workload.resource} are replaced{outage}. {replacement_risk(workload)}"


class Translator:
    """Adapts the findings on a cluster's state to its pods.

    Args:
        product: The product.
        objects: Its pods and workloads.
        reading: The last reading, which shows the pod behind each node.
        voters: The names of the voters; empty without Raft.
    """

    def __init__(
        self, product: Product, objects: NamespaceFacts, reading: Reading, voters: Collection[str]
    ) -> None:
        self._objects, self._voters = objects, voters
        self._has_raft = product.has_raft
        self._programs = product.layout.programs if product.layout else ()
        self._servers = [workload for workload in objects.workloads if workload.is_server]
        self._loses_raft_data = any(workload.loses_raft_data for workload in self._servers)
        self._pods = {pod.name: pod for pod in objects.pods}
        """The pods by their own names and by those of their nodes."""
        by_address = {pod.address: pod for pod in objects.pods if pod.address}
        for view in reading.views:
            if pod := by_address.get(urlsplit(view.url).hostname or ""):
                self._pods[view.name] = pod

    def translate(self, finding: Finding) -> Finding:
        """Return a finding with the repairs that can be done on Kubernetes."""
        by_steps: dict[tuple[RepairStep, ...], Repair] = {}
        advice = list(finding.advice)
        for repair in finding.repairs:
            steps, condition = tuple(self._steps(repair.steps, advice)), repair.condition
            if steps in by_steps:
                condition = f"{by_steps[steps].condition}, or {condition}"
            if steps:
                by_steps[steps] = Repair(condition, self._risk(repair), steps)
        return replace(
            finding, repairs=tuple(by_steps.values()), advice=tuple(dict.fromkeys(advice))
        )

    def _risk(self, repair: Repair) -> str:
        """Return the risk of a repair, given that restarting a process means replacing its pod."""
        steps_on_pods = (step for step in repair.steps if step.node in self._pods)
        if all(step.action == "run" for step in steps_on_pods):
            return repair.risk
        loss = _RAFT_DATA_LOST if self._loses_raft_data else ONLY_VOLUMES_KEPT
        return loss if repair.risk == NOTHING_LOST else f"{repair.risk} {loss}"

    def _steps(self, steps: Sequence[RepairStep], advice: list[str]) -> Iterator[RepairStep]:
        """Translate the steps of one repair, and add the advice that they need."""
        actions = {step.action for step in steps}
        nodes = list(dict.fromkeys(step.node for step in steps))
        if actions == {"start"}:
            return self._start(nodes)
        if actions == {"stop", "start"}:
            return map(self._restart, nodes)
        if "stop" in actions:
            advice.append(_FILE_ADVICE)
        if any(map(self._runs_product, steps)):
            advice.append(_TOKEN_ADVICE)
        if any(step.node in self._pods and step.command.startswith("curl ") for step in steps):
            advice.append(REDIRECT_ADVICE)
        return map(self._step, steps)

    def _restart(self, node: str) -> RepairStep:
        pod = self._pods.get(node)
        if pod and self._objects.workload_of(pod).has_template:
            return kubectl_step(self._objects, pod.name, "delete", "pod", pod.name)
        return manual(node, "Restart it. If its pod is deleted, nothing may create it again.")

    def _start(self, nodes: Sequence[str]) -> Iterator[RepairStep]:
        """Yield the steps that bring nodes back, except those that run or have lost their data."""
        replicas: dict[str, int] = {}
        for node in nodes:
            if pod := self._pods.get(node):
                if not pod.is_running:
                    yield manual(node, "Repair its pod, or wait until that has started.")
            elif node in self._voters and self._loses_raft_data:
                continue
            elif scaling := self._scaling_for(node):
                resource, count = scaling
                replicas[resource] = max(count, replicas.get(resource, 0))
            elif self._has_raft:
                yield manual(node, "Start it with its data. No pod in this namespace has its name.")
        for resource, count in replicas.items():
            yield kubectl_step(self._objects, resource, "scale", resource, f"--replicas={count}")

    def _scaling_for(self, node: str) -> tuple[str, int] | None:
        """Return the StatefulSet that has dropped a node, and the replicas that it should have."""
        for workload in self._objects.workloads:
            if workload.kind != "statefulset" or workload.replicas is None:
                continue
            ordinal = re.fullmatch(rf"{re.escape(workload.name)}-(\d{{1,4}})", node)
            needed = int(ordinal[1]) + 1 if ordinal else 0
            # A voter that is in no member list is known only by its address.
            if node in self._voters and self._servers == [workload]:
                needed = max(needed, len(self._voters))
            if needed > workload.replicas:
                return workload.resource, needed
        return None

    def _runs_product(self, step: RepairStep) -> bool:
        """Return whether a step runs the product's own program, which the image has."""
        return step.node in self._pods and step.command.partition(" ")[0] in self._programs

    def _step(self, step: RepairStep) -> RepairStep:
        match step.action:
            case "run":
                return self._run(step)
            case "stop" | "start":
                return manual(step.node, f"{step.action.capitalize()} the process.")
            case "write":
                return manual(step.node, f"Write `{step.path}`: `{step.content}`")
            case "delete":
                return manual(step.node, f"Delete `{step.path}`.")
            case "manual":
                return step

    def _run(self, step: RepairStep) -> RepairStep:
        words = shlex.split(step.command)
        if step.node not in self._pods:
            return manual(step.node, f"Run `{step.command}`.")
        if words[-1].startswith("@"):  # It imports what was exported from another pod.
            return manual(step.node, f"Copy the file to its pod, and run `{step.command}` there.")
        pod = self._pods[step.node]
        if self._runs_product(step):
            container = f"--container={self._objects.workload_of(pod).container}"
            # The API was read through the pod's loopback address, so it listens there.
            address = re.compile(rf"//\[?{re.escape(pod.address)}\]?:")
            command = (address.sub("//127.0.0.1:", word) for word in words)
            return kubectl_step(
                self._objects, pod.name, "exec", pod.name, container, "--", *command
            )
        match words:
            case ["curl", *_, "--data-urlencode", form_field, url]:
                return self._post(pod, url, form_field)
            case _:
                return manual(step.node, f"Run `{step.command}` with its volume.")

    def _post(self, pod: PodFacts, url: str, form_field: str) -> RepairStep:
        """Return the step that has the API server send a POST request to a pod."""
        target = urlsplit(url)
        key, _, value = form_field.partition("=")
        proxy = f"/api/v1/namespaces/{self._objects.name}/pods/{pod.name}:{target.port}/proxy"
        path = f"{proxy}{target.path}?{urlencode({key: value})}"
        return kubectl_step(self._objects, pod.name, "create", "--raw", path, "-f", "/dev/null")

"""Rewrites the steps of a repair as kubectl commands that need no shell in the image."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from urllib.parse import urlencode, urlsplit

from msgspec.structs import replace

from swimnomad.clusters.state.namespace import NamespaceFacts, PodFacts, WorkloadFacts
from swimnomad.products.product import Product
from swimnomad.products.state.views import Reading
from swimnomad.tools.diagnose.findings import Finding, Repair, RepairStep
from swimnomad.tools.diagnose.state.repairs import manual

_FILE_ADVICE = (
    "kubectl cannot change a pod's files, or stop its process. Use `kubectl debug`, or mount the"
    " volume in another pod. A replaced pod has a new address, which `peers.json` must have too."
)
_TOKEN_ADVICE = "With ACLs, add `-token`: a command in a pod does not get your variables."


def kubectl_step(objects: NamespaceFacts, subject: str, *arguments: str) -> RepairStep:
    """Return a step about a pod or another object, which runs wherever the user's kubectl does."""
    return RepairStep(subject, "run", command=objects.kubectl(*arguments))


def restart_risk(objects: NamespaceFacts, workload: WorkloadFacts) -> str:
    """Say what a change to a workload's pod template can cost."""
    if workload.is_server and workload.volatile_data:
        return "All its pods are replaced, and their Raft data may be lost. Save a snapshot first."
    risk = f"All pods of {workload.resource} are replaced"
    if workload.is_server:
        return f"{risk}, which can stop writes for a while."
    return f"{risk}, and lose what is only in their memory."


class Translator:
    """Adapts the findings on a cluster's state to its pods.

    Args:
        product: The product.
        objects: Its pods and workloads.
        reading: The last reading, which shows the pod behind each node.
        voters: The number of voters; 0 without Raft.
    """

    def __init__(
        self, product: Product, objects: NamespaceFacts, reading: Reading, voters: int
    ) -> None:
        self._objects, self._voters = objects, voters
        self._programs = product.layout.programs if product.layout else ()
        by_address = {pod.address: pod for pod in objects.pods}
        hosts = {view.name: urlsplit(view.url).hostname or "" for view in reading.views}
        self._pods: Mapping[str, PodFacts] = {pod.name: pod for pod in objects.pods} | {
            name: by_address[host] for name, host in hosts.items() if host in by_address
        }

    def finding(self, found: Finding) -> Finding:
        """Return a finding with the repairs that can be done on Kubernetes."""
        by_steps: dict[tuple[RepairStep, ...], Repair] = {}
        for repair in found.repairs:
            steps = self._steps(repair.steps)
            if same := by_steps.get(steps):
                repair = replace(same, condition=f"{same.condition}, or {repair.condition}")
            if steps:
                by_steps[steps] = replace(repair, steps=steps)
        advice = list(found.advice)
        if any(step.action == "stop" for one in found.repairs for step in one.steps):
            has_manual = any(
                step.content.startswith("Stop") for steps in by_steps for step in steps
            )
            advice += [_FILE_ADVICE] if has_manual else []
        if any(" exec " in step.command for steps in by_steps for step in steps):
            advice.append(_TOKEN_ADVICE)
        return replace(found, repairs=tuple(by_steps.values()), advice=tuple(advice))

    def _steps(self, steps: Sequence[RepairStep]) -> tuple[RepairStep, ...]:
        actions = {step.action for step in steps}
        if actions == {"start"}:
            started = (self._start(step.node) for step in steps)
            return tuple({step.command or step: step for step in started if step}.values())
        if actions == {"stop", "start"} and all(step.node in self._pods for step in steps):
            names = dict.fromkeys(self._pods[step.node].name for step in steps)
            return tuple(kubectl_step(self._objects, one, "delete", "pod", one) for one in names)
        return tuple(map(self._step, steps))

    def _start(self, node: str) -> RepairStep | None:
        """Return the step that brings a node back; None if it runs, or cannot come back."""
        if pod := self._pods.get(node):
            return None if pod.is_running else manual(node, "Repair its pod, as described above.")
        for workload in self._objects.workloads:
            if workload.kind != "statefulset" or (workload.is_server and workload.volatile_data):
                continue
            ordinal = re.fullmatch(rf"{re.escape(workload.name)}-(\d{{1,4}})", node)
            needed = max(int(ordinal[1]) + 1 if ordinal else 0, self._voters * workload.is_server)
            if workload.replicas is not None and needed > workload.replicas:
                scale = "scale", workload.resource, f"--replicas={needed}"
                return kubectl_step(self._objects, workload.resource, *scale)
        if self._voters and not any(one.volatile_data for one in self._objects.workloads):
            return manual(node, "Start it with its data. No pod in this namespace has its name.")
        return None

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
        (program, *arguments), pod = shlex.split(step.command), self._pods.get(step.node)
        if pod and program == "curl":  # The API server sends the request that forgets an instance.
            url, (key, _, value) = urlsplit(arguments[-1]), arguments[-2].partition("=")
            proxy = f"/api/v1/namespaces/{self._objects.name}/pods/{pod.name}:{url.port}/proxy"
            path = f"{proxy}{url.path}?{urlencode({key: value})}"
            return kubectl_step(self._objects, pod.name, "create", "--raw", path, "-f", "/dev/null")
        if pod and program in self._programs:
            container = f"--container={self._objects.workload_of(pod).container}"
            # The API was read through the pod's loopback address, so it listens there.
            address = re.compile(rf"//\[?{re.escape(pod.address)}\]?:")
            local = (address.sub("//127.0.0.1:", word) for word in arguments)
            exec_ = "exec", pod.name, container, "--", program, *local
            return kubectl_step(self._objects, pod.name, *exec_)
        return manual(step.node, f"Run `{step.command}` with its volume.")

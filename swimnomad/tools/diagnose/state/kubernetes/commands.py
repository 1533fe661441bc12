"""Writes the steps of actions on nodes as kubectl commands, or else as manual instructions."""

import re
import shlex
from collections.abc import Sequence
from urllib.parse import urlencode, urlsplit

from swimnomad.clusters.kubernetes.command_lines import delete_pods, drift_advice
from swimnomad.clusters.state.namespace import NamespaceFacts, PodFacts, WorkloadFacts
from swimnomad.tools.diagnose.findings import RepairStep
from swimnomad.tools.diagnose.state.commands import (
    ImpossibleStep,
    Shell,
    Steps,
    arguments,
    raft_directory,
)
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Node
from swimnomad.tools.diagnose.state.pod_commands import flush_instruction
from swimnomad.tools.diagnose.state.wording import manual

ONLY_VOLUMES_KEPT = "A pod that is replaced loses what is not on a persistent volume."
_RAFT_DATA_LOST = "A pod that is replaced loses its Raft data. Save a snapshot first."
_FILE_ADVICE = (
    "kubectl cannot keep a pod's process stopped. To change its files meanwhile, mount the volume"
    " in another pod. A replaced pod has a new address, which `peers.json` must have too."
)
_RETURN_ADVICE = (
    "Kubernetes starts a server's pod again as soon as it can. Delete the volumes of the servers"
    " that are gone before that happens, or they can elect a second leader."
)
RESTART_SCRIPT = "(sleep 1; kill -INT 1) >/dev/null 2>&1 &"
"""A shell script that restarts the container in which it runs.

It sends SIGINT, because a server may leave the cluster on SIGTERM, and PID 1 ignores a SIGKILL from
within its container. Without the delay, the script could be killed before it has exited.
"""
REDIRECT_ADVICE = "kubectl reports status code 302 as an error, but it means that this has worked."
_TOKEN_ADVICE = "With ACLs, add `-token`: a command in a pod does not get your variables."


def kubectl_step(objects: NamespaceFacts, subject: str, *words: str) -> RepairStep:
    """Return a step about a pod or another object, which runs wherever the user's kubectl does."""
    return RepairStep(subject, "run", command=objects.kubectl(*words))


def exec_step(objects: NamespaceFacts, pod: PodFacts, *words: str) -> RepairStep:
    """Return a step that runs a command next to the product."""
    container = f"--container={objects.workload_of(pod).container}"
    return kubectl_step(objects, pod.name, "exec", pod.name, container, "--", *words)


def retried(step: RepairStep) -> RepairStep:
    """Return a step that repeats a command until it succeeds, and fails after about 10 minutes."""
    loop = f"for try in $(seq 200); do {step.command} && exit; sleep 3; done; exit 1"
    return RepairStep(step.node, "run", command=f"({loop})")


def replacement_risk(workload: WorkloadFacts) -> str:
    """Say what it can cost to replace some pods of a workload."""
    return _RAFT_DATA_LOST if workload.loses_raft_data else ONLY_VOLUMES_KEPT


class Kubectl(Shell):
    """The steps of one repair, for nodes that run in pods."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        assert cluster.objects is not None
        self._objects = cluster.objects
        self._servers = [workload for workload in self._objects.workloads if workload.is_server]
        self._loses_raft_data = any(workload.loses_raft_data for workload in self._servers)

    def _note_replacement(self, node: Node) -> None:
        """Add the risk of restarting a node, which means replacing its pod."""
        if self.cluster.pod_of(node):
            self.risks.append(_RAFT_DATA_LOST if self._loses_raft_data else ONLY_VOLUMES_KEPT)

    def bring_back(self, nodes: Sequence[Node]) -> Steps:
        replicas: dict[str, int] = {}
        for node in nodes:
            pod = self.cluster.pod_of(node)
            if (pod and pod.is_running) or (node.is_server and self._loses_raft_data):
                raise ImpossibleStep(f"{node.name} runs already, or has lost its data")
            if pod:
                yield self.by_hand(node, "Repair its pod, or wait until that has started.")
            elif scaling := self._scaling_for(node):
                resource, count = scaling
                replicas[resource] = max(count, replicas.get(resource, 0))
            elif self.cluster.product.has_raft:
                text = "Start it with its data. No pod in this namespace has its name."
                yield self.by_hand(node, text)
            else:
                raise ImpossibleStep(f"no workload creates a pod named {node.name}")
        for resource, count in replicas.items():
            yield kubectl_step(self._objects, resource, "scale", resource, f"--replicas={count}")
        scaled = (one for one in self._objects.workloads if one.resource in replicas)
        self.advice += map(drift_advice, scaled)

    def _scaling_for(self, node: Node) -> tuple[str, int] | None:
        """Return the StatefulSet that has dropped a node, and the replicas that it should have."""
        for workload in self._objects.workloads:
            if workload.kind != "statefulset" or workload.replicas is None:
                continue
            ordinal = re.fullmatch(rf"{re.escape(workload.name)}-(\d{{1,4}})", node.name)
            needed = int(ordinal[1]) + 1 if ordinal else 0
            # A voter that is in no member list is known only by its address.
            if node.key in self.cluster.seats and self._servers == [workload]:
                needed = max(needed, len(self.cluster.voters))
            if needed > workload.replicas:
                return workload.resource, needed
        return None

    def start(self, node: Node) -> RepairStep:
        return self.by_hand(node, "Start the process.")

    def stop(self, node: Node) -> RepairStep:
        self.advice.append(_FILE_ADVICE)
        return self.by_hand(node, "Stop the process.")

    def restart(self, node: Node) -> Steps:
        pod = self.cluster.pod_of(node)
        if pod and self._objects.workload_of(pod).has_template:
            workload = self._objects.workload_of(pod)
            if workload.needs_flush:
                yield manual(pod.name, f"First {flush_instruction(self.cluster.product)}.")
            self._note_replacement(node)
            for command in delete_pods(self._objects, [pod.name]):
                yield RepairStep(pod.name, "run", command=command)
        else:
            text = "Restart it. If its pod is deleted, nothing may create it again."
            yield self.by_hand(node, text)

    def by_hand(self, node: Node, instruction: str) -> RepairStep:
        self._note_replacement(node)
        return super().by_hand(node, instruction)

    def run(self, template: str, via: Node, *targets: str) -> RepairStep:
        if (pod := self.cluster.pod_of(via)) is None:
            return _to_run(super().run(template, via, *targets))
        self.advice.append(_TOKEN_ADVICE)
        return self._exec(pod, *_on_loopback(template, via, targets))

    def _exec(self, pod: PodFacts, *words: str) -> RepairStep:
        return exec_step(self._objects, pod, *words)

    def wait_for_leader(self, via: Node) -> RepairStep:
        if (pod := self.cluster.pod_of(via)) is None:
            return manual(via.name, "Wait until there is a leader.")
        self.advice.append(_TOKEN_ADVICE)
        return retried(self._exec(pod, *_on_loopback(self.tools.list_peers, via, ())))

    def recover(self, servers: Sequence[Node], content: str, note: str) -> Steps:
        """Write `peers.json` in running pods, and restart only their containers.

        Unlike a new pod, a restarted container keeps the address that the file names.
        """
        pods = [pod for pod in map(self.cluster.pod_of, servers) if pod and self._has_shell(pod)]
        directories = list(filter(None, map(raft_directory, servers)))
        if note or not len(pods) == len(directories) == len(servers):
            yield from super().recover(servers, content, note)
            return
        if any(map(self.cluster.pod_of, (one for one in self.cluster.voters if not one.is_up))):
            self.advice.append(_RETURN_ADVICE)
        for node, pod, directory in zip(servers, pods, directories, strict=True):
            yield self._exec(pod, "cp", "-a", str(directory), self.backup_path(node, "raft-backup"))
            path = str(directory / "peers.json")
            yield self._exec(pod, "sh", "-c", 'printf %s "$0" >"$1"', content, path)
        yield from (self._exec(pod, "sh", "-c", RESTART_SCRIPT) for pod in pods)
        yield self.wait_for_leader(servers[0])

    def _has_shell(self, pod: PodFacts) -> bool:
        return self._objects.workload_of(pod).has_shell

    def export_keys(self, on: Node, source: Node, file: str) -> RepairStep:
        return _to_run(super().export_keys(on, source, file), " in its pod")

    def import_keys(self, on: Node, target: Node, file: str) -> RepairStep:
        return _to_run(super().import_keys(on, target, file), " in its pod")

    def post(self, via: Node, path: str, field: str, value: str) -> RepairStep:
        """Have the API server send a POST request to a pod."""
        if (pod := self.cluster.pod_of(via)) is None:
            return _to_run(super().post(via, path, field, value))
        self.advice.append(REDIRECT_ADVICE)
        url = urlsplit(via.view.url)
        proxy = f"/api/v1/namespaces/{self._objects.name}/pods/{pod.name}:{url.port}/proxy"
        target = f"{proxy}{url.path}{path}?{urlencode({field: value})}"
        return kubectl_step(self._objects, pod.name, "create", "--raw", target, "-f", "/dev/null")

    def on_files(self, node: Node, *words: str) -> RepairStep:
        return _to_run(super().on_files(node, *words), " with its volume")

    def write(self, node: Node, path: str, content: str) -> RepairStep:
        return self.by_hand(node, f"Write `{shlex.quote(path)}`: `{content}`")


def _on_loopback(template: str, via: Node, targets: Sequence[str]) -> list[str]:
    """Fill in a command for a node's own pod. Its API was read through the loopback address."""
    url = urlsplit(via.view.url)
    return arguments(template, url._replace(netloc=f"127.0.0.1:{url.port}").geturl(), targets)


def _to_run(step: RepairStep, where: str = "") -> RepairStep:
    """Return a manual step for a command that kubectl cannot run."""
    return manual(step.node, f"Run `{step.command}`{where}.")

"""The changes to pod templates that a repair can need.

`edit` and `helm_command` write commands, and are called only to render a finished plan.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass

from swimnomad.clusters.kubernetes import command_lines
from swimnomad.clusters.state.namespace import HelmRelease, NamespaceFacts, PodFacts, WorkloadFacts


@dataclass(frozen=True)
class Change:
    """A change to the pod templates of some workloads.

    Attributes:
        workloads: The workloads that need the change.
        release: The Helm release that can make the change; None if only kubectl can.
        shared_with: The other workloads that Helm would change too.
    """

    workloads: tuple[WorkloadFacts, ...]
    release: HelmRelease | None = None
    shared_with: tuple[WorkloadFacts, ...] = ()

    @property
    def needs_helm(self) -> bool:
        """Whether only Helm can make the change."""
        return False

    @property
    def helm_changes_more(self) -> bool:
        """Whether Helm would change the templates again after kubectl has made the change."""
        return False

    def outdates(self, pod: PodFacts) -> bool:
        """Return whether a pod must be replaced to match the changed template."""
        return True

    def edit(self, objects: NamespaceFacts, workload: WorkloadFacts) -> str:
        """Return the kubectl command that makes the change in one workload."""
        raise NotImplementedError

    def helm_command(self, objects: NamespaceFacts) -> str:
        """Return the Helm command that makes the change in all workloads."""
        raise NotImplementedError


@dataclass(frozen=True, kw_only=True)
class RaiseMemory(Change):
    """Gives the product's container a higher memory limit."""

    limit: str

    @property
    def helm_changes_more(self) -> bool:
        return any(workload.has_go_memory_limit for workload in self.workloads)

    def edit(self, objects: NamespaceFacts, workload: WorkloadFacts) -> str:
        flags = f"--containers={workload.container}", f"--limits=memory={self.limit}"
        return objects.kubectl("set", "resources", workload.resource, *flags)

    def helm_command(self, objects: NamespaceFacts) -> str:
        assert self.release is not None
        return command_lines.helm_upgrade(objects, self.release, "--set-json", self.value)

    @property
    def value(self) -> str:
        """The chart's value as `KEY=JSON`.

        It lists all resources, and not only the memory limit, because it may replace a preset.
        """
        assert self.release is not None
        resources = self.workloads[0].resources or {}
        raised = {**resources, "limits": {**resources.get("limits", {}), "memory": self.limit}}
        return f"{self.release.resources_key}={json.dumps(raised, separators=(',', ':'))}"

    def resize(self, objects: NamespaceFacts, pod: PodFacts) -> str:
        """Return the command that raises the limit of a pod without replacing the pod."""
        parts = ("limits", "requests") if pod.is_guaranteed else ("limits",)
        resources = {part: {"memory": self.limit} for part in parts}
        container = {"name": objects.workload_of(pod).container, "resources": resources}
        patch = f"--patch={json.dumps({'spec': {'containers': [container]}})}"
        return objects.kubectl("patch", "pod", pod.name, "--subresource=resize", patch)


@dataclass(frozen=True, kw_only=True)
class Undo(Change):
    """Returns to the previous templates. `changed_pods` were created from the present ones."""

    changed_pods: frozenset[str]

    @property
    def needs_helm(self) -> bool:
        return self.release is not None  # kubectl would keep the release's new ConfigMaps.

    def outdates(self, pod: PodFacts) -> bool:
        return pod.name in self.changed_pods

    def edit(self, objects: NamespaceFacts, workload: WorkloadFacts) -> str:
        return objects.kubectl("rollout", "undo", workload.resource)

    def helm_command(self, objects: NamespaceFacts) -> str:
        assert self.release is not None
        return command_lines.helm(objects, self.release, "rollback")


@dataclass(frozen=True, kw_only=True)
class Annotate(Change):
    """Adds annotations to the pods."""

    annotations: Mapping[str, str]

    def edit(self, objects: NamespaceFacts, workload: WorkloadFacts) -> str:
        spec = {"template": {"metadata": {"annotations": self.annotations}}}
        return command_lines.patch(objects, workload, spec)


class RestartAll(Change):
    """Changes nothing but the time of the last restart."""

    def edit(self, objects: NamespaceFacts, workload: WorkloadFacts) -> str:
        return objects.kubectl("rollout", "restart", workload.resource)

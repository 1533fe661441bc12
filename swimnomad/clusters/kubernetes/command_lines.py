"""Writes the kubectl and Helm commands that `diagnose` and `tune` print. swimnomad runs none."""

import json
import shlex
from collections.abc import Mapping, Sequence

from swimnomad.clusters.state.links import CONNECT
from swimnomad.clusters.state.namespace import HelmRelease, NamespaceFacts, WorkloadFacts
from swimnomad.products.product import Product

WAIT = "10m"
"""How long a printed command waits. The kubelet delays a restart by up to 5 minutes."""
STOP_ADVICE = "Run the commands in order, and stop at the first that fails."


def patch(objects: NamespaceFacts, workload: WorkloadFacts, spec: Mapping[str, object]) -> str:
    """Return the command that merges fields into a workload's `spec`."""
    return objects.kubectl("patch", workload.resource, f"--patch={json.dumps({'spec': spec})}")


def hold_rollout(objects: NamespaceFacts, workload: WorkloadFacts) -> str:
    """Return the command after which a StatefulSet replaces only the pods that are deleted."""
    return patch(objects, workload, {"updateStrategy": {"type": "OnDelete", "rollingUpdate": None}})


def resume_rollout(objects: NamespaceFacts, workload: WorkloadFacts) -> str:
    """Return the command that gives a StatefulSet back the strategy that was read."""
    policy, strategy = workload.policy, dict[str, object](type="RollingUpdate")
    if policy.has_limits:
        limits = {"maxUnavailable": policy.max_unavailable} if policy.max_unavailable != 1 else {}
        strategy["rollingUpdate"] = {"partition": policy.partition, **limits}
    return patch(objects, workload, {"updateStrategy": strategy})


def start_deletion(objects: NamespaceFacts, *which: str) -> str:
    """Return the command that deletes pods without waiting. `wait_for_deletion` must follow it.

    kubectl's own wait can hang: if a StatefulSet replaces a pod at once, kubectl may wait for the
    new pod to be deleted. Source: kubernetes/kubernetes#135562.
    """
    return objects.kubectl("delete", "pod", *which, "--wait=false")


def wait_for_deletion(objects: NamespaceFacts, pods: Sequence[str]) -> str:
    """Return the command that waits until no pod with one of these names is terminating.

    It has no time limit, because an ingester's grace period can be longer than `WAIT`.
    """
    output = "--output=jsonpath={..deletionTimestamp}"
    query = objects.kubectl("get", "pod", *pods, "--ignore-not-found", output)
    return f'(while terminating=$({query}) || exit; [ -n "$terminating" ]; do sleep 1; done)'


def delete_pods(objects: NamespaceFacts, pods: Sequence[str]) -> list[str]:
    """Return the commands that delete pods, and wait until they are gone."""
    return [start_deletion(objects, *pods), wait_for_deletion(objects, pods)]


def delete_when_safe(
    objects: NamespaceFacts, workload: WorkloadFacts, pod: str, product: Product
) -> list[str]:
    """Return the commands that delete a server's pod once the others form a quorum."""
    target = f"k8s:{objects.name}/{workload.name}"
    gate = ["swimnomad", "cluster", "status", "--attach", target, "--safe-to-stop", pod]
    if product.api is not None and not product.api.relay_path:
        container = f"--container={workload.container}"
        gate += ["--link-check", f"{objects.kubectl('exec', container)} {{node}} -- {CONNECT}"]
    deletion, wait = delete_pods(objects, [pod])
    return [f"{shlex.join([*gate, '--wait', WAIT])} && {deletion}", wait]


def wait_for_pods(
    objects: NamespaceFacts, pods: Sequence[str], condition: str = "condition=Ready"
) -> list[str]:
    """Return the commands that wait for a StatefulSet to create pods, and then for their state."""
    creations = [wait_for_state(objects, [pod], "create") for pod in pods]
    return [*creations, wait_for_state(objects, pods, condition)]


def wait_for_state(
    objects: NamespaceFacts, pods: Sequence[str], condition: str = "condition=Ready"
) -> str:
    """Return the command that waits for pods. Unless it waits for `create`, they must exist."""
    return objects.kubectl("wait", f"--for={condition}", f"--timeout={WAIT}", "pod", *pods)


def helm(objects: NamespaceFacts, release: HelmRelease, verb: str) -> str:
    """Return a Helm command on a release, such as `rollback`."""
    context = [f"--kube-context={objects.context}"] if objects.context else []
    return shlex.join(["helm", *context, "-n", release.namespace, *verb.split(), release.name])


def helm_upgrade(objects: NamespaceFacts, release: HelmRelease, *flags: str) -> str:
    """Return the command that changes some values, and keeps the others and the chart's version.

    No object says where a chart came from, so the user must set the variable `CHART`.
    """
    upgrade = f'{helm(objects, release, "upgrade")} "${{CHART:?}}" --reuse-values'
    if release.chart_version:
        return f"{upgrade} {shlex.join([f'--version={release.chart_version}', *flags])}"
    # HashiCorp's labels lack the version. With an empty one, Helm would install the latest chart.
    lookup = f"{helm(objects, release, 'get metadata')} | sed -n 's/^VERSION: //p'"
    return f'version=$({lookup}) && {upgrade} --version="${{version:?}}" {shlex.join(flags)}'


def chart_advice(release: HelmRelease) -> str:
    """Say what `helm_upgrade` needs."""
    example = f", such as `CHART={release.known_chart.reference}`" if release.known_chart else ""
    return f"First set CHART to the chart of the release {release.name}{example}."


def drift_advice(workload: WorkloadFacts) -> str:
    """Say what becomes of a change that kubectl makes to a workload or its Services."""
    if workload.operator:
        return f"Make the change in the {workload.operator} too, or its operator undoes it."
    if (release := workload.release) is None:
        return "Make the change in your manifests too."
    if not release.is_installed:
        return (
            f"The objects come from the chart {release.chart or release.name}, which another tool"
            " applies. Make the change in its values too, or that tool may undo it."
        )
    return (
        f"Make the change in the values of the Helm release {release.name} too. If the chart sets a"
        " field differently, the next upgrade undoes the change with Helm 3, and reports a conflict"
        " with Helm 4."
    )

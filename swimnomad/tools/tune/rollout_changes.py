"""What `tune` may change about a workload's rollout, and the commands that make such a change.

A chart's templates are fixed. So under Helm, a change is one of the chart's values, or it is made
to a field that the chart does not set. Any other would be lost in the next upgrade.
"""

import json
from collections.abc import Iterator

from swimnomad.base import hcl
from swimnomad.clusters.kubernetes import command_lines, controllers
from swimnomad.products.charts import Chart, key_for
from swimnomad.products.product import Product
from swimnomad.scenario.files.like import RolledWorkload
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.rollout import Readiness
from swimnomad.tools.tune.rollout_search import Levers, PauseMeans, Procedure

PROBE_TIMEOUT, PROBE_PERIOD = 5, 3
"""The seconds in a readiness probe that runs the product's command."""
_NO_VALUES = Chart(name="", reference="", resources="")
_OTHER_HANDLERS = dict.fromkeys(("httpGet", "tcpSocket", "grpc"))
"""In a patch, these remove the handler that a probe has so far."""


class WorkloadChanges:
    """The changes to the workload that a rollout follows."""

    def __init__(self, rolled: RolledWorkload, product: Product) -> None:
        self._rolled, self._product = rolled, product
        self._objects, self._workload = rolled.namespace, rolled.workload
        release = self._workload.release
        self._chart = (release and release.known_chart) or _NO_VALUES
        self._can_patch_template = release is None

    def _key(self, template: str) -> str:
        """Return a key of the chart's values; empty if it has none."""
        release = self._workload.release
        return key_for(template, release.component) if release else ""

    # --- what can be changed ----------------------------------------------------------------------

    def levers(self, cluster: ScenarioCluster) -> Levers:
        """Return what a search may change."""
        gates: tuple[Readiness, ...] = ()
        if self._can_change_probe:
            gates = ("leader", "voter") if self._rolled.is_named_after_pod else ("leader",)
        elif self._is_by_hand:
            gates = ("voter",)
        majority = len(cluster.server_names) // 2 + 1
        needs_min_quorum = self._chart.pairs_leave_with_min_quorum and self._workload.is_server
        return Levers(
            pause=self._pause_means,
            gates=gates,
            prefers_gate=True,
            can_change_grace=self._can_patch_template or bool(self._chart.grace_period),
            with_leave={"min_quorum": majority} if needs_min_quorum else {},
        )

    @property
    def _pause_means(self) -> PauseMeans:
        if self._rolled.has_min_ready:
            return "pause"
        can_delay = self._can_patch_template or self._chart.probe_delay
        return (
            "readiness" if can_delay and controllers.is_automatic(self._workload.policy) else "none"
        )

    @property
    def _can_change_probe(self) -> bool:
        """Whether a probe that needs a leader can be set, and would let all pods start at once."""
        workload = self._workload
        can_be_set = self._can_patch_template or bool(self._chart.custom_probe)
        can_meet = not any(service.hides_unready for service in workload.join_services)
        is_rolling = workload.policy.is_parallel and workload.policy.strategy != "OnDelete"
        return workload.is_server and can_be_set and can_meet and is_rolling

    @property
    def _is_by_hand(self) -> bool:
        """Whether only deleting the pods by hand can pace the rollout."""
        is_server_set = self._workload.is_server and self._workload.kind == "statefulset"
        return is_server_set and self._pause_means == "none" and not self._can_change_probe

    def describe_gate(self, ready: Readiness) -> str:
        """Name the way in which the rollout waits for a server."""
        if self._is_by_hand:
            return "a rollout by hand that waits for each server's vote"
        return f"a readiness probe that waits for {'a leader' if ready == 'leader' else 'the vote'}"

    # --- commands ---------------------------------------------------------------------------------

    def commands(self, old: Procedure, new: Procedure, configuration: str) -> Iterator[str]:
        """Yield the commands that make a change. Those that start no rollout come first."""
        objects, workload = self._objects, self._workload
        if self._goes_by_hand(old, new) and workload.policy.strategy != "OnDelete":
            yield command_lines.hold_rollout(objects, workload)
        if self._changes_min_ready(old, new) and not self._min_ready_key:
            yield command_lines.patch(objects, workload, {"minReadySeconds": self._min_ready(new)})
        if self._can_patch_template and (pod := self._pod_patch(old, new)):
            yield command_lines.patch(objects, workload, {"template": {"spec": pod}})
        if values := self._upgraded_values(old, new, configuration):
            assert workload.release is not None
            flags = (word for key, value in values.items() for word in _set_flag(key, value))
            yield command_lines.helm_upgrade(objects, workload.release, *flags)

    def rollout_commands(self, old: Procedure, new: Procedure, later: Procedure) -> Iterator[str]:
        """Yield the commands of a rollout by hand, if `new` is one. `later` follows it."""
        if not self._goes_by_hand(old, new):
            return
        objects, workload = self._objects, self._workload
        for pod in reversed(objects.pods_of(workload)):
            yield from command_lines.delete_when_safe(objects, workload, pod.name, self._product)
            yield from command_lines.wait_for_pods(objects, [pod.name])
        if not self._goes_by_hand(old, later) and workload.policy.strategy != "OnDelete":
            yield command_lines.resume_rollout(objects, workload)

    def _goes_by_hand(self, old: Procedure, new: Procedure) -> bool:
        return self._is_by_hand and new.ready != old.ready

    def _changes_min_ready(self, old: Procedure, new: Procedure) -> bool:
        return self._pause_means == "pause" and new.pause_s != old.pause_s

    def _min_ready(self, new: Procedure) -> int:
        return round(new.pause_s - self._rolled.stop_delay)

    @property
    def _min_ready_key(self) -> str:
        template = self._chart.min_ready_seconds
        # Only the components that have a pause by default have a value for it.
        has_value = "{component}" not in template or self._workload.policy.min_ready_seconds
        return self._key(template) if has_value else ""

    def _pod_patch(self, old: Procedure, new: Procedure) -> dict[str, object]:
        workload, probe, pod = self._workload, dict[str, object](), dict[str, object]()
        if self._pause_means == "readiness" and new.pause_s != old.pause_s:
            probe["initialDelaySeconds"] = round(new.pause_s)
            if not workload.has_readiness_probe:
                probe["tcpSocket"] = {"port": workload.gossip_port}
        if self._can_change_probe and new.ready != old.ready:
            probe |= {**_OTHER_HANDLERS, **self._probe(new.ready)}
        if probe:
            pod["containers"] = [{"name": workload.container, "readinessProbe": probe}]
        if new.grace_s != old.grace_s:
            pod["terminationGracePeriodSeconds"] = self._grace(new)
        return pod

    def _grace(self, new: Procedure) -> int:
        return round(new.grace_s + self._rolled.stop_delay)

    def _probe(self, ready: Readiness) -> dict[str, object]:
        """Return a probe that passes once a server knows a leader, or is a voter too."""
        assert self._product.api is not None
        assert self._product.api.tools is not None
        list_peers = self._product.api.tools.list_peers.format(url=self._rolled.local_url)
        command = list_peers.split()
        if ready == "voter":
            command = ["sh", "-c", f'{list_peers} | grep -E "^$HOSTNAME[. ].* true" # is a voter']
        return {"exec": {"command": command}, "timeoutSeconds": PROBE_TIMEOUT}

    # --- Helm's values ----------------------------------------------------------------------------

    def values(self, old: Procedure, new: Procedure, configuration: str) -> dict[str, object]:
        """Return the chart's values for a change, by their dotted keys."""
        chart, values = self._chart, dict[str, object]()
        if self._changes_min_ready(old, new):
            values[self._min_ready_key] = self._min_ready(new)
        if self._can_change_probe and new.ready != old.ready:
            delay = round(new.pause_s) if self._pause_means == "readiness" else 0
            timing = {"initialDelaySeconds": delay, "periodSeconds": PROBE_PERIOD}
            values[chart.custom_probe] = self._probe(new.ready) | timing
        elif self._pause_means == "readiness" and new.pause_s != old.pause_s:
            values[chart.probe_delay] = round(new.pause_s)
        if new.grace_s != old.grace_s:
            values[chart.grace_period] = self._grace(new)
        if configuration and chart.extra_config:
            values[self._key(chart.extra_config)] = json.dumps(_plain(hcl.parse(configuration)))
        return {key: value for key, value in values.items() if key}

    def _upgraded_values(
        self, old: Procedure, new: Procedure, configuration: str
    ) -> dict[str, object]:
        """Return the values for `helm upgrade`; none if that would replace one of the user's."""
        release = self._workload.release
        is_replacing = bool(configuration) and self._rolled.has_extra_config
        if release is None or not release.is_installed or is_replacing:
            return {}
        return self.values(old, new, configuration)

    # --- notes ------------------------------------------------------------------------------------

    def notes(
        self, old: Procedure, new: Procedure, later: Procedure, configuration: str
    ) -> Iterator[str]:
        """Yield what the user must know about a change."""
        if self._goes_by_hand(old, later):
            yield (
                "Kubernetes cannot make this workload pause, so it stays at `OnDelete`. Its pods"
                " change only when you delete them: repeat those commands after every upgrade."
            )
        if self._goes_by_hand(old, new):
            yield command_lines.STOP_ADVICE
        elif new.ready != old.ready:
            yield (
                "The probe starts a rollout, which already waits for it. With ACLs or TLS, the"
                " container needs the product's variables for them. Without a leader no pod is"
                " ready, so other Services stop routing to them."
            )
        if self._pause_means == "readiness" and new.pause_s != old.pause_s:
            yield (
                "This Kubernetes ignores `minReadySeconds` here, so the pause is a delay of the"
                " readiness probe. That change starts a rollout, which already has the pause."
            )
        if new.grace_s != old.grace_s:
            yield "Changing the grace period starts a rollout, whose pods still have the old one."
        yield from self._helm_notes(old, new, configuration)

    def _helm_notes(self, old: Procedure, new: Procedure, configuration: str) -> Iterator[str]:
        release, values = self._workload.release, self.values(old, new, configuration)
        if release is None or release.known_chart is None or not release.is_installed:
            yield command_lines.drift_advice(self._workload)
            return
        if self._upgraded_values(old, new, configuration):
            yield f"{command_lines.chart_advice(release)} Put the values into your values file too."
        elif values:
            yield (
                f"The release has its own `{release.extra_config_key}`. Merge these settings into"
                " it, and run `helm upgrade` after the commands above."
            )
        if self._goes_by_hand(old, new) and self._workload.sets_strategy:
            yield "The chart sets `updateStrategy`, so set that to `OnDelete` in its values too."
        elif self._goes_by_hand(old, new) or (
            self._changes_min_ready(old, new) and not self._min_ready_key
        ):
            yield "The chart does not set the patched field, so `helm upgrade` keeps the patch."


def _set_flag(key: str, value: object) -> tuple[str, str]:
    if isinstance(value, str):
        return "--set-literal", f"{key}={value}"
    return "--set-json", f"{key}={json.dumps(value)}"


def _plain(tree: hcl.Tree) -> object:
    """Return parsed HCL as JSON data."""
    if isinstance(tree, hcl.Object):
        return {entry.key: _plain(entry.value) for entry in tree.entries}
    return list(map(_plain, tree.items)) if isinstance(tree, hcl.Items) else tree.value

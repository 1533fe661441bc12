"""Breaks a Helm release, and executes what `diagnose` and `tune` print about it."""

import json
from collections.abc import Callable
from typing import Any, NamedTuple

from reproduce.kubernetes.cluster import wait_until
from reproduce.kubernetes.faults import (
    KEY,
    start_with_data,
    wait_alone,
    wait_crash_loop,
    wait_exited,
    wait_restarts,
)
from reproduce.kubernetes.releases import QuorumSamples, Release, watching_quorum
from swimnomad.tools.diagnose.state.kubernetes.commands import RESTART_SCRIPT

FIRST, MIDDLE, LAST = (f"consul-server-{number}" for number in range(3))
ROLLOUT_TIME = 900.0
_MARK = "/consul/data/fault"
_USE_MEMORY = f"[ ! -e {_MARK} ] || dd if=/dev/zero of=/dev/null bs=250M count=1"
_METADATA = "/consul/data/server_metadata.json"
_REFUSE = (
    f"[ ! -e {_METADATA} ] || {{ echo '[ERROR] agent: startup error: error=\"refusing to rejoin"
    " cluster because server has been offline for more than the configured server_rejoin_age_max"
    " (168h0m0s)\"'; sleep 60; exit 1; }"
)
"""An imitation of the check that Consul 1.7.3 does not have yet."""


class Outcome(NamedTuple):
    """The commands that were executed, and the checks of the quorum meanwhile, if it must last."""

    executed: list[str]
    quorum: QuorumSamples | None = None


Trial = Callable[[Release], Outcome]
TRIALS: dict[str, Trial] = {}


def trial(function: Trial) -> Trial:
    """Register a function that raises an exception unless the printed commands have worked."""
    TRIALS[function.__name__.replace("_", "-")] = function
    return function


def _repair(release: Release, cause: str, condition: str) -> list[str]:
    """Execute the repair with these words in its condition. It must have only commands."""
    findings = release.json_of("diagnose", "--attach", release.target)["findings"]
    repairs = (repair for one in findings if one["cause"] == cause for repair in one["repairs"])
    repair = next((one for one in repairs if condition in one["condition"]), None)
    if repair is None or any(step["action"] != "run" for step in repair["steps"]):
        raise RuntimeError(f"expected commands for {cause} if {condition!r}, got {findings}")
    return _execute(release, [step["command"] for step in repair["steps"]])


def _execute(release: Release, commands: list[str]) -> list[str]:
    for command in commands:
        release.execute(command)
    return commands


def _wait_whole(release: Release, seconds: float = 300.0) -> None:
    release.wait_settled(seconds)
    wait_until(lambda: release.has_key(KEY))


def _out_of_memory(release: Release) -> Outcome:
    release.values["beforeStart"] = _USE_MEMORY
    start_with_data(release)
    release.in_pod(FIRST, f": >{_MARK}; {RESTART_SCRIPT}")
    wait_exited(release, FIRST, "OOMKilled")
    with watching_quorum(release) as quorum:
        executed = _repair(release, "oom-killed", "too low")
        _wait_whole(release)
    # With the advised value in the values file, the next upgrade has nothing to do.
    pods = release.pod_ids()
    release.upgrade(**{"resources.limits.memory": "400Mi"})
    release.wait_settled()
    limits = [pod["spec"]["containers"][0]["resources"] for pod in release.get("pods")["items"]]
    if release.pod_ids() != pods or any(one["limits"]["memory"] != "400Mi" for one in limits):
        raise RuntimeError(f"the limit has not outlasted an upgrade: {limits}")
    return Outcome(executed, quorum)


@trial
def one_server_out_of_memory(release: Release) -> Outcome:
    """The first server, which the controller replaces last, needs more memory to start."""
    return _out_of_memory(release)


@trial
def out_of_memory_behind_a_partition(release: Release) -> Outcome:
    """The same, while `updatePartition` spares all pods."""
    release.values["updatePartition"] = 3
    return _out_of_memory(release)


@trial
def bad_value(release: Release) -> Outcome:
    """An upgrade adds a setting that Consul rejects. After the repair, each container restarts."""
    start_with_data(release)
    release.upgrade(extraConfig='{"no_such_setting": true}')
    wait_crash_loop(release, LAST)
    with watching_quorum(release) as quorum:
        executed = _repair(release, "crash-loop", "helm upgrade")
        _wait_whole(release)
    for pod in (FIRST, MIDDLE, LAST):
        # The kubelet takes up to a minute to update a mounted ConfigMap.
        is_restored = "! grep -q no_such_setting /extra/*.json"
        release.in_pod(pod, f"for try in $(seq 120); do {is_restored} && exit; sleep 1; done")
        release.in_pod(pod, RESTART_SCRIPT)
        wait_restarts(release, pod, 1)
        _wait_whole(release)
    return Outcome(executed, quorum)


@trial
def two_volumes_lost(release: Release) -> Outcome:
    """Two servers lose their volumes, and so stay pending."""
    release.values["leaves"] = False
    start_with_data(release)
    release.kubectl("delete", "pvc", f"data-{MIDDLE}", f"data-{LAST}", "--wait=false")
    # kubectl waits forever if it misses a deletion, and the new pod has the same name.
    release.kubectl("delete", "pod", MIDDLE, LAST, "--wait=false")
    wait_until(lambda: _pending_pods(release) >= {MIDDLE, LAST})
    address = release.addresses()[FIRST]
    wait_alone(release, address)
    executed = _repair(release, "no-quorum", "gone for good")
    wait_until(lambda: release.write(address, "after") and release.has_key(KEY))
    return Outcome(executed)


def _pending_pods(release: Release) -> set[str]:
    pods = release.get("pods")["items"]
    return {pod["metadata"]["name"] for pod in pods if pod["status"]["phase"] == "Pending"}


@trial
def offline_for_a_week(release: Release) -> Outcome:
    """Two servers refuse to start. A script imitates that, so this tests only the commands."""
    release.values["beforeStart"] = _REFUSE
    start_with_data(release)
    for pod in (MIDDLE, LAST):
        release.in_pod(pod, f": >{_METADATA}; {RESTART_SCRIPT}")
    for pod in (MIDDLE, LAST):
        wait_restarts(release, pod, 2)
    executed = _repair(release, "rejoin-age", "")
    _wait_whole(release)
    return Outcome(executed)


def _tuned(release: Release) -> Outcome:
    advice = release.json_of("tune", "--scenario", "rollout", "--like", release.target)
    if not (advice["safe"] and advice["commands"] + advice["rollout_commands"]):
        raise RuntimeError(f"expected a change, got {advice['conclusion']}")
    with watching_quorum(release) as quorum:
        executed = _execute(release, advice["commands"])
        if advice["values"]:  # They have started a rollout.
            executed += _execute(release, advice["rollout_commands"])
            _wait_whole(release, ROLLOUT_TIME)
        pods, pacing = release.pod_ids(), _pacing(release)
        values = {key.removeprefix("server."): one for key, one in advice["values"].items()}
        release.upgrade(**values, annotations={"upgrade": "2"})
        if _pacing(release) != pacing:
            raise RuntimeError(f"the upgrade has changed {pacing} to {_pacing(release)}")
        executed += _execute(release, advice["rollout_commands"])
        _wait_whole(release, ROLLOUT_TIME)
    if not set(release.pod_ids().values()).isdisjoint(pods.values()):
        raise RuntimeError("the upgrade has not replaced all pods")
    return Outcome(executed, quorum)


def _pacing(release: Release) -> tuple[object, object]:
    spec = release.get("statefulsets/consul-server")["spec"]
    return spec.get("minReadySeconds"), spec["updateStrategy"]


@trial
def tuned(release: Release) -> Outcome:
    """Servers that do not leave are tuned, and then upgraded."""
    release.values["leaves"] = False
    start_with_data(release)
    return _tuned(release)


@trial
def tuned_by_hand(release: Release) -> Outcome:
    """The same where Kubernetes cannot pause, for which `OnDelete` stands in for an old version."""
    release.values["leaves"] = False
    start_with_data(release)
    strategy = {"updateStrategy": {"type": "OnDelete", "rollingUpdate": None}}
    release.kubectl("patch", release.resource, f"--patch={json.dumps({'spec': strategy})}")
    return _tuned(release)


def try_release(name: str) -> dict[str, Any]:
    """Run a trial. The result has `executed`, `samples`, and a `problem` that is empty if none."""
    with Release() as release:
        try:
            executed, quorum = TRIALS[name](release)
        except (RuntimeError, TimeoutError) as error:
            pods = release.kubectl("get", "pods")
            return {"executed": [], "samples": 0, "problem": f"{error!r}\n{pods}"}
    problem = ""
    if quorum and (quorum.lost or not quorum.total):
        problem = f"there was no quorum in {quorum.lost} of {quorum.total} checks"
    return {"executed": executed, "samples": quorum.total if quorum else 0, "problem": problem}

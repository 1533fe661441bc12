"""Breaks clusters on Kubernetes, runs `diagnose`, and executes the commands that it prints."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from reproduce.kubernetes.cluster import Workload, wait_until
from swimnomad.clusters.state.saved import FILE_NAME
from swimnomad.tools.diagnose.state.kubernetes.commands import REDIRECT_ADVICE

Setup = Callable[[Workload], None]
KEY = "before"


class Fault(NamedTuple):
    """A broken cluster, with its cause and some words of the condition of its repair."""

    product: str
    cause: str
    condition: str
    setup: Setup


FAULTS: dict[str, Fault] = {}


def fault(product: str, cause: str, condition: str = "") -> Callable[[Setup], Setup]:
    """Register a function that creates and breaks a cluster."""

    def register(setup: Setup) -> Setup:
        name = f"{product}-{setup.__name__.replace('_', '-')}"
        FAULTS[name] = Fault(product, cause, condition, setup)
        return setup

    return register


def start_with_data(workload: Workload) -> None:
    workload.start()
    wait_until(lambda: workload.write(workload.addresses()[f"{workload.statefulset}-0"], KEY))
    workload.keys.append(KEY)


def container_status(workload: Workload, pod: str) -> Any:  # noqa: ANN401 - JSON
    return workload.get(f"pods/{pod}")["status"]["containerStatuses"][0]


def wait_exited(workload: Workload, pod: str, *reasons: str) -> None:
    wait_until(
        lambda: container_status(workload, pod)["lastState"]["terminated"]["reason"] in reasons
    )


def wait_restarts(workload: Workload, pod: str, count: int) -> None:
    wait_until(lambda: container_status(workload, pod)["restartCount"] >= count)


def wait_crash_loop(workload: Workload, pod: str) -> None:
    """Wait until a pod has exited twice. One exit does not make a loop."""
    wait_exited(workload, pod, "Error")
    wait_restarts(workload, pod, 2)


def wait_alone(workload: Workload, address: str) -> None:
    """Wait until a Consul server has no leader, and lists only itself as alive."""

    def count_alive() -> int:
        return sum(member["Status"] == 1 for member in workload.call(address, "/v1/agent/members"))

    wait_until(lambda: count_alive() == 1 and not workload.call(address, "/v1/status/leader"))


@fault("dskit", "oom-killed", "too low")
@fault("consul", "oom-killed", "too low")
def memory_limit(workload: Workload) -> None:
    """The limit is too low for the program to start."""
    limit = "10Mi" if workload.product == "consul" else "5Mi"
    workload.container["resources"] = {"limits": {"memory": limit}}
    workload.create()
    for number in range(3):
        wait_exited(workload, f"{workload.product}-{number}", "OOMKilled")


@fault("consul", "no-quorum", "have their data")
def scaled_down(workload: Workload) -> None:
    """Two of three servers are removed at once."""
    start_with_data(workload)
    workload.kubectl("scale", workload.resource, "--replicas=1")
    wait_alone(workload, workload.addresses()["consul-0"])


@fault("consul", "crash-loop", "undone")
def bad_flag(workload: Workload) -> None:
    """A rollout adds a flag that does not exist, and stops at the first pod."""
    start_with_data(workload)
    workload.container["args"].append("-no-such-flag")
    workload.create()
    wait_crash_loop(workload, "consul-2")


@fault("dskit", "pod-pending", "undone")
def missing_image(workload: Workload) -> None:
    """A rollout names an image that does not exist."""
    workload.start()
    workload.container["image"] = "test/dskit:2"
    workload.create()
    wait_until(
        lambda: "Image" in container_status(workload, "dskit-2")["state"]["waiting"]["reason"]
    )


@fault("consul", "join-service")
def wrong_selector(workload: Workload) -> None:
    """The Service selects a label that the pods do not have."""
    workload.objects["Service"]["spec"]["selector"] = {"app": "consul-server"}
    workload.create()
    wait_until(workload.is_rolled_out)


@fault("consul", "join-service")
def hidden_until_ready(workload: Workload) -> None:
    """A pod is ready once there is a leader, and the Service lists only those that are ready."""
    workload.objects["Service"]["spec"]["publishNotReadyAddresses"] = False
    probe = {"exec": {"command": ["consul", "operator", "raft", "list-peers"]}}
    workload.container["readinessProbe"] = {**probe, "periodSeconds": 10, "timeoutSeconds": 9}
    workload.create()
    _wait_listening(workload, "/v1/agent/members")


@fault("dskit", "join-service", "should lead")
def wrong_service_name(workload: Workload) -> None:
    """The join address names a Service that does not exist."""
    workload.container["args"][0] = f"-memberlist.join=dns+ring.{workload.name}.svc:7946"
    workload.create()
    wait_until(workload.is_rolled_out)


def _wait_listening(workload: Workload, path: str) -> None:
    def count_listening() -> int:
        return sum(bool(workload.call(one, path)) for one in workload.addresses().values())

    wait_until(lambda: count_listening() == 3)


@fault("dskit", "stale-ring-entry", "gone for good")
def killed_while_scaling_down(workload: Workload) -> None:
    """An instance hangs, so it is killed before it has left the ring."""
    workload.start()
    container = container_status(workload, "dskit-2")["containerID"].rpartition("/")[2]
    stop = ["ctr", "--namespace=k8s.io", "tasks", "kill", "--signal=SIGSTOP", container]
    subprocess.run(stop, check=True)
    workload.kubectl("scale", workload.resource, "--replicas=2")
    address = workload.addresses()["dskit-0"]
    wait_until(lambda: len(workload.addresses()) == 2)
    wait_until(lambda: len(workload.call(address, "/members")) == 2)


class Attempt(NamedTuple):
    """The diagnosis of one fault, and what became of its repair."""

    text: str
    state: str
    """The content of the saved state."""
    executed: list[str]
    problem: str
    """Why the cause or the repair was wrong; empty if the cluster is healthy again."""


def _execute(workload: Workload, command: str, advice: list[str]) -> None:
    """Run a command, which may fail only in the way that the advice announces."""
    try:
        workload.execute(command)
    except RuntimeError as error:
        if REDIRECT_ADVICE not in advice or "status code 302" not in str(error):
            raise


def try_fault(name: str) -> Attempt:
    """Break a cluster, and follow the first finding of `diagnose`."""
    product, cause, condition, setup = FAULTS[name]
    with Workload(product) as workload, TemporaryDirectory() as directory:
        try:
            setup(workload)
        except TimeoutError as error:
            return Attempt("", "", [], f"the fault could not be built: {error}")
        done = workload.swimnomad("diagnose", "--attach", workload.target, "--report", directory)
        if done.returncode:
            return Attempt(done.stdout, "", [], done.stderr)
        findings = json.loads(Path(directory, "diagnosis.json").read_text())["findings"]
        attempt = Attempt(done.stdout, Path(directory, FILE_NAME).read_text(), [], "")
        if (causes := [finding["cause"] for finding in findings])[:1] != [cause]:
            return attempt._replace(problem=f"expected the cause {cause}, got {causes}")
        try:
            repair = next(one for one in findings[0]["repairs"] if condition in one["condition"])
            for step in repair["steps"]:
                _execute(workload, step["command"], findings[0]["advice"])
                attempt.executed.append(step["command"])
            wait_until(lambda: workload.is_rolled_out() and workload.is_healthy())
            wait_until(lambda: all(map(workload.has_key, workload.keys)))
        except (StopIteration, KeyError, RuntimeError, TimeoutError) as error:
            return attempt._replace(problem=f"{type(error).__name__}: {error}")
        return attempt

"""The part of `test_real_kubernetes.py` that runs inside `scripts/with_kubernetes.sh`."""

import json
import signal
import subprocess
import sys
import threading
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import httpx
import yaml

from reproduce.kubernetes.cluster import (
    ROOT,
    Namespace,
    Workload,
    import_archive,
    import_images,
    wait_until,
)
from reproduce.kubernetes.faults import try_fault
from reproduce.kubernetes.helm_trials import try_release
from reproduce.kubernetes.rollouts import apply_commands, predict, tune
from swimnomad.clusters.kubernetes.command_lines import delete_pods
from swimnomad.clusters.state.namespace import NamespaceFacts

REPAIRS = ("consul-scaled-down", "consul-wrong-selector", "dskit-missing-image")
RELEASES = ("one-server-out-of-memory", "bad-value", "two-volumes-lost")
SEEDS = "1..5"
SERVER_PODS = tuple(f"swimnomad-server-{number}" for number in range(3))
_IMAGE = "docker.io/library/swimnomad:latest"
_SERVERS = "statefulset/swimnomad-server"


def try_consul() -> dict[str, Any]:
    """Diagnose real Consul, predict its rollout, and predict it again with `tune`'s change."""
    with Workload("consul") as workload:
        workload.start()
        attach, before = ("--attach", workload.target), workload.addresses()
        refusal = workload.swimnomad("run", "drill", *attach)
        outage, commands = predict(workload, SEEDS).outage, tune(workload)
        apply_commands(workload, commands)
        return {
            "diagnosis": workload.json_of("diagnose", *attach),
            "status": json.loads(workload.swimnomad("cluster", "status", *attach, "--json").stdout),
            "refusal": [refusal.returncode, refusal.stderr],
            "outage": outage,
            "commands": commands,
            "tuned_outage": predict(workload, SEEDS).outage,
            "addresses": [before, workload.addresses()],
        }


def try_deployment(image: Path) -> dict[str, Any]:
    """Run `deploy/kubernetes` with an image from `docker save`, and record a rollout."""
    import_archive(image)
    with Namespace("deploy") as namespace, TemporaryDirectory() as directory:
        for number in range(3):
            namespace.add_volume(str(number))
        for path in (ROOT / "deploy" / "kubernetes").glob("*.yaml"):
            manifests = list(yaml.safe_load_all(path.read_text()))
            container = manifests[-1]["spec"]["template"]["spec"]["containers"][0]
            container |= {"image": _IMAGE, "imagePullPolicy": "Never"}
            namespace.apply(*manifests)
        for resource in (_SERVERS, "deployment/swimnomad-client"):
            namespace.kubectl("rollout", "status", resource, "--timeout=5m")
        record = Path(directory, "record.jsonl")
        return {
            "diagnosis": _diagnose_within_one_term(namespace),
            "prediction": namespace.json_of("run", "rollout", "--like", namespace.target),
            "lives": _record_rollout(namespace, record),
            "report_status": namespace.swimnomad("report", str(record)).returncode,
        }


def _diagnose_within_one_term(namespace: Namespace) -> Any:
    """Return the first diagnosis during which the servers kept their leader.

    A leader steps down if the other trials delay it for half a second, and the right verdict is
    then "unknown". The servers' terms alone decide whether a diagnosis counts, never its result.
    """
    diagnoses = []

    def diagnose_undisturbed() -> bool:
        if (term := _common_term(namespace)) is None:
            return False
        diagnoses.append(namespace.json_of("diagnose", "--attach", namespace.target))
        return _common_term(namespace) == term

    wait_until(diagnose_undisturbed)
    return diagnoses[-1]


def _common_term(namespace: Namespace) -> int | None:
    """Return the Raft term if all servers have the same one and know its leader."""
    addresses, terms = namespace.addresses(), set()
    for pod in SERVER_PODS:
        reply = httpx.get(f"http://{addresses[pod]}:4646/v1/agent/self", trust_env=False)
        stats = reply.raise_for_status().json()["stats"]
        terms.add(int(stats["raft"]["term"]) if stats["nomad"]["leader_addr"] else None)
    return terms.pop() if len(terms) == 1 else None


def _record_rollout(namespace: Namespace, record: Path) -> dict[str, list[str]]:
    def are_running() -> bool:
        return [states[-1] for states in _lives(record).values()] == ["running"] * 3

    command = namespace.command("record", "--attach", namespace.target, "--output", str(record))
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            wait_until(lambda: record.exists() and are_running())
            namespace.kubectl("rollout", "restart", _SERVERS)
            namespace.kubectl("rollout", "status", _SERVERS, "--timeout=5m")
            wait_until(are_running)
        finally:
            process.send_signal(signal.SIGTERM)
    return _lives(record)


def _lives(record: Path) -> dict[str, list[str]]:
    """Return the states of each node's process so far."""
    names, lives = dict[int, str](), dict[str, list[str]]()
    for line in record.read_text().split("\n")[:-1]:
        match json.loads(line):
            case [_, "node", number, name, _]:
                names[number] = name
            case [_, "life", number, state]:
                lives.setdefault(names[number], []).append(state)
    return lives


def try_deletion() -> list[list[str]]:
    """Delete one pod that is slow to stop, and then two. Return the old pods left each time."""
    with Workload("dskit") as workload:
        # As PID 1, `sleep` ignores SIGTERM, and so uses its whole grace period.
        container = {"name": "sleep", "image": "test/pause:1", "imagePullPolicy": "Never"}
        workload.pod |= {"containers": [container], "terminationGracePeriodSeconds": 10}
        workload.create()
        wait_until(lambda: workload.is_rolled_out("ready"))
        objects = NamespaceFacts(context="", name=workload.name, time=0, pods=(), workloads=())
        old_pods, remaining = workload.pod_ids().items(), []
        for pods in (["dskit-0"], ["dskit-1", "dskit-2"]):
            apply_commands(workload, delete_pods(objects, pods))
            remaining.append(sorted(name for name, _ in old_pods & workload.pod_ids().items()))
        return remaining


def try_repair(name: str) -> dict[str, Any]:
    return try_fault(name)._asdict()


def main(directory: Path) -> None:
    """Write `NAME.json` for each trial. One that fails prints its traceback instead."""
    trials = {"consul": try_consul, "deletion": try_deletion}
    trials |= {name: partial(try_repair, name) for name in REPAIRS}
    trials |= {name: partial(try_release, name) for name in RELEASES}
    if (image := directory / "image.tar").exists():
        trials["deployment"] = partial(try_deployment, image)

    def save(name: str) -> None:
        (directory / f"{name}.json").write_text(json.dumps(trials[name]()))

    import_images("consul", "dskit")
    threads = [threading.Thread(target=save, args=[name], name=name) for name in trials]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


if __name__ == "__main__":
    main(Path(sys.argv[1]))

"""Compares what `run rollout --like` predicts with what `kubectl rollout restart` then does."""

import statistics
import threading
import time  # noqa: TID251 - real programs
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import pairwise
from typing import Any, NamedTuple

import httpx

from reproduce.kubernetes.cluster import Workload, wait_until

SEEDS = "1..20"
WRITE_INTERVAL = 1.0
OUTAGE_MIN = 2.0
"""Seconds between two successful writes from which on they count as an outage."""
TOLERANCE, TOLERANCE_SECONDS = 0.3, 5.0
ROLLOUT_TIME = 500.0
"""Seconds, besides its pauses, after which a rollout counts as stuck."""
READ_TIME = 20.0
_LEAVE = "leave_on_terminate = true\n"


def _without_volume(workload: Workload) -> None:
    workload.pod["volumes"][1] = {"name": "data", "emptyDir": {}}


def _five_servers(workload: Workload) -> None:
    workload.spec.update(replicas=5, minReadySeconds=5)
    workload.configure("bootstrap_expect = 5\nperformance { raft_multiplier = 2 }\n")


class Rollout(NamedTuple):
    """A product, and a change to its manifest."""

    product: str
    change: Callable[[Workload], None] = lambda _: None


ROLLOUTS = {  # The slowest come first.
    "nomad": Rollout("nomad"),
    "consul": Rollout("consul"),
    "consul-leave": Rollout("consul", lambda workload: workload.configure(_LEAVE)),
    "consul-no-volume": Rollout("consul", _without_volume),
    "nomad-leave": Rollout("nomad", lambda workload: workload.configure(_LEAVE)),
    "dskit": Rollout("dskit"),
}
TUNED = {
    "consul-tuned": Rollout("consul"),
    "consul-five-tuned": Rollout("consul", _five_servers),
}
"""The rollouts before which the commands from `tune` are executed."""


class Outcome(NamedTuple):
    """The result of a real rollout."""

    outage: float
    """The longest time in seconds without a successful write through any pod."""
    has_recovered: bool
    """Whether the rollout finished, all pods form one cluster, and its data is still there."""


class Prediction(NamedTuple):
    """The outage of each simulated run in seconds, and how many passed all checks."""

    outages: list[float]
    passed: int

    @property
    def outage(self) -> float:
        return statistics.median(self.outages)


def roll_out(workload: Workload) -> Outcome:
    """Restart all pods, with one write a second through each, until the cluster has recovered."""
    addresses = list(workload.addresses().values())
    pause = workload.get(f"statefulsets/{workload.product}")["spec"]["minReadySeconds"]
    wait_until(lambda: workload.write(addresses[0], "before"))
    successes, is_done = [time.monotonic()], threading.Event()

    def write(address: str) -> None:
        with suppress(httpx.HTTPError):
            if workload.write(address, "during"):
                successes.append(time.monotonic())

    def keep_writing() -> None:
        with ThreadPoolExecutor(40) as pool:  # A write without a leader is held for seconds.
            while not is_done.is_set():
                for address in (targets := addresses):
                    pool.submit(write, address)
                    is_done.wait(WRITE_INTERVAL / len(targets))

    def has_finished() -> bool:
        # The writer does not list the pods, since a slow API server would look like an outage.
        nonlocal addresses
        addresses = list(workload.addresses().values()) or addresses
        return workload.is_rolled_out("ready") and workload.is_healthy()

    writer = threading.Thread(target=keep_writing)
    writer.start()
    has_recovered = False
    try:
        workload.kubectl("rollout", "restart", workload.resource)
        with suppress(TimeoutError):
            wait_until(has_finished, ROLLOUT_TIME + len(addresses) * pause)
            has_recovered = True
        successes.append(time.monotonic())
    finally:
        is_done.set()
        writer.join()
    gaps = (later - earlier for earlier, later in pairwise(sorted(successes)))
    return Outcome(max(gaps), has_recovered and _has_kept_data(workload))


def _has_kept_data(workload: Workload) -> bool:
    with suppress(TimeoutError):
        wait_until(lambda: workload.product == "dskit" or workload.has_key("before"), READ_TIME)
        return True
    return False


def predict(workload: Workload, seeds: str = SEEDS) -> Prediction:
    """Simulate the rollout."""
    results = workload.json_of("run", "rollout", "--like", workload.target, "--seeds", seeds)
    outages = [longest_outage(result) for result in results]
    return Prediction(outages, sum(result["passed"] for result in results))


def longest_outage(result: Mapping[str, Any]) -> float:
    """Return a simulated run's longest write outage in seconds, in Raft or else in the hash ring.

    The ring's outage starts when some writes fail on any node. A real outage needs failed writes on
    every pod, so it can be shorter.

    Raises:
        RuntimeError: If the run has measured neither.
    """
    if result["write_outage_s"] is not None:
        return float(result["write_outage_s"])
    if result["ring_write_outage_s"] is None:
        raise RuntimeError(f"seed {result['seed']} had neither writes nor a ring with a quorum")
    # `ring_write_outage_s` is the sum of all outages, and the real figure is the longest one.
    lengths = (one["length_s"] for one in result["ring_outages"] if one["subject"] == "writes")
    return float(max(lengths, default=0.0))


def tune(workload: Workload) -> list[str]:
    """Return the commands that `tune` prints, with `NAMESPACE` for the workload's."""
    advice = workload.json_of("tune", "--scenario", "rollout", "--like", workload.target)
    if advice["configuration"]:
        raise RuntimeError(f"expected only commands, got {advice['configuration']}")
    return [command.replace(workload.name, "NAMESPACE") for command in advice["commands"]]


def apply_commands(workload: Workload, commands: Sequence[str]) -> None:
    """Execute the commands from `tune`."""
    for command in commands:
        workload.execute(command.replace("NAMESPACE", workload.name))


def agrees(predicted: float, real: float) -> bool:
    """Return whether two medians agree on whether there is an outage, and on its length."""
    if (predicted >= OUTAGE_MIN) != (real >= OUTAGE_MIN):
        return False
    return abs(predicted - real) <= max(TOLERANCE * real, TOLERANCE_SECONDS)

"""How many simulated Serf members stay in real time beside a real one, and what each costs.

It needs `serf`, and runs in new network and PID namespaces.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import psutil

from bench.served import cpu_seconds
from swimnomad.base.children import module_command
from swimnomad.clusters.places.local.simulated import SimulatedPlace
from swimnomad.live.cluster import registry
from swimnomad.live.hosts.isolation import sandboxed

QUIET_SIZES = (1000, 3000, 6000)
KILLED_SIZES = (400, 500, 600, 800, 1000)
REAL_AGENTS = 30
SECONDS = 30.0
"""Simulated time of each measurement, in which a tenth of 1,000 nodes is marked failed."""
BEHIND_MAX = 0.5
"""Seconds that a cluster may lose during a measurement, and still count as in real time."""


def cluster_command(*words: str) -> None:
    """Run a subcommand of `swimnomad cluster`."""
    subprocess.check_output([*module_command("swimnomad"), "cluster", *words])


@contextmanager
def serf_agent(number: int, seed: str) -> Iterator[psutil.Process]:
    """Run a real agent that joins `seed`."""
    host = f"127.9.0.{number}"
    command = ["serf", "agent", f"-node=real-{number}", f"-bind={host}", f"-rpc-addr={host}:7373"]
    command += [f"-retry-join={seed}", "-retry-interval=1s"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            yield psutil.Process(process.pid)
        finally:
            process.kill()


def cost(processes: list[psutil.Process], cpu: float, members: int) -> str:
    """Format the cost of one member. Memory is proportional, so a shared binary counts once."""
    memory = sum(process.memory_full_info().pss for process in processes)
    return f"{memory / members / 1e6:.3g} MB and {100 * cpu / members:.2g}% of a core per member"


def measure_real() -> None:
    """Print the cost of a quiet cluster of real agents."""
    with ExitStack() as stack:
        numbers = range(1, REAL_AGENTS + 1)
        agents = [stack.enter_context(serf_agent(number, "127.9.0.1")) for number in numbers]
        time.sleep(10)
        before = sum(map(cpu_seconds, agents))
        time.sleep(SECONDS)
        cpu = (sum(map(cpu_seconds, agents)) - before) / SECONDS
        print(f"{REAL_AGENTS} real agents, quiet: {cost(agents, cpu, REAL_AGENTS)}")


def advance(cluster: SimulatedPlace, seconds: float) -> None:
    """Wait for simulated time to pass."""
    end = cluster.read_status().time.seconds + seconds
    while (left := end - cluster.read_status().time.seconds) > 0:
        time.sleep(left)


def stays_in_real_time(size: int, *, kills: bool) -> bool:
    """Measure a simulated cluster that a real agent has joined, and print its line."""
    cluster_command("up", "--on=sim", "--product=serf", f"--nodes={size}", "--detach")
    cluster = SimulatedPlace(registry.find())
    simulator = psutil.Process(cluster.pid(cluster.roster.nodes["s1"]))
    with serf_agent(1, "127.0.0.1:4648"):
        advance(cluster, 5)
        before, cpu, start = cluster.read_status(), cpu_seconds(simulator), time.monotonic()
        if kills:
            cluster_command("kill", "random 10%")
        advance(cluster, SECONDS)
        after = cluster.read_status()
        cpu = (cpu_seconds(simulator) - cpu) / (time.monotonic() - start)
    assert after.outside is not None
    (member,) = after.outside.members
    behind = after.time.behind_seconds - before.time.behind_seconds
    print(
        f"{size:,} simulated, {'a tenth killed' if kills else 'quiet'}: "
        f"{cost([simulator], cpu, size)}; {behind:.2g} s behind; replies within "
        f"{after.outside.longest_delay_s:.2g} s; {member.failure_events} false positives",
        flush=True,
    )
    cluster_command("down")
    return behind <= BEHIND_MAX and not after.outside.lags


def main() -> None:
    """Print one line for each cluster, and the largest ones that stayed in real time."""
    if os.getpid() != 1:
        sys.exit(subprocess.call(sandboxed(sys.executable, "-m", "bench.outside")))
    subprocess.check_call(["ip", "link", "set", "lo", "up"])
    measure_real()
    with tempfile.TemporaryDirectory() as directory:
        os.environ["XDG_STATE_HOME"] = directory
        quiet = [size for size in QUIET_SIZES if stays_in_real_time(size, kills=False)]
        killed = [size for size in KILLED_SIZES if stays_in_real_time(size, kills=True)]
    print(f"Largest in real time when quiet: {max(quiet, default=0):,} (target 3,000)")
    print(f"With a tenth killed: {max(killed, default=0):,} (target 1,000)")


if __name__ == "__main__":
    main()

"""Embedded members beside kinship's: time to converge, idle CPU and memory.

    pip install kinship    # optional
    python -m bench embedded --members 100

Each library gets a new process with an asyncio loop, its LAN profile and encryption. The members
join the first one over loopback, one after another: kinship rejects part of a burst of joins, and
retries those much later.
"""

import argparse
import asyncio
import base64
import importlib
import importlib.util
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from typing import Any

import psutil

LIBRARIES = ("swimnomad", "kinship")
POLL_INTERVAL = 0.25
CONVERGE_SECONDS_MAX = 120.0
SETTLE_SECONDS = 10.0
"""Time for the gossip about the joins to end, before idle CPU is measured."""
ROWS = {
    "converged": "all members list all, s",
    "join_cpu": "CPU time until then, s",
    "idle_cpu": "idle CPU, % of a core",
    "import_mib": "memory for the imports, MiB",
    "members_mib": "memory for the members, MiB",
    "threads": "threads",
    "complete": "members that still list all",
}
Open = Callable[[str, list[str]], AbstractAsyncContextManager[Any]]


def load(library: str) -> tuple[Open, Callable[[Any], str]]:
    """Import a library; return functions that create a member and return its address."""
    keys = [base64.b64encode(os.urandom(32)).decode()]
    module = importlib.import_module(library)
    if library == "swimnomad":
        join = module.join
        return (
            lambda name, seeds: join(seeds, name=name, bind="127.0.0.1:0", keys=keys),
            lambda member: member.address,
        )
    return (
        lambda name, seeds: module.Cluster(
            module.Config.lan(name=name, seeds=seeds, bind="127.0.0.1:0", keys=keys)
        ),
        lambda member: member.local.addr,
    )


def resident_mib() -> float:
    return float(psutil.Process().memory_info().rss) / 2**20


async def measure(library: str, count: int, watch: float) -> dict[str, float]:
    """Run one library's pool in this process."""
    bare = resident_mib()
    create, address_of = load(library)
    imported = resident_mib()
    blocks = [create("m0", [])]
    members = [await blocks[0].__aenter__()]
    blocks += [create(f"m{number}", [address_of(members[0])]) for number in range(1, count)]
    start, cpu = time.monotonic(), time.process_time()
    members += [await block.__aenter__() for block in blocks[1:]]
    incomplete = list(members)
    while incomplete and time.monotonic() < start + CONVERGE_SECONDS_MAX:
        if len(incomplete[-1].members()) == count:
            incomplete.pop()
        else:
            await asyncio.sleep(POLL_INTERVAL)
    figures = {
        "converged": float("nan") if incomplete else time.monotonic() - start,
        "join_cpu": time.process_time() - cpu,
    }
    await asyncio.sleep(SETTLE_SECONDS)
    start, cpu = time.monotonic(), time.process_time()
    await asyncio.sleep(watch)
    figures |= {
        "idle_cpu": 100 * (time.process_time() - cpu) / (time.monotonic() - start),
        "import_mib": imported - bare,
        "members_mib": resident_mib() - imported,
        "threads": psutil.Process().num_threads(),
        "complete": sum(len(member.members()) == count for member in members),
    }
    await asyncio.gather(*(block.__aexit__(None, None, None) for block in blocks))
    return figures


def main() -> int:
    """Print the table; return 1 if swimnomad's pool did not converge and stay complete."""
    parser = argparse.ArgumentParser(prog="python -m bench embedded")
    parser.add_argument("--members", type=int, default=100)
    parser.add_argument("--watch", type=float, default=30.0, help="seconds to measure idle CPU")
    parser.add_argument("--only", choices=LIBRARIES, help="measure one library, and print JSON")
    given = parser.parse_args()
    if given.only:
        print(json.dumps(asyncio.run(measure(given.only, given.members, given.watch))))
        return 0
    results = {}
    for library in LIBRARIES:
        if importlib.util.find_spec(library) is None:
            print(f"{library} is not installed; run `pip install {library}` to compare with it")
            continue
        command = [sys.executable, "-m", "bench.embedded", *sys.argv[1:], "--only", library]
        results[library] = json.loads(subprocess.check_output(command))
    print(f"{f'{given.members} members in one process':32}", *(f"{name:>10}" for name in results))
    for key, label in ROWS.items():
        print(f"{label:32}", *(f"{figures[key]:10.3g}" for figures in results.values()))
    return 0 if results["swimnomad"]["complete"] == given.members else 1


if __name__ == "__main__":
    sys.exit(main())

"""Measure whether `probe` disturbs a cluster, and how long it takes. Needs network namespaces.

python -m reproduce.probing quiet   ten minutes on each product, beside a cluster that is not probed
python -m reproduce.probing loss    ten minutes and ten single rounds on each, with 2% loss
python -m reproduce.probing speed   10 members of each product, and 300 of our own
"""

import argparse
import gc
import os
import re
import subprocess
import sys
import time  # noqa: TID251 - real programs
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import trio  # noqa: TID251

import swimnomad
from bench.pool import Pool
from reproduce.testbed import PROGRAMS, Testbed, run_isolated
from swimnomad.live.agent.program import GC_THRESHOLDS
from swimnomad.tools.diagnose.descriptions import blame

_SIZE = 5
_SETTLE = 30.0
"""Seconds in which a new cluster logs its own warnings, such as those of the first election."""
_WARNING = re.compile(r"\[(?:WARN|ERR)|level=(?:warn|error)")


def observe(product: str, seconds: float, loss: int, is_probed: bool) -> str:
    """Probe a cluster that loses this percentage of all packets, and describe what changed."""
    bed = Testbed(product, _SIZE)
    bed.form(_SIZE)
    time.sleep(_SETTLE)
    views = [bed.view(host) for host in range(_SIZE)]
    sizes = [bed.log(host).stat().st_size for host in range(_SIZE)]
    bed.drop(*[f"numgen random mod 100 < {loss}"] * bool(loss))
    durations = [seconds, *[0] * (10 if loss else 0)] if is_probed else []
    results = [swimnomad.probe(bed.hosts[0], product=product, duration=one) for one in durations]
    time.sleep(0 if is_probed else seconds)
    bed.drop()
    changes = [bed.view(host).items() ^ view.items() for host, view in enumerate(views)]
    changed = sum(map(bool, changes))
    logs = (bed.log(host).read_bytes()[size:].decode() for host, size in enumerate(sizes))
    warnings = [line for log in logs for line in log.splitlines() if _WARNING.search(line)]
    broken = sum(link.status == "broken" for one in results for link in one.links)
    found = Counter(blame(one.cause, one.nodes) for each in results for one in each.findings)
    summary = (
        f"{product}, {'probed' if is_probed else 'not probed'}: {changed} of {_SIZE} lists changed "
        f"(with incarnations), {len(warnings)} warnings logged, {broken} links called broken, "
        f"findings: {dict(found)}"
    )
    return "\n  ".join([summary, *(str(entry) for _, entry in changes[0]), *warnings[:5]])


def _time_command(address: str) -> str:
    start, cpu = time.monotonic(), os.times().children_user + os.times().children_system
    command = [sys.executable, "-m", "swimnomad", "probe", address]
    done = subprocess.run(command, capture_output=True, text=True)
    cpu = os.times().children_user + os.times().children_system - cpu
    found = " ".join(re.findall(r"^Found .*|Cause: .*", done.stdout, re.MULTILINE))
    seconds = time.monotonic() - start
    return f"{seconds:.1f} s ({cpu:.1f} s of CPU), exit status {done.returncode}. {found}"


def speed(product: str) -> str:
    """Time the command on ten healthy members, or on 300 of our own in this process."""
    bed = Testbed(product, 10)
    if product == "swimnomad":
        return trio.run(_speed_of_pool, 300)
    bed.form(10)
    return _time_command(f"{bed.hosts[0]}:{bed.port}")


async def _speed_of_pool(size: int) -> str:
    gc.set_threshold(*GC_THRESHOLDS)
    pool = Pool(argparse.Namespace(profile="wan", no_compression=False, seed=1, net="127.1"))
    async with trio.open_nursery() as nursery:
        for number in range(size):
            await nursery.start(pool.add(number).serve)
        for _, endpoint in pool.nodes[1:]:
            nursery.start_soon(pool.join, endpoint)
        await pool.introduce()
        text = await trio.to_thread.run_sync(_time_command, str(pool.nodes[0][1].address))
        nursery.cancel_scope.cancel()
    return text


def main() -> None:
    """Run the experiment that the command line names."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.probing")
    parser.add_argument("experiment", choices=("quiet", "loss", "speed"))
    parser.add_argument("products", nargs="*", metavar="PRODUCT")
    parser.add_argument("--minutes", type=float, default=10)
    given = parser.parse_args()
    if given.experiment == "speed":
        for product in given.products or (*PROGRAMS, "swimnomad"):
            print(f"{product}: {run_isolated(speed, product)}", flush=True)
        return
    # On a busy machine, programs also log warnings when they are left alone.
    variants = [(2, True)] if given.experiment == "loss" else [(0, True), (0, False)]
    runs = [
        (one, 60 * given.minutes, *how) for one in given.products or PROGRAMS for how in variants
    ]
    with ThreadPoolExecutor(len(runs)) as pool:
        print(*pool.map(lambda run: run_isolated(observe, *run), runs), sep="\n")


if __name__ == "__main__":
    main()

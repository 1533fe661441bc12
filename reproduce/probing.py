"""Measure whether `probe` disturbs a cluster, and how long it takes. Needs network namespaces.

python -m reproduce.probing quiet   ten minutes on each product, beside a cluster that is not probed
python -m reproduce.probing loss    ten minutes and ten single rounds on each, with 2% loss
python -m reproduce.probing speed   10 members of each product, and 300 of our own
"""

from __future__ import annotations

import argparse
import re
import subprocess
import sys
import time  # noqa: TID251 - real programs
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import swimnomad
from reproduce.testbed import PROGRAMS, Testbed, run_isolated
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
    changed = sum(bed.view(host) != view for host, view in enumerate(views))
    logs = (bed.log(host).read_bytes()[size:].decode() for host, size in enumerate(sizes))
    warnings = [line for log in logs for line in log.splitlines() if _WARNING.search(line)]
    broken = sum(link.status == "broken" for one in results for link in one.links)
    found = Counter(blame(one.cause, one.nodes) for each in results for one in each.findings)
    summary = (
        f"{product}, {'probed' if is_probed else 'not probed'}: {changed} of {_SIZE} lists changed "
        f"(with incarnations), {len(warnings)} warnings logged, {broken} links called broken, "
        f"findings: {dict(found)}"
    )
    return "\n  ".join([summary, *warnings[:5]])


def speed(product: str, size: int) -> str:
    """Time the command on a healthy cluster. `swimnomad` means members in this one process."""
    bed = Testbed(product, 1 if product == "swimnomad" else size)
    with ExitStack() as stack:
        if product == "swimnomad":
            address, members = "127.0.1.1:7946", []
            for number in range(size):
                bind = f"127.0.{number // 250 + 1}.{number % 250 + 1}:7946"
                member = swimnomad.join(
                    [address] * bool(number), name=f"n{number}", bind=bind, profile="wan"
                )
                members.append(stack.enter_context(member))
            bed.wait(lambda: all(len(one.members()) == size for one in members))
        else:
            address = f"{bed.hosts[0]}:{bed.port}"
            bed.form(size)
        start = time.monotonic()
        command = [sys.executable, "-m", "swimnomad", "probe", address]
        done = subprocess.run(command, capture_output=True, text=True)
        seconds = time.monotonic() - start
        stack.pop_all()  # Leaving one by one takes minutes, and the sandbox ends anyway.
    found = re.findall(r"^Found .*|Cause: .*", done.stdout, re.MULTILINE)
    return f"{product}: {seconds:.1f} s, exit status {done.returncode}. {' '.join(found)}"


def main() -> None:
    """Run the experiment that the command line names."""
    parser = argparse.ArgumentParser(prog="python -m reproduce.probing")
    parser.add_argument("experiment", choices=("quiet", "loss", "speed"))
    parser.add_argument("products", nargs="*", metavar="PRODUCT")
    parser.add_argument("--minutes", type=float, default=10)
    given = parser.parse_args()
    if given.experiment == "speed":
        for product in given.products or (*PROGRAMS, "swimnomad"):
            print(run_isolated(speed, product, 300 if product == "swimnomad" else 10), flush=True)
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

"""Measure whether `probe` disturbs a cluster, and how long it takes. Needs network namespaces.

python -m reproduce.probing quiet --minutes 10   all five products at once: healthy, then 2% loss
python -m reproduce.probing speed                10 members of each product, and 300 of our own
"""

from __future__ import annotations

import argparse
import re
import subprocess
import sys
import time  # noqa: TID251 - real programs
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import swimnomad
from reproduce.testbed import PROGRAMS, Testbed, run_isolated

_SIZE = 5
_SETTLE = 30.0
"""Seconds in which a new cluster logs its own warnings, such as those of the first election."""
_WARNING = re.compile(r"\[(?:WARN|ERR)|level=(?:warn|error)")


def quiet(product: str, seconds: float, loss: int) -> str:
    """Probe a cluster that loses this percentage of all packets, and describe what changed."""
    bed = Testbed(product, _SIZE)
    bed.form(_SIZE)
    time.sleep(_SETTLE)
    views = [bed.view(host) for host in range(_SIZE)]
    sizes = [bed.log(host).stat().st_size for host in range(_SIZE)]
    bed.drop(*[f"numgen random mod 100 < {loss}"] * bool(loss))
    result = swimnomad.probe(bed.hosts[0], product=product, duration=seconds)
    singles = [swimnomad.probe(bed.hosts[0], product=product) for _ in range(10 * bool(loss))]
    bed.drop()
    changed = sum(bed.view(host) != view for host, view in enumerate(views))
    logs = (bed.log(host).read_bytes()[size:].decode() for host, size in enumerate(sizes))
    warnings = [line for log in logs for line in log.splitlines() if _WARNING.search(line)]
    broken = sum(link.status == "broken" for one in (result, *singles) for link in one.links)
    return "\n  ".join(
        [
            f"{product}, {loss}% loss: {changed} of {_SIZE} lists changed (with incarnations), "
            f"{len(warnings)} warnings logged, {broken} links called broken",
            *(f"{one.cause}: {one.summary}" for one in result.findings),
            *(f"one round: {one.cause} {one.nodes}" for each in singles for one in each.findings),
            *result.notes,
            *warnings[:5],
        ]
    )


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
    parser.add_argument("experiment", choices=("quiet", "speed"))
    parser.add_argument("products", nargs="*", metavar="PRODUCT")
    parser.add_argument("--minutes", type=float, default=10)
    given = parser.parse_args()
    if given.experiment == "speed":
        for product in given.products or (*PROGRAMS, "swimnomad"):
            print(run_isolated(speed, product, 300 if product == "swimnomad" else 10), flush=True)
        return
    products = given.products or PROGRAMS
    with ThreadPoolExecutor(len(products)) as pool:
        for loss in (0, 2):
            runs = [
                pool.submit(run_isolated, quiet, one, 60 * given.minutes, loss) for one in products
            ]
            for run in runs:
                print(run.result(), flush=True)


if __name__ == "__main__":
    main()

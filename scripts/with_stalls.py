"""Run a command while all CPUs are taken for a second every half minute.

This finds tests that fail on an overloaded machine. It needs root, for real-time scheduling.
"""

import argparse
import multiprocessing
import os
import subprocess
import sys
import time  # noqa: TID251 - the stalls are in real time

STALL_SECONDS = 1.0


def stall_cpu(cpu: int, interval: float, parent: int) -> None:
    """Occupy a CPU at each multiple of `interval` seconds, until the parent process exits."""
    os.sched_setaffinity(0, {cpu})
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    while os.getppid() == parent:
        time.sleep(interval - time.monotonic() % interval)
        end = time.monotonic() + STALL_SECONDS
        while time.monotonic() < end:
            pass


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--every", type=float, default=30, help="Seconds between stalls.")
    parser.add_argument("command", nargs=argparse.REMAINDER, help="Command and its arguments.")
    options = parser.parse_args()
    if not options.command:
        parser.error("expected a command")
    if options.every < 2 * STALL_SECONDS:
        parser.error(f"--every must be at least {2 * STALL_SECONDS:g}, got {options.every:g}")
    try:
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    except PermissionError:
        parser.error("real-time scheduling is not permitted; run this as root")
    os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))

    spawner = multiprocessing.get_context("spawn")
    for cpu in os.sched_getaffinity(0):
        arguments = (cpu, options.every, os.getpid())
        spawner.Process(target=stall_cpu, args=arguments, daemon=True).start()
    return subprocess.call(options.command)


if __name__ == "__main__":
    sys.exit(main())

"""All benchmarks, one after another; a name as argument runs one of them."""

import subprocess
import sys

BENCHMARKS = (
    "speed",
    "interfaces",
    "agents",
    "http",
    "pool",
    "embedded",
    "app",
    "program",
    "scripts",
    "served",
    "raft",
    "records",
)
BY_NAME_ONLY = (
    "large",
    "diagnose",
    "explore",
    "outside",
    "protocols",
    "scrapes",
    "storms",
    "captures",
)
"""These take too long to run with the others."""

if __name__ == "__main__":
    names, status = (*BENCHMARKS, *BY_NAME_ONLY), 0
    for name in sys.argv[1:2] or BENCHMARKS:
        if name not in names:
            sys.exit(f"unknown benchmark {name!r}: expected one of {', '.join(names)}")
        # A new process, since one benchmark's hooks and garbage would slow down the next.
        if subprocess.call([sys.executable, "-m", f"bench.{name}", *sys.argv[2:]]):
            print(f"error: benchmark {name} failed", file=sys.stderr)
            status = 1
    sys.exit(status)

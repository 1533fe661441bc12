"""All benchmarks, one after another; a name as argument runs one of them."""

from __future__ import annotations

import runpy
import sys

BENCHMARKS = (
    "speed",
    "wire",
    "agents",
    "http",
    "pool",
    "embedded",
    "app",
    "program",
    "sim",
    "scripts",
    "served",
    "rpc",
    "raft",
    "elections",
    "clients",
    "profiles",
    "monitors",
    "records",
)
BY_NAME_ONLY = (
    "large",
    "diagnose",
    "explore",
    "joins",
    "outside",
    "protocols",
    "scrapes",
)
"""These take too long to run with the others."""

if __name__ == "__main__":
    names, status = (*BENCHMARKS, *BY_NAME_ONLY), None
    for name in sys.argv[1:2] or BENCHMARKS:
        if name not in names:
            sys.exit(f"unknown benchmark {name!r}: expected one of {', '.join(names)}")
        sys.argv = [f"bench.{name}", *sys.argv[2:]]
        try:
            runpy.run_module(f"bench.{name}", run_name="__main__")
        except SystemExit as end:  # the others still run
            status = status or end.code
    sys.exit(status)

"""Wrappers for Go's profile and trace tools."""

import os
import subprocess
from pathlib import Path


def pprof_top(path: Path, *options: str) -> str:
    """Return the output of `go tool pprof -top` for a profile.

    Raises:
        CalledProcessError: If Go cannot read the profile.
    """
    environment = {**os.environ, "PPROF_TMPDIR": str(path.parent), "GOTOOLCHAIN": "local"}
    command = ["go", "tool", "pprof", "-top", *options, str(path)]
    done = subprocess.run(command, capture_output=True, text=True, check=True, env=environment)
    return done.stdout


def trace_tool(path: Path, option: str) -> bytes:
    """The output of `go tool trace`, which must accept the file."""
    environment = {**os.environ, "GOTOOLCHAIN": "local"}
    done = subprocess.run(
        ["go", "tool", "trace", option, str(path)], capture_output=True, env=environment
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def trace_profile(path: Path, kind: str) -> str:
    """Return the functions in a trace's `net`, `sync` or `sched` profile."""
    profile = path.with_suffix(f".{kind}")
    profile.write_bytes(trace_tool(path, f"-pprof={kind}"))
    return pprof_top(profile, "-nodefraction=0")

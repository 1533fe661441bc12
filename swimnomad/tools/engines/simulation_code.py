"""Fingerprint the simulator's source, so that results from different code are never mixed."""

import hashlib
from functools import cache
from pathlib import Path

SIMULATION_PARTS = (
    *("errors", "base", "protocol", "nomad", "journal", "sim", "products"),
    *("scenario", "features", "scripting"),
)
"""The directories and modules in this package that a simulated run imports."""


@cache
def simulation_version() -> bytes:
    """Return the SHA-256 digest of the source files that affect a simulated run."""
    package = Path(__file__).parents[2]
    total = hashlib.sha256()
    for part in SIMULATION_PARTS:
        folder = package / part
        for path in sorted([*folder.rglob("*.py"), *folder.rglob("*.c")]) or [
            folder.with_suffix(".py")
        ]:
            total.update(str(path.relative_to(package)).encode() + b"\0")
            total.update(hashlib.sha256(path.read_bytes()).digest())
    return total.digest()

"""Which simulation this program has: results of another one must not be mixed with its own."""

from __future__ import annotations

import hashlib
from functools import cache
from pathlib import Path

import swimnomad

SIMULATION_PARTS = (
    *("errors", "base", "protocol", "nomad", "journal", "sim", "scenario"),
    "live/hosts/cpu_groups",
)
"""What a simulated run imports from the package: folders, and files without their ending."""


@cache
def simulation_version() -> bytes:
    """SHA-256 of the source files that decide what a simulated run does."""
    package = Path(swimnomad.__file__).parent
    total = hashlib.sha256()
    for part in SIMULATION_PARTS:
        folder = package / part
        for path in sorted([*folder.rglob("*.py"), *folder.rglob("*.c")]) or [
            folder.with_suffix(".py")
        ]:
            total.update(str(path.relative_to(package)).encode() + b"\0")
            total.update(hashlib.sha256(path.read_bytes()).digest())
    return total.digest()

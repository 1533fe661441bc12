"""Finds the acknowledged writes that a cluster has lost."""

import time  # noqa: TID251 - real programs

import httpx

from reproduce.repairs.mistakes.fleet import Fleet

_REPLICATION_TIME = 10.0


def missing_from_disks(fleet: Fleet) -> set[str]:
    """Return the acknowledged writes that no existing machine has in its Raft directory."""
    names = fleet.inventory.existing
    return {key for key in fleet.written if not any(fleet.has_on_disk(name, key) for name in names)}


def missing_from_healthy(fleet: Fleet) -> set[str]:
    """Return the acknowledged writes that any server of a healthy cluster lacks."""
    deadline = time.monotonic() + _REPLICATION_TIME
    while True:
        copies = [_own_copy(fleet, name) for name in fleet.servers]
        missing = {key for key in fleet.written if not all(key in copy for copy in copies)}
        if not missing or time.monotonic() > deadline:
            return missing
        time.sleep(1)


def missing_from_broken(fleet: Fleet) -> set[str]:
    """Return the acknowledged writes that a partly repaired cluster has lost.

    Without a leader, servers may not have applied their logs, so only their disks are checked.
    """
    names = fleet.survey().responsive
    if not any(_is_leader(fleet, name) for name in names):
        return missing_from_disks(fleet)
    return set(fleet.written).difference(*(_own_copy(fleet, name) for name in names))


def _is_leader(fleet: Fleet, name: str) -> bool:
    try:
        return fleet.raft(name)["state"] == "Leader"
    except httpx.HTTPError:
        return False


def _own_copy(fleet: Fleet, name: str) -> set[str]:
    try:
        return fleet.stored(name, is_stale=True)
    except httpx.HTTPError:  # Consul answers 404 if it has no keys.
        return set()

"""Decides whether a cluster is healthy, from the product's answers and from what was done to it."""

import time  # noqa: TID251 - real programs
from collections.abc import Iterator

import httpx

from reproduce.repairs.mistakes.fleet import Fleet


def find_fault(fleet: Fleet) -> str:
    """Return the first reason why a cluster is not healthy, or an empty string if it is."""
    # In this order, no request goes to a paused server or blocks for lack of a leader.
    checks = (_machine_faults, _raft_faults, _membership_faults, _service_faults)
    try:
        return next((fault for check in checks for fault in check(fleet)), "")
    except httpx.HTTPStatusError as error:
        return f"{error.request.url} answers with status {error.response.status_code}"
    except httpx.HTTPError as error:
        return f"{error.request.url} does not answer: {error}"


def wait_until_healthy(fleet: Fleet, seconds: float) -> str:
    """Wait until a cluster is healthy or the time is up, and return the remaining fault."""
    deadline = time.monotonic() + seconds
    while (fault := find_fault(fleet)) and time.monotonic() < deadline:
        time.sleep(1)
    return fault


def _machine_faults(fleet: Fleet) -> Iterator[str]:
    for name, machine in fleet.survey().machines.items():
        if machine.is_paused:
            yield f"{name} is paused"
        for port in sorted(machine.blocked_ports):
            yield f"port {port} of {name} is blocked"
    if not fleet.servers:
        yield "no server runs"


def _raft_faults(fleet: Fleet) -> Iterator[str]:
    addresses = sorted(map(fleet.ip, fleet.servers))
    leaders = {name: fleet.call(name, "/v1/status/leader?stale") for name in fleet.servers}
    hosts = {leader.partition(":")[0] for leader in leaders.values()}
    if len(hosts) != 1 or not hosts <= set(addresses):
        yield f"the servers do not follow one running leader: {leaders}"
    for name in fleet.servers:
        if (voters := fleet.voters(name)) != addresses:
            yield f"{name} has the voters {voters}, but the running servers are {addresses}"


def _membership_faults(fleet: Fleet) -> Iterator[str]:
    for name in fleet.servers:
        members = fleet.members(name)
        for member in sorted({*members, *fleet.servers}):
            status = members.get(member, "absent")
            expected = "alive" if member in fleet.running else "left"
            if status != expected:
                yield f"{name} lists {member} as {status}, expected {expected}"


def _service_faults(fleet: Fleet) -> Iterator[str]:
    name = fleet.servers[0]
    if not fleet.call(name, "/v1/operator/autopilot/health")["Healthy"]:
        yield "Autopilot reports the cluster as unhealthy"
    if not fleet.accepts_write(name, "health-probe"):
        yield f"a write through {name} fails"

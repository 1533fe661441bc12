"""Waits for agents that have just started. Each wait raises `OperationError` at its limit."""

from collections.abc import Awaitable, Callable, Collection, Mapping

from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.places.local.base import node_statuses
from swimnomad.clusters.roster import Roster
from swimnomad.clusters.starting import wait_until_complete, wait_until_ready
from swimnomad.errors import OperationError

READY_TIME = 60.0
"""Seconds to wait for each of the servers, the leader and the clients of a new cluster."""
CheckRunning = Callable[[AttachedNode], None]
"""Raises `OperationError` if a node has exited."""


async def wait_for_members(
    roster: Roster[AttachedNode], labels: Mapping[str, str], check_running: CheckRunning
) -> None:
    """Wait until each server lists all servers with its label as alive."""

    async def count(name: str) -> int:
        check_running(roster.members[name])
        return await count_alive(roster.members[name])

    await wait_until_complete(labels, count, roster.introduce, READY_TIME)


async def wait_for_leader(servers: Collection[AttachedNode], check_running: CheckRunning) -> None:
    """Wait until each server has once known a leader."""
    problem = "the election was not complete"
    await _wait_for_each(servers, check_running, _leader_problem, problem, READY_TIME)


async def wait_for_clients(
    clients: Collection[AttachedNode], check_running: CheckRunning, timeout: float = READY_TIME
) -> None:
    """Wait until the servers list each client as ready."""
    problem = "client nodes were not ready"
    await _wait_for_each(clients, check_running, _registration_problem, problem, timeout)


async def _wait_for_each(
    nodes: Collection[AttachedNode],
    check_running: CheckRunning,
    problem_of: Callable[[AttachedNode], Awaitable[str]],
    problem: str,
    timeout: float,
) -> None:
    """Wait until each node has once had no problem; see `wait_until_ready`."""
    by_name = {node.name: node for node in nodes}
    problems = dict.fromkeys(by_name, "no answer")

    async def poll() -> dict[str, str]:
        for name in list(problems):
            check_running(node := by_name[name])
            try:
                problems[name] = await problem_of(node)
            except OperationError as error:
                problems[name] = f"no answer ({error})"
            if not problems[name]:
                del problems[name]
        return problems

    await wait_until_ready(poll, problem, timeout)


async def count_alive(server: AttachedNode) -> int:
    """Return the number of members that a server lists as alive."""
    return sum(entry.status == "alive" for entry in await server.members())


async def _leader_problem(server: AttachedNode) -> str:
    """Return a problem unless a server knows a leader and has committed the Raft configuration."""
    stats = (await server.call_api("GET", "/v1/agent/self"))["stats"]
    has_leader = stats["nomad"]["leader_addr"] and stats["raft"]["commit_index"] != "0"
    return "" if has_leader else "no leader"


async def _registration_problem(client: AttachedNode) -> str:
    """Return a new client's status according to the servers, unless that is `ready`."""
    # The servers may still list it as ready from its previous run.
    stats = (await client.call_api("GET", "/v1/agent/self"))["stats"]
    if stats["client"]["heartbeat_ttl"] == "0s":
        return "not registered"
    # The client forwards this query to a server. The reply shows that a server is up, so the client
    # sends its first heartbeat right away instead of within 10 s.
    status = (await node_statuses(client)).get(client.agent_name, "not registered")
    return "" if status == "ready" else status

"""Nomad's agent endpoints. Each handler only parses its parameters and calls the agent.

Source: nomad v1.0.4, command/agent/agent_endpoint.go, status_endpoint.go, region_endpoint.go,
stats_endpoint.go.
"""

from swimnomad.errors import OperationError
from swimnomad.live.http.calls import TEXT, Call, HttpAnswer, parse_bool
from swimnomad.live.http.declared import make_request
from swimnomad.live.http.dialect import encode_json
from swimnomad.nomad.api.agents import AgentHost, ClientStatsStats
from swimnomad.nomad.api.answers import Joined, RoleHealth
from swimnomad.nomad.api.fields import to_json
from swimnomad.nomad.api.operations import Right
from swimnomad.nomad.interfaces.failures import RequestFailed
lazy from swimnomad.nomad.agent import Agent


async def describe_self(agent: Agent, call: Call) -> object:
    """GET /v1/agent/self: return the agent's configuration, member entry and statistics."""
    return agent.describe_self()


async def join(agent: Agent, call: Call) -> object:
    """PUT /v1/agent/join: join the given addresses; errors are reported in the body."""
    addresses = call.query.all("address")
    if not addresses:
        raise RequestFailed("missing address to join", status=400)
    outcome = await agent.join(addresses)
    return Joined(outcome.error, outcome.joined)


async def force_leave(agent: Agent, call: Call) -> object:
    """PUT /v1/agent/force-leave: mark a failed member as left, or remove it with `prune`."""
    node = call.query.first("node")
    if not node:
        raise RequestFailed("missing node to force leave", status=400)
    await agent.force_leave(node, prune=parse_bool(call.query.first("prune")) is True)
    return HttpAnswer()


async def servers(agent: Agent, call: Call) -> object:
    """GET, PUT /v1/agent/servers: list or replace the servers that a client knows."""
    agent.require_client()
    if call.method == "GET":
        await agent.access.require(call.token, Right.AGENT_READ)
        return await agent.servers()
    if not call.query.has("address"):
        raise RequestFailed("missing server address", status=400)
    await agent.access.require(call.token, Right.AGENT_WRITE)
    await agent.set_servers(call.query.all("address"))
    return HttpAnswer()


async def health(agent: Agent, call: Call) -> object:
    """GET /v1/agent/health: respond with 200 if the requested roles are healthy, else 500."""
    query = call.query
    found = await agent.health(
        query.all("type"), query.first("region"), stale=query.stale, voter=query.has("voter")
    )
    parts = {"client": found.client, "server": found.server}
    shown = {role: RoleHealth(part.ok, part.message) for role, part in parts.items() if part}
    if found.ok:
        return shown
    # Nomad encodes this body differently: unsorted keys and a text content type.
    return HttpAnswer(500, encode_json(shown, keep_order=True), TEXT)


async def host(agent: Agent, call: Call) -> object:
    """GET /v1/agent/host: return host information for this agent or the one with the given ID."""
    query = call.query
    node_id, server_id = query.first("node_id"), query.first("server_id")
    if not node_id and not server_id:
        # Nomad then ignores all other parameters and returns the host data unwrapped.
        own = await agent.host(AgentHost(region=agent.config.region, token=call.token))
        return to_json(own.host_data)
    request = make_request(AgentHost, agent, call, node_id=node_id, server_id=server_id)
    return to_json(await agent.host(request))


async def client_stats(agent: Agent, call: Call) -> object:
    """GET /v1/client/stats: return the resource usage of a node, by default this one."""
    node_id = call.query.first("node_id") or agent.node_id
    if not node_id:
        raise RequestFailed("No local Node and node_id not provided", status=400)
    request = make_request(ClientStatsStats, agent, call, node_id=node_id)
    try:
        return to_json((await agent.ask(request)).host_stats)
    except OperationError as error:
        if any(text in str(error) for text in ("No path to node", "Unknown node")):
            raise RequestFailed(str(error), status=404) from None
        raise

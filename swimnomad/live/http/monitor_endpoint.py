"""GET /v1/agent/monitor: streams an agent's log.

Source: nomad v1.0.4, command/agent/agent_endpoint.go, AgentMonitor.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from swimnomad.live.http.calls import Call, QueryParameters, parse_bool
from swimnomad.live.http.state_endpoints import request_to_one
from swimnomad.live.http.streams import log_stream
from swimnomad.nomad.api.agents import AgentMonitor
from swimnomad.nomad.interfaces.failures import RequestFailed, UnsupportedFeature
from swimnomad.nomad.requests.monitor import known_level

if TYPE_CHECKING:
    from swimnomad.nomad.agent import Agent


async def monitor(agent: Agent, call: Call) -> object:
    """Stream the log of this agent, or of the agent selected by `server_id` or `node_id`."""
    query = call.query
    level = query.first("log_level")
    if known_level(level) is None:
        raise RequestFailed(f"Unknown log level: {level}", status=400)
    as_json = _flag(query, "log_json", "log json")
    plain = _flag(query, "plain", "plain")
    if _flag(query, "log_include_location", "log include location"):
        raise UnsupportedFeature('source locations in logs (parameter "log_include_location")')
    request = request_to_one(AgentMonitor, agent, call, level=level, json=as_json, plain=plain)
    query.check_blocking()
    return log_stream(agent.monitor(request), plain=plain)


def _flag(query: QueryParameters, name: str, title: str) -> bool:
    """Parse a boolean parameter like Go's `ParseBool`; an absent one is false."""
    text = query.first(name)
    value = parse_bool(text) if text else False
    if value is None:
        why = f'strconv.ParseBool: parsing "{text}": invalid syntax'
        raise RequestFailed(f"Unknown option for {title}: {why}", status=400)
    return value

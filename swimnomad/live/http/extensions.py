"""The swimnomad-specific endpoints under /v1/swimnomad/, which Nomad does not have.

With ACLs enabled, the first two need no token, the next three need agent:read, and the rest need
agent:write.

    GET    /v1/swimnomad/openapi.json   the OpenAPI description of this API
    GET    /v1/swimnomad/rights         the caller's permissions; always status 200
    GET    /v1/swimnomad/gossip         the node table with states, incarnations and suspicions
    GET    /v1/swimnomad/events         stream events as JSON lines; `recent` replays the latest
                                        membership changes first
    GET    /v1/swimnomad/rtt            estimated round-trip times from `node` (default: this agent)
    PUT    /v1/swimnomad/leave          leave the pool, respond, then stop
    PUT    /v1/swimnomad/event          broadcast user event `name` with the body as its payload;
                                        `coalesce` lets Serf agents keep only the newest per name
    PUT    /v1/swimnomad/query          send query `name` with the body as its payload and return
                                        the replies; accepts `node`, `tag`, `timeout` and `relay`
    PUT    /v1/swimnomad/answer         respond to the query with this `ltime` and `id`
    GET    /v1/swimnomad/faults         list the active link faults by name
    DELETE /v1/swimnomad/faults         remove all faults
    GET    /v1/swimnomad/faults/NAME    read a fault
    PUT    /v1/swimnomad/faults/NAME    add or replace a fault, given as JSON in the body
    DELETE /v1/swimnomad/faults/NAME    remove a fault
"""

from functools import partial

from swimnomad.base.durations import parse_duration
from swimnomad.base.fault_json import fault_from_json
from swimnomad.base.faults import LinkFault, find_simulated_only
from swimnomad.base.suggestions import did_you_mean
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.http.calls import Call, HttpAnswer
from swimnomad.live.http.streams import event_stream
from swimnomad.nomad.api.answers import (
    CallerRights,
    Left,
    QueryAnswer,
    QueryReplies,
    Removed,
    RoundTrips,
)
from swimnomad.nomad.api.operations import Right
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.protocol.serf.inputs import NodeFilter, QueryFilter, SendQuery, TagFilter
lazy from swimnomad.nomad.agent import Agent
lazy from swimnomad.nomad.process.services import FaultPort

NUMBER_DIGITS_MAX = 20
"""Number of digits in the largest Lamport time."""


async def rights(agent: Agent, call: Call) -> object:
    """List the permissions of the caller's token, so that a UI can hide forbidden actions."""
    takes_faults = agent.is_server and agent.config.gossip.allow_faults
    try:
        found = await agent.access.rights_of(call.token)
    except OperationError as error:
        return CallerRights([], takes_faults, str(error))
    allowed = [right.value for right in Right if found.allow(right)]
    return CallerRights(allowed, takes_faults, "")


async def gossip(agent: Agent, call: Call) -> object:
    """Return the current state of the gossip layer."""
    return agent.gossip()


async def events(agent: Agent, call: Call) -> object:
    """Stream gossip events; with `recent`, replay the latest ones first."""
    source = agent.events(recent=call.query.has("recent"))
    return event_stream(source, agent.monitors.one_more())


async def round_trips(agent: Agent, call: Call) -> object:
    """Return the estimated round-trip times from one member to the others."""
    node, seconds = agent.round_trips(call.query.first("node"))
    return RoundTrips(node, {name: round(rtt * 1e3, 6) for name, rtt in seconds.items()})


async def leave(agent: Agent, call: Call) -> object:
    """Leave the gossip pool, and respond once the leave has had time to propagate."""
    return Left(await agent.leave())


async def event(agent: Agent, call: Call) -> object:
    """Broadcast a user event."""
    coalesce = call.query.has("coalesce")
    await agent.send_event(_needed(call, "name"), call.body, coalesce=coalesce)
    return HttpAnswer()


async def query(agent: Agent, call: Call) -> object:
    """Send a Serf query and return the acks and responses."""
    filters: list[QueryFilter] = []
    if nodes := call.query.all("node"):
        filters.append(NodeFilter(tuple(nodes)))
    for text in call.query.all("tag"):
        tag, sign, expression = text.partition("=")
        if not sign:
            raise RequestFailed(f"tag must be NAME=EXPRESSION, got {text!r}", status=400)
        filters.append(TagFilter(tag, expression))
    found = await agent.query(
        partial(
            SendQuery,
            name=_needed(call, "name"),
            payload=call.body,
            filters=tuple(filters),
            wants_acks=True,
            relay_factor=_number(call, "relay"),
            timeout=_seconds(call, "timeout"),
        )
    )
    answers = [QueryAnswer(node, payload) for node, payload in found.answers]
    return QueryReplies(list(found.acks), answers)


async def answer(agent: Agent, call: Call) -> object:
    """Respond to a Serf query on behalf of an application."""
    _needed(call, "ltime")
    await agent.answer_query(_number(call, "ltime"), _number(call, "id"), call.body)
    return HttpAnswer()


def _needed(call: Call, parameter: str) -> str:
    text = call.query.first(parameter)
    if not text:
        raise RequestFailed(f"missing {parameter}", status=400)
    return text


def _number(call: Call, parameter: str) -> int:
    text = call.query.first(parameter) or "0"
    if not (text.isascii() and text.isdigit() and len(text) <= NUMBER_DIGITS_MAX):
        raise RequestFailed(
            f"{parameter} must be a non-negative integer, got {text[:40]!r}", status=400
        )
    return int(text)


def _seconds(call: Call, parameter: str) -> float:
    try:
        return parse_duration(call.query.first(parameter) or "0s")
    except UsageError as error:
        raise RequestFailed(f"{parameter}: {error}", status=400) from None


async def all_faults(agent: Agent, call: Call) -> object:
    """List the active faults by name, or remove all of them."""
    if call.method == "DELETE":
        return Removed(_faults_of(agent).clear_faults())
    return _faults_of(agent).list_faults()


async def one_fault(agent: Agent, call: Call) -> object:
    """Show, set or remove one fault."""
    port = _faults_of(agent)
    if call.method == "PUT":
        try:
            port.set_fault(call.name, _live_fault(call.body))
        except UsageError as error:
            raise RequestFailed(str(error), status=400) from None
    elif call.method == "DELETE":
        return Removed(port.clear_faults(call.name))
    fault = port.list_faults().get(call.name)
    if fault is None:
        close = did_you_mean(call.name, port.list_faults())
        raise RequestFailed(f"unknown fault {call.name!r}{close}", status=404)
    return fault


def _faults_of(agent: Agent) -> FaultPort:
    """Return the agent's fault table. A client has these endpoints only if it allows faults."""
    if not agent.config.gossip.allow_faults:
        agent.require_server()
    return agent.faults


def _live_fault(body: bytes) -> LinkFault:
    """Parse a fault from a request body and check that a live agent supports it.

    Raises:
        UsageError: If the fault is invalid or works only in the simulator.
    """
    fault = fault_from_json(body)
    for field, reason in find_simulated_only(fault).items():
        raise UsageError(f"{field} is only supported in the simulator: {reason}")
    return fault

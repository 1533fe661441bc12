"""Our own endpoints under /v1/swimnomad/: what Nomad does not show and cannot do.

With ACLs on, the first two need no token, the next three need agent:read, all others agent:write.

GET    /v1/swimnomad/openapi.json   this API, described for tools
GET    /v1/swimnomad/rights         what the caller may do here; status 200 for everybody
GET    /v1/swimnomad/gossip         the node table with states, incarnations and suspicions
GET    /v1/swimnomad/events         events as they happen, one JSON object a line; with `recent`
                                    the latest changes in the pool come first
GET    /v1/swimnomad/rtt            estimated round trips from `node` (this agent) to others
PUT    /v1/swimnomad/leave          leave the pool, answer, stop
PUT    /v1/swimnomad/event          broadcast user event `name`; the body is its payload; with
                                    `coalesce` Serf agents may keep only the newest of a name
PUT    /v1/swimnomad/query          ask query `name`, wait until its time is up, say who replied;
                                    the body is its payload; only `node`s, only members whose `tag`s
                                    match (`role=^web`), for `timeout`, through `relay` others too
PUT    /v1/swimnomad/answer         answer the query with this `ltime` and `id`, as the events tell
GET    /v1/swimnomad/faults         link faults in force, by name
DELETE /v1/swimnomad/faults         remove all
GET    /v1/swimnomad/faults/NAME    one fault
PUT    /v1/swimnomad/faults/NAME    add or replace it; the body is a link fault as JSON
DELETE /v1/swimnomad/faults/NAME    remove it
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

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

if TYPE_CHECKING:
    from swimnomad.nomad.agent import Agent
    from swimnomad.nomad.process.services import FaultPort

NUMBER_DIGITS_MAX = 20
"""Of the largest Lamport time."""


async def rights(agent: Agent, call: Call) -> object:
    """What the caller's token allows: a page that asks first is never refused afterwards."""
    takes_faults = agent.is_server and agent.config.gossip.allow_faults
    try:
        found = await agent.access.rights_of(call.token)
    except OperationError as error:
        return CallerRights([], takes_faults, str(error))
    allowed = [right.value for right in Right if found.allow(right)]
    return CallerRights(allowed, takes_faults, "")


async def gossip(agent: Agent, call: Call) -> object:
    """The gossip layer as it is now."""
    return agent.gossip()


async def events(agent: Agent, call: Call) -> object:
    """Events from now on, with `recent` after the latest ones."""
    source = agent.events(recent=call.query.has("recent"))
    return event_stream(source, agent.monitors.one_more())


async def round_trips(agent: Agent, call: Call) -> object:
    """Estimated round trips from one member to others."""
    node, seconds = agent.round_trips(call.query.first("node"))
    return RoundTrips(node, {name: round(rtt * 1e3, 6) for name, rtt in seconds.items()})


async def leave(agent: Agent, call: Call) -> object:
    """Leave the pool; the answer comes when the others had time to hear it."""
    return Left(await agent.leave())


async def event(agent: Agent, call: Call) -> object:
    """Broadcast a user event."""
    coalesce = call.query.has("coalesce")
    await agent.send_event(_needed(call, "name"), call.body, coalesce=coalesce)
    return HttpAnswer()


async def query(agent: Agent, call: Call) -> object:
    """Ask the pool, and tell who acknowledged and who answered what."""
    filters: list[QueryFilter] = []
    if nodes := call.query.all("node"):
        filters.append(NodeFilter(tuple(nodes)))
    for text in call.query.all("tag"):
        tag, sign, expression = text.partition("=")
        if not sign:
            raise RequestFailed(f"tag {text!r} is not written NAME=EXPRESSION", status=400)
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
    """Answer a query in the application's place."""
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
        raise RequestFailed(f"{parameter} must be a whole number, not {text[:40]!r}", status=400)
    return int(text)


def _seconds(call: Call, parameter: str) -> float:
    try:
        return parse_duration(call.query.first(parameter) or "0s")
    except UsageError as error:
        raise RequestFailed(f"{parameter}: {error}", status=400) from None


async def all_faults(agent: Agent, call: Call) -> object:
    """Faults in force by name, or remove them all."""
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
        raise RequestFailed(f"no fault is named {call.name!r}{close}", status=404)
    return fault


def _faults_of(agent: Agent) -> FaultPort:
    """The agent's faults; a client has none, however it was started."""
    agent.require_server()
    return agent.faults


def _live_fault(body: bytes) -> LinkFault:
    """The fault in a body, if an agent can do what it asks for.

    Raises:
        UsageError: It cannot, or there is no fault.
    """
    fault = fault_from_json(body)
    for field, reason in find_simulated_only(fault).items():
        raise UsageError(f"{field} works in the simulator only: {reason}")
    return fault

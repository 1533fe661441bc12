"""Profiling endpoints: Nomad's /v1/agent/pprof and Go's /debug/pprof.

Source: nomad v1.0.4, command/agent/agent_endpoint.go, agentPprof; Go's net/http/pprof.
"""

import re

from swimnomad.errors import OperationError
from swimnomad.live.http.calls import TEXT, Call, HttpAnswer, failure_answer
from swimnomad.live.http.state_endpoints import request_to_one
from swimnomad.nomad.api.agents import AgentProfile, Profile
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.requests.profiles import GO_TRACE, LOOKUPS
lazy from swimnomad.nomad.agent import Agent

_KINDS = {"cmdline": "cmdline", "profile": "cpu", "trace": "trace"}
"""Request types for the special profiles, which are not looked up by name."""

_PLAIN = {"x-content-type-options": "nosniff"}
_INTEGER = re.compile(r"[+-]?[0-9]+")
_GO_SECONDS = 30
"""Default sampling time of Go's own endpoint, in seconds."""


async def profile(agent: Agent, call: Call) -> object:
    """/v1/agent/pprof/NAME: return a profile of the agent selected by the parameters."""
    try:
        call.query.check_blocking()
    except RequestFailed as complaint:
        return await _behind(str(complaint), agent, call)
    return _answer(await agent.ask(_request(agent, call)))


async def cpu_profile(agent: Agent, call: Call) -> object:
    """Return a CPU profile; an alias that appears in Nomad's documentation."""
    return _answer(await agent.ask(_request(agent, call, "profile")))


async def trace(agent: Agent, call: Call) -> object:
    """Return an execution trace; an alias that appears in Nomad's documentation."""
    return _answer(await agent.ask(_request(agent, call, "trace")))


async def own_profile(agent: Agent, call: Call) -> object:
    """Serve /debug/pprof/NAME for `go tool pprof`, without authentication."""
    name = call.name
    if not name:
        links = "".join(f'<li><a href="{name}?debug=1">{name}</a></li>' for name in LOOKUPS)
        links += '<li><a href="profile">profile</a></li><li><a href="trace">trace</a></li>'
        page = f"<!doctype html><title>/debug/pprof/</title><ul>{links}</ul>\n"
        return HttpAnswer(200, page.encode(), "text/html; charset=utf-8", _PLAIN)
    if name == "symbol":  # names are in the profiles already
        return HttpAnswer(200, b"num_symbols: 1\n", TEXT, _PLAIN)
    if name not in _KINDS and name not in LOOKUPS:
        return HttpAnswer(404, b"Unknown profile\n", TEXT, _PLAIN | {"x-go-pprof": "1"})
    seconds = _integer(call, "seconds") or (_GO_SECONDS if name == "profile" else 1)
    request = AgentProfile(
        kind=_KINDS.get(name, "lookup"),
        profile=_profile_name(call, name),
        seconds=seconds,
        debug=_integer(call, "debug"),
        gc=_integer(call, "gc"),
    )
    return _answer(await agent.profile_process(request))


async def _behind(complaint: str, agent: Agent, call: Call) -> HttpAnswer:
    """Mimic Nomad for a malformed `wait` or `index`: send the error, then the profile."""
    try:
        found = _answer(await agent.ask(_request(agent, call)))
    except OperationError as error:
        found = failure_answer(error)
    body = complaint.encode() + found.body
    return HttpAnswer(400, body, "application/octet-stream" if b"\0" in body else TEXT)


def _request(agent: Agent, call: Call, name: str = "") -> AgentProfile:
    query = call.query
    name = name or call.name
    if not name:
        raise RequestFailed("Invalid method", status=404)
    return request_to_one(
        AgentProfile,
        agent,
        call,
        kind=_KINDS.get(name, "lookup"),
        profile=query.first("profile") or _profile_name(call, name),
        seconds=_integer(call, "seconds") or 1,
        debug=_integer(call, "debug"),
        gc=_integer(call, "gc"),
    )


def _profile_name(call: Call, name: str) -> str:
    """Return the profile's name. Traces default to JSON, which existing clients rely on."""
    return GO_TRACE if name == "trace" and call.query.first("format") == "go" else name


def _integer(call: Call, name: str) -> int:
    """Parse an integer parameter, treating invalid or out-of-range values as 0."""
    text = call.query.first(name)
    if not _INTEGER.fullmatch(text) or len(text) > 20:
        return 0
    number = int(text)
    return number if -(2**63) <= number < 2**63 else 0


def _answer(found: Profile) -> HttpAnswer:
    headers = {name.lower(): value for name, value in found.headers.items()}
    return HttpAnswer(200, found.payload or b"", headers=headers)

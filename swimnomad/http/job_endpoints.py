"""What tools ask about work and its parts: there is none here, which is an answer, too.

Agents run no tasks. `nomad status` and `nomad operator debug` ask for lists of them all the same,
and take an unknown path for a failure.

Source: nomad v1.0.4, command/agent/job_endpoint.go, search_endpoint.go.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from swimnomad.api.nodes import NodeList
from swimnomad.api.status import StatusLeader
from swimnomad.http.calls import JSON, Call, HttpAnswer
from swimnomad.http.dialect import decode_json, encode_json
from swimnomad.nomad.failures import RequestFailed

if TYPE_CHECKING:
    from swimnomad.nomad.agent import Agent

_NEVER_WRITTEN = {
    "x-nomad-index": "0",
    "x-nomad-knownleader": "true",
    "x-nomad-lastcontact": "0",
}


async def nothing(agent: Agent, call: Call) -> object:
    """GET /v1/jobs and its like: an empty list, from a region that has a leader.

    Nobody's token is asked for, since there is nothing to hide.
    """
    query = call.query
    region = query.first("region") or agent.config.region
    if not query.has("stale"):
        await agent.ask(StatusLeader(region=region, token=call.token))
    return HttpAnswer(200, encode_json([], pretty=query.pretty), JSON, _NEVER_WRITTEN)


CONTEXTS = ("allocs", "deployment", "evals", "jobs", "nodes", "plugins", "volumes")
"""Kinds of things that can be searched for."""
MATCHES_MAX = 20


class Search(msgspec.Struct):
    """What is searched for: ids that begin with the prefix, of one kind or of all."""

    prefix: str = msgspec.field(name="Prefix", default="")
    context: str = msgspec.field(name="Context", default="all")


async def search(agent: Agent, call: Call) -> object:
    """PUT /v1/search: whose id begins so; `nomad status ID` asks that to know what ID is."""
    try:
        asked = decode_json(call.body, Search)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise RequestFailed(str(error), status=400) from None
    context = asked.context or "all"
    if context not in (*CONTEXTS, "all"):
        allowed = ", ".join((*CONTEXTS, "all"))
        raise RequestFailed(f"context must be one of {allowed}; got {context!r}", status=400)
    wanted = CONTEXTS if context == "all" else (context,)
    region = call.query.first("region") or agent.config.region
    # Only nodes have ids here. All are read, since a prefix may end within a byte.
    found = await agent.ask(NodeList(region=region, token=call.token))
    prefix = asked.prefix.lower()
    nodes = [node.id for node in found.nodes or () if node.id.startswith(prefix)]
    matches = {kind: nodes[:MATCHES_MAX] if kind == "nodes" else [] for kind in wanted}
    return {
        "Index": found.index,
        "KnownLeader": found.known_leader,
        "LastContact": round(found.last_contact * 1e9),
        "Matches": matches,
        "Truncations": {kind: kind == "nodes" and len(nodes) > MATCHES_MAX for kind in wanted},
    }


async def no_license(agent: Agent, call: Call) -> object:
    """GET /v1/operator/license: software without a licence to buy has no content here."""
    return HttpAnswer(204)

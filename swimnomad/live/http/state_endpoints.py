"""Endpoints for the replicated state: nodes, Raft, autopilot, snapshots, ACL policies and tokens.

Source: nomad v1.0.4, command/agent/node_endpoint.go, operator_endpoint.go, acl_endpoint.go.
"""

from collections.abc import Mapping
from functools import partial
from typing import Any

import msgspec

from swimnomad.live.http.calls import GZIP, JSON, Call, HttpAnswer, parse_bool, read_index
from swimnomad.live.http.declared import (
    fields_in,
    found_answer,
    json_object,
    make_request,
    meta_headers,
    missing_answer,
    whole_answer,
    written_answer,
)
from swimnomad.live.http.dialect import encode_json
from swimnomad.live.http.endpoint import WRITE
from swimnomad.live.http.state_json import read_autopilot, read_policy, read_token, rules_json
from swimnomad.live.http.unsupported import reject_fields
from swimnomad.live.runtime.loop import current_loop
from swimnomad.nomad.acl.policies import PARSE_COST
from swimnomad.nomad.api import acl
from swimnomad.nomad.api.fields import NANOSECONDS, ApiRecord, to_json
from swimnomad.nomad.api.nodes import (
    DEFAULT_POOL,
    DrainStrategy,
    NodeDeregister,
    NodeGetNode,
    NodeUpdateDrain,
)
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.api.operators import (
    OperatorAutopilotGetConfiguration,
    OperatorAutopilotSetConfiguration,
    OperatorRaftGetConfiguration,
    OperatorRaftRemovePeerByAddress,
    OperatorRaftRemovePeerByID,
    OperatorSchedulerSetConfiguration,
    OperatorServerHealth,
    OperatorSnapshotRestore,
    OperatorSnapshotSave,
    OperatorTransferLeadershipToPeer,
    SchedulerConfig,
)
from swimnomad.nomad.interfaces.failures import RequestFailed, UnsupportedFeature, token_expired
lazy from swimnomad.nomad.agent import Agent


def request_to_one[Asked: Request[Any]](
    kind: type[Asked],
    agent: Agent,
    call: Call,
    /,
    **fields: Any,  # noqa: ANN401
) -> Asked:
    """Build a request for the agent selected by `node_id` or `server_id`, if either is set."""
    node_id, server_id = call.query.first("node_id"), call.query.first("server_id")
    if node_id and server_id:
        raise RequestFailed("Cannot target node and server simultaneously", status=400)
    return make_request(kind, agent, call, node_id=node_id, server_id=server_id, **fields)


async def _ask[Reply](
    kind: type[Request[Reply]],
    agent: Agent,
    call: Call,
    /,
    **fields: Any,  # noqa: ANN401
) -> Reply:
    return await agent.ask(make_request(kind, agent, call, **fields))


def _ordered(call: Call, value: ApiRecord, status: int = 200) -> HttpAnswer:
    """Return a JSON response with the keys in Nomad's field order instead of sorted."""
    pretty = call.query.pretty
    return HttpAnswer(status, encode_json(to_json(value), pretty=pretty, keep_order=True), JSON)


def _invalid(status: int) -> RequestFailed:
    return RequestFailed("Invalid method", status=status)


# --- nodes ----------------------------------------------------------------------------------------


async def node(agent: Agent, call: Call) -> object:
    """Read a node (GET /v1/node/<id>) or purge it (PUT /v1/node/<id>/purge)."""
    if call.name.endswith("/purge"):
        if call.method not in ("PUT", "POST"):
            raise _invalid(405)
        node_id = call.name.removesuffix("/purge")
        return whole_answer(call, await _ask(NodeDeregister, agent, call, node_id=node_id))
    if call.method != "GET":
        raise _invalid(405)
    found = await _ask(NodeGetNode, agent, call, node_id=call.name)
    if found.node is None:
        return missing_answer("node not found", found)
    return found_answer(call, to_json(found.node) | {"NodePool": DEFAULT_POOL}, found)


class _Drain(ApiRecord, frozen=True):
    """The body of a drain request; without a `drain_spec` it stops the drain."""

    drain_spec: DrainStrategy | None = None
    mark_eligible: bool = False
    meta: Mapping[str, str] | None = None


async def drain(agent: Agent, call: Call) -> object:
    """PUT /v1/node/<id>/drain: start or stop a drain; the legacy `enable` form needs no body."""
    if text := call.query.first("enable"):
        if (is_enabled := parse_bool(text)) is None:
            raise RequestFailed("invalid enable value", status=400)
        body = _Drain(DrainStrategy(deadline=-NANOSECONDS) if is_enabled else None, not is_enabled)
    else:
        body = _Drain(**fields_in(_Drain, json_object(call.body)))
    fields = {
        "drain_strategy": body.drain_spec,
        "mark_eligible": body.mark_eligible,
        "meta": body.meta,
    }
    return whole_answer(call, await _ask(NodeUpdateDrain, agent, call, node_id=call.name, **fields))


# --- operators ------------------------------------------------------------------------------------


async def raft(agent: Agent, call: Call) -> object:
    """Serve the configuration, peer and transfer-leadership paths of /v1/operator/raft/."""
    if call.name.startswith("configuration"):
        if call.method != "GET":
            return HttpAnswer(405)
        return to_json(await _ask(OperatorRaftGetConfiguration, agent, call))
    if call.name.startswith("peer") and call.method == "DELETE":
        server = _one_server(call)
        by_id = "id" in server
        kind = OperatorRaftRemovePeerByID if by_id else OperatorRaftRemovePeerByAddress
        await _ask(kind, agent, call, **server)
        return HttpAnswer()
    if call.name == "transfer-leadership" and call.method in ("PUT", "POST"):
        await _ask(OperatorTransferLeadershipToPeer, agent, call, **_one_server(call))
        return HttpAnswer()
    raise _invalid(404)


def _one_server(call: Call) -> dict[str, str]:
    """Return the `id` or `address` parameter that selects a server."""
    named = {name: call.query.first(name) for name in ("id", "address") if call.query.has(name)}
    if any(named.values()):
        # Scripts pass both parameters and leave one empty.
        named = {name: value for name, value in named.items() if value}
    if not named or (call.method != "DELETE" and not any(named.values())):
        what = "peer to remove" if call.method == "DELETE" else "target peer"
        raise RequestFailed(
            f"Must specify either ?id with the server's ID or ?address with IP:port of {what}",
            status=400,
        )
    if len(named) > 1:
        raise RequestFailed("Must specify only one of ?id or ?address", status=400)
    return named


async def autopilot(agent: Agent, call: Call) -> object:
    """GET, PUT /v1/operator/autopilot/configuration: read or update the autopilot settings."""
    if call.method == "GET":
        config = await _ask(OperatorAutopilotGetConfiguration, agent, call)
        return _ordered(call, config)
    # Nomad rejects POST and an empty `cas`. Both are harmless, and other endpoints accept them.
    if call.method not in WRITE:
        raise _invalid(404)
    config, cas = read_autopilot(call.body), bool(call.query.first("cas"))
    config = msgspec.structs.replace(config, modify_index=_cas(call) if cas else 0)
    return await _ask(OperatorAutopilotSetConfiguration, agent, call, config=config, cas=cas)


_SCHEDULER_FEATURES = {
    "PauseEvalBroker": "pausing the evaluation broker",
    "RejectJobRegistration": "disabling job registration",
}


async def set_scheduler(agent: Agent, call: Call) -> object:
    """PUT /v1/operator/scheduler/configuration: update the scheduler configuration."""
    try:
        body = json_object(call.body)
        fields = fields_in(SchedulerConfig, body)
    except RequestFailed as error:
        raise RequestFailed(f"Error parsing scheduler config: {error}", status=400) from None
    reject_fields(body, _SCHEDULER_FEATURES)
    fields["modify_index"] = _cas(call)
    config = SchedulerConfig(**fields)
    if (algorithm := config.scheduler_algorithm) not in ("", "binpack", "spread"):
        raise RequestFailed(f"invalid scheduler algorithm: {algorithm}", status=400)
    kind = OperatorSchedulerSetConfiguration
    return whole_answer(
        call, await _ask(kind, agent, call, config=config, cas=call.query.has("cas"))
    )


def _cas(call: Call) -> int:
    """Return the check-and-set index, or 0 for an unconditional write."""
    text = call.query.first("cas")
    index = read_index(text) if call.query.has("cas") else 0
    if index is None:
        why = f'strconv.ParseUint: parsing "{text}": invalid syntax'
        raise RequestFailed(f"Error parsing cas value: {why}", status=400)
    return index


async def server_health(agent: Agent, call: Call) -> object:
    """GET /v1/operator/autopilot/health: report server health, with status 429 if unhealthy."""
    if call.method != "GET":
        raise _invalid(404)
    health = await _ask(OperatorServerHealth, agent, call)
    # Derived here, so that the RPC reply stays that of Nomad 1.0.4.
    health = msgspec.structs.replace(
        health,
        leader=next((one.id for one in health.servers or () if one.leader), ""),
        voters=tuple(one.id for one in health.servers or () if one.voter),
    )
    return _ordered(call, health, 200 if health.healthy else 429)


# --- ACL ------------------------------------------------------------------------------------------


async def acl_bootstrap(agent: Agent, call: Call) -> object:
    """PUT /v1/acl/bootstrap: create the initial management token."""
    # Nomad 1.0.4 ignores the body. A malformed object may hide a secret, so that is an error.
    body = json_object(call.body) if b"{" in call.body else {}
    secret = fields_in(acl.ACLBootstrap, {"bootstrapsecret": body.get("bootstrapsecret")})
    reply = await _ask(acl.ACLBootstrap, agent, call, **secret)
    return written_answer(reply.index, call, to_json((reply.tokens or ())[0]))


async def acl_policy(agent: Agent, call: Call) -> object:
    """GET, PUT, DELETE /v1/acl/policy/<name>: read, write or delete an ACL policy."""
    name = call.name
    if not name:
        raise RequestFailed("Missing Policy Name", status=400)
    if call.method == "GET" and name == "self":
        # Later versions list the caller's policies here. A policy of that name takes precedence.
        own = await _ask(acl.ACLListPolicies, agent, call)
        if all(policy.name != name for policy in own.policies):
            return found_answer(call, [to_json(policy) for policy in own.policies], own)
    if call.method == "GET":
        found = await _ask(acl.ACLGetPolicy, agent, call, name=name)
        if found.policy is None:
            return missing_answer("ACL policy not found", found)
        policy = found.policy
        rules = await current_loop().offload(
            partial(rules_json, policy.rules), policy.rules, PARSE_COST
        )
        shown = to_json(policy) | {"RulesJSON": rules}
        return found_answer(call, shown, found)
    if call.method == "DELETE":
        reply = await _ask(acl.ACLDeletePolicies, agent, call, names=(name,))
        return written_answer(reply.index, call)
    policy = read_policy(call.body)
    reject_fields(json_object(call.body), {"JobACL": "policies for workload identities"})
    if policy.name != name:
        raise RequestFailed("ACL policy name does not match request path", status=400)
    reply = await _ask(acl.ACLUpsertPolicies, agent, call, policies=(policy,))
    return written_answer(reply.index, call)


async def new_acl_token(agent: Agent, call: Call) -> object:
    """PUT /v1/acl/token: create an ACL token."""
    return await _put_token(agent, call, "")


async def acl_token(agent: Agent, call: Call) -> object:
    """/v1/acl/token/<accessor>: read, update or delete a token; `self` reads the caller's."""
    accessor_id = call.name
    if accessor_id == "self":
        if call.method != "GET":
            raise _invalid(405)
        return _token_found(
            call, await _ask(acl.ACLResolveToken, agent, call, secret_id=call.token)
        )
    if accessor_id in ("onetime", "onetime/exchange"):
        raise UnsupportedFeature("one-time tokens")
    if not accessor_id:
        raise RequestFailed("Missing Token Accessor", status=400)
    if call.method == "GET":
        return _token_found(call, await _ask(acl.ACLGetToken, agent, call, accessor_id=accessor_id))
    if call.method == "DELETE":
        reply = await _ask(acl.ACLDeleteTokens, agent, call, accessor_ids=(accessor_id,))
        return written_answer(reply.index, call)
    return await _put_token(agent, call, accessor_id)


def _token_found(call: Call, found: acl.TokenFound) -> HttpAnswer:
    if found.is_expired:
        raise token_expired()
    if found.token is None:
        return missing_answer("ACL token not found", found)
    return found_answer(call, to_json(found.token), found)


async def _put_token(agent: Agent, call: Call, accessor_id: str) -> HttpAnswer:
    token = read_token(call.body)
    reject_fields(json_object(call.body), {"Roles": "ACL roles"})
    if token.accessor_id != accessor_id:
        text = "Token accessor ID does not match request path"
        if not accessor_id:
            text = "Accessor ID must not be given for a new token"
        raise RequestFailed(text, status=400)
    reply = await _ask(acl.ACLUpsertTokens, agent, call, tokens=(token,))
    (written,) = reply.tokens or ()
    if (token.expiration_ttl or token.expiration_time_ns) and not written.expiration_time_ns:
        # An older leader has dropped the fields, and must not be left with a permanent token.
        if not accessor_id:
            await _ask(acl.ACLDeleteTokens, agent, call, accessor_ids=(written.accessor_id,))
        text = "the leader does not support token expiry: upgrade all servers first"
        raise RequestFailed(text, status=501)
    return written_answer(reply.index, call, to_json(written))


async def snapshot(agent: Agent, call: Call) -> object:
    """Save a snapshot (GET, with its checksum in the `Digest` header) or restore one (PUT)."""
    if call.method == "GET":
        saved = await agent.ask(make_request(OperatorSnapshotSave, agent, call))
        headers = {**meta_headers(saved), "digest": saved.digest}
        return HttpAnswer(200, saved.archive, GZIP, headers)
    request = make_request(OperatorSnapshotRestore, agent, call, archive=call.body)
    restored = await agent.ask(request)
    return HttpAnswer(headers=meta_headers(restored))


async def admit_snapshot(agent: Agent, call: Call) -> None:
    """Reject an unauthorised upload early, unless another region has to check the token."""
    request = make_request(OperatorSnapshotRestore, agent, call)
    if request.region == agent.config.region:
        await agent.access.check(request)

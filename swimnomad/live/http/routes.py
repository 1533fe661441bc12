"""The routing table of the HTTP API."""

from collections.abc import Mapping
from functools import partial

from swimnomad.live.http import (
    extensions,
    job_endpoints,
    keyring_endpoint,
    metrics_endpoint,
    nomad_endpoints,
    pprof_endpoints,
    state_endpoints,
    streams,
)
from swimnomad.live.http.bodies import Upload
from swimnomad.live.http.declared import answer_declared
from swimnomad.live.http.endpoint import ANY, GET, WRITE, Handler, HttpEndpoint
from swimnomad.live.http.unsupported import unsupported_endpoints
from swimnomad.nomad.api.jobs import JobGetJobVersions
from swimnomad.nomad.api.operations import OPERATIONS, Operation, Right
from swimnomad.nomad.state.archive import ARCHIVE_BYTES_MAX
lazy from swimnomad.live.http.calls import Call
lazy from swimnomad.live.http.openapi import describe_api  # few ask for it, and it takes memory
lazy from swimnomad.nomad.agent import Agent


async def _openapi(agent: Agent, call: Call) -> object:
    """Return the OpenAPI description of this API."""
    return describe_api(ENDPOINTS)


_OWN_HANDLERS: Mapping[type, Handler] = {JobGetJobVersions: job_endpoints.versions}
"""Handlers that validate a request before it is served from its declaration."""


def _declared(operation: Operation) -> HttpEndpoint:
    methods, path = operation.http.partition("?")[0].split()
    handler = _OWN_HANDLERS.get(operation.request, partial(answer_declared, operation))
    return HttpEndpoint(
        path, tuple(methods.split(",")), handler, methods == "GET", operation=operation
    )


AGENT_READ, AGENT_WRITE = Right.AGENT_READ, Right.AGENT_WRITE
_for_servers = partial(HttpEndpoint, for_servers=True)

ENDPOINTS = (
    *(_declared(each) for each in OPERATIONS.values() if each.http),
    HttpEndpoint("/v1/agent/self", GET, nomad_endpoints.describe_self, right=AGENT_READ),
    _for_servers("/v1/agent/join", WRITE, nomad_endpoints.join),
    _for_servers("/v1/agent/force-leave", WRITE, nomad_endpoints.force_leave, right=AGENT_WRITE),
    HttpEndpoint("/v1/agent/servers", (*GET, *WRITE), nomad_endpoints.servers),
    HttpEndpoint("/v1/agent/health", GET, nomad_endpoints.health, True),
    HttpEndpoint("/v1/agent/host", GET, nomad_endpoints.host),
    HttpEndpoint("/v1/agent/monitor", ANY, streams.monitor),
    _for_servers("/v1/agent/keyring/{name:path}", ANY, keyring_endpoint.keyring, right=AGENT_WRITE),
    HttpEndpoint("/v1/agent/pprof/{name:path}", ANY, pprof_endpoints.profile, takes_time=True),
    HttpEndpoint("/v1/agent/profile", ANY, pprof_endpoints.cpu_profile, takes_time=True),
    HttpEndpoint("/v1/agent/trace", ANY, pprof_endpoints.trace, takes_time=True),
    HttpEndpoint("/v1/client/stats", ANY, nomad_endpoints.client_stats, True, is_for_pages=True),
    HttpEndpoint("/v1/metrics", GET, metrics_endpoint.metrics),
    HttpEndpoint("/v1/event/stream", GET, streams.events),
    HttpEndpoint("/v1/node/{name}/drain", WRITE, state_endpoints.drain),
    HttpEndpoint("/v1/node/{name:path}", ANY, state_endpoints.node, True),
    HttpEndpoint("/v1/operator/raft/{name:path}", ANY, state_endpoints.raft, True),
    HttpEndpoint("/v1/operator/autopilot/configuration", ANY, state_endpoints.autopilot, True),
    HttpEndpoint("/v1/operator/autopilot/health", ANY, state_endpoints.server_health, True),
    HttpEndpoint(
        "/v1/operator/snapshot",
        (*GET, *WRITE),
        state_endpoints.snapshot,
        takes_time=True,
        upload=Upload(ARCHIVE_BYTES_MAX, state_endpoints.admit_snapshot),
    ),
    HttpEndpoint("/v1/acl/bootstrap", WRITE, state_endpoints.acl_bootstrap),
    HttpEndpoint(
        "/v1/acl/policy/{name:path}", (*GET, *WRITE, "DELETE"), state_endpoints.acl_policy, True
    ),
    HttpEndpoint("/v1/acl/token", WRITE, state_endpoints.new_acl_token),
    HttpEndpoint(
        "/v1/acl/token/{name:path}", (*GET, *WRITE, "DELETE"), state_endpoints.acl_token, True
    ),
    HttpEndpoint("/v1/jobs", WRITE, job_endpoints.register),
    HttpEndpoint("/v1/job/{name}", WRITE, job_endpoints.register),
    HttpEndpoint("/v1/job/{name}/plan", WRITE, job_endpoints.plan),
    HttpEndpoint("/v1/validate/job", WRITE, job_endpoints.validate),
    HttpEndpoint("/v1/plugins", GET, job_endpoints.plugins, True),
    HttpEndpoint("/v1/volumes", GET, job_endpoints.volumes, True),
    HttpEndpoint("/v1/operator/scheduler/configuration", WRITE, state_endpoints.set_scheduler),
    HttpEndpoint("/v1/operator/license", GET, job_endpoints.no_license),
    HttpEndpoint("/v1/swimnomad/openapi.json", GET, _openapi),
    HttpEndpoint("/v1/swimnomad/rights", GET, extensions.rights),
    HttpEndpoint("/v1/swimnomad/gossip", GET, extensions.gossip, right=AGENT_READ),
    _for_servers("/v1/swimnomad/events", GET, extensions.events, right=AGENT_READ),
    HttpEndpoint("/v1/swimnomad/rtt", GET, extensions.round_trips, right=AGENT_READ),
    HttpEndpoint("/v1/swimnomad/leave", WRITE, extensions.leave, right=AGENT_WRITE),
    _for_servers("/v1/swimnomad/event", WRITE, extensions.event, right=AGENT_WRITE),
    _for_servers("/v1/swimnomad/query", WRITE, extensions.query, right=AGENT_WRITE),
    _for_servers("/v1/swimnomad/answer", WRITE, extensions.answer, right=AGENT_WRITE),
    HttpEndpoint(
        "/v1/swimnomad/faults", ("GET", "DELETE"), extensions.all_faults, right=AGENT_WRITE
    ),
    HttpEndpoint(
        "/v1/swimnomad/faults/{name}",
        ("GET", "PUT", "DELETE"),
        extensions.one_fault,
        right=AGENT_WRITE,
    ),
)

_NEED_REAL_JOBS = (
    *("jobs/parse", "deployment/*"),
    "job/{name}/dispatch",
    *("volume/csi/*", "plugin/csi/*", "client/fs/*", "client/allocation/*", "client/gc"),
)
_ENTERPRISE = (
    *("sentinel/policies", "sentinel/policy/*", "quotas", "quota-usages", "quota", "quota/*"),
    *("recommendation", "recommendation/*", "recommendations", "recommendations/apply"),
)
REFUSED = (
    HttpEndpoint("/v1/operator/license", ("PUT",), job_endpoints.enterprise_only),
    HttpEndpoint(
        "/v1/client/allocation/{name}/exec", ANY, job_endpoints.execute, is_websocket=True
    ),
    *(
        HttpEndpoint("/v1/" + path.replace("*", "{name:path}"), ANY, handler)
        for paths, handler in (
            (_NEED_REAL_JOBS, job_endpoints.not_faked),
            (_ENTERPRISE, job_endpoints.enterprise_only),
        )
        for path in paths
    ),
    *unsupported_endpoints(),
)
"""Nomad's remaining paths, which respond with the reason they are unsupported."""

FOR_DEBUGGING = (
    HttpEndpoint("/debug/pprof/{name:path}", ANY, pprof_endpoints.own_profile, takes_time=True),
)
"""Unauthenticated paths that are served only with `enable_debug`."""

SUBTREES = frozenset(["/ui", "/v1/job", "/v1/evaluation", "/v1/allocation"]) | {
    each.path.removesuffix("/{name:path}")
    for each in (*ENDPOINTS, *REFUSED, *FOR_DEBUGGING)
    if each.path.endswith("/{name:path}")
}
"""Paths that redirect to the same path with a trailing slash."""

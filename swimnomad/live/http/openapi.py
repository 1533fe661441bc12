"""Generates the OpenAPI document from the routing table.

`DETAILS` adds what a route does not declare: its parameters, its response type, and the subpaths
that its handler parses. `BODIES` describes request bodies. Routes without details are still listed.
"""

import inspect
import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple, TypedDict

import msgspec

from swimnomad.base.fault_json import EXAMPLE
from swimnomad.base.faults import LinkFault
from swimnomad.live.http.calls import BINARY
from swimnomad.live.http.declared import given_fields
from swimnomad.live.http.endpoint import ANY, GET, WRITE, HttpEndpoint
from swimnomad.nomad.api import answers, catalog, jobs, nodes
from swimnomad.nomad.api.acl import Policy, Token
from swimnomad.nomad.api.fields import first_field, shown_type
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.api.operations import OPERATIONS, Answered, Done, Operation, Read, Write
from swimnomad.nomad.api.operators import (
    AutopilotConfig,
    RaftConfiguration,
    RegionHealth,
    SchedulerConfig,
)
from swimnomad.nomad.api.reading import body_type
from swimnomad.nomad.config.tags import NOMAD_VERSION

Json = dict[str, Any]

PARAMETERS: Mapping[str, tuple[type, str]] = {
    "region": (str, "Target region; defaults to the agent's region."),
    "stale": (bool, "Allow any server to respond; true if given without a value."),
    "voter": (bool, "If present, require an up-to-date Raft voter. Not in Nomad."),
    "pretty": (str, "Indent the JSON, unless the value is 0."),
    "wait": (str, "Maximum time to wait for a change after `index`, such as 30s or 1m30s."),
    "index": (int, "Block until the index is greater than this value."),
    "prefix": (str, "Filter by ID prefix."),
    "namespace": (str, "Job namespace; only `default` exists."),
    "filter": (str, 'Filter expression, such as `Status == "ready"`.'),
    "per_page": (int, "Maximum results per page; unlimited by default."),
    "next_token": (str, "Start of the page, from the X-Nomad-NextToken header."),
    "reverse": (bool, "Reverse the order; rows with random IDs are then sorted newest first."),
    "os": (bool, "Include the os.name attribute."),
    "meta": (bool, "Include the metadata of each job."),
    "related": (bool, "Include the evaluations that precede and follow this one."),
    "status": (str, "Filter by status."),
    "task_states": (bool, "Set to false to omit task states."),
    "eval_priority": (int, "Priority of the evaluation, from 1 to 100; defaults to the job's."),
    "csi.type": (str, "Type to list; only `csi` needs a permission."),
    "resources": (bool, "Include resources."),
    "global_only": (bool, "List only global tokens."),
    "purge": (bool, "Also remove the job from the state."),
    "diffs": (bool, "Include the differences between versions."),
    "job": (str, "Filter by job ID."),
    "Scaling.ListPolicies.type": (str, "Filter by type prefix."),
    "enable": (bool, "Start a drain immediately, or stop it; replaces the request body."),
    "topic": (list[str], "TOPIC or TOPIC:KEY, such as Node or Job:web; repeatable."),
    "event.index": (int, "Start streaming from this index."),
    "address": (list[str], "HOST or HOST:PORT; repeatable."),
    "node": (str, "Member name, such as s1.global."),
    "prune": (bool, "Also remove the member from the member list."),
    "type": (list[str], "Role to check, client or server; defaults to all enabled roles."),
    "format": (str, "Output format: `prometheus` for metrics, `go` for `go tool trace`."),
    "node_id": (str, "ID of the client node to query."),
    "server_id": (str, "Name or ID of the server to query, or `leader`."),
    "seconds": (int, "Profile duration in seconds; defaults to 1."),
    "debug": (int, "Set to 1 or 2 for human-readable text."),
    "gc": (int, "Set to 1 to run the garbage collector first."),
    "log_level": (str, "One of trace, debug, info, warn or error; defaults to info."),
    "log_json": (bool, "Format log lines as JSON."),
    "plain": (bool, "Stream plain text instead of JSON frames."),
    "id": (str, "Server ID."),
    "recent": (bool, "If present, replay the latest membership changes first."),
    "cas": (int, "Check-and-set: write only if the modify index equals this value."),
    "name": (str, "Name of the event or query."),
    "coalesce": (bool, "If present, Serf agents may keep only the newest event of this name."),
    "query.node": (list[str], "Query only these members; repeatable."),
    "tag": (list[str], "Query only members with a matching tag, such as role=^web; repeatable."),
    "timeout": (str, "Time to wait for replies, such as 5s; the default scales with pool size."),
    "relay": (int, "Number of other members through which each reply is also relayed."),
    "ltime": (int, "Lamport time of the query, from its event."),
    "answer.id": (int, "ID of the query, from its event."),
}
"""The type and description of every documented query parameter.

If a name has two meanings, the second is prefixed with an endpoint name.
"""

NEEDED = ("name", "ltime")
"""The parameters that are required."""

READ = ("region", "stale", "pretty")
LIST = (*READ, "prefix", "filter", "per_page", "next_token", "reverse")
BLOCKING = ("wait", "index")
TARGET = ("node_id", "server_id", "region")
PROFILE = (*TARGET, "seconds", "debug", "gc", "format")


class Detail(NamedTuple):
    """OpenAPI details that a route does not declare itself.

    `below` is the subpath that the route's handler parses, if any. `answer` is the JSON type of the
    response with `status`, or None if the response is not JSON. `unhealthy_status` is the status
    with which the same JSON reports bad health, if there is one.
    """

    parameters: tuple[str, ...] = ("pretty",)
    answer: Any = Any
    below: str = ""
    methods: tuple[str, ...] = ()
    summary: str = ""
    status: int = 200
    unhealthy_status: int | None = None


_KEY = Detail((), answers.Keys, methods=WRITE)

DETAILS: Mapping[str, tuple[Detail, ...]] = {
    "/v1/agent/self": (Detail(("pretty",), answers.Self),),
    "/v1/agent/join": (Detail(("address",), answers.Joined),),
    "/v1/agent/force-leave": (Detail(("node", "prune"), None),),
    "/v1/agent/servers": (
        Detail(("pretty",), list[str], methods=GET),
        Detail(("address",), None, methods=WRITE),
    ),
    "/v1/agent/health": (Detail(("type", "voter", *READ), answers.AgentHealth),),
    "/v1/agent/host": (Detail((*TARGET, "pretty"), dict[str, Any]),),
    "/v1/agent/monitor": (Detail((*TARGET, "log_level", "log_json", "plain"), None, methods=GET),),
    "/v1/agent/keyring": (
        Detail((), answers.Keys, "list", GET, "List the gossip keys and their node counts."),
        _KEY._replace(below="install", summary="Install a key on all nodes."),
        _KEY._replace(below="use", summary="Change the primary encryption key."),
        _KEY._replace(below="remove", summary="Remove a key from all nodes."),
    ),
    "/v1/agent/pprof": (
        Detail(PROFILE, None, "{profile}", GET, "Return a runtime profile of an agent."),
    ),
    "/v1/agent/profile": (Detail(PROFILE, None, methods=GET),),
    "/v1/agent/trace": (Detail(PROFILE, None, methods=GET),),
    "/v1/client/stats": (Detail(("node_id", "region", "pretty"), methods=GET),),
    "/v1/metrics": (Detail(("format", "pretty"), answers.MetricsInterval),),
    "/v1/node": (
        Detail(READ, Node, "{id}", GET, "Read a client node."),
        Detail(("region",), Any, "{id}/purge", WRITE, "Purge a client node."),
    ),
    "/v1/operator/raft": (
        Detail(READ, RaftConfiguration, "configuration", GET, "Read the Raft configuration."),
        Detail(("id", "address", "region"), None, "peer", ("DELETE",), "Remove a Raft peer."),
    ),
    "/v1/operator/autopilot/configuration": (
        Detail(READ, AutopilotConfig, methods=GET),
        Detail(("cas", "region"), bool, methods=WRITE),
    ),
    "/v1/operator/autopilot/health": (
        Detail(READ, RegionHealth, methods=GET, unhealthy_status=429),
    ),
    "/v1/operator/snapshot": (
        Detail(("region", "stale"), None, methods=GET, summary="Save a snapshot of the state."),
        Detail(("region",), None, methods=WRITE, summary="Restore the state from a snapshot."),
    ),
    **dict.fromkeys(("/v1/plugins", "/v1/volumes"), (Detail(("csi.type", *LIST), list[Json]),)),
    "/v1/operator/license": (Detail((), None, status=204),),
    "/v1/operator/scheduler/configuration": (Detail(("cas", "region")),),
    "/v1/node/{name}/drain": (Detail(("enable", "region")),),
    "/v1/event/stream": (Detail(("topic", "event.index", "namespace", "region"), None),),
    "/v1/swimnomad/rights": (Detail(("pretty",), answers.CallerRights),),
    "/v1/swimnomad/gossip": (Detail(("pretty",), answers.Gossip),),
    "/v1/swimnomad/events": (Detail(("recent",), None),),
    "/v1/swimnomad/rtt": (Detail(("node", "pretty"), answers.RoundTrips),),
    "/v1/swimnomad/leave": (Detail(("pretty",), answers.Left),),
    "/v1/swimnomad/event": (Detail(("name", "coalesce", "pretty"), None),),
    "/v1/swimnomad/query": (
        Detail(("name", "query.node", "tag", "timeout", "relay", "pretty"), answers.QueryReplies),
    ),
    "/v1/swimnomad/answer": (Detail(("ltime", "answer.id", "pretty"), None),),
    "/v1/swimnomad/faults": (
        Detail(("pretty",), dict[str, LinkFault], methods=GET, summary="List the active faults."),
        Detail(("pretty",), answers.Removed, methods=("DELETE",), summary="Remove all faults."),
    ),
    "/v1/swimnomad/faults/{name}": (
        Detail(("pretty",), LinkFault, methods=GET, summary="Read a fault."),
        Detail(("pretty",), LinkFault, methods=("PUT",), summary="Add or replace a fault."),
        Detail(("pretty",), answers.Removed, methods=("DELETE",), summary="Remove one fault."),
    ),
}
"""The operations of each route, keyed by its path without the handler-parsed subpath."""


class GossipKey(TypedDict):
    """A gossip key of 16, 24 or 32 bytes, encoded in Base64."""

    Key: str


class JobBody(TypedDict, total=False):
    """A job to register. Omitted fields get Nomad's defaults."""

    Job: dict[str, Any]
    EnforceIndex: bool
    JobModifyIndex: int
    PreserveCounts: bool
    PreserveResources: bool
    EvalPriority: int


class PlanBody(TypedDict, total=False):
    """A job to plan without registering it."""

    Job: dict[str, Any]
    Diff: bool


class DrainBody(TypedDict, total=False):
    """A drain with `Deadline` (nanoseconds) and `IgnoreSystemJobs`."""

    DrainSpec: dict[str, Any] | None
    MarkEligible: bool
    Meta: dict[str, str]


class BootstrapBody(TypedDict, total=False):
    """The secret of the first token, a UUID; random by default."""

    BootstrapSecret: str


class Body(NamedTuple):
    """A request body. `kind` is its JSON type, or None for opaque bytes."""

    kind: Any
    example: object
    description: str
    is_needed: bool = True


_GIVEN_KEY = Body(GossipKey, {"Key": "AAECAwQFBgcICQoLDA0ODw=="}, "The gossip key.")
_TOKEN = {"Name": "deploys", "Type": "client", "Policies": ["readonly"], "Global": False}
_GROUP = {"Name": "app", "Count": 2, "Tasks": [{"Name": "server", "Driver": "docker"}]}
_JOB = {"Job": {"ID": "web", "Datacenters": ["dc1"], "TaskGroups": [_GROUP]}}

BODIES: Mapping[str, Body] = {
    **dict.fromkeys(
        ("/v1/jobs", "/v1/job/{name}", "/v1/validate/job"),
        Body(JobBody, _JOB, "The job, in Nomad's JSON format."),
    ),
    "/v1/job/{name}/plan": Body(PlanBody, _JOB, "The job, and whether to include a diff."),
    "/v1/job/{name}/revert": Body(
        body_type(jobs.JobRevert), {"JobVersion": 0}, "The version to revert to."
    ),
    "/v1/job/{name}/scale": Body(
        body_type(jobs.JobScale), {"Target": {"Group": "app"}, "Count": 5}, "The new count."
    ),
    "/v1/job/{name}/stable": Body(
        body_type(jobs.JobStable), {"JobVersion": 0, "Stable": True}, "The version."
    ),
    "/v1/deployment/pause/{name}": Body(
        body_type(jobs.DeploymentPause), {"Pause": True}, "True to pause, false to resume."
    ),
    "/v1/deployment/allocation-health/{name}": Body(
        body_type(jobs.DeploymentSetAllocHealth),
        {"HealthyAllocationIDs": [], "UnhealthyAllocationIDs": []},
        "The allocations.",
    ),
    "/v1/node/{name}/drain": Body(
        DrainBody,
        {"DrainSpec": {"Deadline": 0}},
        "A null DrainSpec stops a drain.",
        is_needed=False,
    ),
    "/v1/node/{name}/eligibility": Body(
        body_type(nodes.NodeUpdateEligibility),
        {"Eligibility": "ineligible"},
        "The new eligibility.",
    ),
    "/v1/search": Body(
        body_type(catalog.SearchPrefixSearch),
        {"Prefix": "ab", "Context": "all"},
        "The prefix and the context to search.",
    ),
    "/v1/operator/scheduler/configuration": Body(
        body_type(SchedulerConfig), {"SchedulerAlgorithm": "spread"}, "The whole configuration."
    ),
    **{f"/v1/agent/keyring/{action}": _GIVEN_KEY for action in ("install", "use", "remove")},
    "/v1/operator/autopilot/configuration": Body(
        body_type(AutopilotConfig),
        {
            "CleanupDeadServers": True,
            "LastContactThreshold": "200ms",
            "MaxTrailingLogs": 250,
            "ServerStabilizationTime": "10s",
        },
        "The whole configuration; omitted fields are set to false or 0.",
    ),
    "/v1/operator/snapshot": Body(None, "…", "A snapshot file, as returned by GET."),
    "/v1/acl/policy/{name}": Body(
        body_type(Policy),
        {"Name": "readonly", "Description": "Read only", "Rules": 'agent { policy = "read" }'},
        "The policy. Its name must match the path, and its rules are HCL or JSON.",
    ),
    "/v1/acl/bootstrap": Body(
        BootstrapBody,
        {"BootstrapSecret": "0c1d8a52-7e3b-4f69-a2d4-91b6c5e07f38"},
        "An optional secret.",
        is_needed=False,
    ),
    "/v1/acl/token": Body(
        body_type(Token), _TOKEN, "The new token. A client token needs at least one policy."
    ),
    "/v1/acl/token/{name}": Body(
        body_type(Token),
        {"AccessorID": "5b4e9b7e-4d3a-4c53-9d0a-0d5f3a1c2b6e", **_TOKEN},
        "The updated token. Its accessor ID must match the path.",
    ),
    "/v1/swimnomad/faults/{name}": Body(
        LinkFault, json.loads(EXAMPLE), "The fault; absent fields take their defaults."
    ),
    "/v1/swimnomad/event": Body(None, "v2", "The payload of the event.", is_needed=False),
    "/v1/swimnomad/query": Body(None, "now", "The payload of the query.", is_needed=False),
    "/v1/swimnomad/answer": Body(None, "0.7", "The payload of the response.", is_needed=False),
}
"""Request bodies for PUT and POST, by OpenAPI path. Other paths ignore the body."""


def _declared(operation: Operation) -> Detail:
    """Derive the OpenAPI details from an operation's declaration."""
    answer = None if operation.reply_type is Done else operation.reply_type
    parameters: tuple[str, ...] = READ if issubclass(operation.request, Read) else ("region",)
    if operation.is_whole or (answer and issubclass(operation.request, Write)):
        answer = dict[str, Any]
    elif isinstance(operation.reply_type, type) and issubclass(operation.reply_type, Answered):
        answer = first_field(operation.reply_type)[1]
        if "{name" not in operation.http:
            parameters = LIST
        if operation.reply_type is jobs.AllocsFound:
            parameters += ("task_states",)
    if "PUT" not in operation.http:
        for name in given_fields(operation):
            own = f"{operation.name}.{name}"
            parameters += (own if own in PARAMETERS else name,)
    summary = (inspect.getdoc(operation.request) or "").split("\n")[0]
    below = "{name}" if operation.http.endswith("{name:path}") else ""
    return Detail(parameters, answer, below, summary=summary)


DECLARED = {each: _declared(each) for each in OPERATIONS.values() if each.http}


def describe_api(endpoints: Iterable[HttpEndpoint]) -> Json:
    """Return the OpenAPI 3.1 document for these endpoints."""
    shown = [detail.answer for details in DETAILS.values() for detail in details]
    shown += [detail.answer for detail in DECLARED.values()]
    taken = [body.kind for body in BODIES.values()]
    kinds = [kind for kind in (*shown, *taken) if kind not in (None, Any)]
    kinds += [str, int, bool, list[str]]
    schemas, components = msgspec.json.schema_components(
        map(shown_type, kinds), ref_template="#/components/schemas/{name}"
    )
    # Defaults may be tuples; in JSON they are lists.
    components = msgspec.json.decode(msgspec.json.encode(components))
    for component in components.values():
        component["description"] = inspect.cleandoc(component["description"])
    by_type = list(zip(kinds, schemas, strict=True))

    def schema_of(kind: Any) -> Json:  # noqa: ANN401 - any type there is
        return next((schema for known, schema in by_type if known == kind), {})

    paths: dict[str, Json] = {}
    for endpoint in endpoints:
        for path, detail in _operations(endpoint):
            for method in detail.methods:
                operation = _operation(method, path, endpoint, detail, schema_of)
                paths.setdefault(path, {})[method.lower()] = operation
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "swimnomad",
            "version": NOMAD_VERSION,
            "description": "Nomad's agent API, plus extensions under /v1/swimnomad/.",
        },
        "security": [{}, {"token": []}],
        "paths": paths,
        "components": {
            "schemas": components,
            "securitySchemes": {
                "token": {"type": "apiKey", "in": "header", "name": "X-Nomad-Token"}
            },
        },
    }


def _operations(endpoint: HttpEndpoint) -> Iterator[tuple[str, Detail]]:
    """Yield the operations that a route serves, each with its full path."""
    path = endpoint.path.removesuffix("/{name:path}")
    is_tree = path != endpoint.path
    details = DETAILS.get(path, (Detail(below="{name}" if is_tree else ""),))
    for detail in details if endpoint.operation is None else (DECLARED[endpoint.operation],):
        methods = detail.methods or (GET if endpoint.methods == ANY else endpoint.methods)
        whole = f"{path}/{detail.below}" if detail.below else path
        yield whole, detail._replace(methods=methods)


def _operation(
    method: str,
    path: str,
    endpoint: HttpEndpoint,
    detail: Detail,
    schema_of: Any,  # noqa: ANN401
) -> Json:
    names = (*detail.parameters, *(BLOCKING if endpoint.checks_blocking else ()))
    parameters: list[Json] = [
        {
            "name": name.rpartition(".")[2],
            "in": "query",
            "description": PARAMETERS[name][1],
            **({"required": True} if name in NEEDED else {}),
            "schema": schema_of(PARAMETERS[name][0]),
        }
        for name in names
    ]
    parameters += [
        {"name": part[1:-1], "in": "path", "required": True, "schema": {"type": "string"}}
        for part in path.split("/")
        if part.startswith("{")
    ]
    done: Json = {"description": "Done."}
    if detail.answer is not None:
        done["content"] = {"application/json": {"schema": schema_of(detail.answer)}}
    responses = {str(detail.status): done}
    if detail.unhealthy_status:
        responses[str(detail.unhealthy_status)] = done | {"description": "Not healthy."}
    body = BODIES.get(path) if method in WRITE else None
    return {
        "operationId": f"{method.lower()} {path}",
        "summary": detail.summary or _summary(endpoint),
        "parameters": parameters,
        **({"requestBody": _request_body(body, schema_of)} if body else {}),
        "responses": {
            **responses,
            "default": {
                "description": "An error message.",
                # Binary if the message echoes control characters from the request.
                "content": {kind: {"schema": schema_of(str)} for kind in ("text/plain", BINARY)},
            },
        },
    }


def _request_body(body: Body, schema_of: Any) -> Json:  # noqa: ANN401
    content_type = BINARY if body.kind is None else "application/json"
    schema = schema_of(str if body.kind is None else body.kind)
    return {
        "description": body.description,
        "required": body.is_needed,
        "content": {content_type: {"schema": schema, "example": body.example}},
    }


def _summary(endpoint: HttpEndpoint) -> str:
    """Return the first line of the handler's docstring, without its leading path."""
    line = (inspect.getdoc(endpoint.handler) or "").split("\n")[0]
    said = line.partition(": ")[2] if "/v1/" in line.partition(": ")[0] else line
    return said[:1].upper() + said[1:]

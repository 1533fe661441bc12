"""The HTTP API as an OpenAPI document, made from the table of routes.

What a route cannot tell stands in `DETAILS`: parameters, the type of the answer, and what lies
below a path that its handler takes apart. `BODIES` has what is sent. A route without details is
described all the same.
"""

from __future__ import annotations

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
    "region": (str, "Region that is meant; that of the agent unless given."),
    "stale": (bool, "Let any server answer; true if given without a value."),
    "voter": (bool, "With any value: healthy only as an up-to-date Raft voter. Not in Nomad."),
    "pretty": (str, "Given with any value but 0: indented."),
    "wait": (str, "How long to wait for a change after `index`, as 30s or 1m30s."),
    "index": (int, "Answer when the index is above this one."),
    "prefix": (str, "Only those whose id begins so."),
    "namespace": (str, "Namespace of jobs; there is only `default`."),
    "filter": (str, 'Only rows for which an expression holds, as `Status == "ready"`.'),
    "per_page": (int, "Rows of one page; all unless given."),
    "next_token": (str, "Where the page begins, from the header X-Nomad-NextToken."),
    "reverse": (bool, "Reverse the order; rows with random IDs are then sorted newest first."),
    "os": (bool, "Include the attribute os.name."),
    "meta": (bool, "Include the metadata of each job."),
    "related": (bool, "Include the evaluations that precede and follow this one."),
    "status": (str, "Only those with this status."),
    "task_states": (bool, "False omits the states of tasks."),
    "eval_priority": (int, "Priority of the evaluation, from 1 to 100; defaults to the job's."),
    "csi.type": (str, "Type to list; only `csi` needs a permission."),
    "resources": (bool, "Show resources, too."),
    "global_only": (bool, "Only global tokens."),
    "purge": (bool, "Forget the job, too."),
    "diffs": (bool, "Show the differences between the versions, too."),
    "job": (str, "Only those of the job with this ID."),
    "Scaling.ListPolicies.type": (str, "Only those whose type begins so."),
    "enable": (bool, "Begin a drain at once, or end it; in place of a body."),
    "topic": (list[str], "TOPIC or TOPIC:KEY, as Node or Job:web; may come several times."),
    "event.index": (int, "Begin with the changes from this index on."),
    "address": (list[str], "HOST or HOST:PORT; may come several times."),
    "node": (str, "Name of a member, as s1.global."),
    "prune": (bool, "Forget the member, too."),
    "type": (list[str], "Role that is asked about, client or server; all that run unless given."),
    "format": (str, "Metrics: prometheus for its text format. Traces: go for `go tool trace`."),
    "node_id": (str, "Id of a client node that shall answer."),
    "server_id": (str, "Name or id of a server that shall answer, or `leader`."),
    "seconds": (int, "How long to measure; 1 unless given."),
    "debug": (int, "1 or 2: readable text."),
    "gc": (int, "1: collect garbage first."),
    "log_level": (str, "trace, debug, info, warn or error; info unless given."),
    "log_json": (bool, "Lines as JSON objects."),
    "plain": (bool, "The bare text instead of frames."),
    "id": (str, "Id of a server."),
    "recent": (bool, "Given with any value: the latest changes in the pool come first."),
    "cas": (int, "Write only if the index of the last change is this one."),
    "name": (str, "Name of the event or the query."),
    "coalesce": (bool, "Given with any value: Serf agents may keep only the newest of a name."),
    "query.node": (list[str], "Only these members; may come several times."),
    "tag": (list[str], "Only members whose tag matches, as role=^web; may come several times."),
    "timeout": (str, "How long replies are waited for, as 5s; by the size of the pool if absent."),
    "relay": (int, "Through how many other members each reply goes as well."),
    "ltime": (int, "Lamport time of the query, as its event tells."),
    "answer.id": (int, "Id of the query, as its event tells."),
}
"""Every query parameter that is documented, with its type.

Where one name has two meanings, the name of an endpoint stands before the second.
"""

NEEDED = ("name", "ltime")
"""Parameters without which nothing is done."""

READ = ("region", "stale", "pretty")
LIST = (*READ, "prefix", "filter", "per_page", "next_token", "reverse")
BLOCKING = ("wait", "index")
TARGET = ("node_id", "server_id", "region")
PROFILE = (*TARGET, "seconds", "debug", "gc", "format")


class Detail(NamedTuple):
    """What a route does not tell of itself.

    `below` is what follows the route's path, if its handler takes that apart. `answer` is the type
    of the JSON that comes with `status`; None if that is no JSON.
    """

    parameters: tuple[str, ...] = ("pretty",)
    answer: Any = Any
    below: str = ""
    methods: tuple[str, ...] = ()
    summary: str = ""
    status: int = 200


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
        Detail((), answers.Keys, "list", GET, "Gossip keys and how many nodes have them."),
        _KEY._replace(below="install", summary="Give every node a further key."),
        _KEY._replace(below="use", summary="Encrypt with this key from now on."),
        _KEY._replace(below="remove", summary="Take a key from every node."),
    ),
    "/v1/agent/pprof": (
        Detail(PROFILE, None, "{profile}", GET, "A profile of the agent that is named."),
    ),
    "/v1/agent/profile": (Detail(PROFILE, None, methods=GET),),
    "/v1/agent/trace": (Detail(PROFILE, None, methods=GET),),
    "/v1/client/stats": (Detail(("node_id", "region", "pretty"), methods=GET),),
    "/v1/metrics": (Detail(("format", "pretty"), answers.MetricsInterval),),
    "/v1/node": (
        Detail(READ, Node, "{id}", GET, "One client node."),
        Detail(("region",), Any, "{id}/purge", WRITE, "Forget a client node."),
    ),
    "/v1/operator/raft": (
        Detail(READ, RaftConfiguration, "configuration", GET, "Who takes part in Raft."),
        Detail(("id", "address", "region"), None, "peer", ("DELETE",), "Take a server out."),
    ),
    "/v1/operator/autopilot/configuration": (
        Detail(READ, AutopilotConfig, methods=GET),
        Detail(("cas", "region"), bool, methods=WRITE),
    ),
    "/v1/operator/autopilot/health": (Detail(READ, RegionHealth, methods=GET),),
    "/v1/operator/snapshot": (
        Detail(("region", "stale"), None, methods=GET, summary="A backup of the servers' state."),
        Detail(("region",), None, methods=WRITE, summary="Replace the state by a backup."),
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
        Detail(("pretty",), dict[str, LinkFault], methods=GET, summary="Faults in force by name."),
        Detail(("pretty",), answers.Removed, methods=("DELETE",), summary="Remove all faults."),
    ),
    "/v1/swimnomad/faults/{name}": (
        Detail(("pretty",), LinkFault, methods=GET, summary="One fault."),
        Detail(("pretty",), LinkFault, methods=("PUT",), summary="Add a fault, or replace it."),
        Detail(("pretty",), answers.Removed, methods=("DELETE",), summary="Remove one fault."),
    ),
}
"""Path of a route, without what its handler takes apart -> its operations."""


class GossipKey(TypedDict):
    """A gossip key: base64 of 16, 24 or 32 bytes."""

    Key: str


class JobBody(TypedDict, total=False):
    """A job; what it leaves out gets Nomad's defaults."""

    Job: dict[str, Any]
    EnforceIndex: bool
    JobModifyIndex: int
    PreserveCounts: bool
    PreserveResources: bool
    EvalPriority: int


class PlanBody(TypedDict, total=False):
    """A job that is not to be registered yet."""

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
    """One body: the type of its JSON, or None for bytes that only their readers understand."""

    kind: Any
    example: object
    description: str
    is_needed: bool = True


_GIVEN_KEY = Body(GossipKey, {"Key": "AAECAwQFBgcICQoLDA0ODw=="}, "The key that is meant.")
_TOKEN = {"Name": "deploys", "Type": "client", "Policies": ["readonly"], "Global": False}
_GROUP = {"Name": "app", "Count": 2, "Tasks": [{"Name": "server", "Driver": "docker"}]}
_JOB = {"Job": {"ID": "web", "Datacenters": ["dc1"], "TaskGroups": [_GROUP]}}

BODIES: Mapping[str, Body] = {
    **dict.fromkeys(
        ("/v1/jobs", "/v1/job/{name}", "/v1/validate/job"),
        Body(JobBody, _JOB, "The job, as Nomad takes it."),
    ),
    "/v1/job/{name}/plan": Body(PlanBody, _JOB, "The job, and whether a diff is wanted."),
    "/v1/job/{name}/revert": Body(
        body_type(jobs.JobRevert), {"JobVersion": 0}, "The version to go back to."
    ),
    "/v1/job/{name}/scale": Body(
        body_type(jobs.JobScale), {"Target": {"Group": "app"}, "Count": 5}, "The new count."
    ),
    "/v1/job/{name}/stable": Body(
        body_type(jobs.JobStable), {"JobVersion": 0, "Stable": True}, "The version."
    ),
    "/v1/deployment/pause/{name}": Body(
        body_type(jobs.DeploymentPause), {"Pause": True}, "False resumes it."
    ),
    "/v1/deployment/allocation-health/{name}": Body(
        body_type(jobs.DeploymentSetAllocHealth),
        {"HealthyAllocationIDs": [], "UnhealthyAllocationIDs": []},
        "The allocations.",
    ),
    "/v1/node/{name}/drain": Body(
        DrainBody, {"DrainSpec": {"Deadline": 0}}, "A DrainSpec of null ends it.", is_needed=False
    ),
    "/v1/node/{name}/eligibility": Body(
        body_type(nodes.NodeUpdateEligibility), {"Eligibility": "ineligible"}, "The new one."
    ),
    "/v1/search": Body(
        body_type(catalog.SearchPrefixSearch),
        {"Prefix": "ab", "Context": "all"},
        "What is searched for.",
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
        "The whole configuration; what is absent is switched off, or 0.",
    ),
    "/v1/operator/snapshot": Body(None, "…", "The file, as GET gives it."),
    "/v1/acl/policy/{name}": Body(
        body_type(Policy),
        {"Name": "readonly", "Description": "Looks only", "Rules": 'agent { policy = "read" }'},
        "The policy; its name is that of the path, its rules are HCL or JSON.",
    ),
    "/v1/acl/bootstrap": Body(
        BootstrapBody,
        {"BootstrapSecret": "0c1d8a52-7e3b-4f69-a2d4-91b6c5e07f38"},
        "An optional secret.",
        is_needed=False,
    ),
    "/v1/acl/token": Body(
        body_type(Token), _TOKEN, "The new token; one of type client needs policies."
    ),
    "/v1/acl/token/{name}": Body(
        body_type(Token),
        {"AccessorID": "5b4e9b7e-4d3a-4c53-9d0a-0d5f3a1c2b6e", **_TOKEN},
        "The token as it shall be; its accessor id is that of the path.",
    ),
    "/v1/swimnomad/faults/{name}": Body(
        LinkFault, json.loads(EXAMPLE), "The fault; absent fields take their defaults."
    ),
    "/v1/swimnomad/event": Body(None, "v2", "The payload of the event.", is_needed=False),
    "/v1/swimnomad/query": Body(None, "now", "The payload of the query.", is_needed=False),
    "/v1/swimnomad/answer": Body(None, "0.7", "The payload of the answer.", is_needed=False),
}
"""Path as the description has it -> what a PUT or POST takes; others ignore a body."""


def _declared(operation: Operation) -> Detail:
    """What the declaration of an operation tells."""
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
    """The document, of version 3.1."""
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
            "description": "The agent API of Nomad, and our own below /v1/swimnomad/.",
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
    """What a route serves, each with its whole path."""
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
    body = BODIES.get(path) if method in WRITE else None
    return {
        "operationId": f"{method.lower()} {path}",
        "summary": detail.summary or _summary(endpoint),
        "parameters": parameters,
        **({"requestBody": _request_body(body, schema_of)} if body else {}),
        "responses": {
            str(detail.status): done,
            "default": {
                "description": "What was wrong, in words.",
                # The second if the words hold control characters, which a caller may have sent.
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
    """The first sentence of the handler's docstring, without the path that it begins with."""
    line = (inspect.getdoc(endpoint.handler) or "").split("\n")[0]
    said = line.partition(": ")[2] if "/v1/" in line.partition(": ")[0] else line
    return said[:1].upper() + said[1:]

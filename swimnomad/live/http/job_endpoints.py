"""Job endpoints that need a custom handler, and those that are always rejected.

Source: nomad v1.0.4, command/agent/job_endpoint.go, http_oss.go.
"""

from functools import partial

import msgspec

from swimnomad.errors import MalformedMessage
from swimnomad.live.http.calls import Call, HttpAnswer
from swimnomad.live.http.declared import (
    answer_declared,
    fields_in,
    found_answer,
    json_object,
    make_request,
    whole_answer,
)
from swimnomad.live.http.job_json import completed_job
from swimnomad.live.runtime.loop import current_loop
from swimnomad.nomad.api.catalog import CSIPluginList, CSIVolumeList
from swimnomad.nomad.api.job_records import NomadJob
from swimnomad.nomad.api.jobs import (
    AllocGetAlloc,
    JobGetJobVersions,
    JobPlan,
    JobRegister,
    JobValidate,
    JobValidated,
)
from swimnomad.nomad.api.operations import OPERATIONS, Answered
from swimnomad.nomad.interfaces.failures import (
    RequestFailed,
    UnsupportedFeature,
    errors_text,
    no_jobs,
)
from swimnomad.nomad.jobs.scaling_policies import with_whole_policies
lazy from swimnomad.nomad.agent import Agent


async def register(agent: Agent, call: Call) -> object:
    """PUT /v1/jobs: register a fake job, or a new version of it."""
    return await _ask_about_job(JobRegister, agent, call)


async def plan(agent: Agent, call: Call) -> object:
    """PUT /v1/job/ID/plan: preview the effect of registering a fake job."""
    return await _ask_about_job(JobPlan, agent, call)


async def _ask_about_job(kind: type[JobRegister | JobPlan], agent: Agent, call: Call) -> object:
    request = await current_loop().offload(partial(_request, kind, agent, call), call.body)
    if request.job is None or not request.job.id:
        raise RequestFailed("Job ID hasn't been provided", status=400)
    if call.name not in ("", request.job.id):
        raise RequestFailed("Job ID does not match name", status=400)
    reply = await agent.ask(request)
    return await current_loop().offload(partial(whole_answer, call, reply), reply)


async def validate(agent: Agent, call: Call) -> object:
    """PUT /v1/validate/job: check whether a job can run as a fake job."""
    try:
        request = await current_loop().offload(
            partial(_request, JobValidate, agent, call), call.body
        )
    except UnsupportedFeature as error:
        # On an error status the `nomad` command validates locally, and would report success.
        errors = (error.reason,)
        found = JobValidated(
            driver_config_validated=True, validation_errors=errors, error=errors_text(errors)
        )
        return whole_answer(call, found)
    return whole_answer(call, await agent.ask(request))


def _request(
    kind: type[JobRegister | JobPlan | JobValidate], agent: Agent, call: Call
) -> JobRegister | JobPlan | JobValidate:
    body = json_object(call.body)
    if body.get("job") is None:
        raise RequestFailed("Job must be specified", status=400)
    try:
        body["job"] = completed_job(body["job"])
    except MalformedMessage as error:
        raise RequestFailed(str(error), status=400) from None
    fields = fields_in(kind, body)
    job: NomadJob = fields.pop("job")
    # Clients default to `global`, so treat it as unset.
    region = job.region if job.region not in ("", "global") else agent.config.region
    where = {
        "region": call.query.first("region") or region,
        "namespace": call.query.first("namespace") or job.namespace or "default",
    }
    job = msgspec.structs.replace(job, **where)
    try:
        job = with_whole_policies(job)  # A real server cannot store one without its target.
    except msgspec.ValidationError as error:
        raise RequestFailed(f"Scaling: {error}", status=400) from None
    return make_request(kind, agent, call, job=job, **where, **fields)


async def versions(agent: Agent, call: Call) -> object:
    """GET /v1/job/ID/versions: list a job's versions."""
    for name in ("diff_tag", "diff_version"):
        if call.query.first(name):
            raise UnsupportedFeature(f'diffs against a fixed job version (parameter "{name}")')
    return await answer_declared(OPERATIONS[JobGetJobVersions], agent, call)


async def plugins(agent: Agent, call: Call) -> object:
    """GET /v1/plugins: list plugins of one type (always empty)."""
    return await _list_csi(CSIPluginList, agent, call)


async def volumes(agent: Agent, call: Call) -> object:
    """GET /v1/volumes: list volumes of one type (always empty)."""
    return await _list_csi(CSIVolumeList, agent, call)


async def _list_csi(kind: type[CSIPluginList | CSIVolumeList], agent: Agent, call: Call) -> object:
    # As in Nomad, only `type=csi` reaches a server, so only that needs a permission.
    if call.query.first("type") == "csi":
        return await answer_declared(OPERATIONS[kind], agent, call)
    return found_answer(call, [], Answered())


async def execute(agent: Agent, call: Call) -> object:
    """Reject the request: the allocation is unknown, or is fake and has no process."""
    found = await agent.ask(make_request(AllocGetAlloc, agent, call, alloc_id=call.name))
    if found.alloc is None:
        raise RequestFailed(f'Unknown allocation "{call.name}"', status=404)
    raise no_jobs()


async def not_faked(agent: Agent, call: Call) -> object:
    """Reject the request, because it needs real jobs."""
    raise no_jobs()


async def enterprise_only(agent: Agent, call: Call) -> object:
    """Reject the request, as Nomad does without an Enterprise licence."""
    raise RequestFailed("Nomad Enterprise only endpoint", status=501)


async def no_license(agent: Agent, call: Call) -> object:
    """GET /v1/operator/license: respond with 204, as Nomad's open-source edition does."""
    return HttpAnswer(204)

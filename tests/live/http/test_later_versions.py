"""Features added after Nomad 1.0.4 are either supported or explicitly rejected."""

from functools import partial

import pytest

from swimnomad.live.http.calls import QueryParameters
from swimnomad.nomad.acl.policies import rules_problem
from swimnomad.nomad.interfaces.failures import NO_JOBS
from tests.live.http.job_support import JobSite, job
from tests.live.http.test_state_endpoints import refused, site
from tests.nomad.state.state_support import uuid

SCHEDULER = "operator/scheduler/configuration"
POLICY = {"Name": "p", "Rules": 'node { policy = "read" }'}
TOKEN = {"Type": "client", "Policies": ["p"]}


def rejection(feature):
    return 501, f"swimnomad does not support {feature}; it implements part of Nomad 1.0.4"


async def test_unsupported_endpoint_error_includes_feature_name():
    one = JobSite()
    for method, path, feature in [
        ("GET", "/v1/vars?prefix=a", "variables"),
        ("PUT", "/v1/var/a/b", "variables"),
        ("GET", "/v1/job/a/b/services", "service discovery"),
        ("GET", f"/v1/allocation/{uuid(1)}/checks", "service discovery"),
        ("GET", "/v1/acl/role/name/a", "ACL roles"),
        ("PUT", "/v1/acl/auth-method", "ACL auth methods"),
        ("POST", "/v1/acl/token/onetime", "one-time tokens"),
        ("POST", "/v1/client/metadata", "dynamic node metadata"),
        ("PUT", "/v1/job/web/versions/golden/tag", "job version tags"),
        ("DELETE", "/v1/evaluations", "deleting evaluations"),
        ("GET", "/.well-known/jwks.json", "workload identities"),
    ]:
        assert await refused(one, method, path) == rejection(feature), path


@pytest.mark.parametrize(
    ("path", "body", "zero", "field", "feature"),
    [
        (
            "acl/policy/p",
            POLICY,
            {"JobACL": {"Namespace": "", "JobID": ""}},
            {"jobacl": {"Namespace": "default", "JobID": "web"}},
            'policies for workload identities (field "JobACL")',
        ),
        (
            "acl/token",
            TOKEN,
            {"Roles": []},
            {"Roles": [{"Name": "ops"}]},
            'ACL roles (field "Roles")',
        ),
    ],
)
async def test_unsupported_field_is_rejected_unless_zero(path, body, zero, field, feature):
    one = JobSite(acl=True)
    secret = (await one.write("acl/bootstrap"))["SecretID"]
    before = one.state.last_index
    answer = await one.ask("PUT", f"/v1/{path}", body | field, X_Nomad_Token=secret)
    assert (answer.status, answer.text) == rejection(feature)
    assert one.state.last_index == before
    assert (await one.ask("PUT", f"/v1/{path}", body | zero, X_Nomad_Token=secret)).status == 200


async def test_unsupported_parameters_and_job_fields_are_listed_in_error():
    one = JobSite()
    group = job()["Job"]["TaskGroups"][0]
    for method, path, body, name in [
        ("GET", "job/web/versions?diff_version=0", None, "diff_version"),
        ("GET", "job/web/versions?diff_tag=golden", None, "diff_tag"),
        ("GET", "agent/monitor?log_include_location=true", None, "log_include_location"),
        ("PUT", "search", {"Context": "vars"}, "vars"),
        ("PUT", SCHEDULER, {"PauseEvalBroker": True}, "PauseEvalBroker"),
        ("PUT", SCHEDULER, {"RejectJobRegistration": True}, "RejectJobRegistration"),
        ("PUT", "jobs", job(VersionTag={"Name": "golden"}), "VersionTag"),
        ("PUT", "jobs", job(TaskGroups=[group | {"Disconnect": {"LostAfter": 1}}]), "Disconnect"),
        (
            "PUT",
            "job/web/plan",
            job(TaskGroups=[group | {"MaxClientDisconnect": 1}]),
            "MaxClientDisconnect",
        ),
    ]:
        status, text = await refused(one, method, f"/v1/{path}", body)
        assert (status, f'"{name}"' in text) == (501, True), text
    zeros = {"Disconnect": None, "PreventRescheduleOnLost": False}
    await one.write("jobs", job(VersionTag=None, Priority=0, TaskGroups=[group | zeros]))
    assert (await one.read("job/web"))["Priority"] == 50


async def test_ignored_newer_fields_are_stored():
    one = JobSite()
    config = {"MemoryOversubscriptionEnabled": True, "PauseEvalBroker": False}
    await one.write(SCHEDULER, config | {"PreemptionConfig": {"SysBatchSchedulerEnabled": True}})
    stored = (await one.read(SCHEDULER))["SchedulerConfig"]
    assert stored["MemoryOversubscriptionEnabled"] is True
    assert stored["PreemptionConfig"]["SysBatchSchedulerEnabled"] is True
    fields = {"UI": {"Description": "A site"}, "ConsulNamespace": "team"}
    await one.write("jobs", job(**fields))
    assert fields.items() <= (await one.read("job/web")).items()
    await one.write(f"node/{uuid(1)}/drain", {"DrainSpec": {}, "Meta": {"message": "new disk"}})
    events = (await one.read(f"node/{uuid(1)}"))["Events"]
    assert {"message": "new disk"} in [event["Details"] for event in events]
    large = {"DrainSpec": {}, "Meta": {"message": "x" * 3000}}
    assert (await refused(one, "PUT", f"/v1/node/{uuid(2)}/drain", large))[0] == 400


@pytest.mark.parametrize(
    ("datacenters", "nodes"),
    [
        (None, ["c1", "c2", "c3"]),
        ([], ["c1", "c2", "c3"]),
        (["*"], ["c1", "c2", "c3"]),
        (["eu-*"], ["c1", "c2"]),
        (["*-west-*", "us-east-1"], ["c1", "c3"]),
        (["*1"], ["c1", "c3"]),
        (["eu-west-?", "eu", "eu-west-1*1"], []),
    ],
)
async def test_datacenters_support_glob_patterns(datacenters, nodes):
    one = JobSite(0)
    for number, name in enumerate(("eu-west-1", "eu-north-2", "us-east-1"), 1):
        one.add_node(number, datacenter=name)
    await one.write("jobs", job(1, Type="system", Datacenters=datacenters))
    await one.settle(0.1)
    assert await one.running() == nodes
    assert (await one.read("job/web"))["Datacenters"] == (datacenters or ["*"])


async def test_built_in_node_pools_exist():
    one = JobSite()
    await one.write("jobs", job(1))
    await one.write("jobs", job(1, ID="wide", NodePool="all"))
    await one.settle(0.1)
    assert await one.running("JobID") == ["web", "wide"]
    assert [pool["Name"] for pool in await one.read("node/pools")] == ["all", "default"]
    assert (await one.read(f"node/{uuid(1)}"))["NodePool"] == "default"
    for pool, job_id in (("default", "web"), ("all", "wide")):
        assert (await one.read(f"node/pool/{pool}"))["Name"] == pool
        assert [row["ID"] for row in await one.read(f"node/pool/{pool}/jobs")] == [job_id]
        nodes = await one.read(f"node/pool/{pool}/nodes")
        assert [row["NodePool"] for row in nodes] == ["default", "default"]
    for path in ("gpu", "gpu/nodes", "gpu/jobs"):
        assert await refused(one, "GET", f"/v1/node/pool/{path}") == (404, "node pool not found")
    assert await refused(one, "PUT", "/v1/node/pool/gpu", {}) == rejection("custom node pools")
    text = (await refused(one, "PUT", "/v1/jobs", job(NodePool="gpu")))[1]
    assert 'job "web" is in nonexistent node pool "gpu"' in text


async def test_job_round_trips_unchanged():
    one = JobSite()
    await one.write("jobs", job(Datacenters=None))
    await one.write("jobs", {"Job": await one.read("job/web") | {"ConsulNamespace": ""}})
    assert (await one.read("job/web"))["Version"] == 0


async def test_policy_grants_node_pool_access_by_name():
    one = JobSite(acl=True)
    rules = 'node_pool "*" { policy = "read" } node_pool "all" { policy = "deny" }'
    assert not rules_problem(rules)
    get = partial(one.ask, "GET", X_Nomad_Token=one.token_for(rules))
    assert [pool["Name"] for pool in (await get("/v1/node/pools")).json] == ["default"]
    paths = ("default", "all", "default/nodes", "default/jobs")
    assert [(await get(f"/v1/node/pool/{path}")).status for path in paths] == [200, 403, 403, 403]
    assert [policy["Name"] for policy in (await get("/v1/acl/policy/self")).json] == ["only"]


def test_newer_capability_is_accepted_only_if_it_needs_no_enforcement():
    assert not rules_problem('namespace "default" { capabilities = ["parse-job"] }')
    assert "'register-job'" in rules_problem('namespace "*" { capabilities = ["register-job"] }')
    assert '"capabilities"' in rules_problem(
        'operator { policy = "write" capabilities = ["deny"] }'
    )


async def test_validation_works_without_fake_jobs():
    async def validate(one, body):
        found = (await one.ask("PUT", "/v1/validate/job", body)).json
        assert found["DriverConfigValidated"]
        return found["ValidationErrors"], found["Warnings"]

    faking, plain, canaries = JobSite(), await site(), job(Update={"Canary": 1})
    assert await validate(faking, job(Datacenters=None)) == (None, "")
    assert await validate(faking, canaries) == (["Fake jobs cannot have canaries"], "")
    assert await validate(plain, canaries) == (None, NO_JOBS)
    assert await validate(plain, job(Type="x")) == (['Invalid job type: "x"'], NO_JOBS)
    errors, _ = await validate(faking, job(VersionTag={"Name": "golden"}))
    assert errors == [rejection('job version tags (field "VersionTag")')[1]]


async def test_job_write_options_are_honoured():
    async def priority(written):
        return (await one.read(f"evaluation/{written['EvalID']}"))["Priority"]

    one, first = JobSite(), job(Type="batch")
    first["Job"]["TaskGroups"][0]["Tasks"][0]["Resources"] = {"CPU": 777}
    assert await priority(await one.write("jobs", first | {"EvalPriority": 70})) == 70
    options = {"PreserveResources": True, "PreserveCounts": True, "EvalPriority": 9}
    written = await one.write("jobs", job(1, "v2", Type="batch") | options)
    (group,) = (await one.read("job/web"))["TaskGroups"]
    (task,) = group["Tasks"]
    assert (group["Count"], task["Resources"]["CPU"], task["Config"]) == (3, 777, {"image": "v2"})
    assert await priority(written) == 9
    scale = {"Target": {"Group": "app"}, "Count": 2}
    stale = await refused(one, "PUT", "/v1/job/web/scale", scale | {"JobModifyIndex": 1})
    assert "conflicting job modify index" in stale[1]
    await one.write("job/web/scale", scale | {"JobModifyIndex": written["JobModifyIndex"]})
    for value in ("101", "high"):
        assert (await refused(one, "DELETE", f"/v1/job/web?eval_priority={value}"))[0] == 400
    assert await priority(await one.write("job/web?eval_priority=80", method="DELETE")) == 80


async def test_list_options_are_honoured():
    one = JobSite(0)
    one.add_node(1, attributes={"os.name": "debian"})
    await one.write("jobs", job(1, Meta={"team": "a"}))
    waiting = await one.write("jobs", job(1, ID="far", Datacenters=["moon"]))
    await one.settle(0.1)
    assert (await one.read("nodes?os=true"))[0]["Attributes"] == {"os.name": "debian"}
    assert (await one.read("jobs?meta=true&reverse=true"))[0]["Meta"] == {"team": "a"}
    assert "Meta" not in (await one.read("jobs"))[1]
    assert (await one.read("allocations"))[0]["TaskStates"]
    assert (await one.read("allocations?task_states=false"))[0]["TaskStates"] is None
    assert {row["JobID"] for row in await one.read("evaluations?job=web")} == {"web"}
    (blocked,) = await one.read("evaluations?status=blocked")
    related = (await one.read(f"evaluation/{waiting['EvalID']}?related=true"))["RelatedEvals"]
    assert [row["ID"] for row in related] == [blocked["ID"]]


async def test_job_list_supports_current_client_filters():
    one = JobSite(0)
    await one.write("jobs", job(1, Meta={"team": "a"}))
    await one.write("jobs", job(1, ID="cron", Type="batch", Periodic={"Spec": "@daily"}))
    for expression, job_id in [
        ("Periodic+is+not+nil", "cron"),
        ("Periodic+is+nil", "web"),
        ("Meta.team==a", "web"),
        ("Meta+is+nil", "cron"),
    ]:
        assert [row["ID"] for row in await one.read(f"jobs?filter={expression}")] == [job_id]


async def test_reversed_list_is_paginated_newest_first():
    one = JobSite(0)
    for name in "abcde":
        await one.write("jobs", job(0, ID=name, Type="batch"))
    found, token = [], ""
    while token is not None:
        page = await one.get(f"/v1/evaluations?reverse=true&per_page=2&next_token={token}")
        found.append("".join(row["JobID"] for row in page.json))
        token = page.headers.get("x-nomad-nexttoken")
    assert found == ["ed", "cb", "a"]


@pytest.mark.parametrize(("query", "stale"), [(b"stale", True), (b"stale=false", False)])
def test_stale_false_reads_from_leader(query, stale):
    assert QueryParameters(query).stale is stale


async def test_custom_bootstrap_secret_works_as_bearer_token():
    one = JobSite(acl=True)
    with_bom = f'\ufeff{{"BootstrapSecret": "{uuid(7)}"}}'.encode()
    for body in ({"BootstrapSecret": "x"}, with_bom):
        assert (await refused(one, "PUT", "/v1/acl/bootstrap", body))[0] == 400
    assert (await one.write("acl/bootstrap", {"BootstrapSecret": uuid(7)}))["SecretID"] == uuid(7)
    assert (await one.ask("GET", "/v1/nodes", Authorization=f"Bearer {uuid(7)}")).status == 200
    of_proxy = await one.ask("GET", "/v1/nodes", Authorization="Bearer eyJhbGciOi")
    assert (of_proxy.status, of_proxy.text) == (403, "Permission denied")

"""Lists of jobs and related objects, search, and their ACL permissions."""

import pytest
import trio
import trio.testing

from swimnomad.nomad.acl.policies import rules_problem
from swimnomad.nomad.state.commands import RegisterNode
from tests.live.http.http_support import alone, server
from tests.live.http.job_support import JobSite, job
from tests.live.http.test_state_endpoints import site
from tests.nomad.consensus_fakes import apply
from tests.nomad.state.state_support import node, uuid


async def test_empty_lists_include_leader_headers() -> None:
    found = await site()
    for kind in ("jobs", "deployments", "evaluations", "allocations", "plugins", "volumes"):
        response = await found.get(f"/v1/{kind}?type=csi")
        assert (response.status, response.json) == (200, [])
        assert response.headers["x-nomad-knownleader"] == "true"


async def test_lists_fail_without_leader() -> None:
    one = alone(server(1))
    response = await one.get("/v1/jobs")
    assert (response.status, response.text) == (500, "No cluster leader")
    assert (await one.get("/v1/jobs?region=nowhere")).text == "No path to region"


async def test_license_endpoint_returns_no_content() -> None:
    response = await alone(server(1)).get("/v1/operator/license")
    assert (response.status, response.raw) == (204, b"")
    assert "content-length" not in response.headers  # RFC 9110 forbids it for this status


async def test_search_finds_nodes_by_id_prefix() -> None:
    found = await site()
    for number in range(1, 23):
        apply(found.region.state, RegisterNode(node(number)))
    answer = await found.ask("PUT", "/v1/search", {"prefix": "0000000A-", "Context": "all"})
    assert answer.json["Matches"] == {
        **dict.fromkeys(("allocs", "deployment", "evals", "jobs", "plugins", "volumes")),
        **dict.fromkeys(("namespaces", "scaling_policy")),
        "nodes": [uuid(10)],
    }
    assert answer.json["Index"] == int(answer.headers["x-nomad-index"]) == 22
    answer = await found.ask("PUT", "/v1/search", {"Prefix": "000", "Context": "nodes"})
    assert len(answer.json["Matches"]["nodes"]) == 20
    assert answer.json["Truncations"] == {"nodes": True}


@pytest.mark.parametrize("body", [b"", b"{", b'{"Prefix": 1}', b'"\xff"'])
async def test_invalid_search_is_rejected(body: bytes) -> None:
    assert (await (await site()).ask("PUT", "/v1/search", body)).status == 400


@pytest.mark.parametrize(
    "path", ["jobs", "evaluations", "allocations", "deployments", f"node/{uuid(1)}/allocations"]
)
async def test_blocking_query_waits_for_change(path):
    one, found = JobSite(), []

    async def read():
        found.extend(await one.read(f"{path}?index=1"))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(read)
        await trio.testing.wait_all_tasks_blocked()
        await one.write("jobs", job())
    assert found


async def test_list_supports_filter_and_pagination():
    one = JobSite(4)
    first = await one.get("/v1/nodes?per_page=2&filter=Name!=c2")
    rest = await one.read(f"nodes?next_token={first.headers['x-nomad-nexttoken']}")
    assert [[row["Name"] for row in page] for page in (first.json, rest)] == [["c1", "c3"], ["c4"]]


@pytest.mark.parametrize(
    ("rules", "statuses"),
    [
        ('namespace "default" { policy = "write" }', [200, 200, 200]),
        ('namespace "default" { capabilities = ["list-jobs"] }', [200, 403, 403]),
        ('namespace "other" { policy = "write" }', [403, 403, 403]),
        ('namespace "*" { policy = "write" } namespace "de*" { policy = "read" }', [200, 200, 403]),
        (
            'namespace "default*" { policy = "write" } namespace "default" { policy = "deny" }',
            [403] * 3,
        ),
        # This policy is now invalid, but version 0.1.0 accepted it.
        ('namespace "default" { capabilities = ["fly", "read-job"] }', [403, 200, 403]),
    ],
)
async def test_job_access_requires_namespace_capabilities(rules, statuses):
    one = JobSite(acl=True)
    secret = one.token_for(rules)
    asked = (("GET", "/v1/jobs"), ("GET", "/v1/allocations"), ("PUT", "/v1/jobs", job()))
    assert [(await one.ask(*each, X_Nomad_Token=secret)).status for each in asked] == statuses


async def test_permissions_for_other_namespace_do_not_expose_jobs():
    one = JobSite(acl=True)
    secret = one.token_for('namespace "default" { policy = "write" }')
    assert (await one.ask("PUT", "/v1/jobs", job(), X_Nomad_Token=secret)).status == 200
    await one.settle()
    one.token_for('namespace "other" { policy = "write" } node { policy = "read" }')
    for path in ("jobs", "allocations", "namespaces", f"node/{uuid(1)}/allocations"):
        assert (
            await one.ask("GET", f"/v1/{path}?namespace=other", X_Nomad_Token=secret)
        ).json == []
    found = await one.ask("PUT", "/v1/search", {"Context": "all"}, X_Nomad_Token=secret)
    assert list(found.json["Matches"]) == ["nodes"]


def test_policy_with_unknown_capability_is_rejected():
    assert rules_problem('namespace "default" { capabilities = ["fly"] }') == (
        "Invalid namespace capability 'fly': "
        '&acl.NamespacePolicy{Name:"default", Policy:"", Capabilities:[]string{"fly"}}'
    )
    assert rules_problem('host_volume "a" { policy = "all" }').startswith(
        "Invalid host volume policy"
    )
    assert rules_problem('namespace "a b" { policy = "read" }').startswith("Invalid namespace name")
    assert rules_problem('plugin { policy = "write" }').startswith("Invalid plugin policy")


async def test_node_list_includes_resources_only_on_request():
    """Nomad 1.0.4 omits these fields (structs.NodeListStub); its clients see null."""
    one = JobSite(0)
    details = {"NodeResources": {"Cpu": {"CpuShares": 1}}, "ReservedResources": {"Cpu": {}}}
    one.add_node(1, details=details)
    (short,), (whole,) = await one.read("nodes"), await one.read("nodes?resources=true")
    assert not details.keys() & short.keys()
    assert {key: whole[key] for key in details} == details


@pytest.mark.parametrize("body", [{}, {"Prefix": "0000"}, {"Context": ""}, b"null"])
async def test_search_without_context_covers_all_contexts(body):
    one = JobSite(1)
    matches = (await one.write("search", body))["Matches"]
    assert (matches["nodes"], matches["jobs"]) == ([uuid(1)], None)


@pytest.mark.parametrize("kind", ["plugins", "volumes"])
async def test_only_csi_lists_require_permission(kind):
    one = JobSite(acl=True)
    assert await one.read(kind) == await one.read(f"{kind}?type=host") == []
    assert (await one.get(f"/v1/{kind}?type=csi")).status == 403


async def test_allocation_list_accepts_arbitrary_id_prefix():
    one = JobSite()
    await one.write("jobs", job(1))
    (alloc,) = await one.read("allocations")
    assert await one.read(f"allocations?prefix={alloc['ID'][0]}") == [alloc]
    assert await one.read("allocations?prefix=zz") == []

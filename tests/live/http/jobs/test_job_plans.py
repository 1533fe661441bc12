"""Job plans and version diffs for fake jobs."""

import pytest

from swimnomad.nomad.api.fields import codec_of
from swimnomad.nomad.api.jobs import JobPlanned
from swimnomad.nomad.api.nodes import DETAIL_DEPTH_MAX
from swimnomad.nomad.state.commands import SetNodeStatus
from tests.live.http.job_support import JobSite, job
from tests.live.http.test_state_endpoints import refused
from tests.nomad.consensus_fakes import apply
from tests.nomad.state.state_support import uuid

AT_ONCE = {"MaxParallel": 0}


async def plan(site, body):
    before = site.state.last_index
    answer = await site.ask("PUT", "/v1/job/web/plan", {**body, "Diff": True})
    assert answer.status == 200, answer.text
    assert site.state.last_index == before
    return answer.json


def updates(planned):
    counts = planned["Annotations"]["DesiredTGUpdates"]["app"]
    return {kind: count for kind, count in counts.items() if count}


def changes(diff):
    return {one["Name"]: (one["Type"], one["Old"], one["New"]) for one in diff["Fields"] or ()}


async def test_plan_shows_new_job_as_added_and_placed():
    planned = await plan(JobSite(), job())
    assert (updates(planned), planned["JobModifyIndex"]) == ({"Place": 3}, 0)
    assert (planned["FailedTGAllocs"], planned["CreatedEvals"]) == (None, None)
    (group,) = planned["Diff"]["TaskGroups"]
    assert (planned["Diff"]["Type"], group["Updates"]) == ("Added", {"create": 3})
    assert group["Tasks"][0]["Annotations"] == ["forces create"]


async def test_plan_without_nodes_reports_failed_group_and_blocked_evaluation():
    planned = await plan(JobSite(0), job())
    assert (updates(planned), list(planned["FailedTGAllocs"])) == ({"Place": 3}, ["app"])
    assert [(one["Status"], one["CreateIndex"]) for one in planned["CreatedEvals"]] == [
        ("blocked", 0)
    ]


@pytest.mark.parametrize(
    ("body", "expected", "kind"),
    [
        (job(Update=AT_ONCE), {"Ignore": 3}, "None"),
        (job(5, Update=AT_ONCE), {"InPlaceUpdate": 3, "Place": 2}, "Edited"),
        (job(1, Update=AT_ONCE), {"InPlaceUpdate": 1, "Stop": 2}, "Edited"),
        (job(image="v2", Update=AT_ONCE), {"DestructiveUpdate": 3}, "Edited"),
        (
            job(image="v2", Update={"MaxParallel": 1}),
            {"DestructiveUpdate": 1, "Ignore": 2},
            "Edited",
        ),
    ],
)
async def test_plan_counts_updates_for_new_version(body, expected, kind):
    one = JobSite()
    written = await one.write("jobs", job(Update=AT_ONCE))
    planned = await plan(one, body)
    assert (updates(planned), planned["Diff"]["Type"]) == (expected, kind)
    assert planned["JobModifyIndex"] == written["JobModifyIndex"]


@pytest.mark.parametrize(
    ("kind", "is_down", "expected"),
    [
        ("service", False, {"Migrate": 1}),
        ("service", True, {"Stop": 1, "Place": 1}),
        ("system", False, {"Migrate": 1}),
        ("system", True, {"Stop": 1}),
    ],
)
async def test_plan_counts_migrations(kind, is_down, expected):
    one, body = JobSite(1), job(1, Type=kind, Update=AT_ONCE)
    await one.write("jobs", body)
    if is_down:
        apply(one.state, SetNodeStatus(uuid(1), "down", 1))
    else:
        await one.ask("PUT", f"/v1/node/{uuid(1)}/drain?enable=true")
    assert updates(await plan(one, body)) == expected


async def test_diff_shows_fields_lists_and_nested_blocks():
    one = JobSite()
    await one.write("jobs", job(Meta={"a": "1", "b": "2"}))
    constraint = {"LTarget": "${attr.kernel.name}", "Operand": "=", "RTarget": "linux"}
    new = job(4, "v2", Meta={"a": "3"}, Datacenters=["dc1", "dc2"], Constraints=[constraint])
    diff = (await plan(one, new))["Diff"]
    assert changes(diff) == {"Meta[a]": ("Edited", "1", "3"), "Meta[b]": ("Deleted", "2", "")}
    added, datacenters = diff["Objects"]
    assert (added["Name"], added["Type"], len(added["Fields"])) == ("Constraint", "Added", 3)
    assert changes(datacenters) == {"Datacenters": ("Added", "", "dc2")}
    (group,) = diff["TaskGroups"]
    assert changes(group) == {"Count": ("Edited", "3", "4")}
    assert group["Fields"][0]["Annotations"] == ["forces create"]
    (config,) = group["Tasks"][0]["Objects"]
    assert (config["Name"], changes(config)) == ("Config", {"image": ("Edited", "v1", "v2")})


async def test_versions_include_diffs_on_request():
    one = JobSite()
    for count in (1, 2, 3):
        await one.write("jobs", job(count))
    assert (await one.read("job/web/versions"))["Diffs"] is None
    diffs = (await one.read("job/web/versions?diffs=true"))["Diffs"]
    assert [changes(diff["TaskGroups"][0])["Count"][1:] for diff in diffs] == [
        ("2", "3"),
        ("1", "2"),
    ]


async def test_plan_rejects_invalid_job_like_registration():
    one = JobSite()
    assert (await refused(one, "PUT", "/v1/job/other/plan", job()))[0] == 400
    assert "count can't be negative" in (await refused(one, "PUT", "/v1/job/web/plan", job(-1)))[1]


async def test_diff_at_max_nesting_depth_fits_in_rpc():
    body, config = job(), {"leaf": 1}
    for _ in range(DETAIL_DEPTH_MAX - 2):
        config = {"inner": config}
    body["Job"]["TaskGroups"][0]["Tasks"][0]["Config"] = config
    diff, codec = (await plan(JobSite(), body))["Diff"], codec_of(JobPlanned)
    assert "leaf" in str(diff)
    assert codec.decode_untrusted(codec.encode(JobPlanned(diff=diff))).diff == diff

"""Scaling policies for fake jobs."""

import pytest

from swimnomad.nomad.agent import Agent
from tests.live.http.job_support import JobSite, job
from tests.live.http.test_state_endpoints import refused


def scaled(scaling, count=3, **fields):
    body = job(count, Update={"MaxParallel": 0}, **fields)
    body["Job"]["TaskGroups"][0]["Scaling"] = scaling
    return body


async def test_policy_gets_defaults_and_keeps_id_until_job_stops():
    one = JobSite()
    await one.write("jobs", scaled({"Max": 5, "Policy": {"cooldown": "1m"}}))
    (stub,) = await one.read("scaling/policies")
    assert stub["Target"] == {"Namespace": "default", "Job": "web", "Group": "app"}
    await one.write("job/web/scale", {"Target": {"Group": "app"}, "Count": 5})
    policy = await one.read(f"scaling/policy/{stub['ID']}")
    assert [policy[key] for key in ("Min", "Max", "Enabled", "Type")] == [3, 5, True, "horizontal"]
    assert policy["Policy"] == {"cooldown": "1m"}
    assert (await one.read("job/web"))["TaskGroups"][0]["Scaling"]["ID"] == stub["ID"]
    search = await one.write("search", {"Prefix": stub["ID"][:4], "Context": "scaling_policy"})
    assert search["Matches"] == {"scaling_policy": [stub["ID"]]}
    await one.write("job/web", method="DELETE")
    assert await refused(one, "GET", f"/v1/scaling/policy/{stub['ID']}") == (
        404,
        "policy not found",
    )


async def test_unchanged_job_with_policy_keeps_its_version():
    one = JobSite()
    await one.write("jobs", scaled({"Max": 5}))
    await one.write("jobs", scaled({"Max": 5}))
    await one.write("jobs", {"Job": await one.read("job/web")})
    assert (await one.read("job/web"))["Version"] == 0


async def test_policies_are_listed_by_job_and_type():
    one = JobSite()
    for name in ("web", "db"):
        await one.write("jobs", scaled({"Max": 5}, ID=name))
    for query, jobs in (("job=db", ["db"]), ("type=hor", ["db", "web"]), ("type=vertical", [])):
        found = await one.read(f"scaling/policies?{query}")
        assert sorted(policy["Target"]["Job"] for policy in found) == jobs


@pytest.mark.parametrize(
    ("scaling", "text"),
    [
        ({}, "maximum count must be specified"),
        ({"Min": 3, "Max": 2}, "must not be less than minimum count"),
        ({"Min": 0, "Max": 2}, "must not be greater than maximum count"),
        ({"Min": 4, "Max": 9}, "task group count must not be less than minimum"),
        ({"Min": -1, "Max": 9}, "minimum count must be specified and non-negative"),
        ({"Max": 9, "Type": "vertical_cpu"}, '"vertical_cpu" is not supported'),
    ],
)
async def test_invalid_policy_is_rejected_with_reason(scaling, text):
    status, said = await refused(JobSite(), "PUT", "/v1/jobs", scaled(scaling))
    assert (status, text in said) == (500, True), said


@pytest.mark.parametrize("scaling", [{"Max": "nine"}, {"Max": 2**63}, []])
async def test_policy_with_wrong_type_returns_400(scaling):
    assert (await refused(JobSite(), "PUT", "/v1/jobs", scaled(scaling)))[0] == 400


async def test_policy_target_is_set_before_forwarding(monkeypatch):
    """Nomad servers expect the receiving agent to set the policy's target."""
    one, asked, ask = JobSite(), [], Agent.ask
    monkeypatch.setattr(Agent, "ask", lambda self, sent: asked.append(sent) or ask(self, sent))
    await one.write("jobs", scaled({"Max": 5}))
    target = asked[0].job.task_groups[0].scaling["Target"]
    assert target == {"Namespace": "default", "Job": "web", "Group": "app"}

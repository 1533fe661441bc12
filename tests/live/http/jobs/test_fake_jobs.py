"""Fake jobs, tested through the HTTP API."""

import random

import pytest
import trio

from swimnomad.nomad.interfaces.failures import NO_JOBS
from swimnomad.nomad.jobs.specs import NAME_BYTES_MAX, TASKS_MAX
from swimnomad.nomad.state.commands import SetNodeStatus
from swimnomad.nomad.state.store import StateStore
from tests.live.http.job_support import JobSite, job
from tests.live.http.test_state_endpoints import refused, site
from tests.nomad.consensus_fakes import apply
from tests.nomad.state.state_support import uuid

HEALTHY = 10.1
AT_ONCE = {"MinHealthyTime": 0}


async def deployed(**fields):
    one = JobSite()
    await one.write("jobs", job(**fields))
    await one.settle(HEALTHY)
    return one


async def test_job_is_rejected_without_fake_jobs_option():
    assert await refused(await site(), "PUT", "/v1/jobs", job()) == (501, NO_JOBS)


async def test_job_is_evaluated_placed_started_and_deployed():
    one = JobSite()
    one.add_node(3, datacenter="elsewhere")
    made = (await one.ask("POST", "/v1/job/web", job())).json
    assert (await one.read(f"evaluation/{made['EvalID']}"))["Status"] == "pending"
    assert (await one.read("job/web"))["Status"] == "pending"
    await one.scheduler.run_round()
    allocs = await one.read(f"evaluation/{made['EvalID']}/allocations")
    assert [alloc["ClientStatus"] for alloc in allocs] == ["pending"] * 3
    await one.settle()
    assert await one.running() == ["c1", "c1", "c2"]
    assert await one.running("Name") == ["web.app[0]", "web.app[1]", "web.app[2]"]
    await one.settle(9.0)
    assert (await one.read("job/web/deployment"))["Status"] == "running"
    await one.settle(1.1)
    (deployment,) = await one.read("deployments")
    assert (deployment["Status"], deployment["TaskGroups"]["app"]["HealthyAllocs"]) == (
        "successful",
        3,
    )
    shown = await one.read("job/web")
    assert (shown["Status"], shown["Stable"], shown["JobModifyIndex"]) == (
        "running",
        True,
        made["Index"],
    )
    (alloc,) = await one.read(f"node/{uuid(2)}/allocations")
    assert alloc == await one.read(f"allocation/{alloc['ID']}")
    assert (alloc["Job"], alloc["Resources"]["MemoryMB"]) == (shown, 300)
    assert alloc["TaskStates"]["server"]["State"] == "running"
    assert await one.scheduler.run_round()


async def test_job_is_blocked_until_a_node_is_available():
    one = JobSite(0)
    made = await one.write("jobs", job())
    evaluation = await one.read(f"evaluation/{made['EvalID']}")
    assert evaluation["FailedTGAllocs"]["app"]["CoalescedFailures"] == 2
    assert (await one.read(f"evaluation/{evaluation['BlockedEval']}"))["Status"] == "blocked"
    assert (await one.read("jobs"))[0]["JobSummary"]["Summary"]["app"]["Queued"] == 3
    one.add_node(1)
    await one.settle()
    assert await one.running() == ["c1"] * 3


async def test_allocations_are_rescheduled_on_node_failure():
    one = await deployed()
    apply(one.state, SetNodeStatus(uuid(1), "down", 1))
    await one.settle()
    assert await one.running() == ["c2"] * 3
    lost = await one.read(f"node/{uuid(1)}/allocations")
    assert [alloc["ClientStatus"] for alloc in lost] == ["lost", "lost"]
    assert {alloc["NextAllocation"] for alloc in lost} < set(await one.running("ID"))
    assert len(await one.read("deployments")) == 1


async def test_drain_moves_allocations_and_completes():
    one = await deployed()
    await one.write("jobs", job(1, ID="agent", Type="system"))
    await one.write(f"node/{uuid(1)}/drain", {"DrainSpec": {"IgnoreSystemJobs": True}})
    assert await one.running() == ["c1", "c2", "c2", "c2", "c2"]
    node = await one.read(f"node/{uuid(1)}")
    assert (node["Drain"], node["SchedulingEligibility"]) == (False, "ineligible")
    assert node["Events"][-1]["Message"] == "Node drain complete"
    assert len((await one.write(f"node/{uuid(2)}/evaluate"))["EvalIDs"]) == 2


async def test_rolling_update_replaces_allocations_and_can_be_paused():
    one = await deployed()
    await one.write("jobs", job(image="v2"))
    assert await one.running("JobVersion") == [0, 0, 1]
    pause = f"deployment/pause/{(await one.read('job/web/deployment'))['ID']}"
    await one.write(pause, {"Pause": True})
    await one.settle(HEALTHY)
    assert await one.running("JobVersion") == [0, 0, 1]
    await one.write(pause, {"Pause": False})
    assert await one.running("JobVersion") == [0, 1, 1]
    await one.settle(HEALTHY)
    await one.settle(HEALTHY)
    assert await refused(one, "PUT", f"/v1/{pause}", {"Pause": True}) == (
        500,
        "can't pause terminal deployment",
    )


async def test_count_change_keeps_allocations_and_unchanged_job_keeps_version():
    one = await deployed()
    before = set(await one.running("ID"))
    await one.write("jobs", job())
    await one.write("jobs", job(2))
    assert set(await one.running("ID")) < before
    assert await one.running("JobVersion") == [1, 1]


async def test_unhealthy_allocation_fails_deployment_and_reverts_job():
    one = await deployed()
    await one.write("jobs", job(image="broken", Update={"AutoRevert": True}))
    name = (await one.read("job/web/deployment"))["ID"]
    (new,) = await one.read(f"deployment/allocations/{name}")
    made = await one.write(
        f"deployment/allocation-health/{name}", {"UnhealthyAllocationIDs": [new["ID"]]}
    )
    assert made["RevertedJobVersion"] == 0
    text = "Failed due to unhealthy allocations - rolling back to job version 0"
    assert (await one.read(f"deployment/{name}"))["StatusDescription"] == text
    assert await one.running("JobVersion") == [2, 2, 2]
    assert (await one.read("job/web"))["TaskGroups"][0]["Tasks"][0]["Config"] == {"image": "v1"}


async def test_group_can_be_scaled_except_during_deployment():
    one = await deployed(ID="shop/web")
    path, body = "job/shop/web/scale", {"Target": {"Group": "app"}, "Count": 5}
    assert (await refused(one, "PUT", f"/v1/{path}", {**body, "Count": 999}))[0] == 400
    made = await one.write(path, body)
    group = (await one.read(path))["TaskGroups"]["app"]
    assert (group["Running"], [event["EvalID"] for event in group["Events"]]) == (
        5,
        [made["EvalID"]],
    )
    text = "job scaling blocked due to active deployment"
    assert await refused(one, "PUT", f"/v1/{path}", body) == (400, text)


async def test_batch_job_runs_once():
    one = await deployed(Type="batch")
    await one.write("job/web/evaluate")
    assert [alloc["ClientStatus"] for alloc in await one.read("allocations")] == ["complete"] * 3
    assert (await one.read("job/web"))["Status"] == "dead"


@pytest.mark.parametrize(("query", "statuses"), [("", ["dead"]), ("?purge=true", [])])
async def test_stopped_job_is_garbage_collected(query, statuses):
    one = await deployed()
    await one.write(f"job/web{query}", method="DELETE")
    assert not await one.running()
    assert [stub["Status"] for stub in await one.read("jobs")] == statuses
    await one.write("system/gc")
    assert not one.state.work.job_ids()


async def test_concurrent_registrations_all_apply_and_six_versions_are_kept():
    one = await deployed()
    async with trio.open_nursery() as nursery:
        for number in range(9):
            nursery.start_soon(one.ask, "PUT", "/v1/jobs", job(image=f"x{number}"))
    versions = (await one.read("job/web/versions"))["Versions"]
    assert [version["Version"] for version in versions] == [9, 8, 7, 6, 5, 0]  # v0 is stable


async def test_max_size_job_can_replace_all_allocations_at_once():
    one, name = JobSite(), "n" * NAME_BYTES_MAX
    for driver in ("old", "new"):
        group = {"Name": name, "Count": TASKS_MAX, "Tasks": [{"Name": name, "Driver": driver}]}
        await one.write(
            "jobs", job(ID=name, TaskGroups=[group], Update={"MaxParallel": TASKS_MAX, **AT_ONCE})
        )
    assert await one.running("JobVersion") == [1] * TASKS_MAX


INVALID_JOBS = [
    ({}, 400, "Job must be specified"),
    (job(ID=""), 400, "Job ID hasn't been provided"),
    (job("three"), 400, "TaskGroups.Count: expected int"),
    (job(Meta={"a": 1}), 400, "Job: expected text"),
    (job(2**70), 400, "Job"),
    (job(TaskGroups=[1]), 400, "TaskGroups: expected an object"),
    (job(TaskGroups=[{}] * 10**5), 400, "at most 500 task groups"),
    (job(TaskGroups=[{"Tasks": [{}] * 10**5}]), 400, "at most 500 tasks"),
    (job(Update={"HealthCheck": "x" * 10**5}), 400, "more than 64 characters"),
    (job(Datacenters=[""]), 500, "Job datacenter must be non-empty string"),
    (job(-1), 500, "count can't be negative"),
    (job(10**12), 500, "more than 200 tasks"),
    (job(Update={"Canary": 1}), 500, "Fake jobs cannot have canaries"),
    (job(ParameterizedJob={}), 500, "Fake jobs cannot have a parameterized"),
    (job(Namespace="other"), 500, 'nonexistent namespace "other"'),
    ({**job(), "EnforceIndex": True, "JobModifyIndex": 5}, 500, "5: job does not exist"),
]


async def test_invalid_job_is_rejected_with_reason():
    one = JobSite()
    for body, status, text in INVALID_JOBS:
        found = await refused(one, "PUT", "/v1/jobs", body)
        assert (found[0], text in found[1]) == (status, True), (text, found)
        assert not one.state.work.job_ids()


@pytest.mark.parametrize("seed", range(2))
async def test_job_converges_to_its_spec_after_random_operations(seed):
    one, rng = JobSite(3), random.Random(seed)
    for _ in range(40):
        node = uuid(rng.randint(1, 3))
        method, path, body = rng.choice(
            [
                *[("PUT", "jobs", job(rng.randint(0, 4), f"v{rng.randint(1, 3)}"))] * 3,
                ("DELETE", f"job/web?purge={rng.randint(0, 1)}", None),
                ("PUT", "job/web/revert", {"JobVersion": rng.randint(0, 4)}),
                ("PUT", f"node/{node}/drain?enable={rng.randint(0, 1)}", None),
                ("PUT", f"allocation/{rng.choice([node, *await one.running('ID')])}/stop", None),
                ("PUT", "system/gc", None),
            ]
        )
        await one.ask(method, f"/v1/{path}", body)
        apply(one.state, SetNodeStatus(node, rng.choice(["ready"] * 6 + ["down"]), 1))
        for _ in range(rng.randint(0, 3)):
            await one.services.sleep(rng.choice((0, 6)))
            await one.scheduler.run_round()
    one.add_node(4)
    await one.write("jobs", job(image="last", Update=AT_ONCE))
    assert await one.running("JobVersion") == [(await one.read("job/web"))["Version"]] * 3
    assert (await one.read("job/web/deployment"))["Status"] == "successful"
    restored = StateStore()
    restored.restore(one.state.snapshot())
    assert restored.work.records() == one.state.work.records()
    assert restored.snapshot() == one.state.snapshot()

"""/v1/event/stream."""

import pytest

from swimnomad.nomad.state.changes import ENTRIES_KEPT
from tests.live.http.asgi_client import stream
from tests.live.http.job_support import JobSite, job
from tests.live.http.test_state_endpoints import refused
from tests.nomad.state.state_support import uuid

PATH = "/v1/event/stream"


async def test_stream_sends_past_and_new_node_events_without_secret():
    one = JobSite()
    async with stream(one.app, f"{PATH}?topic=Node:{uuid(2)}") as answer:
        assert await answer.event() == {}
        await one.write(f"node/{uuid(1)}/purge")
        await one.write(f"node/{uuid(2)}/eligibility", {"Eligibility": "ineligible"})
        await one.write(f"node/{uuid(2)}/purge")
        for index, kind in ((2, "NodeRegistration"), (4, "NodeDrain"), (5, "NodeDeregistration")):
            found = await answer.event()
            (event,) = found["Events"]
            assert (found["Index"], event["Type"], event["Key"]) == (index, kind, uuid(2))
            assert event["Payload"]["Node"]["SecretID"] == ""


async def test_stream_starts_at_index_and_sends_heartbeats():
    one = JobSite(3)
    async with stream(one.app, f"{PATH}?index=3&topic=Node") as answer:
        assert [(await answer.event()).get("Index") for _ in range(2)] == [None, 3]
        await one.services.sleep(30)
        one.token_for("")  # wakes the stream
        assert await answer.event() == {}


async def test_deployment_events_can_be_filtered_by_job_name():
    one = JobSite()
    await one.write("jobs", job(ID="other"))
    await one.write("jobs", job(Update={"MinHealthyTime": 0}))
    async with stream(one.app, f"{PATH}?topic=Deployment:web") as answer:
        _, *found = [await answer.event() for _ in range(4)]
    events = [each["Events"][0] for each in found]
    assert [(one["Type"], one["Payload"]["Deployment"]["Status"]) for one in events] == [
        ("PlanResult", "running"),
        ("AllocationUpdated", "running"),
        ("DeploymentStatusUpdate", "successful"),
    ]


async def test_stream_ends_when_token_loses_permission():
    one = JobSite(0, acl=True)
    secret = one.token_for('node { policy = "read" }')
    for query in ("", "?topic=Job", "?topic=Node&topic=ACLToken"):
        assert (await one.ask("GET", PATH + query, X_Nomad_Token=secret)).status == 403
    async with stream(one.app, f"{PATH}?topic=Node", headers={"X-Nomad-Token": secret}) as answer:
        assert await answer.event() == {}
        one.token_for('node { policy = "deny" }')
        one.add_node(1)
        assert b"".join([piece async for piece in answer.pieces]) == b"Permission denied"


async def test_slow_reader_is_disconnected():
    one = JobSite(0)
    async with stream(one.app, PATH) as answer:
        assert await answer.event() == {}
        for _ in range(ENTRIES_KEPT + 1):
            one.add_node(1)
        assert b"".join([piece async for piece in answer.pieces]) == b"event dropped from buffer"


@pytest.mark.parametrize(
    ("query", "text"),
    [("index=x", "Unable to parse index"), ("topic=a:b:c", "Invalid topic query")],
)
async def test_invalid_query_is_rejected(query, text):
    status, found = await refused(JobSite(), "GET", f"{PATH}?{query}")
    assert (status, found.partition(":")[0]) == (400, text)

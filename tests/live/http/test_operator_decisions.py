"""Drains, eligibility, scheduler configuration and operator errors."""

import pytest

from swimnomad.nomad.state.snapshot import read_image
from swimnomad.nomad.state.store import StateStore
from tests.live.http.job_support import JobSite
from tests.live.http.test_state_endpoints import refused
from tests.nomad.state.state_support import uuid

NODE = f"/v1/node/{uuid(1)}"
SCHEDULER = "operator/scheduler/configuration"
AUTOPILOT = "operator/autopilot/configuration"


async def test_drain_survives_reregistration_and_keeps_node_ineligible():
    one = JobSite()
    await one.ask("PUT", f"{NODE}/drain", {"drainspec": {"deadline": 10**9}})
    first = (await one.get(NODE)).json["DrainStrategy"]
    assert first["ForceDeadline"] > first["StartedAt"] > "2000"
    await one.services.sleep(5)
    await one.ask("PUT", f"{NODE}/drain?enable=true")
    one.add_node(1)
    node = (await one.get(NODE)).json
    assert (node["Drain"], node["SchedulingEligibility"]) == (True, "ineligible")
    assert node["DrainStrategy"] == {
        **first,
        "Deadline": -(10**9),
        "ForceDeadline": "0001-01-01T00:00:00Z",
    }
    _, text = await refused(one, "PUT", f"{NODE}/eligibility", {"Eligibility": "eligible"})
    assert text.endswith("while it is draining")
    await one.ask("PUT", f"{NODE}/drain", {"MarkEligible": True})
    node = (await one.get(NODE)).json
    assert (node["DrainStrategy"], node["SchedulingEligibility"]) == (None, "eligible")


async def test_scheduler_config_is_stored_and_supports_cas():
    one, spread = JobSite(), {"SchedulerAlgorithm": "spread"}
    first = (await one.read(SCHEDULER))["SchedulerConfig"]
    assert first["SchedulerAlgorithm"] == "binpack"
    assert not (await one.write(f"{SCHEDULER}?cas=99", spread))["Updated"]
    assert (await one.write(f"{SCHEDULER}?cas={first['ModifyIndex']}", spread))["Updated"]
    restored = StateStore()
    restored.restore(one.state.snapshot())
    assert restored.scheduler.scheduler_algorithm == "spread"
    assert list(read_image(one.state.snapshot()).indexes) == [
        "nodes"
    ]  # no tables newer than version 0.1.0


ERRORS = [
    ("DELETE", AUTOPILOT, {}, 404, "Invalid method"),
    (
        "PUT",
        f"{SCHEDULER}?cas=",
        {},
        400,
        'Error parsing cas value: strconv.ParseUint: parsing ""',
    ),
    ("PUT", SCHEDULER, {"SchedulerAlgorithm": "x"}, 400, "invalid scheduler algorithm: x"),
    ("PUT", SCHEDULER, b"{", 400, "Error parsing scheduler config: "),
    ("DELETE", "operator/raft/peer?id=", None, 500, 'id "" was not found in the Raft'),
    ("PUT", "operator/license", b"x", 501, "Nomad Enterprise only endpoint"),
    ("POST", "operator/license", b"x", 405, "Invalid method"),
    ("GET", "node", None, 301, '<a href="/v1/node/">'),
    ("PUT", f"node/{uuid(1)}/drain?enable=x", None, 400, "invalid enable value"),
    ("PUT", f"node/{uuid(9)}/evaluate", None, 500, "node not found"),
    ("GET", "namespace/other", None, 404, "Namespace not found"),
    ("PUT", "search", {"Context": "x"}, 500, "context must be one of [allocs jobs nodes "),
]


async def test_errors_match_nomad():
    one = JobSite()
    for method, path, body, status, text in ERRORS:
        found = await refused(one, method, f"/v1/{path}", body)
        assert (found[0], found[1][: len(text)]) == (status, text), path


@pytest.mark.parametrize(("method", "query"), [("POST", ""), ("PUT", "?cas="), ("POST", "?cas")])
async def test_autopilot_accepts_requests_from_first_release(method, query):
    one = JobSite()
    assert await one.write(AUTOPILOT + query, {"MinQuorum": 3}, method) is True
    assert (await one.read(AUTOPILOT))["MinQuorum"] == 3


async def test_empty_address_is_ignored_when_peer_id_is_given():
    found = await refused(JobSite(), "DELETE", "/v1/operator/raft/peer?id=x&address=")
    assert found == (500, 'id "x" was not found in the Raft configuration')

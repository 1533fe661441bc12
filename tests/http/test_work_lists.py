"""Lists of what agents do not run."""

from __future__ import annotations

import pytest

from swimnomad.nomad.state.commands import RegisterNode
from tests.http.http_support import alone, server
from tests.http.test_state_endpoints import site
from tests.nomad.consensus_fakes import apply
from tests.nomad.state.state_support import node, uuid


async def test_lists_of_work_are_empty_and_say_who_leads() -> None:
    found = await site()
    for kind in ("jobs", "deployments", "evaluations", "allocations", "plugins", "volumes"):
        response = await found.get(f"/v1/{kind}?type=csi")
        assert (response.status, response.json) == (200, [])
        assert response.headers["x-nomad-knownleader"] == "true"


async def test_without_a_leader_nobody_knows_what_runs() -> None:
    one = alone(server(1))
    response = await one.get("/v1/jobs")
    assert (response.status, response.text) == (500, "No cluster leader")
    assert (await one.get("/v1/jobs?region=nowhere")).text == "No path to region"


async def test_there_is_no_licence() -> None:
    response = await alone(server(1)).get("/v1/operator/license")
    assert (response.status, response.raw) == (204, b"")
    assert "content-length" not in response.headers  # as RFC 9110 demands of this status


async def test_a_search_finds_nodes_by_the_beginning_of_their_ids() -> None:
    found = await site()
    for number in range(1, 23):
        apply(found.region.state, RegisterNode(node(number)))
    answer = await found.ask("PUT", "/v1/search", {"prefix": "0000000A-", "Context": "all"})
    assert answer.json["Matches"] == {
        **{kind: [] for kind in ("allocs", "deployment", "evals", "jobs", "plugins", "volumes")},
        "nodes": [uuid(10)],
    }
    assert answer.json["Index"] == 22
    answer = await found.ask("PUT", "/v1/search", {"Prefix": "000", "Context": "nodes"})
    assert len(answer.json["Matches"]["nodes"]) == 20
    assert answer.json["Truncations"] == {"nodes": True}


@pytest.mark.parametrize("body", [b"", b"{", b'{"Prefix": 1}', b'{"Context": "x"}', b'"\xff"'])
async def test_a_search_for_nonsense_is_refused(body: bytes) -> None:
    assert (await (await site()).ask("PUT", "/v1/search", body)).status == 400

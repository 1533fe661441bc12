"""The description of the API against live answers, by people's tools."""

from __future__ import annotations

from typing import Any

import httpx
import pytest
import trio
from hypothesis import HealthCheck, Phase, given, settings

from swimnomad.live.http.openapi import DETAILS, describe_api
from swimnomad.live.http.routes import ENDPOINTS
from tests.interop.region import region

pytestmark = pytest.mark.live

EXAMPLES = 15
"""Requests to each operation."""

LEFT_OUT = (
    "/v1/agent/pprof",  # takes as long as it is told to
    "/v1/agent/profile",
    "/v1/agent/trace",
    "/v1/swimnomad/events",  # has no end
    "/v1/agent/monitor",  # nor have these
    "/v1/event/stream",
)


def test_details_belong_to_routes() -> None:
    routes = {endpoint.path.removesuffix("/{name:path}") for endpoint in ENDPOINTS}
    assert set(DETAILS) <= routes


@pytest.mark.needs("time")
async def test_reads_are_answered_as_described() -> None:
    """Writes are left alone: they would join whatever address is drawn."""
    async with region() as (one, _), httpx.AsyncClient(base_url=one.url, timeout=30) as client:
        served = (await client.get("/v1/swimnomad/openapi.json")).json()
        assert served == describe_api(ENDPOINTS)
        operations = await trio.to_thread.run_sync(ask_for_everything, served, one.url)
        assert operations > 25
        assert (await client.get("/v1/agent/health")).status_code == 200


def ask_for_everything(document: dict[str, Any], url: str) -> int:
    """Make requests of every kind that reads; returns how many kinds there are."""
    # Here, since every worker of pytest-xdist imports all files, and this takes a while.
    import schemathesis
    from schemathesis.core.result import Ok

    schema = schemathesis.openapi.from_dict(document)
    count = 0
    for found in schema.get_all_operations():
        assert isinstance(found, Ok)
        operation = found.ok()
        if operation.method.upper() == "GET" and not operation.path.startswith(LEFT_OUT):
            ask_for_one(operation, url)
            count += 1
    return count


def ask_for_one(operation: Any, url: str) -> None:
    from schemathesis.specs.openapi import checks

    conformance = (
        checks.status_code_conformance,
        checks.content_type_conformance,
        checks.response_schema_conformance,
    )

    @settings(
        max_examples=EXAMPLES,
        derandomize=True,
        database=None,
        deadline=None,
        phases=[Phase.explicit, Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    @given(case=operation.as_strategy())
    def ask(case: Any) -> None:
        if "index" in (case.query or {}):
            case.query["wait"] = "1ms"  # else a blocking query waits for minutes
        response = case.call(base_url=url)
        if response.content or response.status_code < 300:  # what was not found may have no words
            case.validate_response(response, checks=conformance)

    ask()

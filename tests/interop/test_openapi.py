"""The OpenAPI description against live responses, checked with third-party tools."""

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
"""Number of generated requests per operation."""
LIMIT = 600.0
"""Timeout in seconds for all requests. Generating and checking them takes about 17 CPU-seconds."""

LEFT_OUT = (
    "/v1/agent/pprof",  # blocks for the requested duration
    "/v1/agent/profile",
    "/v1/agent/trace",
    "/v1/swimnomad/events",  # endless stream
    "/v1/agent/monitor",  # endless streams
    "/v1/event/stream",
)


def test_openapi_details_refer_to_existing_routes() -> None:
    routes = {endpoint.path.removesuffix("/{name:path}") for endpoint in ENDPOINTS}
    assert set(DETAILS) <= routes


def test_unhealthy_region_is_described_as_json() -> None:
    operation = describe_api(ENDPOINTS)["paths"]["/v1/operator/autopilot/health"]["get"]
    assert operation["responses"]["429"]["content"] == operation["responses"]["200"]["content"]


@pytest.mark.slow
async def test_read_responses_match_openapi_schema() -> None:
    """Writes are skipped: they could join a randomly generated address."""
    async with (
        region(seconds=LIMIT) as (one, _),
        httpx.AsyncClient(base_url=one.url, timeout=30) as client,
    ):
        served = (await client.get("/v1/swimnomad/openapi.json")).json()
        assert served == describe_api(ENDPOINTS)
        operations = await trio.to_thread.run_sync(request_all_reads, served, one.url)
        assert operations > 25
        assert (await client.get("/v1/agent/health")).status_code == 200


def request_all_reads(document: dict[str, Any], url: str) -> int:
    """Send requests for every read operation and return the number of operations."""
    # Imported here because it is slow, and every pytest-xdist worker imports all test files.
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
        database=None,
        deadline=None,
        phases=[Phase.explicit, Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    @given(case=operation.as_strategy())
    def ask(case: Any) -> None:
        if "index" in (case.query or {}):
            case.query["wait"] = "1ms"  # otherwise a blocking query waits for minutes
        response = case.call(base_url=url)
        if response.content or response.status_code < 300:  # a 404 may have an empty body
            case.validate_response(response, checks=conformance)

    ask()

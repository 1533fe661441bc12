"""The request bodies in the OpenAPI description match what the endpoints accept."""

import json

import pytest

from swimnomad.live.http.keyring_endpoint import _read_key
from swimnomad.live.http.openapi import BODIES, describe_api
from swimnomad.live.http.routes import ENDPOINTS
from swimnomad.live.http.state_json import read_autopilot, read_policy, read_token
from tests.live.http.http_support import alone, server

DOCUMENT = describe_api(ENDPOINTS)


@pytest.mark.parametrize("path", BODIES)
def test_every_request_body_has_schema_and_example(path: str) -> None:
    operation = DOCUMENT["paths"][path]["put"]
    [(kind, content)] = operation["requestBody"]["content"].items()
    assert content["example"]
    if kind == "application/json":
        name = content["schema"]["$ref"].removeprefix("#/components/schemas/")
        fields = DOCUMENT["components"]["schemas"][name]["properties"]
        assert set(content["example"]) <= set(fields)


def test_openapi_document_round_trips_through_json() -> None:
    assert json.loads(json.dumps(DOCUMENT)) == DOCUMENT


def test_example_bodies_are_accepted() -> None:
    def example(path: str) -> bytes:
        return json.dumps(BODIES[path].example).encode()

    assert len(_read_key(example("/v1/agent/keyring/install"))) == 16
    assert read_policy(example("/v1/acl/policy/{name}")).name == "readonly"
    assert read_token(example("/v1/acl/token")).policies == ("readonly",)
    assert read_token(example("/v1/acl/token/{name}")).accessor_id
    assert read_autopilot(example("/v1/operator/autopilot/configuration")).cleanup_dead_servers


async def test_example_fault_is_applied() -> None:
    example = BODIES["/v1/swimnomad/faults/{name}"].example
    answer = await alone(server(1)).put("/v1/swimnomad/faults/x", json.dumps(example).encode())
    assert answer.status == 200
    assert answer.json["loss"] == 0.2


def test_required_parameters_are_marked() -> None:
    parameters = DOCUMENT["paths"]["/v1/swimnomad/answer"]["put"]["parameters"]
    needed = {one["name"]: one.get("required", False) for one in parameters}
    assert needed == {"ltime": True, "id": False, "pretty": False}

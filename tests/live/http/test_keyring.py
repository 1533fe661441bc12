"""`/v1/agent/keyring/`, checked against the recording and each conformance rule."""

import json
from pathlib import Path
from typing import Any

import msgspec
import pytest

from swimnomad.live.http.app import create_app
from swimnomad.nomad.config.blocks import AclConfig, HttpConfig, TlsConfig
from tests.live.http.asgi_client import SERVER_HOST, Response, call
from tests.live.http.http_support import Served, alone, client, server, several
from tests.live.http.recorded.test_recorded_answers import (
    agents_of,
    ask,
    describe_difference,
    state_of,
)
from tests.live.http.recorded_agents import start_setup
from tests.nomad.request_support import region
from tests.vectors.recorded_tokens import SECRETS, hand_out_tokens

VECTORS = Path(__file__).parents[2] / "vectors" / "nomad-keyring.json"
EXCHANGES: list[dict[str, Any]] = json.loads(VECTORS.read_text())["exchanges"]
CHANGING = "gossip-encrypted"
"""The setup whose requests must be replayed in order."""

KEY, OTHER = "cg8StVXbQJ0gPvMd9o7yrg==", "5K9OtfP7efFrNKe5WCQvXg=="
LEFT_OUT = {
    "k1/GET /v1/agent/keyring/list [after install]": ("install", OTHER),
    "k1/GET /v1/agent/keyring/list [after use]": ("use", OTHER),
}
"""Prerequisite steps for each exchange that the recording omitted as duplicates."""


def encrypted(number: int) -> Any:
    config = server(number)
    return msgspec.structs.replace(
        config, server=msgspec.structs.replace(config.server, encrypt=KEY)
    )


async def change(served: Served, operation: str, key: str) -> Response:
    body = json.dumps({"Key": key}).encode()
    return await served.put(f"/v1/agent/keyring/{operation}", body)


async def keys_of(served: Served) -> dict[str, int]:
    answer = await served.get("/v1/agent/keyring/list")
    assert answer.status == 200, answer.text
    keys: dict[str, int] = answer.json["Keys"]
    return keys


@pytest.mark.parametrize(
    "exchange",
    [one for one in EXCHANGES if one["setup"] != CHANGING],
    ids=lambda exchange: exchange["name"],
)
async def test_responses_without_keys_match_recording(
    exchange: dict[str, Any], tmp_path: Path
) -> None:
    if exchange["node"] == "g1":  # recorded before the other region joined
        exchange = {**exchange, "name": f"{exchange['name']} [before join]"}
    agents = await agents_of(*state_of(exchange), tmp_path)
    assert not describe_difference(exchange, await ask(exchange, agents))


async def test_key_changes_match_recording(tmp_path: Path) -> None:
    agents = await start_setup(CHANGING, tmp_path)
    for exchange in EXCHANGES:
        if exchange["setup"] != CHANGING:
            continue
        agent, app = agents[exchange["node"]]
        if exchange["name"] in LEFT_OUT:
            answer = await change(Served(agent, app), *LEFT_OUT[exchange["name"]])
            assert answer.json == {"Keys": {}, "Messages": {}, "NumNodes": 2}
        request = exchange["request"]
        target = "?".join(filter(None, (request["path"], request["query"])))
        body = (request["body"] or "").encode()
        answer = await call(app, request["method"], target, headers=request["headers"], body=body)
        assert not describe_difference(exchange, answer), exchange["name"]


async def test_key_can_be_listed_installed_and_removed() -> None:
    """keyring-1, keyring-2, keyring-3"""
    one = alone(encrypted(1))
    listed = await one.get("/v1/agent/keyring/list")
    assert (listed.status, listed.json) == (200, {"Keys": {KEY: 1}, "Messages": {}, "NumNodes": 1})
    assert (await change(one, "install", OTHER)).status == 200
    assert await keys_of(one) == {KEY: 1, OTHER: 1}
    assert (await change(one, "remove", OTHER)).status == 200
    assert await keys_of(one) == {KEY: 1}


async def test_primary_key_cannot_be_removed_and_missing_key_cannot_be_used() -> None:
    """keyring-4, keyring-5"""
    one = alone(encrypted(1))
    for operation, key in (("remove", KEY), ("use", OTHER)):
        answer = await change(one, operation, key)
        assert (answer.status, answer.text) == (500, "1/1 nodes reported failure")


@pytest.mark.parametrize(
    ("body", "error"),
    [
        (b"", "Request body is empty"),
        (b'{"Key":"!!"}', "illegal base64 data at input byte 0"),
        (b"junk", "invalid character 'j' looking for beginning of value"),
        (b" ", "EOF"),
        (b'{"Key":', "Input data was truncated"),
        (b"7", "json: cannot unmarshal number into Go value of type structs.KeyringRequest"),
        (
            b'{"Key":7}',
            "json: cannot unmarshal number into Go struct field KeyringRequest.Key of type string",
        ),
        (b"null", "1/1 nodes reported failure"),
        (b'{"Key":null}', "1/1 nodes reported failure"),
    ],
)
async def test_request_without_key_is_rejected(body: bytes, error: str) -> None:
    """keyring-6, keyring-7"""
    answer = await alone(encrypted(1)).put("/v1/agent/keyring/install", body)
    assert (answer.status, answer.text) == (500, error)


async def test_unencrypted_pool_has_no_keys() -> None:
    """keyring-8"""
    _, (one, _) = await several(server(1), server(2))
    answer = await one.get("/v1/agent/keyring/list")
    assert (answer.status, answer.text) == (500, "2/2 nodes reported failure")


async def test_client_has_no_keyring_and_unknown_operation_returns_404() -> None:
    """keyring-9, keyring-10"""
    for operation in ("list", "install", "use", "remove", "bogus"):
        for method in ("GET", "PUT", "DELETE"):
            answer = await alone(client()).send(method, f"/v1/agent/keyring/{operation}")
            assert (answer.status, answer.text) == (501, "Invalid method")
    answer = await alone(encrypted(1)).get("/v1/agent/keyring/bogus")
    assert (answer.status, answer.text) == (404, "resource not found")


async def test_unresponsive_member_is_missing_from_result() -> None:
    world, (one, two) = await several(encrypted(1), encrypted(2))
    world.kill(two.agent)
    answer = await change(one, "install", OTHER)
    assert (answer.status, answer.text) == (500, "1/2 nodes reported success")


OTHER_HOST = "192.0.2.2"
HTTPS = TlsConfig(http=True, ca_file="ca", cert_file="cert", key_file="key")


@pytest.mark.parametrize(
    ("fields", "caller", "status"),
    [
        ({}, OTHER_HOST, 403),
        ({"acl": AclConfig(enabled=True, enforced=False)}, OTHER_HOST, 403),
        ({"tls": HTTPS}, OTHER_HOST, 403),
        ({"tls": TlsConfig(verify_https_client=True)}, OTHER_HOST, 403),
        ({"tls": msgspec.structs.replace(HTTPS, verify_https_client=True)}, OTHER_HOST, 200),
        ({"http": HttpConfig(allow_remote_keyring=True)}, OTHER_HOST, 200),
        ({}, SERVER_HOST, 200),
        ({}, "::ffff:127.0.0.1", 200),
    ],
)
async def test_other_host_gets_keys_only_if_it_is_authenticated_or_allowed(fields, caller, status):
    app = alone(msgspec.structs.replace(encrypted(1), **fields)).app
    listed = await call(app, "GET", "/v1/agent/keyring/list", client=caller)
    assert (listed.status, KEY in listed.text) == (status, status == 200)
    body = json.dumps({"Key": OTHER}).encode()
    installed = await call(app, "PUT", "/v1/agent/keyring/install", body=body, client=caller)
    assert installed.status == status


async def test_with_acls_only_the_token_decides_about_the_keyring() -> None:
    found = await region(enforced=True, acl_enabled=True)
    hand_out_tokens(found.state)
    app, path = create_app(found.agents[0].agent), "/v1/agent/keyring/list"
    assert (await call(app, "GET", path, client=OTHER_HOST)).text == "Permission denied"
    headers = {"X-Nomad-Token": SECRETS["management"]}
    remote = await call(app, "GET", path, headers=headers, client=OTHER_HOST)
    assert remote == await call(app, "GET", path, headers=headers)
    assert remote.status != 403

"""Cross-site pages cannot write through an agent; non-browser clients are unaffected."""

from __future__ import annotations

import msgspec
import pytest

from swimnomad.nomad.config.blocks import AclConfig, HttpConfig
from tests.live.http.asgi_client import call
from tests.live.http.http_support import Served, alone, server

WRITE = "/v1/swimnomad/event?name=x"
TOOLS = "https://tools.example"


def served(*allowed: str) -> Served:
    config = msgspec.structs.replace(server(1), http=HttpConfig(allowed_origins=allowed))
    return alone(config)


async def status_of(site: Served, method: str = "PUT", **headers: str) -> int:
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    return (await call(site.app, method, WRITE, headers=named)).status


@pytest.mark.parametrize(
    "headers",
    [
        {},  # non-browser clients
        {"host": "nomad.example:4646"},
        {"sec_fetch_site": "same-origin", "origin": "https://nomad.example", "host": "10.0.0.1"},
        {"sec_fetch_site": "none"},
        {"origin": "http://10.0.0.1:4646", "host": "10.0.0.1:4646"},
        {"origin": "http://[fd00::1]:4646", "host": "[fd00::1]:4646"},
        {"origin": "http://s1:4646", "host": "S1:4646"},
        {"origin": "http://10.0.0.1", "host": "10.0.0.1:80"},
        {"origin": "https://nomad.example", "host": "nomad.example"},
    ],
)
async def test_non_browser_and_same_origin_writes_are_allowed(headers: dict[str, str]) -> None:
    assert await status_of(served(), **headers) == 200


@pytest.mark.parametrize(
    "headers",
    [
        {"sec_fetch_site": "cross-site"},
        {"sec_fetch_site": "cross-site", "origin": TOOLS},
        {"sec_fetch_site": "same-site", "origin": "http://localhost:3000", "host": "localhost"},
        {"origin": TOOLS, "host": "10.0.0.1:4646"},
        {"origin": "null", "host": "10.0.0.1:4646"},
        {"origin": "http://10.0.0.1:8080", "host": "10.0.0.1:4646"},
        {"origin": "http://rebound.example:4646", "host": "rebound.example:4646"},
        {"origin": "http://", "host": ""},
    ],
)
async def test_cross_origin_writes_are_rejected(headers: dict[str, str]) -> None:
    site = served()
    for method in ("PUT", "POST", "DELETE", "PATCH"):
        assert await status_of(site, method, **headers) == 403
    assert await status_of(site, "GET", **headers) == 405  # reads are not checked
    assert await status_of(served("*"), **headers) == 200


async def test_allowed_origin_can_write() -> None:
    site = served(TOOLS)
    assert await status_of(site, origin=TOOLS, sec_fetch_site="cross-site") == 200
    assert await status_of(site, origin="https://evil.example", sec_fetch_site="cross-site") == 403


async def test_rejection_message_mentions_allowed_origins() -> None:
    headers = {"origin": "https://evil.example"}
    response = await call(served().app, "PUT", WRITE, headers=headers)
    assert response.text == (
        "cross-origin write from https://evil.example is not allowed; to allow it, add the"
        " origin to allowed_origins in the http block of the agent's configuration"
    )


@pytest.mark.parametrize(
    ("acl", "allow_faults", "allowed", "status"),
    [
        (AclConfig(), False, (), 200),
        (AclConfig(), True, (), 403),
        (AclConfig(True, enforced=False), False, (), 403),
        (AclConfig(True, enforced=False), True, ("http://nomad.example",), 200),
    ],
)
async def test_only_test_agents_refuse_a_browser_behind_a_domain_name(
    acl, allow_faults, allowed, status
):
    config = server(1)
    gossip = msgspec.structs.replace(config.gossip, allow_faults=allow_faults)
    config = msgspec.structs.replace(
        config, enable_debug=True, acl=acl, gossip=gossip, http=HttpConfig(allowed)
    )
    site, path = alone(config), "/debug/pprof/cmdline"
    curl = {"host": "nomad.example"}
    browser = curl | {"accept-language": "en", "referer": "http://nomad.example/ui/"}
    assert (await call(site.app, "GET", path, headers=browser)).status == status
    assert (await call(site.app, "GET", path, headers=curl)).status == 200

"""An agent refuses the pages of other sites; non-browser clients are unaffected."""

import msgspec
import pytest

from swimnomad.live.http.routes import ENDPOINTS
from swimnomad.nomad.config.blocks import HttpConfig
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
async def test_cross_origin_requests_are_rejected(headers: dict[str, str]) -> None:
    site = served()
    for method in ("GET", "PUT", "POST", "DELETE", "PATCH", "OPTIONS"):
        assert await status_of(site, method, **headers) == 403
    assert await status_of(served("*"), **headers) == 200


async def test_allowed_origin_can_write() -> None:
    site = served(TOOLS)
    assert await status_of(site, origin=TOOLS, sec_fetch_site="cross-site") == 200
    assert await status_of(site, origin="https://evil.example", sec_fetch_site="cross-site") == 403


async def test_rejection_message_mentions_allowed_origins() -> None:
    headers = {"origin": "https://evil.example"}
    response = await call(served().app, "PUT", WRITE, headers=headers)
    assert response.text == (
        "cross-origin request from https://evil.example is not allowed; to allow it, add the"
        " origin to allowed_origins in the http block of the agent's configuration"
    )


BROWSER = {"accept-language": "en", "user-agent": "Mozilla/5.0"}
NODE = {"accept-language": "*", "user-agent": "node"}
NAVIGATION = BROWSER | {"upgrade-insecure-requests": "1"}


async def test_page_behind_a_domain_name_reads_no_path_unless_it_is_allowed() -> None:
    headers = BROWSER | {"host": "other.example:4646", "referer": "http://other.example:4646/"}
    site = served()
    paths = {endpoint.path.partition("{")[0] for endpoint in ENDPOINTS}
    for path in sorted({*paths, "/", "/ui/", "/debug/pprof/cmdline"}):
        assert (await call(site.app, "GET", path, headers=headers)).status == 403, path
    allowing = served("http://other.example:4646")
    for path in ("/ui/", "/v1/agent/members"):
        assert (await call(allowing.app, "GET", path, headers=headers)).status == 200


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"host": "s1.example"}, 200),  # curl, Prometheus or Nomad's command
        ({"host": "s1.example", "accept-language": "*", "sec-fetch-mode": "cors"}, 200),  # Node
        (NODE | {"host": "10.0.0.1:4646"}, 200),
        (NODE | {"host": "s1:4646"}, 200),
        (NODE | {"host": "nomad.default.svc.cluster.local:4646"}, 200),
        (NODE | {"host": "other.example"}, 403),  # A page at that name can send the same.
        (NODE | {"host": "s1", "referer": "http://other.example/"}, 403),
        ({"host": "10.0.0.1", "accept-language": "en", "user-agent": "curl/8.0"}, 200),
        (BROWSER | {"host": "10.0.0.1", "referer": "http://10.0.0.1/ui/"}, 200),
        (BROWSER | {"host": "s1:4646", "referer": "http://s1:4646/ui/"}, 200),
        (NAVIGATION | {"host": "10.0.0.1"}, 200),
        (NAVIGATION | {"host": "other.example"}, 403),
        (BROWSER | {"host": "other.example"}, 403),
        (BROWSER | {"host": "10.0.0.1"}, 403),
        (BROWSER | {"host": "10.0.0.1", "referer": "http://other.example/"}, 403),
        (NAVIGATION | {"host": "127.0.0.1", "sec-fetch-site": "cross-site"}, 403),
    ],
)
async def test_read_needs_a_program_or_the_own_page(headers: dict[str, str], status: int) -> None:
    response = await call(served().app, "GET", "/v1/agent/members", headers=headers)
    assert response.status == status


@pytest.mark.parametrize(
    "headers",
    [
        {"host": "127.0.0.1", "sec-fetch-site": "cross-site"},
        {"host": "10.0.0.1", "referer": "http://wiki.example/"},
    ],
)
async def test_another_site_can_link_to_the_page(headers: dict[str, str]) -> None:
    response = await call(served().app, "GET", "/ui/", headers=NAVIGATION | headers)
    assert (response.status, response.headers["referrer-policy"]) == (200, "same-origin")


async def test_node_can_use_a_public_name_once_the_origin_in_the_error_is_allowed() -> None:
    headers, origin = NODE | {"host": "nomad.example:4646"}, "http://nomad.example:4646"
    refused = await call(served().app, "GET", "/v1/agent/members", headers=headers)
    assert refused.text.startswith(f"cross-origin request from {origin} is not allowed")
    assert (
        await call(served(origin).app, "GET", "/v1/agent/members", headers=headers)
    ).status == 200

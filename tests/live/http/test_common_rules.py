"""Rules for all endpoints: paths, methods, headers, formatting, compression and parameters."""

import json

import msgspec
import pytest

from swimnomad.live.http import page
from swimnomad.live.http.app import create_app
from swimnomad.live.http.calls import failure_answer
from swimnomad.live.http.routes import ENDPOINTS
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.interfaces.failures import RequestFailed
from tests.agent_world import FakeRaft
from tests.live.http.http_support import Served, alone, dev, server

PLAIN = [
    one for one in ENDPOINTS if not one.path.endswith(("/events", "/stream", "/leave", "/monitor"))
]


@pytest.fixture
def one() -> Served:
    return alone(dev())


async def test_root_redirects_to_ui(one: Served) -> None:
    """http-1"""
    response = await one.get("/")
    assert (response.status, response.headers["location"]) == (307, "/ui/")


@pytest.mark.parametrize(
    ("path", "content_type"),
    [
        ("/ui/", "text/html; charset=utf-8"),
        ("/ui/servers/s1.global", "text/html; charset=utf-8"),
        ("/ui/../../app.py", "text/html; charset=utf-8"),
        ("/ui/page.css", "text/css; charset=utf-8"),
        ("/ui/page.js", "text/javascript; charset=utf-8"),
        ("/ui/timeline.js", "text/javascript; charset=utf-8"),
        ("/ui/__init__.py", "text/html; charset=utf-8"),
    ],
)
async def test_ui_serves_only_its_own_files(one: Served, path: str, content_type: str) -> None:
    response = await one.get(path)
    assert (response.status, response.headers["content-type"]) == (200, content_type)
    assert "default-src 'none'" in response.headers["content-security-policy"]
    assert (b"<!doctype html>" in response.raw) == (content_type.startswith("text/html"))
    assert (await one.send("HEAD", path)).raw == b""


async def test_unknown_file_names_are_not_cached(one: Served) -> None:
    for number in range(5):
        await one.get(f"/ui/{number}")
    assert page._file_answer.cache_info().currsize <= len(page.page_files())


async def test_ui_path_redirects_to_trailing_slash(one: Served) -> None:
    response = await one.get("/ui")
    assert (response.status, response.headers["location"]) == (301, "/ui/")


@pytest.mark.parametrize(
    "path",
    [
        "/v1/unknown/endpoint",
        "/v1/agent/unknown",
        "/v1/agent",
        "/v1/agent/",
        "/v1/agent/self/",
        "/v2/agent/self",
        "/v1/swimnomad/faults/a/b",
    ],
)
async def test_unknown_path_returns_empty_404(one: Served, path: str) -> None:
    """http-2, http-3, http-4"""
    for method in ("GET", "PUT", "DELETE", "HEAD"):
        response = await one.send(method, path)
        assert (response.status, response.raw) == (404, b""), method
        assert "content-type" not in response.headers


@pytest.mark.parametrize("path", ["/v1/agent/members", "/v1/agent/self", "/v1/agent/health"])
async def test_read_endpoints_accept_only_get(one: Served, path: str) -> None:
    """http-6, http-7, http-10, status-4"""
    for method in ("POST", "PUT", "DELETE", "PATCH", "OPTIONS"):
        response = await one.send(method, path)
        assert (response.status, response.text) == (405, "Invalid method"), method
        assert response.headers["content-type"] == "text/plain; charset=utf-8"


async def test_head_returns_405_without_body(one: Served) -> None:
    """http-10"""
    response = await one.send("HEAD", "/v1/agent/self")
    assert (response.status, response.raw) == (405, b"")
    assert response.headers["content-length"] == "14"


@pytest.mark.parametrize("path", ["/v1/agent/join", "/v1/agent/force-leave"])
async def test_write_endpoints_reject_get(one: Served, path: str) -> None:
    """http-8"""
    assert (await one.get(path)).status == 405


async def test_servers_endpoint_rejects_delete(one: Served) -> None:
    """http-9"""
    response = await one.send("DELETE", "/v1/agent/servers")
    assert (response.status, response.text) == (405, "Invalid method")


@pytest.mark.parametrize("method", ["PUT", "POST"])
async def test_put_and_post_are_equivalent(one: Served, method: str) -> None:
    """http-11"""
    texts = {
        "/v1/agent/join": "missing address to join",
        "/v1/agent/force-leave": "missing node to force leave",
        "/v1/agent/servers": "missing server address",
    }
    for path, text in texts.items():
        response = await one.send(method, path)
        assert (response.status, response.text) == (400, text)


async def test_json_has_no_charset_and_no_newline(one: Served) -> None:
    """http-13, http-16"""
    for target in ("/v1/agent/self", "/v1/agent/self?pretty=0"):
        response = await one.get(target)
        assert response.headers["content-type"] == "application/json"
        assert response.raw == json.dumps(response.json, separators=(",", ":")).encode()


@pytest.mark.parametrize("query", ["pretty", "pretty=", "pretty=1", "pretty=false"])
async def test_pretty_json_uses_four_space_indent(one: Served, query: str) -> None:
    """http-14, http-15, http-17"""
    response = await one.get(f"/v1/agent/self?{query}")
    assert response.text == json.dumps(response.json, indent=4, ensure_ascii=False) + "\n"


async def test_repeated_parameter_uses_first_value(one: Served) -> None:
    """http-29"""
    assert "\n" not in (await one.get("/v1/agent/self?pretty=0&pretty=1")).text


async def test_keys_are_in_alphabetical_order(one: Served) -> None:
    """members-14"""

    def check(pairs: list[tuple[str, object]]) -> dict[str, object]:
        assert [key for key, _ in pairs] == sorted(key for key, _ in pairs)
        return dict(pairs)

    for path in ("/v1/agent/members", "/v1/agent/self", "/v1/swimnomad/gossip"):
        json.loads((await one.get(path)).text, object_pairs_hook=check)


@pytest.mark.parametrize("path", ["/v1/agent/members", "/v1/agent/join", "/"])
async def test_response_bodies_are_compressed_including_errors(one: Served, path: str) -> None:
    """http-18, http-19"""
    plain = await one.get(path)
    packed = await one.get(path, accept_encoding="deflate, gzip;q=0.5")
    assert packed.headers["content-encoding"] == "gzip"
    assert packed.body == plain.body != packed.raw
    assert packed.headers["content-length"] == str(len(packed.raw))


@pytest.mark.parametrize("accept", ["gzip;q=0", "gzip; q=0.0", "*", "deflate, br", "x-gzip"])
async def test_no_compression_without_accept_encoding(one: Served, accept: str) -> None:
    """http-18"""
    response = await one.get("/v1/agent/members", accept_encoding=accept)
    assert "content-encoding" not in response.headers


async def test_empty_body_is_not_compressed(one: Served) -> None:
    response = await one.get("/v1/nope", accept_encoding="gzip")
    assert (response.raw, response.headers["content-length"]) == (b"", "0")


async def test_every_response_has_vary_accept_encoding(one: Served) -> None:
    """http-20, http-22"""
    for path in ("/", "/nope", "/v1//x", "/v1/agent/join", *(one.path for one in PLAIN)):
        response = await one.get(path)
        is_for_pages = path == "/v1/client/stats"
        assert response.headers["vary"] == "Accept-Encoding" + ", Origin" * is_for_pages
        # These lists are always empty, but Go clients still require the index header.
        if path not in ("/v1/plugins", "/v1/volumes"):
            assert not [name for name in response.headers if name.startswith("x-nomad")]


async def test_every_api_response_includes_configured_headers() -> None:
    """http-21"""
    config = msgspec.structs.replace(server(1), http_api_response_headers={"X-Foo": "bar"})
    one = alone(config)
    assert (await one.get("/v1/agent/members")).headers["x-foo"] == "bar"
    assert (await one.get("/v1/agent/join")).headers["x-foo"] == "bar"
    assert "x-foo" not in (await one.get("/nope")).headers
    assert "x-foo" not in (await one.get("/")).headers


@pytest.mark.parametrize(
    ("path", "wait"),
    [
        ("/v1/agent/members", "60foo"),
        ("/v1/agent/health", "10"),
        ("/v1/status/leader", "s"),
        ("/v1/regions", "-"),
    ],
)
async def test_invalid_wait_is_rejected(one: Served, path: str, wait: str) -> None:
    """http-23"""
    response = await one.get(f"{path}?wait={wait}")
    assert (response.status, response.text) == (400, "Invalid wait time")


@pytest.mark.parametrize("index", ["foo", "-1", "%2B1", "18446744073709551616", "1.0"])
async def test_non_numeric_index_is_rejected(one: Served, index: str) -> None:
    """http-24"""
    response = await one.get(f"/v1/agent/members?index={index}")
    assert (response.status, response.text) == (400, "Invalid index")


@pytest.mark.parametrize(
    "query",
    ["wait=60s&index=1000", "wait=-5s", "wait=0", "wait=", "index=18446744073709551615", "index="],
)
async def test_valid_blocking_parameters_have_no_effect(one: Served, query: str) -> None:
    """http-25"""
    before = one.agent.services.world.now
    assert (await one.get(f"/v1/agent/members?{query}")).status == 200
    assert one.agent.services.world.now == before


async def test_agent_self_ignores_wait(one: Served) -> None:
    """http-26"""
    assert (await one.get("/v1/agent/self?wait=60foo&index=x")).status == 200


async def test_other_parameters_are_ignored(one: Served) -> None:
    """http-27"""
    assert (await one.get("/v1/agent/health?type=client&consistent")).status == 200
    assert (await one.get("/v1/agent/members?foo=bar&&=&%zz")).status == 200


async def test_region_defaults_to_local_region(one: Served) -> None:
    """http-28"""
    for query in ("stale", "stale&region=", "stale&region=global"):
        assert (await one.get(f"/v1/status/leader?{query}")).json == ""


async def test_tokens_are_ignored_without_acls(one: Served) -> None:
    """http-30, acl-26"""
    response = await one.get("/v1/agent/members?token=abc", x_nomad_token="zz")
    assert response.status == 200


@pytest.mark.parametrize(
    ("error", "status", "text"),
    [
        (RequestFailed("RPC Error:: 404,not found"), 404, "not found"),
        (RequestFailed("rpc error: Permission denied"), 403, "Permission denied"),
        (RequestFailed("rpc error: ACL token not found"), 403, "ACL token not found"),
        (RequestFailed("rpc error: RPC Error:: 404,no"), 500, "rpc error: RPC Error:: 404,no"),
        (RequestFailed("something else"), 500, "something else"),
        (RequestFailed("coded", status=418), 418, "coded"),
    ],
)
def test_errors_map_to_status_codes(error: RequestFailed, status: int, text: str) -> None:
    """http-31, http-32, http-33, http-34"""
    answer = failure_answer(error)
    assert (answer.status, answer.body) == (status, text.encode())
    assert answer.content_type == "text/plain; charset=utf-8"


@pytest.mark.parametrize(
    ("path", "location"),
    [
        ("/v1//agent/self", "/v1/agent/self"),
        ("/v1/./agent/self?pretty", "/v1/agent/self?pretty"),
        ("/../..//evil.example/%3Cx%3E", "/evil.example/%3Cx%3E"),
        ("//evil.example", "/evil.example"),
        ("/a/../", "/"),
        ("/v1/agent/../agent/", "/v1/agent/"),
    ],
)
async def test_non_canonical_paths_are_redirected(one: Served, path: str, location: str) -> None:
    response = await one.get(path)
    assert (response.status, response.headers["location"]) == (301, location)
    assert response.text == f'<a href="{location}">Moved Permanently</a>.\n\n'


async def test_non_utf8_names_are_still_listed() -> None:
    one = alone(server(1))
    config = msgspec.structs.replace(server(1), name="s\udcff1", datacenter="d<&>é")
    services = one.agent.services
    named = Agent(config, one.agent.core, services, FakeRaft().replicated(services))
    one = Served(one.agent, create_app(named))
    answer = (await one.get("/v1/agent/members")).text
    assert '"ServerName":"s\ufffd1"' in answer
    assert '"ServerDC":"d<&>é"' in answer


async def test_handler_exception_returns_error_and_agent_survives(
    one: Served, monkeypatch: pytest.MonkeyPatch
) -> None:
    def broken(request: object) -> None:
        raise ZeroDivisionError("oops")

    monkeypatch.setattr(one.agent.agent, "ask", broken)
    response = await one.get("/v1/agent/members")
    assert (response.status, response.text) == (500, "oops")
    assert (await one.get("/v1/agent/self")).status == 200

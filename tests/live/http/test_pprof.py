"""The pprof endpoints: names, parameters, headers and permissions."""

import gzip

import msgspec
import pytest

from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig
from tests.agent_world import COMMAND_LINE, AgentWorld, FakeRaft, SimProfiler
from tests.live.http.http_support import Served, alone, client, serve, server, several
from tests.nomad.consensus_fakes import LoneRaft, replicated
from tests.vectors.recorded_tokens import SECRETS, hand_out_tokens

TEXT = "text/plain; charset=utf-8"
BINARY = "application/octet-stream"


def debuggable(number: int, region: str = "global") -> AgentConfig:
    return msgspec.structs.replace(server(number, region), enable_debug=True)


@pytest.fixture
def one() -> Served:
    return alone(debuggable(1))


def profiler(served: Served) -> SimProfiler:
    return served.agent.services.profiler


async def test_cmdline_is_nul_separated(one: Served) -> None:
    """pprof-3"""
    answer = await one.get("/v1/agent/pprof/cmdline")
    assert (answer.status, answer.text) == (200, "\0".join(COMMAND_LINE))
    assert answer.headers["content-type"] == TEXT
    assert answer.headers["x-content-type-options"] == "nosniff"


@pytest.mark.parametrize("name", ["profile", "trace"])
async def test_timed_profiles_are_attachments(one: Served, name: str) -> None:
    """pprof-4, pprof-5"""
    answer = await one.get(f"/v1/agent/pprof/{name}")
    assert answer.status == 200
    assert answer.headers["content-type"] == BINARY
    assert answer.headers["content-disposition"] == f'attachment; filename="{name}"'
    assert answer.headers["x-content-type-options"] == "nosniff"
    assert profiler(one).looks == [({"profile": "cpu"}.get(name, name), 1)]


@pytest.mark.parametrize("name", ["goroutine", "heap", "allocs", "threadcreate", "block", "mutex"])
async def test_named_profiles_are_returned_as_attachment_or_text(one: Served, name: str) -> None:
    """pprof-6, pprof-7"""
    answer = await one.get(f"/v1/agent/pprof/{name}")
    assert (answer.status, answer.headers["content-type"]) == (200, BINARY)
    assert answer.headers["content-disposition"] == f'attachment; filename="{name}"'
    assert gzip.decompress(answer.body)
    for debug in (1, 2):
        answer = await one.get(f"/v1/agent/pprof/{name}?debug={debug}")
        assert (answer.status, answer.headers["content-type"]) == (200, TEXT)
        assert "content-disposition" not in answer.headers
        assert answer.text.isprintable() or "\n" in answer.text


async def test_tasks_are_grouped_by_stack_or_listed_individually(one: Served) -> None:
    """pprof-6"""
    counted = (await one.get("/v1/agent/pprof/goroutine?debug=1")).text
    assert counted.startswith("goroutine profile: total 3\n2 @ 0x1\n#\t0x1\tswimnomad.live.run+0x0")
    told = (await one.get("/v1/agent/pprof/goroutine?debug=2")).text
    assert told.startswith(
        "goroutine 1 [running, main]:\n"
        "swimnomad.swim.node.SwimNode.handle()\n\tnode.py:34 +0x0\n"
        "swimnomad.live.run()\n\tlive.py:12 +0x0\n\n"
        "goroutine 2 [waiting, reader]:\n"
    )


async def test_heap_profile_runs_gc_on_request(one: Served) -> None:
    for query in ("gc=1", "gc=0", "seconds=3"):
        await one.get(f"/v1/agent/pprof/heap?{query}")
    assert profiler(one).looks == [("collected heap", 1), ("heap", 1), ("heap", 3)]


@pytest.mark.parametrize("name", ["unknown", "latency", "symbol", "Heap", "goroutine/", "a/b"])
async def test_unknown_profile_is_not_found(one: Served, name: str) -> None:
    """pprof-8"""
    answer = await one.get(f"/v1/agent/pprof/{name}")
    assert (answer.status, answer.text) == (404, f"Pprof profile not found profile: {name}")
    assert answer.headers["content-type"] == TEXT


async def test_profile_name_is_required(one: Served) -> None:
    """pprof-9"""
    answer = await one.get("/v1/agent/pprof/")
    assert (answer.status, answer.text) == (404, "Invalid method")
    moved = await one.get("/v1/agent/pprof?seconds=1")
    assert (moved.status, moved.headers["location"]) == (301, "/v1/agent/pprof/?seconds=1")


@pytest.mark.parametrize(
    ("query", "status", "text"),
    [
        ("node_id=x&server_id=y", 400, "Cannot target node and server simultaneously"),
        ("server_id=unknown.global", 500, "unknown Nomad server unknown.global"),
        ("region=nowhere", 500, "No path to region"),
        (
            "node_id=00000000-1111-2222-3333-444444444444",
            404,
            'Unknown node "00000000-1111-2222-3333-444444444444"',
        ),
    ],
)
async def test_unavailable_target_returns_error(
    one: Served, query: str, status: int, text: str
) -> None:
    """pprof-10, pprof-13, pprof-14, pprof-15"""
    answer = await one.get(f"/v1/agent/pprof/cmdline?{query}")
    assert (answer.status, answer.text) == (status, text)


async def test_request_is_forwarded_to_other_region() -> None:
    """pprof-14"""
    _, (one, other) = await several(server(1), debuggable(2, "eu"))
    assert (await one.get("/v1/agent/pprof/profile?region=eu")).status == 200
    assert (profiler(one).looks, profiler(other).looks) == ([], [("cpu", 1)])


async def test_client_only_agent_can_profile_server() -> None:
    """pprof-16"""
    world = AgentWorld()
    first = serve(world.start(debuggable(1)))
    other = serve(world.start(client("127.0.61.1")))
    assert (await other.get("/v1/agent/pprof/profile")).status == 200
    assert profiler(first).looks == [("cpu", 1)]


@pytest.mark.parametrize(
    ("query", "seconds"),
    [
        ("seconds=abc&debug=xyz", 1),
        ("seconds=0", 1),
        ("seconds=-5", 1),
        ("seconds=99999999999999999999", 1),
        ("seconds=%2B3", 3),
        ("seconds=2&seconds=9", 2),
        ("&seconds=5", 5),
    ],
)
async def test_invalid_numbers_are_treated_as_zero(one: Served, query: str, seconds: int) -> None:
    """pprof-18, pprof-21"""
    answer = await one.get(f"/v1/agent/pprof/profile?{query}")
    assert (answer.status, answer.headers["content-type"]) == (200, BINARY)
    assert profiler(one).looks == [("cpu", seconds)]


async def test_profile_parameter_overrides_path(one: Served) -> None:
    """pprof-20"""
    answer = await one.get("/v1/agent/pprof/goroutine?profile=heap")
    assert answer.headers["content-disposition"] == 'attachment; filename="heap"'


async def test_malformed_wait_error_precedes_the_body(one: Served) -> None:
    answer = await one.get("/v1/agent/pprof/cmdline?wait=bogus")
    assert answer.status == 400
    assert answer.text == "Invalid wait time" + "\0".join(COMMAND_LINE)
    assert answer.headers["content-type"] == BINARY
    answer = await one.get("/v1/agent/pprof/nope?index=bogus")
    assert answer.text == "Invalid indexPprof profile not found profile: nope"
    assert (answer.status, answer.headers["content-type"]) == (400, TEXT)


@pytest.mark.parametrize("name", ["profile", "trace"])
async def test_documented_paths_work(one: Served, name: str) -> None:
    answer = await one.get(f"/v1/agent/{name}?seconds=2")
    assert answer.headers["content-disposition"] == f'attachment; filename="{name}"'
    assert profiler(one).looks[0][1] == 2


async def test_profiles_require_enable_debug() -> None:
    """pprof-2, http-39"""
    one = alone(server(1))
    for name in ("cmdline", "profile", "heap", "unknown"):
        answer = await one.get(f"/v1/agent/pprof/{name}")
        assert (answer.status, answer.text) == (403, "Permission denied")
    for name in ("", "cmdline", "heap"):
        answer = await one.get(f"/debug/pprof/{name}")
        assert (answer.status, answer.text) == (404, "")
    assert profiler(one).looks == []


async def test_configured_headers_apply_only_to_api() -> None:
    config = msgspec.structs.replace(debuggable(1), http_api_response_headers={"X-Foo": "bar"})
    one = alone(config)
    assert (await one.get("/v1/agent/pprof/cmdline")).headers["x-foo"] == "bar"
    assert "x-foo" not in (await one.get("/debug/pprof/cmdline")).headers


async def test_enable_debug_exposes_debug_pprof(one: Served) -> None:
    """http-39"""
    assert (await one.get("/debug/pprof/cmdline")).text == "\0".join(COMMAND_LINE)
    assert gzip.decompress((await one.get("/debug/pprof/profile")).body)
    assert (await one.get("/debug/pprof/trace?seconds=2")).status == 200
    assert profiler(one).looks == [("cpu", 30), ("trace", 2)]
    text = (await one.get("/debug/pprof/threadcreate?debug=1")).text
    assert text.startswith("threadcreate profile: total 1\n")
    missing = await one.get("/debug/pprof/nope")
    assert (missing.status, missing.text) == (404, "Unknown profile\n")
    assert missing.headers["x-go-pprof"] == "1"
    assert (await one.get("/debug/pprof/symbol")).text == "num_symbols: 1\n"
    assert 'href="goroutine?debug=1"' in (await one.get("/debug/pprof/")).text
    assert (await one.get("/debug/pprof")).headers["location"] == "/debug/pprof/"


@pytest.mark.parametrize("has_acl", [False, True])
@pytest.mark.parametrize("has_debug", [False, True])
async def test_profiles_require_enable_debug_or_acl_token(has_acl: bool, has_debug: bool) -> None:
    """pprof-1, acl-13, http-39"""
    config = msgspec.structs.replace(
        server(1), enable_debug=has_debug, acl=AclConfig(enabled=has_acl)
    )
    raft = LoneRaft.at(config.bind("rpc"))
    hand_out_tokens(raft.state)
    kept = replicated(raft, acl_enabled=has_acl)
    one = serve(AgentWorld().start(config, None, kept))
    statuses: dict[str, set[int]] = {}
    for role in ("agent-write", "management", "agent-read", "nothing"):
        for name in ("cmdline", "heap"):
            found = await one.get(f"/v1/agent/pprof/{name}", x_nomad_token=SECRETS[role])
            statuses.setdefault(role, set()).add(found.status)
    nobody = (await one.get("/v1/agent/pprof/profile")).status
    # Go's pprof endpoint ignores tokens.
    assert (await one.get("/debug/pprof/cmdline")).status == (200 if has_debug else 404)
    if has_acl:
        assert statuses == {
            "agent-write": {200},
            "management": {200},
            "agent-read": {403},
            "nothing": {403},
        }
        assert nobody == 403
    else:
        assert nobody == (200 if has_debug else 403)
        assert all(found == {nobody} for found in statuses.values())


async def test_server_can_be_selected_in_three_ways() -> None:
    """pprof-12"""
    world = AgentWorld()
    leader = FakeRaft.alone(server(2).bind("rpc"))
    follower = FakeRaft(leader=leader.leader)
    first, second = (
        world.start(debuggable(1), follower),
        world.start(debuggable(2), leader),
    )
    await world.join(first, second)
    assert second.core is not None
    member = second.core.serf.local_member
    for seconds, server_id in enumerate((member.name, member.tags["id"], "leader"), 1):
        query = f"server_id={server_id}&seconds={seconds}"
        assert (await serve(first).get(f"/v1/agent/pprof/profile?{query}")).status == 200
    assert second.services.profiler.looks == [("cpu", 1), ("cpu", 2), ("cpu", 3)]
    assert first.services.profiler.looks == []


@pytest.mark.parametrize("path", ["/v1/agent/pprof/trace", "/v1/agent/trace", "/debug/pprof/trace"])
async def test_trace_uses_go_format_on_request(one: Served, path: str) -> None:
    await one.get(path)
    await one.get(f"{path}?format=go&seconds=2")
    assert profiler(one).looks == [("trace", 1), ("go trace", 2)]

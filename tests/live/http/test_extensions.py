"""Our own endpoints: gossip, events, leave, faults."""

import zlib

import msgspec
import pytest
import trio
import trio.testing

from swimnomad.base.names import Address
from swimnomad.live.http.streams import HEARTBEAT
from swimnomad.nomad.api.operations import Right
from swimnomad.nomad.config.blocks import GossipConfig
from swimnomad.nomad.gossip.gossip_view import describe_event
from swimnomad.nomad.process.events_lost import EventsLost
from swimnomad.protocol.serf.events import NameConflict, UserEventReceived
from swimnomad.protocol.serf.inputs import SendUserEvent
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.events import ExchangeFailed, HealthChanged, SelfRefuted
from swimnomad.protocol.swim.inputs import DatagramReceived
from tests.live.http.asgi_client import Json, Stream, call, stream
from tests.live.http.http_support import Served, alone, client, server, several
from tests.live.http.role_table import served
from tests.nomad.state.state_support import uuid


async def told(events: Stream, word: str) -> dict[str, Json]:
    """Return the next event of this kind."""
    while (event := await events.event())["event"] != word:
        pass
    return event


async def test_gossip_endpoint_lists_nodes_with_state_and_incarnation() -> None:
    _, (first, second) = await several(server(1), server(2))
    shown = (await first.get("/v1/swimnomad/gossip")).json
    assert (shown["Name"], shown["Address"]) == ("s1.global", "127.0.61.1:4648")
    assert (shown["HealthScore"], shown["Queue"]) == (0, 0)
    assert shown["Time"] == pytest.approx(1_700_000_000 + shown["Clock"])
    nodes = {node["Name"]: node for node in shown["Nodes"]}
    assert set(nodes) == {"s1.global", "s2.global"}
    assert nodes["s2.global"].pop("RttMs") > 0
    assert nodes["s2.global"] | {"Meta": ""} == {
        "Name": "s2.global",
        "Addr": "127.0.61.2",
        "Port": 4648,
        "State": "alive",
        "Incarnation": 1,
        "Meta": "",
        "Versions": [1, 5, 2, 2, 5, 4],
    }
    assert shown["Counters"]["udp.sent"] > 0
    assert (await second.get("/v1/swimnomad/gossip")).json["Checksum"] == shown["Checksum"]


async def test_gossip_endpoint_shows_suspicion_accusers_and_timeout() -> None:
    world, (first, second, _) = await several(server(1), server(2), server(3))
    async with stream(first.app, "/v1/swimnomad/events") as events:
        await events.pieces.receive()
        world.kill(second.agent)
        while "Suspicion" not in (suspect := await node_at(first, "s2.global")):
            world.world.run_for(0.1)
        told_first = (await told(events, "node-suspected"))["accuser"]
    before = suspect["Suspicion"]
    assert before["Accusers"][0] == told_first
    assert 0 < before["Left"] <= 20
    world.world.run_for(0.1)
    after = (await node_at(first, "s2.global"))["Suspicion"]
    assert after["Left"] <= before["Left"] - 0.1 + 1e-9


async def node_at(one: Served, name: str) -> dict[str, Json]:
    """Return an agent's gossip-layer view of a node."""
    nodes = (await one.get("/v1/swimnomad/gossip")).json["Nodes"]
    return next(node for node in nodes if node["Name"] == name)


async def test_caller_can_read_own_permissions() -> None:
    everything = sorted(right.value for right in Right)
    open_to_all = (await alone(server(1)).get("/v1/swimnomad/rights")).json
    assert sorted(open_to_all.pop("rights")) == everything
    assert open_to_all == {"faults": True, "problem": ""}

    names = (
        "any",
        "csi-list-volume",
        "list-jobs",
        "list-scaling-policies",
        "read-job",
        "read-job-scaling",
        "read-scaling-policy",
    )
    reads_jobs = [f"namespace:{name}" for name in names]
    app = served(acl=True)
    for secret, rights, problem in (
        ("", [], ""),
        (uuid(2), ["agent:read", *reads_jobs, "node:read", "node_pool:read", "operator:read"], ""),
        (uuid(4), everything, ""),
        (uuid(9), [], "ACL token not found"),
    ):
        headers = {"X-Nomad-Token": secret} if secret else {}
        answer = await call(app, "GET", "/v1/swimnomad/rights", headers=headers)
        assert answer.status == 200
        assert (sorted(answer.json["rights"]), answer.json["problem"]) == (rights, problem)


async def test_checksums_differ_until_agents_converge() -> None:
    world, (first, second) = await several(server(1), server(2))
    before = (await first.get("/v1/swimnomad/gossip")).json["Checksum"]
    world.kill(second.agent)
    # Later the gossip layer drops dead nodes, and only the Serf layer keeps them.
    world.world.run_for(12.0)
    after = (await first.get("/v1/swimnomad/gossip")).json
    assert after["Checksum"] != before
    assert {node["State"] for node in after["Nodes"]} == {"alive", "dead"}


async def test_events_are_streamed_as_they_happen() -> None:
    world, (first, second) = await several(server(1), server(2))
    async with stream(first.app, "/v1/swimnomad/events") as events:
        assert events.status == 200
        assert events.headers["content-type"] == "application/x-ndjson"
        assert await events.pieces.receive() == b"\n"
        world.kill(second.agent)
        world.world.run_for(12.0)
        suspected = await told(events, "node-suspected")
        assert (suspected["node"], suspected["accuser"]) == ("s2.global", "s1.global")
        assert suspected["time"] == pytest.approx(1_700_000_000 + world.world.now, abs=60)
        failed = await told(events, "member-failed")
        assert failed["node"] == "s2.global"
        assert (failed["status"], failed["addr"], failed["port"]) == ("failed", "127.0.61.2", 4648)
        assert failed["incarnation"] == suspected["incarnation"] == 1


async def test_joins_leaves_and_user_events_are_streamed() -> None:
    world, (first, _) = await several(server(1), server(2))
    third = Served(world.start(server(3)), first.app)
    async with stream(first.app, "/v1/swimnomad/events") as events:
        await events.pieces.receive()
        await third.agent.agent.join(["127.0.61.1"])
        world.world.run_for(5.0)
        assert (await told(events, "member-joined"))["node"] == "s3.global"
        await third.agent.agent.leave()
        world.world.run_for(5.0)
        left = await told(events, "member-left")
        assert (left["node"], left["forced"]) == ("s3.global", False)
        await first.agent.services.execute(lambda op: SendUserEvent(op, "deploy", b"\xff\x01"))
        deploy = await told(events, "user-event")
        assert (deploy["name"], deploy["payload"]) == ("deploy", "/wE=")


async def test_rejoining_agent_receives_in_flight_events() -> None:
    _, (first, second) = await several(server(1), server(2))
    async with stream(second.app, "/v1/swimnomad/events") as events:
        await events.pieces.receive()
        await first.agent.services.execute(lambda op: SendUserEvent(op, "deploy", b""))
        await second.agent.agent.join(["127.0.61.1"])
        await first.agent.services.execute(lambda op: SendUserEvent(op, "later", b""))
        await first.agent.services.sleep(5.0)
        names = [(await told(events, "user-event"))["name"] for _ in range(2)]
        assert names == ["deploy", "later"]


async def test_idle_stream_sends_heartbeat_every_second(
    autojump_clock: trio.testing.MockClock,
) -> None:
    one = alone(server(1))
    async with stream(one.app, "/v1/swimnomad/events") as events:
        await events.pieces.receive()
        started = trio.current_time()
        for _ in range(3):
            assert await events.pieces.receive() == b"\n"
        assert trio.current_time() - started == pytest.approx(3 * HEARTBEAT)


async def test_compressed_stream_can_be_read_line_by_line() -> None:
    one = alone(server(1))
    headers = {"Accept-Encoding": "gzip"}
    async with stream(one.app, "/v1/swimnomad/events", headers=headers) as events:
        assert events.headers["content-encoding"] == "gzip"
        unpacked = zlib.decompressobj(wbits=31)
        assert unpacked.decompress(await events.pieces.receive()) == b"\n"
        await one.agent.services.execute(lambda op: SendUserEvent(op, "x", b""))
        line = b""
        while b"user-event" not in line:
            line = unpacked.decompress(await events.pieces.receive())
        assert line.endswith(b"}\n")


async def test_stream_ends_on_agent_shutdown() -> None:
    one = alone(server(1))
    async with stream(one.app, "/v1/swimnomad/events") as events:
        await events.pieces.receive()
        one.agent.services.end_events()
        assert [piece async for piece in events.pieces if piece != b"\n"] == []


@pytest.mark.parametrize(
    ("event", "words"),
    [
        (EventsLost(7), {"event": "events-lost", "count": 7}),
        (HealthChanged(2), {"event": "health-changed", "node": "me", "score": 2}),
        (
            SelfRefuted(4, "suspect", "s2"),
            {
                "event": "self-refuted",
                "node": "me",
                "incarnation": 4,
                "claim": "suspect",
                "accuser": "s2",
            },
        ),
        (
            NameConflict("s3", False, "10.0.0.1:1", "10.0.0.2:1"),
            {
                "event": "name-conflict",
                "node": "s3",
                "is_ours": False,
                "existing": "10.0.0.1:1",
                "other": "10.0.0.2:1",
            },
        ),
        (
            UserEventReceived(3, "n", b"p", True),
            {"event": "user-event", "node": "me", "name": "n", "ltime": 3, "payload": "cA=="},
        ),
    ],
)
def test_every_event_type_has_a_name(event: Event, words: dict[str, object]) -> None:
    assert describe_event(event, "me") == words


def test_internal_events_are_not_streamed() -> None:
    assert describe_event(ExchangeFailed(Address("127.0.0.1", 1), "no"), "me") is None


async def test_leave_responds_after_leaving_and_then_stops_agent() -> None:
    world, (first, second) = await several(server(1), server(2))
    response = await second.put("/v1/swimnomad/leave")
    assert (response.status, response.json) == (200, {"heard": True})
    assert second.agent.services.stop_requests == [False]
    world.world.run_for(5.0)
    assert (await first.statuses())["s2.global"] == "left"


async def test_agent_still_responds_after_leaving() -> None:
    _, (first, second) = await several(server(1), server(2))
    for _ in range(2):
        assert (await second.put("/v1/swimnomad/leave")).status == 200
    assert (await second.statuses())["s2.global"] == "left"
    assert (await second.get("/v1/swimnomad/gossip")).status == 200
    assert (await second.get("/v1/agent/self")).status == 200
    assert (await second.put("/v1/agent/force-leave?node=s1.global")).status in (200, 500)
    assert second.agent.services.host is not None
    second.agent.services.host.stop()
    response = await second.put("/v1/swimnomad/leave")
    assert (response.status, response.text) == (500, "the agent has stopped")
    assert (await second.put("/v1/agent/join?address=127.0.61.1")).json["num_joined"] == 0
    assert first.agent.core is not None


async def test_faults_can_be_set_listed_and_removed() -> None:
    one = alone(server(1))
    assert (await one.get("/v1/swimnomad/faults")).json == {}
    path = "/v1/swimnomad/faults/cut"
    body = b'{"hosts": ["127.0.61.2"], "blocked": true}'
    put = await one.put(path, body)
    assert put.status == 200
    assert (put.json["hosts"], put.json["blocked"]) == (["127.0.61.2"], True)
    assert (await one.get(path)).json == put.json
    assert (await one.get("/v1/swimnomad/faults")).json == {"cut": put.json}
    assert (await one.send("DELETE", path)).json == {"removed": 1}
    assert (await one.send("DELETE", path)).json == {"removed": 0}
    assert (await one.get(path)).status == 404
    await one.put(path, b"{}")
    await one.put("/v1/swimnomad/faults/other", b"{}")
    assert (await one.send("DELETE", "/v1/swimnomad/faults")).json == {"removed": 2}


@pytest.mark.parametrize(
    ("body", "text"),
    [
        (
            b"",
            'invalid link fault: the input is empty; expected JSON such as {"hosts": [',
        ),
        (b'{"lss": 0.5}', "unknown field lss: expected one of hosts, direction, "),
        (
            b'{"bandwidth": {"rate": 10}}',
            "bandwidth is only supported in the simulator: live agents",
        ),
        (b"{", "invalid link fault: "),
        (b"[]", "invalid link fault: "),
        (b'{"loss": 2}', "loss must be 0 to 1, got 2"),
        (b'{"lose": 0.5}', "unknown field lose: expected one of hosts, direction, "),
        (b'{"hosts": ["example.org"]}', "hosts: 'example.org' is not an IP address"),
        (b"\xff", "invalid link fault: "),
    ],
)
async def test_invalid_fault_is_rejected_with_reason(body: bytes, text: str) -> None:
    response = await alone(server(1)).put("/v1/swimnomad/faults/x", body)
    assert response.status == 400
    assert response.text.startswith(text)


async def test_endless_body_is_rejected() -> None:
    response = await alone(server(1)).put("/v1/swimnomad/faults/x", b" " * (1024 * 1024 + 1))
    assert (response.status, response.text) == (413, "the body must not exceed 1048576 bytes")


@pytest.mark.parametrize("method", ["GET", "DELETE", "PUT"])
async def test_faults_are_forbidden_unless_enabled_at_startup(method: str) -> None:
    config = msgspec.structs.replace(server(1), gossip=GossipConfig())
    response = await alone(config).send(method, "/v1/swimnomad/faults/x")
    assert response.status == 403
    assert response.text.startswith("fault injection is not allowed on this agent")


@pytest.mark.parametrize("path", ["gossip", "events", "faults", "faults/x"])
async def test_clients_do_not_gossip(path: str) -> None:
    response = await alone(client()).get(f"/v1/swimnomad/{path}")
    assert (response.status, response.text) == (501, "Invalid method")


async def test_hostile_datagrams_are_counted() -> None:
    one = alone(server(1))
    host = one.agent.services.host
    assert host is not None
    assert one.agent.core is not None
    before = dict((await one.get("/v1/swimnomad/gossip")).json["Counters"])
    host.give(DatagramReceived(b"\xff\xff\xff", host.address))
    assert (await one.get("/v1/swimnomad/gossip")).json["Counters"] != before


async def test_user_event_reaches_all_members() -> None:
    world, (first, second) = await several(server(1), server(2))
    async with stream(second.app, "/v1/swimnomad/events") as events:
        await events.pieces.receive()
        answer = await first.put("/v1/swimnomad/event?name=deploy", b"v1")
        assert (answer.status, answer.body) == (200, b"")
        world.world.run_for(3.0)
        event = await told(events, "user-event")
        assert (event["name"], event["payload"]) == ("deploy", "djE=")
    answer = await first.put("/v1/swimnomad/event?name=deploy", bytes(512))
    assert (answer.status, answer.text.split(":")[0]) == (
        400,
        "user event exceeds the limit of 512 bytes",
    )
    assert (await first.put("/v1/swimnomad/event")).text == "missing name"


async def test_query_reports_acks() -> None:
    _, (first, _, _) = await several(server(1), server(2), server(3, "eu"))
    everybody = (await first.put("/v1/swimnomad/query?name=load")).json
    assert sorted(everybody["acks"]) == ["s1.global", "s2.global", "s3.eu"]
    assert everybody["answers"] == []
    target = "/v1/swimnomad/query?name=load&tag=region=^eu&relay=1&timeout=1s"
    assert (await first.put(target)).json["acks"] == ["s3.eu"]
    target = "/v1/swimnomad/query?name=load&node=s2.global"
    assert (await first.put(target)).json["acks"] == ["s2.global"]


async def test_query_event_has_fields_needed_to_respond() -> None:
    world, (first, second) = await several(server(1), server(2))
    async with stream(second.app, "/v1/swimnomad/events") as events:
        await events.pieces.receive()
        await first.put("/v1/swimnomad/query?name=load&timeout=2s", b"now")
        query = await told(events, "query")
        assert (query["name"], query["payload"], query["timeout"]) == ("load", "bm93", 2.0)
        world.world.run_for(1.0)
        target = f"/v1/swimnomad/answer?ltime={query['ltime']}&id={query['id']}"
        answer = await second.put(target, b"0.7")
        assert (answer.status, answer.text) == (400, "response is past the deadline")


@pytest.mark.parametrize(
    ("target", "error"),
    [
        ("query", "missing name"),
        ("query?name=q&tag=role", "tag must be NAME=EXPRESSION, got 'role'"),
        ("query?name=q&relay=x", "relay must be a non-negative integer, got 'x'"),
        ("query?name=q&timeout=soon", "timeout: "),
        ("query?name=_serf_list-keys", "Queries cannot contain the '_serf_' prefix"),
        ("answer", "missing ltime"),
        ("answer?ltime=1&id=2", "no such query"),
    ],
)
async def test_malformed_query_is_rejected(target: str, error: str) -> None:
    answer = await alone(server(1)).put(f"/v1/swimnomad/{target}")
    assert answer.status == 400
    assert answer.text.startswith(error)


@pytest.mark.parametrize("path", ["event", "query", "answer"])
async def test_client_rejects_user_events_and_queries(path: str) -> None:
    answer = await alone(client()).put(f"/v1/swimnomad/{path}?name=x")
    assert (answer.status, answer.text) == (501, "Invalid method")


async def test_rtt_is_estimated_unless_coordinates_are_disabled() -> None:
    gossip = GossipConfig(profile="local")
    configs = [msgspec.structs.replace(server(number), gossip=gossip) for number in (1, 2, 3)]
    world, (first, *_) = await several(*configs)
    world.world.run_for(60.0)
    found = (await first.get("/v1/swimnomad/rtt")).json
    assert found["node"] == "s1.global"
    assert set(found["rtt_ms"]) == {"s2.global", "s3.global"}
    assert all(0 < rtt < 10 for rtt in found["rtt_ms"].values())
    from_second = (await first.get("/v1/swimnomad/rtt?node=s2.global")).json["rtt_ms"]
    assert from_second["s1.global"] == found["rtt_ms"]["s2.global"]
    assert (await first.get("/v1/swimnomad/rtt?node=s9")).status == 404
    without = msgspec.structs.replace(server(1), gossip=GossipConfig(coordinates=False))
    answer = await alone(without).get("/v1/swimnomad/rtt")
    assert (answer.status, "coordinates = true" in answer.text) == (400, True)

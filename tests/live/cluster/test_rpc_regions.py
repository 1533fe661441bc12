"""RPC between agents over real sockets: regions, clients and failover."""

import pytest
import trio

from tests.live.live_support import fresh_host, until
from tests.live.rpc_clusters import (
    client_config,
    get,
    logged_agent,
    pool_of,
    server_config,
)

pytestmark = pytest.mark.live

LIMIT = 40.0
TWO_REGIONS = (("a1", "A"), ("a2", "A"), ("b1", "B"), ("b2", "B"))


async def test_request_for_another_region_is_forwarded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("swimnomad.nomad.routing.region_leader.HOLD_TIME", 0.2)
    with trio.fail_after(LIMIT):
        async with pool_of([server_config(*one) for one in TWO_REGIONS]) as agents:
            first = agents[0]
            stale = await get(first, "/v1/status/peers?region=B&stale")
            assert (stale.status_code, stale.json()) == (200, [])
            # B has no leader, so it waits for Nomad's RPC hold timeout and then fails. Forwarded
            # errors start with "rpc error: ".
            held = await get(first, "/v1/status/peers?region=B")
            assert (held.status_code, held.text) == (500, "rpc error: No cluster leader")
            own = await get(first, "/v1/status/peers?region=A&stale")
            assert (own.status_code, own.json()) == (200, [])


async def test_unknown_region_is_rejected_except_by_members_endpoint() -> None:
    with trio.fail_after(LIMIT):
        async with pool_of([server_config(*one) for one in TWO_REGIONS]) as agents:
            for path in ("/v1/status/peers?region=C", "/v1/status/leader?region=C&stale"):
                refused = await get(agents[0], path)
                assert (refused.status_code, refused.text) == (500, "No path to region")
            for region in ("A", "B", "C"):
                shown = (await get(agents[0], f"/v1/agent/members?region={region}")).json()
                names = {member["Name"] for member in shown["Members"]}
                assert names == {"a1.A", "a2.A", "b1.B", "b2.B"}
                assert shown["ServerRegion"] == "A"
            assert (await get(agents[3], "/v1/regions")).json() == ["A", "B"]


async def test_requests_are_not_forwarded_to_departed_region() -> None:
    configs = [server_config("a1", "A"), server_config("b1", "B")]
    with trio.fail_after(LIMIT):
        async with logged_agent(configs[0]) as first:
            async with logged_agent(configs[1]) as second:
                assert first.agent.endpoint is not None
                await second.agent.facade.join([str(first.agent.endpoint.address)])
                assert first.agent.core is not None
                servers = first.agent.core.servers
                await until(lambda: servers.regions == ["A", "B"])
                assert (await get(first, "/v1/status/leader?region=B&stale")).json() == ""
                await second.agent.facade.leave()
                await until(lambda: servers.regions == ["A"])
            gone = await get(first, "/v1/status/leader?region=B&stale")
            assert (gone.status_code, gone.text) == (500, "No path to region")


async def test_client_fails_over_from_dead_server() -> None:
    with trio.fail_after(LIMIT):
        async with pool_of([server_config("s1"), server_config("s2")]) as servers:
            nobody = f"{fresh_host()}:4647"
            config = client_config("c1", [nobody, servers[1].rpc])
            async with logged_agent(config) as client:
                assert (await get(client, "/v1/status/leader?stale")).json() == ""
                shown = (await get(client, "/v1/agent/members")).json()
                assert {one["Name"] for one in shown["Members"]} == {"s1.global", "s2.global"}
                assert (await get(client, "/v1/regions")).json() == ["global"]
                await client.agent.facade.set_servers([nobody, servers[0].rpc])
                assert (await get(client, "/v1/agent/servers")).json() == [servers[0].rpc]


async def test_no_reachable_server_error_includes_failed_call() -> None:
    nobody = f"{fresh_host()}:4647"
    with trio.fail_after(LIMIT):
        async with logged_agent(client_config("c1", [nobody])) as client:
            failed = await get(client, "/v1/status/leader?stale")
            while "lead thread" in failed.text:  # the client is still dialing
                failed = await get(client, "/v1/status/leader?stale")
            assert failed.status_code == 500
            assert failed.text == (
                f"rpc error: failed to get conn: dial tcp {nobody}: connect: connection refused"
            )


async def test_server_serves_rpc_port_and_logs_invalid_first_byte() -> None:
    with trio.fail_after(LIMIT):
        async with logged_agent(server_config("s1")) as server:
            address = server.agent.config.bind("rpc")
            async with await trio.open_tcp_stream(*address) as stream:
                await stream.send_all(b"\x01\x82\xa3Seq\x01\xadServiceMethod\xabStatus.Ping\x80")
                answer = await stream.receive_some(4096)
                assert b"Status.Ping" in answer
            async with await trio.open_tcp_stream(*address) as stream:
                await stream.send_all(b"G")
                assert await stream.receive_some(4096) == b""
            assert any(
                line.startswith("nomad.rpc: unrecognized RPC byte")
                for line in server.texts("nomad.rpc")
            )

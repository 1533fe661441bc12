"""The responses of Nomad's agent and status endpoints."""

from typing import Any

import msgspec
import pytest

from swimnomad.base.names import Address
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, GossipConfig, Hosts, ServerConfig
from swimnomad.nomad.timings import PAUSE_MAX
from swimnomad.protocol.serf.events import Status
from swimnomad.protocol.serf.inputs import SetTags
from tests.agent_world import AgentWorld
from tests.live.http.http_support import Served, alone, client, dev, serve, server, several


async def test_members_response_identifies_responding_server() -> None:
    """members-1, members-2, members-3, members-13"""
    answer = (await alone(server(1)).get("/v1/agent/members")).json
    assert (answer["ServerName"], answer["ServerRegion"], answer["ServerDC"]) == (
        "s1",
        "global",
        "dc1",
    )
    (member,) = answer["Members"]
    assert (member["Name"], member["Addr"], member["Port"]) == ("s1.global", "127.0.61.1", 4648)


async def test_member_fields_match_nomad() -> None:
    """members-4, members-5, members-6"""
    (member,) = (await alone(server(1, expect=1)).get("/v1/agent/members")).json["Members"]
    tags = member["Tags"]
    assert len(tags.pop("id")) == 36
    assert tags == {
        "role": "nomad",
        "region": "global",
        "dc": "dc1",
        "build": "1.0.4",
        "port": "4647",
        "vsn": "1",
        "mvn": "1",
        "raft_vsn": "3",
        "rpc_addr": "127.0.61.1",
        "bootstrap": "1",
        "expect": "1",
    }
    assert {key: member[key] for key in member if key[:8] in ("Protocol", "Delegate")} == {
        "ProtocolMin": 1,
        "ProtocolMax": 5,
        "ProtocolCur": 2,
        "DelegateMin": 2,
        "DelegateMax": 5,
        "DelegateCur": 4,
    }
    assert member["Status"] == "alive"


async def test_regions_discover_each_other() -> None:
    """members-7, status-5, region-1"""
    _, (near, far) = await several(server(1), server(2, "eu"))
    for one in (near, far):
        assert await one.statuses() == {"s1.global": "alive", "s2.eu": "alive"}
        assert (await one.get("/v1/regions")).json == ["eu", "global"]
        core = one.agent.core
        assert core is not None
        assert len(core.servers.local_peers) == 1
        stats = (await one.get("/v1/agent/self")).json["stats"]
        assert stats["nomad"]["known_regions"] == "2"


async def test_killed_member_stays_listed_as_failed() -> None:
    """members-8, self-18"""
    world, (first, second) = await several(server(1), server(2))
    world.kill(second.agent)
    world.world.run_for(60.0)
    assert await first.statuses() == {"s1.global": "alive", "s2.global": "failed"}
    stats = (await first.get("/v1/agent/self")).json["stats"]["serf"]
    assert (stats["members"], stats["failed"], stats["left"]) == ("2", "1", "0")


async def test_departed_member_stays_listed_as_left() -> None:
    """members-9, region-2"""
    world, (first, second) = await several(server(1), server(2, "eu"))
    assert (await second.put("/v1/swimnomad/leave")).json == {"heard": True}
    world.world.run_for(5.0)
    assert await first.statuses() == {"s1.global": "alive", "s2.eu": "left"}
    assert (await first.get("/v1/regions")).json == ["global"]


async def test_members_endpoint_ignores_region() -> None:
    """members-12"""
    assert (await alone(server(1)).get("/v1/agent/members?region=nowhere")).status == 200


async def test_dev_agent_lists_its_own_server() -> None:
    """servers-1"""
    assert (await alone(dev()).get("/v1/agent/servers")).json == ["127.0.0.1:4647"]
    advertised = msgspec.structs.replace(dev(), advertise=Hosts(rpc="127.0.0.9:99"))
    found = (await alone(advertised).get("/v1/agent/servers")).json
    assert found == ["127.0.0.1:4647", "127.0.0.9:99"]


@pytest.mark.parametrize("method", ["GET", "PUT", "POST"])
async def test_server_has_no_server_list(method: str) -> None:
    """servers-2"""
    response = await alone(server(1)).send(method, "/v1/agent/servers?address=127.0.0.1")
    assert (response.status, response.text) == (501, "Invalid method")


async def test_client_lists_sorted_servers_with_ports() -> None:
    """servers-3, servers-4"""
    one = alone(client("127.0.61.2", "127.0.61.1:99", "::1", "[::2]", "[::3]:7"))
    assert (await one.get("/v1/agent/servers")).json == [
        "127.0.61.1:99",
        "127.0.61.2:4647",
        "[::1]:4647",
        "[::2]:4647",
        "[::3]:7",
    ]


async def test_agent_self_has_three_sections() -> None:
    """self-1, self-2, self-10"""
    answer = (await alone(server(1)).get("/v1/agent/self")).json
    assert list(answer) == ["config", "member", "stats"]
    assert answer["member"]["Name"] == "s1.global"
    config = answer["config"]
    assert (config["Region"], config["Datacenter"], config["NodeName"]) == ("global", "dc1", "s1")
    assert config["Version"] == {
        "Revision": "",
        "Version": "1.0.4",
        "VersionMetadata": "",
        "VersionPrerelease": "",
    }


async def test_gossip_key_is_never_exposed() -> None:
    """self-8"""
    key = "cg8StVXbQJ0gPvMd9o7yrg=="
    one = alone(AgentConfig(name="k1", server=ServerConfig(enabled=True, encrypt=key)))
    response = await one.get("/v1/agent/self")
    assert response.json["stats"]["serf"]["encrypted"] == "true"
    assert "cg8StVXb" not in response.text


@pytest.mark.parametrize(
    "secret",
    [
        {"foreign": {"vault.token": "s3cret"}},
        {"foreign": {"consul.token": "s3cret"}},
        {"acl": AclConfig(replication_token="s3cret")},
    ],
)
async def test_secrets_are_masked_without_changing_config(secret: dict[str, Any]) -> None:
    """self-3, self-4, self-5, self-6, self-7"""
    config = msgspec.structs.replace(server(1), **secret)
    response = await alone(config).get("/v1/agent/self")
    assert "s3cret" not in response.text
    assert response.text.count("<redacted>") == 1
    assert all(getattr(config, name) == value for name, value in secret.items())
    assert "<redacted>" not in (await alone(server(1)).get("/v1/agent/self")).text


async def test_durations_are_nanoseconds_and_floats_keep_decimal_point() -> None:
    """self-9, self-19"""
    response = await alone(server(1)).get("/v1/agent/self")
    config = response.json["config"]
    assert config["ACL"]["TokenTTL"] == 30_000_000_000
    assert config["Client"]["MaxKillTimeout"] == "30s"
    assert '"GCDiskUsageThreshold":80.0' in response.text


async def test_stats_are_strings_for_running_components() -> None:
    """self-11, self-12, self-15"""
    for config in (server(1), dev()):
        stats = (await alone(config).get("/v1/agent/self")).json["stats"]
        # Nomad's vault and client sections are not implemented, so they are omitted.
        assert list(stats) == ["nomad", "raft", "runtime", "serf"]
        assert all(isinstance(value, str) for block in stats.values() for value in block.values())
        assert stats["nomad"]["server"] == "true"
        assert stats["serf"]["members"] == "1"


async def test_client_reports_empty_member() -> None:
    """self-14"""
    answer = (await alone(client()).get("/v1/agent/self")).json
    assert answer["member"] == {
        "Addr": None,
        "DelegateCur": 0,
        "DelegateMax": 0,
        "DelegateMin": 0,
        "Name": "",
        "Port": 0,
        "ProtocolCur": 0,
        "ProtocolMax": 0,
        "ProtocolMin": 0,
        "Status": "none",
        "Tags": None,
    }
    assert list(answer["stats"]) == ["runtime"]
    assert answer["config"]["AdvertiseAddrs"]["Serf"] == ""


async def two_strangers() -> tuple[AgentWorld, Served, Served]:
    world = AgentWorld()
    return world, serve(world.start(server(1))), serve(world.start(server(2)))


async def test_join_counts_contacted_nodes() -> None:
    """join-1, join-5, join-6, join-7, join-9, join-12"""
    world, first, second = await two_strangers()
    target = "/v1/agent/join?address=127.0.61.2&address=127.0.61.2:4648"
    response = await first.put(target, b'{"address":"nonsense"}')
    assert response.raw == b'{"error":"","num_joined":2}'
    for query in ("address=127.0.61.1", "address=127.0.61.2&address=nope.test"):
        assert (await first.put(f"/v1/agent/join?{query}")).json == {"error": "", "num_joined": 1}
    world.world.run_for(2.0)
    everyone = {"s1.global": "alive", "s2.global": "alive"}
    assert await first.statuses() == await second.statuses() == everyone


async def test_join_requires_address_parameter_even_if_empty() -> None:
    """join-2"""
    one = alone(server(1))
    response = await one.put("/v1/agent/join")
    assert (response.status, response.text) == (400, "missing address to join")
    assert (await one.put("/v1/agent/join?address=")).json["num_joined"] == 0


async def test_failed_joins_are_reported_in_order_with_status_200() -> None:
    """join-3, join-4"""
    one = alone(server(1))
    targets = ("nope.test", "127.0.0.99", "both.test:99", "127.0.0.1:99999", "127.0.0.1:x", "/x")
    response = await one.put("/v1/agent/join?" + "&".join(f"address={one}" for one in targets))
    assert response.status == 200
    assert response.json == {
        "error": "7 errors occurred:\n"
        "\t* Failed to resolve nope.test: lookup nope.test: no such host\n"
        "\t* Failed to join 127.0.0.99: connection refused\n"
        "\t* Failed to join 127.0.0.1: connection refused\n"
        "\t* Failed to join 127.0.0.2: connection refused\n"
        '\t* Failed to resolve 127.0.0.1:99999: strconv.ParseUint: parsing "99999": '
        "value out of range\n"
        '\t* Failed to resolve 127.0.0.1:x: strconv.ParseUint: parsing "x": invalid syntax\n'
        "\t* Failed to resolve /x: empty node name provided\n\n",
        "num_joined": 0,
    }


async def test_clients_reject_join_and_force_leave() -> None:
    """join-8, force-leave-10"""
    one = alone(client())
    for path in ("join?address=127.0.0.1", "join", "force-leave?node=x", "force-leave"):
        response = await one.put(f"/v1/agent/{path}")
        assert (response.status, response.text) == (501, "Invalid method")


async def test_join_rejects_pool_with_non_nomad_member() -> None:
    """join-10"""
    world = AgentWorld()
    anyone = msgspec.structs.replace(
        server(2), gossip=GossipConfig(profile="local", allow_any_serf=True)
    )
    host = world.start(anyone)
    assert host.core is not None
    first = serve(world.start(server(1)))
    await host.services.execute(stranger_tags)
    error = (await first.put("/v1/agent/join?address=127.0.61.2")).json["error"]
    assert "member 's2.global' is not a server" in error
    assert await first.statuses() == {"s1.global": "alive"}


def stranger_tags(operation: int) -> SetTags:
    return SetTags(operation, (("role", "web"),))


@pytest.mark.parametrize(
    ("ours", "theirs", "text"),
    [
        ("", "yes", "Remote state is encrypted and encryption is not configured"),
        ("yes", "", "Encryption is configured but remote state is not encrypted"),
    ],
)
async def test_encrypted_and_plaintext_pools_cannot_join(ours: str, theirs: str, text: str) -> None:
    """join-11"""
    world = AgentWorld()
    key = "cg8StVXbQJ0gPvMd9o7yrg=="
    pair = [
        serve(
            world.start(
                msgspec.structs.replace(
                    server(number),
                    server=ServerConfig(enabled=True, encrypt=key if encrypted else ""),
                )
            )
        )
        for number, encrypted in ((1, ours), (2, theirs))
    ]
    error = (await pair[0].put("/v1/agent/join?address=127.0.61.2")).json["error"]
    assert text in error


async def test_join_fails_after_leave() -> None:
    _, (first, _) = await several(server(1), server(2))
    await first.put("/v1/swimnomad/leave")
    response = await first.put("/v1/agent/join?address=127.0.61.2")
    assert response.json == {"error": "Serf can't Join after Leave or Shutdown", "num_joined": 0}


@pytest.mark.parametrize("node", ["foo", "s3", "%00x", "s1.global%20"])
async def test_force_leave_of_unknown_node_succeeds(node: str) -> None:
    """force-leave-1, force-leave-5"""
    one = alone(server(1))
    response = await one.put(f"/v1/agent/force-leave?node={node}")
    assert (response.status, response.raw) == (200, b"")
    assert "content-type" not in response.headers
    assert await one.statuses() == {"s1.global": "alive"}


async def test_force_leave_requires_node() -> None:
    """force-leave-2"""
    for query in ("", "?node="):
        response = await alone(server(1)).put(f"/v1/agent/force-leave{query}")
        assert (response.status, response.text) == (400, "missing node to force leave")


async def a_failed_one() -> tuple[AgentWorld, Served, Served]:
    world, (first, second, third) = await several(server(1), server(2), server(3))
    world.kill(third.agent)
    assert world.world.run_while(lambda: not failed(first), until=world.world.now + 60)
    world.world.run_for(5.0)
    return world, first, second


def failed(one: Served) -> bool:
    assert one.agent.core is not None
    return one.agent.core.serf.members["s3.global"].status is Status.FAILED


async def test_force_leave_marks_failed_member_left_locally_then_everywhere() -> None:
    """force-leave-3, force-leave-11"""
    world, first, second = await a_failed_one()
    await first.put("/v1/agent/force-leave?node=s3.global")
    assert (await first.statuses())["s3.global"] == "left"
    world.world.run_for(5.0)
    assert (await second.statuses())["s3.global"] == "left"
    assert (await first.put("/v1/agent/force-leave?node=s3.global")).status == 200
    assert (await first.statuses())["s3.global"] == "left"


async def test_prune_removes_member_like_newer_nomad() -> None:
    """force-leave-9"""
    world, first, second = await a_failed_one()
    await first.put("/v1/agent/force-leave?node=s3.global&prune=true")
    world.world.run_for(5.0)
    for one in (first, second):
        assert await one.statuses() == {"s1.global": "alive", "s2.global": "alive"}


async def test_prune_requires_true_value() -> None:
    world, first, _ = await a_failed_one()
    await first.put("/v1/agent/force-leave?node=s3.global&prune=false")
    world.world.run_for(5.0)
    assert (await first.statuses())["s3.global"] == "left"


async def test_live_member_refutes_force_leave() -> None:
    """force-leave-6"""
    world, (first, *_) = await several(server(1), server(2), server(3))
    await first.put("/v1/agent/force-leave?node=s3.global")
    world.world.run_for(5.0)
    assert (await first.statuses())["s3.global"] == "alive"


async def test_only_peer_stays_in_leaving_state_after_force_leave() -> None:
    """force-leave-7"""
    _, (first, second) = await several(server(1), server(2))
    await first.put("/v1/agent/force-leave?node=s2.global")
    assert (await first.statuses())["s2.global"] == "leaving"
    assert (await second.statuses())["s2.global"] == "alive"


async def test_force_leave_of_self_keeps_agent_alive() -> None:
    """force-leave-8"""
    world, (first, _) = await several(server(1), server(2))
    await first.put("/v1/agent/force-leave?node=s1.global")
    world.world.run_for(2.0)
    assert (await first.statuses())["s1.global"] == "alive"


async def test_health_reports_requested_roles() -> None:
    """health-2, health-5, health-9"""
    one = alone(dev())
    for query, roles in (
        ("type=client", {"client"}),
        ("type=server&stale", {"server"}),
        ("type=client&type=server&stale", {"client", "server"}),
        ("stale", {"client", "server"}),
        ("type=bogus", set()),
        ("type=Client", set()),
        ("type=", set()),
    ):
        assert set((await one.get(f"/v1/agent/health?{query}")).json) == roles


async def test_disabled_role_is_unhealthy() -> None:
    """health-3, health-4, health-5"""
    response = await alone(server(1)).get("/v1/agent/health?type=client")
    assert response.status == 500
    assert response.text == '{"client":{"ok":false,"message":"client not enabled"}}'
    of_client = alone(client("127.0.0.1"))
    response = await of_client.get("/v1/agent/health?type=server")
    assert response.text == '{"server":{"ok":false,"message":"server not enabled"}}'
    assert (await of_client.get("/v1/agent/health")).json == {
        "client": {"message": "ok", "ok": True}
    }


async def test_health_blocks_then_fails_without_leader() -> None:
    """health-6, health-7"""
    one = alone(server(1))
    response = await one.get("/v1/agent/health")
    assert response.status == 500
    assert response.headers["content-type"] == "text/plain; charset=utf-8"
    assert response.text == '{"server":{"ok":false,"message":"No cluster leader"}}'
    assert 5.0 <= sum(one.agent.services.slept) <= 5.0 + PAUSE_MAX
    assert max(one.agent.services.slept) <= PAUSE_MAX
    one.agent.services.slept.clear()
    response = await one.get("/v1/agent/health?stale")
    assert response.text == '{"server":{"ok":false,"message":"no leader"}}'
    assert not one.agent.services.slept


async def test_client_without_servers_is_unhealthy() -> None:
    """health-8"""
    response = await alone(client()).get("/v1/agent/health")
    assert response.status == 500
    assert response.text == '{"client":{"ok":false,"message":"no known servers"}}'


@pytest.mark.parametrize("stale", ["", "&stale"])
async def test_unknown_region_returns_no_path_error(stale: str) -> None:
    """health-10"""
    one = alone(server(1))
    response = await one.get(f"/v1/agent/health?region=nowhere{stale}")
    assert response.text == '{"server":{"ok":false,"message":"No path to region"}}'
    response = await one.get(f"/v1/status/leader?region=nowhere{stale}")
    assert (response.status, response.text) == (500, "No path to region")


async def test_request_is_forwarded_to_other_region() -> None:
    world, (near, far) = await several(server(1), server(2, "eu"))
    assert (await near.get("/v1/status/peers?region=eu&stale")).json == []
    assert world.calls == [(Address("127.0.61.2", 4647), "eu", "Status.Peers")]
    assert not near.agent.services.slept
    # The other region times out waiting for a leader; each hop adds a prefix to the error.
    response = await near.get("/v1/status/leader?region=eu")
    assert (response.status, response.text) == (500, "rpc error: No cluster leader")
    assert far.agent.services.slept
    assert not near.agent.services.slept
    response = await near.get("/v1/agent/health?region=eu")
    message = "rpc error: No cluster leader"
    assert response.text == f'{{"server":{{"ok":false,"message":"{message}"}}}}'


async def test_region_with_failed_servers_returns_no_path_error() -> None:
    world, (near, far) = await several(server(1), server(2, "eu"))
    world.kill(far.agent)
    response = await near.get("/v1/status/leader?region=eu&stale")
    assert response.status == 500
    assert response.text == (
        "rpc error: failed to get conn: dial tcp 127.0.61.2:4647: connect: connection refused"
    )
    world.world.run_for(60.0)
    response = await near.get("/v1/status/leader?region=eu&stale")
    assert response.text == "No path to region"


async def test_request_waits_for_leader_unless_stale() -> None:
    """status-3, rpc-21"""
    one = alone(server(1))
    for path, stale in (("leader", '""'), ("peers", "[]")):
        response = await one.get(f"/v1/status/{path}")
        assert (response.status, response.text) == (500, "No cluster leader")
        assert 5.0 <= sum(one.agent.services.slept) <= 5.0 + PAUSE_MAX
        one.agent.services.slept.clear()
        assert (await one.get(f"/v1/status/{path}?stale")).text == stale
        assert not one.agent.services.slept


async def test_client_forwards_request_to_server() -> None:
    """members-10, members-12"""
    world, (first, _) = await several(server(1), server(2, "eu"))
    one = serve(world.start(client("127.0.61.1")))
    expected = (await first.get("/v1/agent/members")).json
    assert (await one.get("/v1/agent/members")).json == expected
    assert (await one.get("/v1/agent/members?region=nowhere")).json == expected
    assert (await one.get("/v1/regions")).json == ["eu", "global"]
    assert (await one.get("/v1/status/peers?stale&region=eu")).json == []
    response = await one.get("/v1/status/leader?region=nowhere")
    assert (response.status, response.text) == (500, "rpc error: No path to region")


async def test_client_fails_over_to_next_server() -> None:
    world, (first, second, _) = await several(server(1), server(2), server(3))
    world.kill(first.agent)
    world.kill(second.agent)
    one = serve(world.start(client("127.0.61.1", "127.0.61.2", "127.0.61.3")))
    for _ in range(3):
        assert (await one.get("/v1/agent/members")).json["ServerName"] == "s3"
    asked = [to.host for to, *_ in world.calls]
    # Unresponsive servers moved to the end of the list, so they are not tried again.
    assert asked[-3:] == ["127.0.61.3"] * 3
    assert len(asked) <= 5


async def test_client_reports_error_when_all_servers_are_down() -> None:
    """members-11"""
    one = alone(client("127.0.61.1"))
    for path in ("/v1/agent/members", "/v1/status/leader", "/v1/regions"):
        response = await one.get(path)
        assert response.status == 500
        assert response.text == (
            "rpc error: failed to get conn: dial tcp 127.0.61.1:4647: connect: connection refused"
        )
    assert not one.agent.services.slept


async def test_client_request_waits_for_leader() -> None:
    world, _ = await several(server(1))
    one = serve(world.start(client("127.0.61.1")))
    response = await one.get("/v1/status/leader")
    assert (response.status, response.text) == (500, "rpc error: No cluster leader")
    assert len(world.calls) <= 2

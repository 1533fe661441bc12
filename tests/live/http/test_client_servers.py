"""Reading, replacing and resolving a client agent's server list."""

from tests.agent_world import AgentWorld
from tests.live.http.http_support import Served, alone, client, dev, serve, server, several


async def a_client_of_three() -> tuple[AgentWorld, Served]:
    world, _ = await several(server(1), server(2), server(3))
    return world, serve(world.start(client("127.0.61.1")))


async def test_new_servers_replace_the_old_ones() -> None:
    """servers-9, servers-10"""
    _, one = await a_client_of_three()
    for method in ("PUT", "POST"):
        target = "/v1/agent/servers?address=127.0.61.2&address=127.0.61.3:4647"
        response = await one.send(method, target)
        assert (response.status, response.body) == (200, b"")
        assert "content-type" not in response.headers
        found = (await one.get("/v1/agent/servers")).json
        assert found == ["127.0.61.2:4647", "127.0.61.3:4647"]
        await one.put("/v1/agent/servers?address=127.0.61.1")


async def test_unreachable_servers_are_dropped() -> None:
    """servers-8"""
    _, one = await a_client_of_three()
    response = await one.put("/v1/agent/servers?address=127.0.61.9&address=127.0.61.2")
    assert (response.status, response.body) == (200, b"")
    assert (await one.get("/v1/agent/servers")).json == ["127.0.61.2:4647"]


async def test_old_servers_are_kept_if_no_new_server_responds() -> None:
    """servers-6, servers-7"""
    _, one = await a_client_of_three()
    response = await one.put("/v1/agent/servers?address=127.0.0.99:4647")
    assert (response.status, response.text) == (
        400,
        "1 error occurred:\n\t* Server at address 127.0.0.99:4647 failed ping: rpc error: "
        "failed to get conn: dial tcp 127.0.0.99:4647: connect: connection refused\n\n",
    )
    bad = ("bad:host:name", "nosuch.test:99", "127.0.0.98:port", "127.0.0.97:70000", "[::1]x")
    query = "&".join(f"address={address}" for address in bad)
    response = await one.put(f"/v1/agent/servers?{query}")
    assert response.text == (
        "5 errors occurred:\n"
        "\t* address bad:host:name: too many colons in address\n"
        "\t* lookup nosuch.test: no such host\n"
        "\t* lookup tcp/port: unknown port\n"
        "\t* address 70000: invalid port\n"
        "\t* address [::1]x: missing port in address\n\n"
    )
    assert (await one.get("/v1/agent/servers")).json == ["127.0.61.1:4647"]


async def test_replacing_servers_requires_an_address() -> None:
    """servers-5"""
    _, one = await a_client_of_three()
    response = await one.put("/v1/agent/servers")
    assert (response.status, response.text) == (400, "missing server address")


async def test_dev_agent_server_list_can_be_replaced() -> None:
    world, _ = await several(server(1))
    one = serve(world.start(dev()))
    assert (await one.put("/v1/agent/servers?address=127.0.61.1")).status == 200
    assert (await one.get("/v1/agent/servers")).json == ["127.0.61.1:4647"]


async def test_hostname_can_resolve_to_several_servers() -> None:
    one = alone(client("both.test", "nosuch.test"))
    found = (await one.get("/v1/agent/servers")).json
    assert found == ["127.0.0.1:4647", "127.0.0.2:4647"]


async def test_client_requests_fail_without_servers() -> None:
    one = alone(client())
    response = await one.get("/v1/agent/members")
    assert (response.status, response.text) == (500, "no servers")


async def test_token_is_forwarded_to_servers() -> None:
    world, _ = await several(server(1))
    one = serve(world.start(client("127.0.61.1")))
    await one.get("/v1/status/leader?stale", x_nomad_token="s3cret")
    assert world.requests[-1].token == "s3cret"

"""Sessions of Serf's agent RPC."""

import itertools
from contextlib import suppress

import msgspec
import pytest
import trio

from swimnomad.errors import ConfigError, UsageError
from swimnomad.live.agent.agent import open_agent
from swimnomad.live.logs.log import AgentLog, Level
from swimnomad.nomad.config.blocks import AclConfig, ClientConfig, GossipConfig, ServerConfig
from tests.live.ipc.ipc_client import LIMIT, IpcClient, config, connected, ipc_port, pair
from tests.live.live_support import until
from tests.vectors.vector_files import Decoded, load, wire_bytes

pytestmark = pytest.mark.live

RAW = {one["name"]: one for one in load("serf-ipc")}


def answers(exchange: str) -> list[Decoded]:
    """Return the response headers recorded from a real agent."""
    return [one["header"] for one in RAW[f"{exchange}/agent"]["decoded"]]


@pytest.mark.parametrize("exchange", ["raw-no-handshake", "raw-handshake-errors"])
async def test_errors_match_real_agent(exchange: str) -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with open_agent(config()) as agent, connected(agent, greets=False) as client:
            await client.send_bytes(wire_bytes(RAW[f"{exchange}/client"]))
            for header in answers(exchange):
                assert await client.read() == header
            assert await client.read() is None


async def test_requests_require_auth_key() -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with open_agent(config(auth="s3cret")) as agent, connected(agent) as client:
            # We consume the body of a rejected request; a real agent parses it as the next header.
            refused = "Authentication required"
            assert (await client.ask("event", Name="x", Payload=b"", Coalesce=True))[1] == refused
            wrong = await client.ask("auth", AuthKey="wrong")
            assert wrong[1] == "Invalid authentication token"
            assert (await client.ask("members"))[1] == refused
            assert (await client.ask("auth", AuthKey="s3cret"))[1] == ""
            members = (await client.fetch("members"))["Members"]
            assert [one["Name"] for one in members] == ["s1.global"]


async def test_streams_deliver_events_matching_filter() -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with pair() as (one, other), connected(one) as client, connected(other) as caller:
            some, error = await client.ask("stream", Type="user:wanted,query")
            assert not error
            everything, error = await client.ask("stream", Type="")
            assert not error
            assert (await client.ask("stream", Type="nonsense"))[1] == "Invalid event filter"
            await client.send({"Command": "stream", "Seq": some}, {"Type": "*"})
            taken = {"Error": "Stream with given sequence exists", "Seq": some}
            assert await client.read() == taken

            await caller.ask("event", Name="unwanted", Payload=b"no", Coalesce=False)
            event = await client.record(everything)
            assert (event["Event"], event["Name"], event["Payload"]) == ("user", "unwanted", b"no")
            await client.ask("stop", Stop=everything)
            await caller.ask("event", Name="wanted", Payload=None, Coalesce=True)
            event = await client.record(some)
            assert (event["Name"], event["Payload"], event["Coalesce"]) == ("wanted", None, True)


async def test_query_filtered_from_stream_cannot_be_answered() -> None:
    with trio.fail_after(LIMIT):
        async with open_agent(config()) as agent, connected(agent) as client:
            seq, _ = await client.ask("stream", Type="user")
            async with connected(agent) as asker:
                assert (await asker.ask("query", Name="load", Timeout=10**9))[1] == ""
                await asker.ask("event", Name="after", Payload=b"", Coalesce=False)
            assert (await client.record(seq))["Name"] == "after"
            refused = (await client.ask("respond", ID=1, Payload=b"x"))[1]
            assert refused == "No pending queries matching ID"


async def test_streams_deliver_member_events() -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with pair() as (one, other), connected(one) as client:
            seq, _ = await client.ask("stream", Type="member-update,member-leave")
            async with connected(other) as caller:
                assert (await caller.ask("tags", Tags={"zone": "z1"}, DeleteTags=None))[1] == ""
                update = await client.record(seq)
                assert update["Event"] == "member-update"
                assert update["Members"][0]["Tags"]["zone"] == "z1"
                assert (await caller.ask("tags", Tags={}, DeleteTags=["zone"]))[1] == ""
                assert "zone" not in (await client.record(seq))["Members"][0]["Tags"]
                assert (await caller.ask("leave"))[1] == ""
            await other.stop.wait()
            leave = await client.record(seq)
            assert (leave["Event"], leave["Members"][0]["Status"]) == ("member-leave", "left")


async def test_query_is_answered_by_client_on_another_agent() -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with pair() as (one, other), connected(one) as asker, connected(other) as answerer:
            stream, _ = await answerer.ask("stream", Type="query:load")
            query: Decoded = {"FilterNodes": ["s2.global"], "FilterTags": {"role": "^nomad$"}}
            query |= {"Name": "load", "Payload": b"?", "RelayFactor": 0, "RequestAck": True}
            seq, error = await asker.ask("query", **query, Timeout=1_000_000_000)
            assert not error
            assert await asker.record(seq) == {"From": "s2.global", "Payload": None, "Type": "ack"}

            asked = await answerer.record(stream)
            assert (asked["Name"], asked["Payload"]) == ("load", b"?")
            unknown = await answerer.ask("respond", ID=99, Payload=b"x")
            assert unknown[1] == "No pending queries matching ID"
            assert (await answerer.ask("respond", ID=asked["ID"], Payload=b"0.7"))[1] == ""
            assert "has been answered" in (await answerer.ask("respond", ID=asked["ID"]))[1]

            response = {"From": "s2.global", "Payload": b"0.7", "Type": "response"}
            assert await asker.record(seq) == response
            assert (await asker.record(seq))["Type"] == "done"


@pytest.mark.parametrize(
    ("change", "error"),
    [
        ({"Name": "_serf_list-keys"}, "Queries cannot contain the '_serf_' prefix"),
        ({"Payload": bytes(1100)}, "query exceeds limit of 1024 bytes"),
        ({"FilterTags": {"role": "("}}, "expression for tag 'role' is not valid"),
    ],
)
async def test_rejected_query_is_closed(change: Decoded, error: str) -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with open_agent(config()) as agent, connected(agent) as client:
            assert error in (await client.ask("query", **{"Name": "q", "Timeout": 0, **change}))[1]
            assert len((await client.fetch("members"))["Members"]) == 1


async def test_monitor_starts_with_recent_lines() -> None:
    """serf-54"""
    log = AgentLog(Level.INFO)
    with trio.fail_after(LIMIT):
        async with open_agent(config(), log) as agent, connected(agent) as client:
            log.write(Level.INFO, "test", "from before")
            log.write(Level.WARN, "test", "a warning from before")
            unknown = await client.ask("monitor", LogLevel="bogus")
            assert unknown[1] == "Unknown log level: BOGUS"
            seq, error = await client.ask("monitor", LogLevel="warn")
            assert not error
            assert (await client.record(seq))["Log"].endswith("test: a warning from before")
            log.write(Level.ERROR, "test", "now")
            assert (await client.record(seq))["Log"].endswith("test: now")
            assert (await client.ask("monitor", LogLevel="info"))[1] == "Monitor already exists"
            await client.ask("stop", Stop=seq)
            assert (await client.ask("monitor", LogLevel="info"))[1] == ""


async def test_invalid_filter_closes_connection() -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with open_agent(config()) as agent, connected(agent) as client:
            wanted = {"Name": "s.*", "Status": "alive|failed", "Tags": {"role": "nomad"}}
            found = (await client.fetch("members-filtered", **wanted))["Members"]
            assert [one["Name"] for one in found] == ["s1.global"]
            for change in ({"Name": "s"}, {"Status": "ailing"}, {"Tags": {"no-such-tag": "."}}):
                assert not (await client.fetch("members-filtered", **wanted | change))["Members"]
            _, error = await client.ask("members-filtered", Name="(", Status="", Tags={})
            assert error.startswith("Failed to compile regex: ")
            assert await client.read() == {"Members": []}
            assert await client.read() is None


async def test_malformed_request_closes_only_its_connection() -> None:
    with trio.fail_after(LIMIT):
        async with open_agent(config()) as agent, connected(agent) as patient:
            for junk in (b"\xc1", b"GET / HTTP/1.1\r\n\r\n", b"\xdf\xff\xff\xff\xff", b"\x93" * 99):
                async with connected(agent, greets=False) as client:
                    with suppress(trio.BrokenResourceError):  # closed while still sending
                        await client.send_bytes(junk + bytes(2_000_000))
                    while await client.read() is not None:
                        pass
            assert len((await patient.fetch("members"))["Members"]) == 1


async def test_stalled_reader_does_not_block_other_clients() -> None:
    with trio.fail_after(LIMIT):
        async with open_agent(config()) as agent:
            stream = await trio.open_tcp_stream(agent.config.bind_addr, ipc_port(agent))
            sleeper = IpcClient(stream)
            await sleeper.send({"Command": "handshake", "Seq": 0}, {"Version": 1})
            with trio.move_on_after(0.5):
                while True:
                    await sleeper.send(*[{"Command": "stats", "Seq": 1}] * 1000)
            async with connected(agent) as client:
                assert len((await client.fetch("members"))["Members"]) == 1
            await stream.aclose()


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"gossip": GossipConfig(serf_rpc="nowhere")}, "gossip.serf_rpc is 'nowhere'"),
        ({"acl": AclConfig(enabled=True)}, "set gossip.serf_rpc_auth"),
        (
            {"server": ServerConfig(), "client": ClientConfig(enabled=True)},
            "requires server mode; clients do not gossip",
        ),
    ],
)
def test_invalid_settings_are_rejected(changes: Decoded, error: str) -> None:
    with pytest.raises(ConfigError, match=error):
        config(**changes).validate()


async def test_port_in_use_error_includes_port() -> None:
    with trio.fail_after(LIMIT):
        async with open_agent(config()) as agent:
            taken = msgspec.structs.replace(
                config("s2").gossip, serf_rpc=agent.config.gossip.serf_rpc
            )
            with pytest.raises(
                UsageError, match=r"cannot listen for Serf RPC clients on .* in use"
            ):
                async with open_agent(config("s2", gossip=taken)):
                    pass


async def test_streams_close_on_disconnect() -> None:
    with trio.fail_after(LIMIT):
        async with open_agent(config()) as agent:
            async with connected(agent) as client:
                for _ in range(3):
                    await client.ask("stream", Type="*")
                assert len(agent.facade.monitors) == 3
            await until(lambda: not len(agent.facade.monitors))


ODD: tuple[object, ...] = (
    None,
    "",
    "(",
    "x" * 3000,
    b"\xff\xfe",
    -1,
    2**63,
    1.5,
    True,
    [],
    ["a", None],
    {"a": "b"},
)
"""Values that are invalid for at least one request field."""


async def test_agent_survives_invalid_request_fields() -> None:
    """Try each invalid value in each field of every recorded request; connections may close."""
    requests = {
        one["header"]["Command"]: one["body"]
        for name, vector in RAW.items()
        if name.endswith("/client")
        for one in vector["decoded"]
        if "body" in one and one["header"]["Command"] not in ("handshake", "auth")
    }
    assert len(requests) >= 13
    with trio.fail_after(LIMIT):
        async with open_agent(config()) as agent, connected(agent) as patient:
            for command, body in requests.items():
                for field, odd in itertools.product(body, ODD):
                    async with connected(agent) as client:
                        await client.send({"Command": command, "Seq": 9}, {**body, field: odd})
                        await client.read()
            assert len((await patient.fetch("members"))["Members"]) == 1


async def test_agent_can_coalesce_events_like_serf() -> None:
    basis = config()
    gossip = msgspec.structs.replace(basis.gossip, serf_rpc_gathers=True)
    with trio.fail_after(LIMIT):
        async with (
            open_agent(msgspec.structs.replace(basis, gossip=gossip)) as agent,
            connected(agent) as client,
        ):
            seq, _ = await client.ask("stream", Type="user")
            for payload in (b"v1", b"v2"):
                await client.ask("event", Name="deploy", Payload=payload, Coalesce=True)
            # Both were sent in one coalescing period, so only the second is delivered.
            assert (await client.record(seq))["Payload"] == b"v2"

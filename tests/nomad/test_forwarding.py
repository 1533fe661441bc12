"""Request forwarding: to the leader, to another region or to a specific agent."""

import msgspec
import pytest

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.nomad.api.agents import AgentHost, AgentMonitor, AgentProfile
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.api.status import (
    StatusHasNodeConn,
    StatusLeader,
    StatusPeers,
    StatusPing,
    StatusRaftStats,
    StatusVersion,
)
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed
from swimnomad.nomad.timings import HOLD_TIME, PAUSE_MAX
from tests.agent_world import COMMAND_LINE, AgentWorld, FakeRaft, SimAgent
from tests.live.http.http_support import client, server

S1, S2, S3 = (Address(f"127.0.61.{number}", 4647) for number in (1, 2, 3))
NOBODY = "00000000-1111-2222-3333-444444444444"


def debuggable(config: AgentConfig) -> AgentConfig:
    return msgspec.structs.replace(config, enable_debug=True)


async def region_of(
    *rafts: FakeRaft | None, debug: bool = True
) -> tuple[AgentWorld, list[SimAgent]]:
    """Return servers s1, s2, … of one region with the given Raft fakes."""
    world = AgentWorld()
    configs = [server(number) for number in range(1, len(rafts) + 1)]
    if debug:
        configs = [debuggable(config) for config in configs]
    agents = [world.start(config, raft) for config, raft in zip(configs, rafts, strict=True)]
    await world.join(*agents)
    return world, agents


async def refusal(agent: SimAgent, request: Request[object]) -> str:
    """Return the error message of a rejected request."""
    with pytest.raises(OperationError) as caught:
        await agent.agent.ask(request)
    return str(caught.value)


async def test_leader_handles_request_locally() -> None:
    """rpc-13, rpc-15, rpc-16"""
    world, (one,) = await region_of(FakeRaft.alone(S1))
    assert await one.agent.ask(StatusLeader()) == "127.0.61.1:4647"
    assert await one.agent.ask(StatusPeers(region="global")) == ("127.0.61.1:4647",)
    version = await one.agent.ask(StatusVersion(region="global"))
    assert version.build == "1.0.4"
    assert version.versions == {"protocol": 1, "api.major": 1, "api.minor": 1}
    assert not world.calls


async def test_request_requires_region() -> None:
    """rpc-14"""
    _, (one,) = await region_of(FakeRaft.alone(S1))
    assert await refusal(one, StatusVersion()) == "missing region for target RPC"


async def test_follower_forwards_to_leader_once() -> None:
    """rpc-19"""
    follower, leader = FakeRaft(leader=S2), FakeRaft.alone(S2)
    world, (first, _) = await region_of(follower, leader)
    assert await first.agent.ask(StatusLeader(token="s3cret")) == "127.0.61.2:4647"
    assert world.calls == [(S2, "global", "Status.Leader")]
    (asked,) = world.requests
    assert (asked.forwarded, asked.region, asked.token) == (True, "global", "s3cret")
    # Any server answers a stale read locally.
    assert await first.agent.ask(StatusLeader(stale=True)) == "127.0.61.2:4647"
    assert len(world.calls) == 1


async def test_forwarded_error_is_prefixed() -> None:
    world, (first, second) = await region_of(FakeRaft(leader=S2), FakeRaft())
    assert await refusal(first, StatusLeader()) == "rpc error: No cluster leader"
    world.kill(second)
    assert await refusal(first, StatusLeader()) == (
        "rpc error: failed to get conn: dial tcp 127.0.61.2:4647: connect: connection refused"
    )


async def test_request_waits_for_leader_to_be_ready() -> None:
    """rpc-21"""
    raft = FakeRaft.alone(S1)
    raft.is_ready = False
    _, (one,) = await region_of(raft)
    assert await refusal(one, StatusLeader()) == "Not ready to serve consistent reads"
    slept = one.services.slept
    assert HOLD_TIME <= sum(slept) <= HOLD_TIME + PAUSE_MAX
    assert len(set(slept)) == len(slept) > 16
    slept.clear()

    def become_ready(seconds: float) -> None:
        raft.is_ready = len(slept) > 3

    one.services.on_sleep = become_ready
    assert await one.agent.ask(StatusLeader()) == "127.0.61.1:4647"
    assert sum(slept) < HOLD_TIME


async def test_request_is_forwarded_to_newly_elected_leader() -> None:
    raft = FakeRaft()
    _, (first, _) = await region_of(raft, FakeRaft.alone(S2))

    def elect(seconds: float) -> None:
        raft.leader = S2

    first.services.on_sleep = elect
    assert await first.agent.ask(StatusLeader()) == "127.0.61.2:4647"
    assert len(first.services.slept) == 1


async def test_leader_missing_from_member_list_is_treated_as_no_leader() -> None:
    _, (one,) = await region_of(FakeRaft(leader=Address("127.0.61.9", 4647)))
    assert await refusal(one, StatusLeader()) == "No cluster leader"


async def test_cross_region_request_may_use_any_server() -> None:
    """rpc-20"""
    world = AgentWorld()
    agents = [world.start(config) for config in (server(1), server(2, "eu"), server(3, "eu"))]
    await world.join(*agents)
    for _ in range(30):
        assert await agents[0].agent.ask(StatusPeers(region="eu", stale=True)) == ()
    assert {to for to, *_ in world.calls} == {S2, S3}
    assert all(request.forwarded for request in world.requests)
    assert await refusal(agents[0], StatusPeers(region="EU")) == "No path to region"


async def test_local_only_requests_are_never_forwarded() -> None:
    """rpc-18"""
    world, (one,) = await region_of(None)
    await one.agent.ask(StatusPing())
    assert (await one.agent.ask(StatusRaftStats())).last_contact == "never"
    assert await refusal(one, StatusHasNodeConn()) == "Must provide the NodeID"
    found = await one.agent.ask(StatusHasNodeConn(region="nowhere", node_id=NOBODY))
    assert (found.connected, found.established) == (False, None)
    assert not world.calls


async def test_target_server_is_resolved_by_name_id_or_leader() -> None:
    """rpc-22, rpc-26"""
    world, (first, second) = await region_of(FakeRaft(leader=S2), FakeRaft.alone(S2))
    assert second.core is not None
    identifier = second.core.serf.local_member.tags["id"]
    for server_id in ("s2.global", identifier, "leader"):
        for agent in (first, second):
            request = AgentHost(region="global", server_id=server_id)
            assert (await agent.agent.ask(request)).agent_id == "s2.global"
    assert (await first.agent.ask(AgentHost(region="global"))).agent_id == "s1.global"
    assert [to for to, *_ in world.calls] == [S2] * 3
    host = await first.agent.ask(AgentHost(region="global", server_id="s1.global"))
    assert host.host_data.environment["VAULT_TOKEN"] == "<redacted>"


async def test_cross_region_target_is_resolved_remotely() -> None:
    """rpc-24"""
    world = AgentWorld()
    near, far = world.start(debuggable(server(1))), world.start(debuggable(server(2, "eu")))
    await world.join(near, far)
    for server_id in ("", "s2.eu"):
        host = await near.agent.ask(AgentHost(region="eu", server_id=server_id))
        profile = AgentProfile(region="eu", server_id=server_id, kind="cmdline")
        assert host.agent_id == (await near.agent.ask(profile)).agent_id == "s2.eu"
    words = await refusal(near, AgentHost(region="eu", server_id="s1.global"))
    assert words == "rpc error: unknown Nomad server s1.global"
    # Errors with a status code cannot be mistaken for transport errors, so they have no prefix.
    words = await refusal(near, AgentProfile(region="eu", kind="lookup", profile="nope"))
    assert words == "RPC Error:: 404,Pprof profile not found profile: nope"


async def test_invalid_target_is_rejected() -> None:
    """rpc-24"""
    _, (one,) = await region_of(None)
    for kind in (AgentHost, AgentProfile):
        for request, words in (
            (kind(), "missing target RPC"),
            (kind(region="nowhere"), "No path to region"),
            (kind(region="nowhere", server_id="leader"), "No path to region"),
            (kind(region="global", server_id="s1"), "unknown Nomad server s1"),
            (kind(region="global", server_id="leader"), "No cluster leader"),
            (kind(region="global", node_id=NOBODY), f'RPC Error:: 404,Unknown node "{NOBODY}"'),
            (
                kind(region="global", node_id="abc", server_id="nope"),
                "RPC Error:: 500,node lookup failed: index error: UUID must be 36 characters",
            ),
        ):
            assert await refusal(one, request) == words


@pytest.mark.parametrize(
    ("node_id", "flaw"),
    [
        ("é" * 18, "Invalid UUID: encoding/hex: invalid byte: U+00E9 'é'"),
        ("-" * 36, 'UUID should have maximum of 4 "-"; got 36'),
        ("0" * 35 + "-", "Input (without hyphens) must be even length"),
        (
            "zz000000-1111-2222-3333-444444444444",
            "Invalid UUID: encoding/hex: invalid byte: U+007A 'z'",
        ),
    ],
)
async def test_malformed_id_is_rejected(node_id: str, flaw: str) -> None:
    _, (one,) = await region_of(None)
    words = await refusal(one, AgentHost(region="global", node_id=node_id))
    assert words == f"RPC Error:: 500,node lookup failed: index error: {flaw}"


async def test_host_info_is_denied_without_debug_mode() -> None:
    """rpc-26"""
    _, (one,) = await region_of(None, debug=False)
    for request in (AgentHost(), AgentHost(region="nowhere"), AgentHost(node_id="abc")):
        assert await refusal(one, request) == "Permission denied"


async def test_profile_request_is_denied_by_target_agent() -> None:
    world = AgentWorld()
    closed, opened = world.start(server(1)), world.start(debuggable(server(2)))
    await world.join(closed, opened)
    asked = AgentProfile(region="global", kind="cmdline", server_id="s2.global")
    assert (await closed.agent.ask(asked)).agent_id == "s2.global"
    asked = AgentProfile(region="global", kind="cmdline", server_id="s1.global")
    assert await refusal(opened, asked) == "rpc error: Permission denied"
    host = AgentHost(region="global", server_id="s2.global")
    assert await refusal(closed, host) == "Permission denied"


async def test_served_command_line_is_masked(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.agent_world.COMMAND_LINE", ("agent", "--encrypt", "made-up"))
    _, (one,) = await region_of(None)
    taken = await one.agent.ask(AgentProfile(region="global", kind="cmdline"))
    assert taken.payload == b"agent\0--encrypt\0<redacted>"


async def test_profile_is_returned_or_reported_as_unknown() -> None:
    """rpc-25"""
    _, (one,) = await region_of(None)

    def profile(kind: str, name: str = "") -> AgentProfile:
        return AgentProfile(region="global", kind=kind, profile=name)

    taken = await one.agent.ask(profile("cmdline"))
    assert taken.payload == "\0".join(COMMAND_LINE).encode()
    assert taken.headers == {
        "Content-Type": "text/plain; charset=utf-8",
        "X-Content-Type-Options": "nosniff",
    }
    for request, words in (
        (profile("lookup", "unknown"), "404,Pprof profile not found profile: unknown"),
        (profile("lookup"), "404,Pprof profile not found profile: "),
        (profile("bogus"), "500,RPC Error:: 404,Unknown profile request type"),
        (profile(""), "500,RPC Error:: 404,Unknown profile request type"),
    ):
        assert await refusal(one, request) == f"RPC Error:: {words}"


async def monitor_refusal(agent: SimAgent, request: AgentMonitor) -> tuple[int | None, str]:
    try:
        async with agent.agent.monitor(request) as pieces:
            piece = await anext(pieces)
    except RemoteStreamFailed as error:
        return error.code, str(error)
    raise AssertionError(piece)


async def test_monitor_request_checks_run_in_order() -> None:
    """rpc-27"""
    _, (one,) = await region_of(None)
    for request, failure in (
        (AgentMonitor(level="bogus", node_id="abc"), (400, "Unknown log level")),
        (AgentMonitor(node_id=NOBODY), (500, f'RPC Error:: 404,Unknown node "{NOBODY}"')),
        (AgentMonitor(server_id="nope"), (400, "missing target RPC")),
        (AgentMonitor(region="global", server_id="nope"), (400, "unknown Nomad server nope")),
        (AgentMonitor(region="nowhere", server_id="nope"), (400, "No path to region")),
        (AgentMonitor(region="nowhere", server_id="leader"), (400, "No cluster leader")),
    ):
        assert await monitor_refusal(one, request) == failure


async def test_remote_server_monitor_stream_is_proxied() -> None:
    world, (first, second) = await region_of(None, None)
    request = AgentMonitor(region="global", level="debug", plain=True, server_id="s2.global")
    async with first.agent.monitor(request) as pieces:
        heard = [await anext(pieces), await anext(pieces)]
        assert second.services.log is not None
        second.services.log.lines.append(b"hello\n")
        while b"hello\n" not in heard:
            heard.append(await anext(pieces))
    assert set(heard) == {None, b"hello\n"}
    assert (second.services.log.level, first.services.log) == ("debug", None)
    (asked,) = world.requests
    assert (asked.server_id, asked.forwarded) == ("", True)


async def test_monitor_with_only_region_is_not_forwarded() -> None:
    _, (one,) = await region_of(None)
    async with one.agent.monitor(AgentMonitor(region="nowhere")) as pieces:
        assert await anext(pieces) == b"{}"


async def test_monitor_reports_unreachable_server() -> None:
    world, (first, second) = await region_of(None, None)
    world.kill(second)
    request = AgentMonitor(region="global", server_id="s2.global")
    assert await monitor_refusal(first, request) == (
        500,
        "rpc error: failed to get conn: dial tcp 127.0.61.2:4647: connect: connection refused",
    )


async def test_client_without_node_rejects_monitor() -> None:
    one = AgentWorld().start(client("127.0.61.1"))
    with pytest.raises(OperationError, match="Invalid method"):
        one.agent.monitor(AgentMonitor())


async def test_nothing_is_forwarded_without_rpc() -> None:
    _, (first, _) = await region_of(FakeRaft(leader=S2), None)
    first.services.remote = None
    words = "rpc error: this agent cannot forward requests to other agents"
    assert await refusal(first, StatusLeader()) == words
    request = AgentMonitor(region="global", server_id="s2.global")
    assert await monitor_refusal(first, request) == (500, words)
    one = AgentWorld().start(client("127.0.61.1"))
    one.services.remote = None
    assert await refusal(one, StatusLeader()) == words


async def test_deposed_leader_does_not_forward_to_itself() -> None:
    raft = FakeRaft.alone(S1)
    raft.leads = False
    world, (one,) = await region_of(raft)
    assert await refusal(one, StatusLeader()) == "No cluster leader"
    assert not world.calls

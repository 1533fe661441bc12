"""Server agents on loopback: bootstrap, election, peer changes and restart."""

from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import msgspec
import pytest
import trio

from swimnomad.base.faults import LinkFault
from swimnomad.base.names import Address
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.agent.raft_server import multiplier_of, raft_config
from swimnomad.live.rpc.raft.codec import encode_request
from swimnomad.live.storage.sqlite_log import FILE
from swimnomad.live.tls.authority import CertificateRole
from swimnomad.nomad.api.acl import Policy
from swimnomad.nomad.api.operators import OperatorRaftGetConfiguration
from swimnomad.nomad.api.status import StatusLeader, StatusPeers
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig, Hosts, ServerConfig
from swimnomad.nomad.interfaces.raft_api import RaftPeer
from swimnomad.nomad.server_core.identity import ANY_SERVER
from swimnomad.nomad.state.commands import UpsertPolicies, Written
from swimnomad.protocol.raft.messages import RequestVote
from swimnomad.protocol.serf.events import Status
from tests.live.live_support import until
from tests.live.rpc_clusters import logged_agent, server_config
from tests.live.tls.pki import Pki, user_context

FAST = {"server.raft_multiplier": 0.2}
PATIENCE = 60.0


def expecting(count: int, name: str, data_dir: Path | None = None) -> AgentConfig:
    return server_config(
        name,
        server=ServerConfig(enabled=True, bootstrap_expect=count),
        data_dir=str(data_dir / name) if data_dir else "",
        foreign=FAST,
    )


@asynccontextmanager
async def region_of(configs: Sequence[AgentConfig]) -> AsyncIterator[list[LiveAgent]]:
    """Start agents, join them, and wait until each has all members."""
    with trio.fail_after(PATIENCE):
        async with AsyncExitStack() as stack:
            agents: list[LiveAgent] = []
            for config in configs:
                agents.append(await stack.enter_async_context(open_agent(config)))
                # Join all of them: gossip can miss a server, and Raft does not wait for it.
                await agents[-1].facade.join([str(one.config.bind("serf")) for one in agents])
            await until(lambda: all(len(one.core.serf.members) == len(agents) for one in agents))
            yield agents


def known_leader(agents: Sequence[LiveAgent]) -> Address | None:
    """Return the leader if it is ready and all agents agree on it."""
    leaders = {agent.raft.consensus.leader for agent in agents if agent.raft}
    leader = leaders.pop()
    is_ready = any(agent.raft and agent.raft.consensus.is_ready for agent in agents)
    return leader if not leaders and is_ready else None


def at(agents: Sequence[LiveAgent], address: Address | None) -> LiveAgent:
    return next(agent for agent in agents if agent.config.advertised("rpc") == address)


async def write_policy(agent: LiveAgent, name: str) -> None:
    assert agent.raft is not None
    command = UpsertPolicies((Policy(name=name, rules='node { policy = "read" }'),))
    outcome = await agent.raft.replicated.write(command, trio.current_time())
    assert isinstance(outcome, Written)


def peers_of(agent: LiveAgent) -> set[Address]:
    """Return the peers in the agent's Raft configuration."""
    assert agent.raft is not None
    return {peer.address for peer in agent.raft.consensus.configuration}


def policies_of(agent: LiveAgent) -> list[str]:
    assert agent.raft is not None
    return [policy.name for policy in agent.raft.state.policies()]


@pytest.mark.live
async def test_three_servers_with_bootstrap_expect_elect_a_leader() -> None:
    """region-4"""
    # This test needs a stable leader, and a busy machine can exceed the lease of `FAST`.
    stable = {"server.raft_multiplier": 1}
    configs = [
        msgspec.structs.replace(expecting(3, name), foreign=stable) for name in ("s1", "s2", "s3")
    ]
    async with region_of(configs) as agents:
        await until(lambda: known_leader(agents) is not None)
        leader = known_leader(agents)
        for agent in agents:
            assert await agent.facade.ask(StatusLeader(region="global")) == str(leader)
            peers = await agent.facade.ask(StatusPeers(region="global"))
            assert sorted(peers) == sorted(str(a.config.advertised("rpc")) for a in agents)
        follower = next(a for a in agents if a.config.advertised("rpc") != leader)
        found = await follower.facade.ask(OperatorRaftGetConfiguration(region="global"))
        assert {server.node for server in found.servers or ()} == {
            "s1.global",
            "s2.global",
            "s3.global",
        }
        await write_policy(at(agents, leader), "readers")
        await until(lambda: all(policies_of(agent) == ["readers"] for agent in agents))
        async with open_agent(expecting(3, "s4")) as fourth:
            await fourth.facade.join([str(one.config.bind("serf")) for one in agents])
            await until(lambda: policies_of(fourth) == ["readers"])
            await until(lambda: all(len(peers_of(agent)) == 4 for agent in (*agents, fourth)))


@pytest.mark.live
async def test_link_fault_also_blocks_raft_and_rpc() -> None:
    gossip = GossipConfig(profile="local", allow_faults=True)
    configs = [
        msgspec.structs.replace(expecting(3, name), gossip=gossip) for name in ("s1", "s2", "s3")
    ]
    async with region_of(configs) as agents:
        await until(lambda: known_leader(agents) is not None)
        old = at(agents, known_leader(agents))
        rest = [agent for agent in agents if agent is not old]
        assert old.services.faults is not None
        # Set the fault on one side only: it must also block inbound connections.
        old.services.faults.set_fault("cut", LinkFault(blocked=True))
        await until(lambda: known_leader(rest) not in (None, old.config.advertised("rpc")))
        await until(lambda: known_leader([old]) is None)
        with pytest.raises(OperationError, match="No cluster leader"):
            await write_policy(old, "lost")
        await write_policy(at(rest, known_leader(rest)), "kept")
        old.services.faults.clear_faults()
        await until(lambda: known_leader(agents) is not None)
        await until(lambda: policies_of(old) == ["kept"])


@pytest.mark.live
async def test_single_server_elects_itself_and_persists_writes(tmp_path: Path) -> None:
    config = expecting(1, "s1", tmp_path)
    for names in (["one"], ["one", "two"]):
        async with open_agent(config) as agent:
            await until(lambda agent=agent: known_leader([agent]) is not None)  # type: ignore[misc]
            await write_policy(agent, names[-1])
            assert policies_of(agent) == sorted(names)
            # Raft stores the address, so reuse the ports.
            config = msgspec.structs.replace(config, ports=agent.config.ports)


@pytest.mark.live
async def test_raft_address_is_independent_of_advertised_rpc_address() -> None:
    config = msgspec.structs.replace(expecting(1, "s1"), advertise=Hosts(rpc="192.0.2.7"))
    async with open_agent(config) as agent:
        await until(lambda: known_leader([agent]) is not None)
        own = agent.config.raft_address
        assert known_leader([agent]) == own == agent.config.bind("rpc")
        stats = agent.facade.describe_self()["stats"]
        assert isinstance(stats, dict)
        assert stats["raft"]["num_peers"] == "0"


@pytest.mark.live
async def test_new_server_accepts_leader_not_yet_seen_in_gossip() -> None:
    async with open_agent(expecting(1, "s1")) as first, open_agent(expecting(0, "s2")) as second:
        await until(lambda: known_leader([first]) is not None)
        assert first.raft is not None
        address = second.config.advertised("rpc")
        peer = RaftPeer(str(address), address, is_voter=False)
        await first.raft.consensus.add_server(peer, trio.current_time() + 5)
        await until(lambda: known_leader([first, second]) is not None)


@pytest.mark.live
async def test_new_server_rejects_leader_of_another_region(monkeypatch: pytest.MonkeyPatch) -> None:
    # Like earlier versions, the leader names no recipient, so only gossip reveals its region.
    monkeypatch.setattr("swimnomad.nomad.server_core.consensus.recipient_of", lambda *_: ANY_SERVER)
    other = msgspec.structs.replace(expecting(0, "s2"), region="eu")
    async with open_agent(expecting(1, "s1")) as first, logged_agent(other) as second:
        assert first.raft is not None
        assert second.agent.raft is not None
        assert (await second.agent.facade.join([str(first.config.bind("serf"))])).joined == 1
        await until(lambda: known_leader([first]) is not None)
        # Simulate a server of the first region that previously had this address.
        address = second.agent.config.advertised("rpc")
        peer = RaftPeer(str(address), address, is_voter=False)
        await first.raft.consensus.add_server(peer, trio.current_time() + 5)
        refusal = f"{first.config.advertised('rpc')} is a server of another region"
        with trio.fail_after(PATIENCE):
            await until(lambda: any(refusal in text for text in second.texts("nomad.raft")))
        assert second.agent.raft.consensus.status.term == 0
        assert second.agent.raft.consensus.configuration == ()


@pytest.mark.live
async def test_leaving_leader_transfers_leadership_and_is_removed_from_raft(tmp_path: Path) -> None:
    """region-18"""
    async with region_of([expecting(3, f"s{number}", tmp_path) for number in (1, 2, 3)]) as agents:
        await until(lambda: known_leader(agents) is not None)
        leader = at(agents, known_leader(agents))
        await write_policy(leader, "readers")
        others = [agent for agent in agents if agent is not leader]
        assert await leader.facade.leave()
        # After leaving, the old leader steps down and is removed from every Raft configuration,
        # including its own.
        wanted = {agent.config.advertised("rpc") for agent in others}
        await until(lambda: all(peers_of(agent) == wanted for agent in agents))
        await until(lambda: known_leader(others) is not None)
        assert known_leader(others) in wanted
        name = leader.config.member_name
        await until(
            lambda: all(one.core.serf.members[name].status is Status.LEFT for one in others)
        )
        await write_policy(at(others, known_leader(others)), "writers")


@pytest.mark.live
async def test_corrupt_log_prevents_startup(tmp_path: Path) -> None:
    config = expecting(1, "s1", tmp_path)
    async with open_agent(config) as agent:
        await until(lambda: known_leader([agent]) is not None)
    log = tmp_path / "s1" / "server" / "raft" / FILE
    log.write_bytes(log.read_bytes()[:-1000])
    with pytest.raises(UsageError, match="is damaged") as caught:
        async with open_agent(config):
            pass
    assert str(log) in str(caught.value)


@pytest.mark.live
async def test_disk_failure_stops_the_agent(tmp_path: Path) -> None:
    async with open_agent(expecting(1, "s1", tmp_path)) as agent:
        await until(lambda: known_leader([agent]) is not None)
        assert agent.raft is not None
        agent.raft.consensus._store._database._connected.execute(  # type: ignore[attr-defined]
            "PRAGMA max_page_count = 1"
        ).fetchone()
        command = UpsertPolicies((Policy(name="big", rules="x" * 5000),))
        with pytest.raises(OperationError, match=r"storage failed|already shutdown"):
            await agent.raft.replicated.write(command, trio.current_time())
        with trio.fail_after(10):
            await agent.stop.wait()
        assert agent.stop.status == 1


@pytest.mark.live
async def test_client_agent_does_not_run_raft(tmp_path: Path) -> None:
    pki = Pki(tmp_path)
    server_files = pki.issue(name="s1")
    tls = pki.config(server_files, verify_server_hostname=True).tls
    config = msgspec.structs.replace(expecting(1, "s1"), tls=tls)
    async with logged_agent(config) as server:
        to = server.agent.config.advertised("rpc")
        for role, is_let_in in ((CertificateRole.CLIENT, False), (CertificateRole.SERVER, True)):
            files = pki.issue(role=role, name=role.value)
            context = user_context(pki.ca, files)
            stream = await trio.open_tcp_stream(to.host, to.port)
            await stream.send_all(b"\x04")
            secured = trio.SSLStream(
                stream, context, server_hostname="server.global.nomad", https_compatible=True
            )
            vote = RequestVote(1, "127.9.9.9:4647", 0, 0)
            async with secured:
                await secured.send_all(b"\x02" + encode_request(vote, 2))
                with trio.fail_after(10):
                    answer = await secured.receive_some()
            assert bool(answer) is is_let_in
        assert [text for text in server.texts("nomad.rpc") if "Raft connection refused" in text]


def test_raft_settings_come_from_the_configuration() -> None:
    config = server_config("s1", foreign={"server.raft_multiplier": 5})
    config = msgspec.structs.replace(config, ports=msgspec.structs.replace(config.ports, rpc=4647))
    address = str(config.advertised("rpc"))
    made = raft_config(config, "a-uuid")
    assert (made.id, made.address, made.heartbeat_timeout) == ("a-uuid", address, 5.0)
    second = msgspec.structs.replace(config, server=ServerConfig(enabled=True, raft_protocol=2))
    assert raft_config(second, "a-uuid").id == address
    assert multiplier_of(server_config("s1")) == 1.0
    assert multiplier_of(server_config("s1", foreign={"server.raft_multiplier": 0})) == 1.0

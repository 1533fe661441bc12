"""Requests to a restarted server that has not yet applied earlier writes."""

from typing import Any

import msgspec
import pytest

from swimnomad.errors import OperationError
from swimnomad.nomad.api.acl import ACLGetToken, Policy, Token
from swimnomad.nomad.api.agents import AgentHost, AgentMonitor, ClientStatsStats
from swimnomad.nomad.api.nodes import NodeGetNode, NodeList
from swimnomad.nomad.api.status import StatusMembers
from swimnomad.nomad.config.blocks import AclConfig
from swimnomad.nomad.interfaces.raft_api import RaftStatus
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed
from swimnomad.nomad.state.commands import RegisterNode, UpsertPolicies, UpsertTokens
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.timings import HOLD_TIME
from tests.agent_world import AgentWorld
from tests.live.http.http_support import server
from tests.nomad.consensus_fakes import LoneRaft, WatchedState, apply, replicated
from tests.nomad.request_support import ADDRESSES, Region
from tests.nomad.state.state_support import node, uuid

READER = Policy(name="reader", rules='node { policy = "read" }')
TOKEN = Token(
    accessor_id=uuid(1), secret_id=uuid(2), type="client", policies=("reader",), name="watch"
)
NOT_FOUND = "ACL token not found"


async def restarted(*, enforced: bool = True) -> Region:
    """Return a region where only the leader has applied a policy, a token and a node."""
    world, full = AgentWorld(), StateStore()
    apply(full, UpsertPolicies((READER,)))
    apply(full, UpsertTokens((TOKEN,)))
    apply(full, RegisterNode(node(1)))
    end = RaftStatus(role="Leader", last_log_index=3, applied_index=3, last_contact=0.0)
    agents, rafts, kept = [], [], []
    for number, state in ((1, full), (2, StateStore())):
        raft = LoneRaft.at(*ADDRESSES[:2], state=state)
        raft.status = end
        if number == 2:
            raft.leads = False
            raft.status = RaftStatus(last_contact=0.02, last_log_index=3)
        watch = WatchedState(state, world.world.run_for)
        each = replicated(raft, watch, acl_enabled=True)
        config = msgspec.structs.replace(server(number, expect=2), acl=AclConfig(enforced=enforced))
        agents.append(world.start(config, None, each))
        rafts.append(raft)
        kept.append(each)
    await world.join(*agents)
    return Region(world, agents, rafts, kept)


def catch_up(region: Region) -> None:
    """Apply all entries on the second server."""
    region.rafts[1].state.restore(region.rafts[0].state.snapshot())
    region.rafts[1].status = RaftStatus(last_contact=0.02, last_log_index=3, applied_index=3)


def without_leader(region: Region) -> None:
    """Remove the leader and notify the second server."""
    region.world.kill(region.agents[0])
    region.rafts[1].leader = None


def methods(region: Region) -> list[str]:
    """Return and clear the list of RPC methods called so far."""
    found = [method for *_, method in region.world.calls]
    region.world.calls.clear()
    return found


MEMBERS = StatusMembers(token=TOKEN.secret_id)


async def test_unapplied_token_is_resolved_by_leader() -> None:
    region = await restarted()
    assert len((await region.ask(MEMBERS, at=2)).members) == 2
    assert methods(region) == ["Status.RaftStats", "ACL.ResolveToken", "ACL.GetPolicies"]
    stranger = StatusMembers(token=uuid(9))
    assert await region.refusal(stranger, at=2) == NOT_FOUND
    assert methods(region) == ["ACL.ResolveToken"]
    catch_up(region)
    await region.ask(MEMBERS, at=2)
    assert await region.refusal(stranger, at=2) == NOT_FOUND
    assert not methods(region)


async def test_unknown_token_is_not_denied_without_leader() -> None:
    region = await restarted()
    without_leader(region)
    start = region.world.world.now
    assert await region.refusal(MEMBERS, at=2) == "No cluster leader"
    assert region.world.world.now - start >= HOLD_TIME
    # Tokens restored from a snapshot are valid.
    apply(region.rafts[1].state, UpsertPolicies((READER,)))
    apply(region.rafts[1].state, UpsertTokens((TOKEN,)))
    assert (await region.ask(MEMBERS, at=2)).members


async def test_server_stays_caught_up_after_losing_leader() -> None:
    region = await restarted()
    catch_up(region)
    await region.ask(MEMBERS, at=2)
    without_leader(region)
    assert await region.refusal(StatusMembers(token=uuid(9)), at=2) == NOT_FOUND


async def test_token_deleted_during_downtime_is_rejected() -> None:
    region = await restarted()
    apply(region.rafts[1].state, UpsertPolicies((READER,)))
    old = msgspec.structs.replace(TOKEN, accessor_id=uuid(3), secret_id=uuid(4))
    apply(region.rafts[1].state, UpsertTokens((old,)))
    assert await region.refusal(StatusMembers(token=uuid(4)), at=2) == NOT_FOUND


@pytest.mark.parametrize(
    "request_",
    [
        NodeList(region="global", stale=True),
        NodeGetNode(region="global", stale=True, node_id=uuid(1)),
        ACLGetToken(region="global", stale=True, accessor_id=uuid(1)),
    ],
)
async def test_stale_read_fails_before_any_state_is_applied(request_: Any) -> None:
    region = await restarted(enforced=False)
    expected = await region.ask(request_)
    assert await region.ask(request_, at=2) == expected
    without_leader(region)
    assert await region.refusal(request_, at=2) == "No cluster leader"
    # A stale read accepts any state, however old.
    catch_up(region)
    region.rafts[1].status = RaftStatus(last_log_index=3, applied_index=2)
    assert not (await region.ask(request_, at=2)).known_leader


async def test_server_detects_catch_up_without_a_request() -> None:
    """The server must not query the leader, which may have failed in the meantime."""
    region = await restarted(enforced=False)
    request = NodeList(region="global", stale=True)
    expected = await region.ask(request)
    catch_up(region)
    status = region.rafts[1].status
    region.rafts[1].status = msgspec.structs.replace(status, settled_index=3)
    region.world.kill(region.agents[0])
    methods(region)
    assert (await region.ask(request, at=2)).nodes == expected.nodes
    assert not methods(region)


async def test_unapplied_node_is_resolved_by_leader() -> None:
    region = await restarted(enforced=False)
    words = "RPC Error:: 404,No path to node"
    asked = AgentHost(region="global", node_id=uuid(1))
    for agent in region.agents:
        agent.agent.access.check_debug = lambda: None  # type: ignore[method-assign]
    assert await region.refusal(asked, at=2) == words
    assert "Agent.Host" in methods(region)
    stats = ClientStatsStats(region="global", node_id=uuid(1))
    assert "No path to node" in await region.refusal(stats, at=2)
    log = AgentMonitor(region="global", node_id=uuid(1))
    async with region.agents[1].agent.monitor(log) as pieces:
        with pytest.raises(RemoteStreamFailed, match="No path to node"):
            await anext(pieces)
    without_leader(region)
    assert await region.refusal(asked, at=2) == "No cluster leader"
    with pytest.raises(RemoteStreamFailed, match="No cluster leader"):
        await region.agents[1].agent.monitor(log).__aenter__()


async def test_ready_leader_is_caught_up() -> None:
    region = await restarted()
    region.rafts[0].is_ready = False
    stranger = StatusMembers(token=uuid(9))
    assert await region.refusal(stranger) == "Not ready to serve consistent reads"
    region.rafts[0].is_ready = True
    assert await region.refusal(stranger) == NOT_FOUND


async def test_unreachable_leader_leaves_catch_up_unconfirmed() -> None:
    region = await restarted()
    region.world.kill(region.agents[0])
    with pytest.raises(OperationError, match="failed to get conn"):
        await region.ask(MEMBERS, at=2)

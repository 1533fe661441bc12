"""Policies and global tokens are written in the authoritative region, from any server."""

from dataclasses import dataclass
from typing import Any

import msgspec
import pytest

from swimnomad.errors import OperationError
from swimnomad.nomad.api.acl import (
    ACLBootstrap,
    ACLDeletePolicies,
    ACLDeleteTokens,
    ACLUpsertPolicies,
    ACLUpsertTokens,
    Token,
)
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig
from swimnomad.nomad.state.commands import UpsertTokens
from swimnomad.nomad.state.records import MANAGEMENT
from swimnomad.nomad.state.store import StateStore
from tests.agent_world import AgentWorld, SimAgent
from tests.live.http.http_support import server
from tests.nomad.consensus_fakes import LoneRaft, WatchedState, apply, replicated
from tests.nomad.state.state_support import policy, token

SECRET = token(1).secret_id


@dataclass
class Pair:
    """Leaders of `eu` (which receives the requests) and `global` (authoritative)."""

    eu: SimAgent
    here: StateStore
    there: StateStore

    async def ask(self, request: Request[Any], secret: str = SECRET) -> Any:
        return await self.eu.agent.ask(msgspec.structs.replace(request, region="eu", token=secret))


def config_of(number: int, region: str, authority: str) -> AgentConfig:
    config = server(number, region)
    block = msgspec.structs.replace(config.server, authoritative_region=authority)
    return msgspec.structs.replace(config, server=block, acl=AclConfig(enabled=True))


async def pair(*, of_global: str = "global") -> Pair:
    """Return both regions, without tokens; `of_global` is authoritative for `global`."""
    world, agents, states = AgentWorld(), [], []
    for number, region, authority in ((1, "global", of_global), (2, "eu", "global")):
        config = config_of(number, region, authority)
        raft = LoneRaft.at(config.bind("rpc"))
        kept = replicated(raft, WatchedState(raft.state, world.world.run_for), acl_enabled=True)
        agents.append(world.start(config, None, kept))
        states.append(raft.state)
    await world.join(*agents)
    return Pair(agents[1], states[1], states[0])


async def with_manager() -> Pair:
    """Return both regions with the same management token, as after replication."""
    found = await pair()
    for state in (found.here, found.there):
        manager = token(1, type=MANAGEMENT, policies=(), is_global=True)
        apply(state, UpsertTokens((manager,)))
    return found


async def test_acl_bootstrap_is_forwarded_to_authoritative_region() -> None:
    found = await pair()
    (made,) = (await found.ask(ACLBootstrap(), "")).tokens
    assert found.there.token_of_secret(made.secret_id) == made
    assert not list(found.here.tokens())


async def test_policies_and_global_tokens_are_written_in_authoritative_region() -> None:
    found = await with_manager()
    before = found.here.last_index
    await found.ask(ACLUpsertPolicies(policies=(policy("one"), policy("two"))))
    await found.ask(ACLDeletePolicies(names=("two",)))
    assert [each.name for each in found.there.policies()] == ["one"]
    new = Token(name="everywhere", type="client", policies=("one",), is_global=True)
    (made,) = (await found.ask(ACLUpsertTokens(tokens=(new,)))).tokens
    assert found.there.token(made.accessor_id) == made
    assert found.here.last_index == before


async def test_local_tokens_stay_in_their_region() -> None:
    found = await with_manager()
    new = Token(name="here", type="client", policies=("one",))
    (made,) = (await found.ask(ACLUpsertTokens(tokens=(new,)))).tokens
    assert found.here.token(made.accessor_id) == made
    assert found.there.token(made.accessor_id) is None
    await found.ask(ACLDeleteTokens(accessor_ids=(made.accessor_id,)))
    assert found.here.token(made.accessor_id) is None


async def test_replicated_token_is_deleted_in_authoritative_region() -> None:
    found = await with_manager()
    copied = token(2, is_global=True)
    for state in (found.here, found.there):
        apply(state, UpsertTokens((copied,)))
    await found.ask(ACLDeleteTokens(accessor_ids=(copied.accessor_id,)))
    assert found.there.token(copied.accessor_id) is None
    assert found.here.token(copied.accessor_id) is not None


async def test_local_token_is_invalid_in_other_region() -> None:
    found = await with_manager()
    local = token(3, type=MANAGEMENT, policies=())
    apply(found.here, UpsertTokens((local,)))
    with pytest.raises(OperationError, match="ACL token not found"):
        await found.ask(ACLUpsertPolicies(policies=(policy(),)), local.secret_id)


async def test_circular_authoritative_regions_are_reported() -> None:
    found = await pair(of_global="eu")
    with pytest.raises(OperationError, match="region global is not authoritative"):
        await found.ask(ACLBootstrap(), "")

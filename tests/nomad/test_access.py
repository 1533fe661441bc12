"""Resolving tokens to permissions: servers use their state, clients query servers."""

from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from swimnomad.errors import OperationError
from swimnomad.live.runtime.timeslices import offload
from swimnomad.nomad.acl.policies import levels_of
from swimnomad.nomad.acl.rights import EVERYTHING, Rights, combine
from swimnomad.nomad.api.acl import (
    ACLGetPolicies,
    ACLResolveToken,
    PoliciesFound,
    Policy,
    Token,
    TokenFound,
)
from swimnomad.nomad.api.operations import OPERATIONS, Right
from swimnomad.nomad.api.status import StatusMembers
from swimnomad.nomad.config.blocks import AclConfig
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.routing.access import REMEMBERED_MAX, Access, ClientTokens
from tests.nomad.state.state_support import uuid

READ = 'agent { policy = "read" }'
TOKEN = Token(accessor_id=uuid(1), secret_id=uuid(2), type="client", policies=("reader",))


def test_only_allowlisted_operations_skip_permission_check() -> None:
    """Exempt: region status, node operations, and handlers that do their own checks."""
    free = {each.name for each in OPERATIONS.values() if each.right is None}
    assert free == {
        "ACL.Bootstrap",
        "ACL.GetPolicies",
        "ACL.GetPolicy",
        "ACL.GetToken",
        "ACL.ListPolicies",
        "ACL.ResolveToken",
        "Event.Stream",
        "Namespace.GetNamespace",
        "Namespace.ListNamespaces",
        "Search.PrefixSearch",
        "Node.GetClientAllocs",
        "Node.Register",
        "Node.UpdateStatus",
        "NodePool.GetNodePool",
        "NodePool.List",
        "NodePool.ListJobs",
        "NodePool.ListNodes",
        "Region.List",
        "Status.HasNodeConn",
        "Status.Leader",
        "Status.Peers",
        "Status.Ping",
        "Status.RaftStats",
        "Status.Version",
        "Swimnomad.Identity",
    }


@pytest.mark.parametrize(
    ("rules", "allowed"),
    [
        ([], set()),
        ([READ], {Right.AGENT_READ}),
        ([READ, 'agent { policy = "write" }'], {Right.AGENT_READ, Right.AGENT_WRITE}),
        (['agent { policy = "write" }', 'agent { policy = "deny" }'], set()),
        (['agent { policy = "write" }', 'Agent { Policy = "deny" }'], set()),
        (['{"node": {"policy": "write"}}'], {Right.NODE_READ, Right.NODE_WRITE}),
        (['operator { policy = "read" }\nnode { policy = "deny" }'], {Right.OPERATOR_READ}),
        (['namespace "default" { policy = "write" }'], set()),
        (["agent {", 'agent { policy = "scale" }', ""], set()),
    ],
)
def test_policy_merge_grants_highest_permission_unless_denied(
    rules: list[str], allowed: set[Right]
) -> None:
    """acl-22"""
    assert combine(map(levels_of, rules)) == Rights(frozenset(allowed))
    assert not combine(map(levels_of, rules)).is_management


class Servers:
    """Fake servers that hold a token and some policies, and can be made unreachable."""

    def __init__(self) -> None:
        self.now = 0.0
        self.asked: list[Any] = []
        self.token: Token | None = TOKEN
        self.policies = {"reader": Policy(name="reader", rules=READ)}
        self.are_there = True

    async def ask(self, request: Any) -> Any:
        self.asked.append(request)
        if not self.are_there:
            raise RequestFailed("rpc error: failed to get conn")
        if isinstance(request, ACLResolveToken):
            return TokenFound(token=self.token)
        assert isinstance(request, ACLGetPolicies)
        found = {name: self.policies[name] for name in request.names or () if name in self.policies}
        return PoliciesFound(policies=found)

    def access(self) -> Access:
        config = AclConfig(enabled=True, token_ttl=30.0, policy_ttl=60.0)
        tokens = ClientTokens(self.ask, lambda: self.now, "global", config)
        services = SimpleNamespace(wall_time=lambda: self.now, offload=offload)
        return Access(tokens, services, is_debug_open=False)


async def test_client_caches_resolved_tokens() -> None:
    servers = Servers()
    access = servers.access()
    for _ in range(3):
        await access.require(TOKEN.secret_id.upper(), Right.AGENT_READ)
    resolve, policies = servers.asked
    assert (resolve.region, resolve.stale, policies.names) == ("global", True, ("reader",))
    assert policies.token == TOKEN.secret_id
    servers.now = 31.0
    await access.require(TOKEN.secret_id, Right.AGENT_READ)
    assert [type(each) for each in servers.asked[2:]] == [ACLResolveToken]
    servers.now = 61.0
    servers.policies["reader"] = Policy(name="reader", rules='agent { policy = "deny" }')
    with pytest.raises(OperationError, match="Permission denied"):
        await access.require(TOKEN.secret_id, Right.AGENT_READ)


async def test_cached_token_stays_valid_while_servers_are_unreachable() -> None:
    """acl-25"""
    servers = Servers()
    access = servers.access()
    with pytest.raises(OperationError, match="Permission denied"):
        await access.require("", Right.AGENT_READ)
    await access.require(TOKEN.secret_id, Right.AGENT_READ)
    servers.are_there, servers.now = False, 1e6
    await access.require(TOKEN.secret_id, Right.AGENT_READ)
    with pytest.raises(OperationError, match="Permission denied"):
        await access.require("", Right.AGENT_READ)  # no anonymous policy is cached
    with pytest.raises(OperationError, match="failed to get conn"):
        await access.require(uuid(9), Right.AGENT_READ)
    servers.are_there, servers.token = True, None
    with pytest.raises(OperationError, match="ACL token not found"):
        await access.require(TOKEN.secret_id, Right.AGENT_READ)


async def test_new_policy_applies_immediately() -> None:
    servers = Servers()
    access = servers.access()
    assert await access.rights_of("") == Rights()
    servers.policies["anonymous"] = Policy(name="anonymous", rules=READ)
    await access.require("", Right.AGENT_READ)


async def test_client_token_cache_is_bounded() -> None:
    servers = Servers()
    names = tuple(f"p{number}" for number in range(REMEMBERED_MAX + 10))
    servers.policies |= {name: Policy(name=name, rules=READ) for name in names}
    servers.token = Token(type="client", policies=names, secret_id=uuid(3))
    access = servers.access()
    assert await access.rights_of(uuid(3)) == Rights(frozenset({Right.AGENT_READ}))
    servers.asked.clear()
    assert await access.rights_of(uuid(3)) == Rights(frozenset({Right.AGENT_READ}))
    assert len(servers.asked[0].names) == 10


async def test_disabled_acls_allow_everything_except_debugging() -> None:
    """acl-26"""
    access = Access(None, None, is_debug_open=False)
    assert await access.rights_of("abc") is EVERYTHING
    await access.check(StatusMembers(token="abc"))
    with pytest.raises(OperationError, match="Permission denied"):
        access.check_debug()
    Access(None, None, is_debug_open=True).check_debug()
    Servers().access().check_debug()


async def test_cached_token_expires_while_servers_are_unreachable() -> None:
    servers = Servers()
    servers.token = msgspec.structs.replace(TOKEN, expiration_time_ns=10 * 10**9)
    access = servers.access()
    await access.require(TOKEN.secret_id, Right.AGENT_READ)
    servers.are_there = False
    for now in (11.0, 100.0):  # Before and after the cache TTL.
        servers.now = now
        with pytest.raises(OperationError, match="ACL token expired"):
            await access.require(TOKEN.secret_id, Right.AGENT_READ)

"""Error precedence for requests with several errors, with ACLs enabled."""

import pytest

from swimnomad.errors import OperationError
from swimnomad.nomad.api.status import StatusMembers
from tests.live.http.asgi_client import call
from tests.live.http.http_support import alone, server
from tests.live.http.test_state_endpoints import Site, site
from tests.vectors.recorded_tokens import SECRETS, hand_out_tokens


async def guarded() -> Site:
    """A server that enforces the recorded tokens."""
    found = await site(acl_enabled=True, enforced=True)
    hand_out_tokens(found.region.state)
    return found


async def answer(found: Site, target: str, role: str = "") -> tuple[int, str]:
    headers = {"x-nomad-token": SECRETS[role]} if role else {}
    response = await call(found.app, "GET", target, headers=headers)
    return response.status, response.text


async def test_profile_with_two_targets_is_rejected_before_acl_check() -> None:
    """acl-14"""
    target = "/v1/agent/pprof/cmdline?node_id=a&server_id=b"
    both = 400, "Cannot target node and server simultaneously"
    assert await answer(await guarded(), target) == both


async def test_unknown_log_level_is_rejected_before_acl_check() -> None:
    """acl-12"""
    unknown = 400, "Unknown log level: bad"
    assert await answer(await guarded(), "/v1/agent/monitor?log_level=bad") == unknown
    assert await answer(await guarded(), "/v1/agent/monitor") == (403, "Permission denied")


async def test_unknown_keyring_operation_is_rejected_after_acl_check() -> None:
    """acl-16"""
    found = await guarded()
    assert await answer(found, "/v1/agent/keyring/bogus") == (403, "Permission denied")
    unknown = await answer(found, "/v1/agent/keyring/bogus", "agent-write")
    assert unknown == (404, "resource not found")


async def test_members_needs_same_permission_over_rpc_and_http() -> None:
    """rpc-17"""
    agent = (await guarded()).region.agents[0].agent
    for role in ("", "agent-write"):
        with pytest.raises(OperationError, match=r"^Permission denied$"):
            await agent.ask(StatusMembers(region="global", token=SECRETS.get(role, "")))
    for role in ("node-read", "management"):
        found = await agent.ask(StatusMembers(region="global", token=SECRETS[role]))
        assert [member.name for member in found.members] == ["s1.global"]


@pytest.mark.parametrize("name", ["pprof", "keyring"])
async def test_subpaths_require_a_slash(name: str) -> None:
    """http-5"""
    response = await alone(server(1)).get(f"/v1/agent/{name}")
    assert response.status == 301
    assert response.headers["location"] == f"/v1/agent/{name}/"

"""The documented ACL table matches our agents and Nomad's documentation."""

import re

import pytest

from tests.live.http.role_table import DOCUMENT, ROLES, table, with_table

NOMAD = {
    "GET /v1/agent/members": "node:read",
    "GET /v1/agent/servers": "agent:read",
    "PUT /v1/agent/servers": "agent:write",
    "GET /v1/agent/self": "agent:read",
    "PUT /v1/agent/join": "nothing",
    "PUT /v1/agent/force-leave": "agent:write",
    "GET /v1/agent/health": "nothing",
    "GET /v1/agent/host": "agent:read",
    "GET /v1/agent/monitor": "agent:read",
    "GET /v1/agent/keyring/OPERATION": "agent:write",
    "GET /v1/status/leader": "nothing",
    "GET /v1/status/peers": "nothing",
    "GET /v1/regions": "nothing",
    "GET /v1/operator/raft/configuration": "management",
    "GET /v1/operator/autopilot/health": "operator:read",
    "GET /v1/operator/autopilot/configuration": "operator:read",
}
"""The permissions that Nomad's API requires."""


def documented() -> dict[str, str]:
    """Map each request to its documented permission."""
    rows = re.findall(r"^\| (\w+) `(.+?)` \| (.+?) \|", DOCUMENT.read_text(), re.MULTILINE)
    return {f"{method} {path}": needed for method, path, needed in rows}


@pytest.mark.slow
async def test_documented_permissions_match_agent() -> None:
    """acl-1, acl-2, acl-3, acl-4, acl-6, acl-8, acl-9, acl-10, \
acl-11, acl-15, acl-17, acl-18"""
    text = DOCUMENT.read_text()
    assert with_table(text, await table()) == text, "run `make generate`"
    assert all(f"| {role} |" in text for role in ROLES)


@pytest.mark.parametrize(("request_line", "right"), NOMAD.items())
def test_permissions_match_nomad(request_line: str, right: str) -> None:
    assert documented()[request_line] == right

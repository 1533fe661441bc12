"""Token checks that a server applies to requests from any transport."""

import pytest

from swimnomad.nomad.api.agents import AgentHost, AgentMonitor
from swimnomad.nomad.interfaces.remote import RemoteStreamFailed
from tests.nomad.request_support import Region, region
from tests.vectors.recorded_tokens import SECRETS, hand_out_tokens


async def guarded() -> Region:
    found = await region(acl_enabled=True, enforced=True)
    hand_out_tokens(found.state)
    return found


REFUSED = [
    ("", "Permission denied"),
    (SECRETS["node-read"], "Permission denied"),
    (SECRETS["agent-deny"], "Permission denied"),
    (SECRETS["unknown"], "ACL token not found"),
]
ALLOWED = ("agent-read", "agent-write", "management")


async def test_read_permission_allows_host_info_without_debug_mode() -> None:
    """rpc-26"""
    found = await guarded()
    for secret, text in REFUSED:
        assert await found.refusal(AgentHost(region="global", token=secret)) == text
    for role in ALLOWED:
        reply = await found.ask(AgentHost(region="global", token=SECRETS[role]))
        assert reply.agent_id == "s1.global"


async def test_read_permission_allows_monitor() -> None:
    """rpc-27"""
    agent = (await guarded()).agents[0].agent
    for secret, text in REFUSED:
        with pytest.raises(RemoteStreamFailed, match=text) as caught:
            async with agent.monitor(AgentMonitor(region="global", token=secret)):
                pass
        assert caught.value.code == (403 if text == "Permission denied" else None)
    for role in ALLOWED:
        async with agent.monitor(AgentMonitor(region="global", token=SECRETS[role])) as pieces:
            assert await anext(pieces) == b"{}"

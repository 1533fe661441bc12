"""Two regions on loopback that replicate ACL policies and global tokens."""

from typing import Any

import httpx
import pytest
import trio

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, ServerConfig
from tests.live.live_support import until
from tests.live.rpc_clusters import server_config

pytestmark = pytest.mark.live

PATIENCE = 60.0


def leader_config(name: str, region: str, replication_token: str = "") -> AgentConfig:
    return server_config(
        name,
        region,
        server=ServerConfig(enabled=True, bootstrap_expect=1, authoritative_region="global"),
        acl=AclConfig(enabled=True, replication_token=replication_token),
        foreign={"server.raft_multiplier": 0.2},
    )


async def put(agent: LiveAgent, path: str, body: object, secret: str) -> Any:
    """Send a PUT and return the response body, if any."""
    async with httpx.AsyncClient(trust_env=False, verify=False, timeout=20.0) as client:
        headers = {"X-Nomad-Token": secret} if secret else {}
        answer = await client.put(agent.http_url + path, json=body, headers=headers)
    assert answer.status_code == 200, answer.text
    return answer.json() if answer.content else None


async def delete(agent: LiveAgent, path: str, secret: str) -> None:
    async with httpx.AsyncClient(trust_env=False, verify=False, timeout=20.0) as client:
        answer = await client.delete(agent.http_url + path, headers={"X-Nomad-Token": secret})
    assert answer.status_code == 200, answer.text


async def test_policies_and_global_tokens_replicate_between_regions() -> None:
    with trio.fail_after(PATIENCE):
        async with open_agent(leader_config("g1", "global")) as first:
            assert first.raft is not None
            there = first.raft
            await until(lambda: there.consensus.is_ready)
            manager = (await put(first, "/v1/acl/bootstrap", {}, ""))["SecretID"]
            async with open_agent(leader_config("e1", "eu", manager)) as second:
                assert first.endpoint is not None
                assert second.raft is not None
                here = second.raft.state
                assert (await second.facade.join([str(first.endpoint.address)])).joined == 1
                await until(lambda: here.token_of_secret(manager) is not None)

                policy = {"Name": "reader", "Rules": 'agent { policy = "read" }'}
                await put(second, "/v1/acl/policy/reader", policy, manager)
                wanted = {"Name": "r", "Type": "client", "Policies": ["reader"], "Global": True}
                token = await put(second, "/v1/acl/token", wanted, manager)
                await until(lambda: here.token(token["AccessorID"]) is not None)
                await until(lambda: here.policy("reader") is not None)
                assert there.state.token(token["AccessorID"]) is not None
                async with httpx.AsyncClient(trust_env=False, verify=False) as client:
                    answer = await client.get(
                        second.http_url + "/v1/agent/self",
                        headers={"X-Nomad-Token": token["SecretID"]},
                    )
                    assert answer.status_code == 200

                await delete(second, f"/v1/acl/token/{token['AccessorID']}", manager)
                await until(lambda: here.token(token["AccessorID"]) is None)

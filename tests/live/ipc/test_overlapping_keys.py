"""Key changes that overlap, on each network interface of a real agent."""

from base64 import b64decode

import httpx
import pytest
import trio

from swimnomad.nomad.config.blocks import ServerConfig
from tests.live.ipc.ipc_client import LIMIT, connected, pair

pytestmark = pytest.mark.live
OLD, NEW = "cg8StVXbQJ0gPvMd9o7yrg==", "5K9OtfP7efFrNKe5WCQvXg=="


async def over_rpc(agent, action):
    async with connected(agent) as client:
        await client.fetch(f"{action}-key", Key=NEW)


async def over_http(agent, action):
    async with httpx.AsyncClient(trust_env=False, timeout=None) as client:
        url = f"{agent.http_url}/v1/agent/keyring/{action}"
        response = await client.put(url, json={"Key": NEW})
    assert response.status_code == 200, response.text


@pytest.mark.parametrize("install", [over_rpc, over_http])
@pytest.mark.parametrize("use", [over_rpc, over_http])
async def test_use_waits_for_an_install_that_is_still_spreading(install, use):
    with trio.fail_after(LIMIT):
        async with pair(server=ServerConfig(enabled=True, encrypt=OLD)) as (one, other):
            own, peers = (agent.core.serf.keyring for agent in (one, other))
            async with trio.open_nursery() as nursery:
                nursery.start_soon(install, one, "install")
                while len(own.keys) < 2:  # An agent installs the key before it gossips the query.
                    await trio.lowlevel.checkpoint()
                await use(one, "use")
            assert peers.keys == own.keys == (b64decode(NEW), b64decode(OLD))

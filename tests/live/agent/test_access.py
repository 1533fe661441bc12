"""Client agents enforce their servers' ACL tokens, even during an outage (loopback sockets)."""

import re
from pathlib import Path

import msgspec
import pytest
import trio
from httpx import AsyncClient

from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.nomad.config.blocks import AclConfig, ServerConfig
from tests.live.rpc_clusters import client_config, server_config

pytestmark = pytest.mark.live

ENFORCED = AclConfig(enabled=True, token_ttl=0.0, policy_ttl=0.0)
"""Cached tokens expire immediately, so the client uses them only during an outage."""
SOON = 60.0
RIGHTS = {
    "/v1/agent/self": "read",
    "/v1/agent/servers": "read",
    "/v1/agent/pprof/cmdline": "write",
}
"""Client endpoints and the agent permission that each requires."""


class TokenClient:
    """Sends HTTP requests with a given ACL token."""

    def __init__(self, http: AsyncClient) -> None:
        self._http = http

    async def ask(
        self, agent: LiveAgent, path: str, secret: str = "", body: object = None
    ) -> tuple[int, str]:
        """Send a GET, or a PUT if there is a body; return the status and response."""
        headers = {"X-Nomad-Token": secret} if secret else {}
        method = "GET" if body is None else "PUT"
        url = agent.http_url + path
        answer = await self._http.request(method, url, headers=headers, json=body)
        return answer.status_code, answer.text

    async def create_token(
        self, agent: LiveAgent, path: str, body: object, secret: str = ""
    ) -> str:
        """Create a token once a leader is elected; return its secret."""
        status, text = await self.ask(agent, path, secret, body)
        with trio.fail_after(SOON):
            while status == 500:  # no leader yet
                status, text = await self.ask(agent, path, secret, body)
        assert status == 200, text
        found = msgspec.json.decode(text)["SecretID"]
        assert isinstance(found, str)
        return found


async def test_acl_bootstrap_reset_replaces_lost_management_token(tmp_path: Path) -> None:
    server = server_config(
        "a1",
        server=ServerConfig(enabled=True, bootstrap_expect=1),
        acl=ENFORCED,
        data_dir=str(tmp_path),
    )
    path, file = "/v1/acl/bootstrap", tmp_path / "server" / "acl-bootstrap-reset"
    async with (
        AsyncClient(trust_env=False, verify=False, timeout=20.0) as http,
        open_agent(server) as agent,
    ):
        api = TokenClient(http)
        first = await api.create_token(agent, path, {})
        status, text = await api.ask(agent, path, body={})
        done = re.fullmatch(r"ACL bootstrap already done \(reset index: (\d+)\)", text)
        assert (status, bool(done)) == (400, True)
        index = int(done[1]) if done else 0
        file.write_text(str(index + 1))
        assert await api.ask(agent, path, body={}) == (
            400,
            f"Invalid bootstrap reset index (specified {index + 1}, reset index: {index})",
        )
        file.write_text(str(index))
        second = await api.create_token(agent, path, {})
        assert first != second
        for secret in (first, second):
            assert (await api.ask(agent, "/v1/acl/tokens", secret))[0] == 200
        # The leftover reset file does not allow a third bootstrap.
        assert (await api.ask(agent, path, body={}))[0] == 400


async def test_client_enforces_and_caches_server_acls() -> None:
    """acl-24, acl-25"""
    server = server_config(
        "a1",
        server=ServerConfig(enabled=True, bootstrap_expect=1),
        acl=ENFORCED,
        foreign={"server.raft_multiplier": 0.2},
    )
    async with (
        AsyncClient(trust_env=False, verify=False, timeout=20.0) as http,
        trio.open_nursery() as nursery,
    ):
        api = TokenClient(http)
        stop, stopped = trio.Event(), trio.Event()

        async def serve(*, task_status: trio.TaskStatus[LiveAgent]) -> None:
            async with open_agent(server) as agent:
                task_status.started(agent)
                await stop.wait()
            stopped.set()

        first: LiveAgent = await nursery.start(serve)
        management = await api.create_token(first, "/v1/acl/bootstrap", {})
        secrets = {}
        for level in ("read", "write"):
            body = {"Name": level, "Rules": f'agent {{ policy = "{level}" }}'}
            assert (await api.ask(first, f"/v1/acl/policy/{level}", management, body))[0] == 200
            token = {"Name": level, "Type": "client", "Policies": [level]}
            secrets[level] = await api.create_token(first, "/v1/acl/token", token, management)
        config = client_config("ac1", [str(first.config.bind("rpc"))])
        async with open_agent(msgspec.structs.replace(config, acl=ENFORCED)) as client:
            for agent in (first, client):
                for path, needed in RIGHTS.items():
                    if agent is first and path == "/v1/agent/servers":
                        continue  # client-only endpoint
                    for level, secret in {"": "", **secrets, "all": management}.items():
                        status, text = await api.ask(agent, path, secret)
                        is_allowed = level in (needed, "write", "all")
                        assert status == (200 if is_allowed else 403), (path, level, text)
            stop.set()
            await stopped.wait()
            status, _ = await api.ask(client, "/v1/agent/self", secrets["read"])
            assert status == 200
            status, _ = await api.ask(client, "/v1/agent/self", management.upper())
            assert status == 200
            stranger = "00000000-1111-2222-3333-444444444444"
            status, text = await api.ask(client, "/v1/agent/self", stranger)
            assert (status, "failed to get conn" in text) == (500, True)
        nursery.cancel_scope.cancel()

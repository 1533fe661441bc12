"""Secrets appear only in responses that are meant to return them."""

import gzip
import logging
from collections.abc import Iterator

import msgspec
import pytest

from swimnomad.live.http.app import create_app
from swimnomad.live.http.calls import Call, QueryParameters
from swimnomad.nomad.api.acl import ACLResolveToken, Token, TokenFound
from swimnomad.nomad.api.nodes import NodeRegister
from swimnomad.nomad.api.status import StatusMembers
from swimnomad.nomad.config.blocks import AclConfig, ServerConfig
from swimnomad.nomad.duties.settings import replication_source
from swimnomad.nomad.state.commands import RegisterNode, UpsertTokens
from swimnomad.nomad.state.records import MANAGEMENT
from tests.agent_world import AgentWorld
from tests.live.http.asgi_client import call
from tests.live.http.http_support import client, dev
from tests.live.http.role_table import STREAMS, samples
from tests.nomad.consensus_fakes import LoneRaft, WatchedState, apply, replicated
from tests.nomad.state.state_support import node, uuid

SECRET = "5ec2e7ab-dead-4bad-8bad-0123456789ab"
KEY = "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0MTI="
SHOW_SECRETS = ("/v1/acl/token", "/v1/operator/snapshot")
TOKEN = Token(accessor_id=uuid(1), secret_id=SECRET, type=MANAGEMENT)
NODE = node(2, secret_id=SECRET)


def elsewhere() -> ServerConfig:
    return ServerConfig(enabled=True, authoritative_region="eu")


def printed() -> Iterator[str]:
    """Return values that contain secrets, formatted as in logs and tracebacks."""
    config = dev()
    server = msgspec.structs.replace(config.server, encrypt=KEY)
    foreign = {"vault.token": SECRET}
    acl = AclConfig(enabled=True, replication_token=SECRET)
    yield repr(msgspec.structs.replace(config, server=server, foreign=foreign, acl=acl))
    yield repr(replication_source(msgspec.structs.replace(config, server=elsewhere(), acl=acl)))
    yield repr(TokenFound(token=TOKEN))
    yield repr(UpsertTokens((TOKEN,)))
    yield repr(NodeRegister(node=NODE))
    yield repr(StatusMembers(region="global", token=SECRET))
    yield repr(ACLResolveToken(secret_id=SECRET))
    yield repr(Call("GET", QueryParameters(b""), token=SECRET))


def test_printed_values_hide_secrets() -> None:
    for text in printed():
        assert SECRET not in text
        assert KEY not in text
        assert "<redacted>" in text
    assert repr(StatusMembers(region="eu")).startswith("StatusMembers(region='eu', namespace='', ")


@pytest.mark.parametrize("is_obeyed", [True, False])
async def test_responses_and_logs_never_contain_caller_secret(
    is_obeyed: bool, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    world = AgentWorld()
    config = msgspec.structs.replace(dev(), acl=AclConfig(enabled=True))
    raft = LoneRaft.at(config.advertised("rpc"))
    if is_obeyed:
        apply(raft.state, UpsertTokens((TOKEN,)))
    apply(raft.state, RegisterNode(NODE))
    watch = WatchedState(raft.state, world.world.run_for)
    server = world.start(config, None, replicated(raft, watch, acl_enabled=True))
    asking = msgspec.structs.replace(client("127.0.0.1"), acl=AclConfig(enabled=True))
    agents = (server, world.start(asking))
    world.world.run_for(0.1)
    for agent in agents:
        app = create_app(agent.agent)
        for sample in samples():
            if sample.target in STREAMS or sample.target.startswith(SHOW_SECRETS):
                continue
            headers = {"X-Nomad-Token": SECRET}
            response = await call(app, sample.method, sample.target, headers=headers, body=b"{}")
            body = response.body
            if body.startswith(b"\x1f\x8b"):  # gzip profile
                body = gzip.decompress(body)
            assert SECRET.encode() not in body, sample
    assert len(caplog.records) > len(samples())
    assert SECRET not in caplog.text

"""python-nomad against live agents: every call that our agents support."""

import importlib
from collections.abc import Callable
from contextlib import closing
from typing import Any

import pytest
import requests
import trio

from swimnomad.nomad.config.blocks import AclConfig
from tests.interop.region import Place, region

pytestmark = pytest.mark.live

# Imported dynamically: a type checker resolves `nomad` to the sibling test directory.
library: Any = importlib.import_module("nomad")
Refused: type[Exception] = importlib.import_module("nomad.api.exceptions").BaseNomadException


async def with_client(place: Place, use: Callable[[Any], None], token: str = "") -> None:
    """Call the blocking library in a thread."""

    def run() -> None:
        with closing(requests.Session()) as session:
            session.trust_env = False  # Otherwise each request scans the environment for proxies.
            use(
                library.Nomad(
                    host=place.http.host,
                    port=place.http.port,
                    token=token or None,
                    timeout=30,
                    session=session,
                )
            )

    await trio.to_thread.run_sync(run)


async def test_agents_regions_and_nodes() -> None:
    """client-3, client-15, client-16, client-17"""
    async with region() as (one, other):

        def use(client: Any) -> None:
            members = client.agent.get_members()["Members"]
            assert {member["Name"] for member in members} == {one.name, other.name}
            leader = client.status.leader.get_leader()
            assert [f"{one['Addr']}:{one['Tags']['port']}" for one in members].count(leader) == 1
            agent = client.agent.get_agent()
            assert (agent["config"]["Region"], agent["config"]["Datacenter"]) == ("global", "dc1")
            assert agent["member"]["Name"] == one.name
            assert set(client.agent.get_servers()) <= {one.rpc, other.rpc}
            assert client.agent.update_servers([one.rpc, other.rpc]) == 200
            assert client.agent.join_agent([other.serf]) == {"error": "", "num_joined": 1}
            failed = client.agent.join_agent("nope")
            assert failed["num_joined"] == 0
            assert "Failed to resolve nope" in failed["error"]
            assert client.agent.force_leave("nope") == 200
            with pytest.raises(Refused, match="missing node to force leave"):
                client.agent.force_leave("")

            assert client.regions.get_regions() == ["global"]
            assert client.status.leader.get_leader() in (one.rpc, other.rpc)
            assert sorted(client.status.peers.get_peers()) == sorted((one.rpc, other.rpc))
            assert client.metrics.get_metrics()["Gauges"] is not None

            assert {node["Name"] for node in client.nodes.get_nodes()} == {"s1", "s2"}
            assert other.node_id in client.nodes
            assert client.node.get_node(other.node_id)["Status"] == "ready"
            assert client.node.get_allocations(other.node_id) == []
            assert client.jobs.get_jobs() == []

            servers = client.operator.get_configuration()["Servers"]
            assert {server["Node"] for server in servers} == {one.name, other.name}
            with pytest.raises(Refused, match="was not found in the Raft configuration"):
                client.operator.delete_peer("127.0.0.9:4647")
            with pytest.raises(Refused, match="ACL support disabled"):
                client.acl.get_tokens()

        await with_client(one, use)


async def test_policies_and_tokens() -> None:
    rules = 'node { policy = "read" }'
    async with region(acl=AclConfig(enabled=True)) as (one, other):
        found: dict[str, Any] = {}

        def bootstrap(client: Any) -> None:
            with pytest.raises(Refused, match="Permission denied"):
                client.agent.get_members()
            found.update(client.acl.generate_bootstrap())

        def manage(client: Any) -> None:
            acl = client.acl
            assert acl.get_self_token()["AccessorID"] == found["AccessorID"]
            policy = {"Name": "reader", "Description": "", "Rules": rules}
            acl.create_policy("reader", policy)
            acl.update_policy("reader", {**policy, "Description": "looks at nodes"})
            assert acl.get_policy("reader")["Description"] == "looks at nodes"
            assert [one["Name"] for one in acl.get_policies()] == ["reader"]

            token = acl.create_token({"Name": "eve", "Type": "client", "Policies": ["reader"]})
            renamed = {**token, "Name": "adam"}
            assert acl.update_token(token["AccessorID"], renamed)["Name"] == "adam"
            assert acl.get_token(token["AccessorID"])["Name"] == "adam"
            assert len(acl.get_tokens()) == 2
            found["reader"] = token["SecretID"]

        def read(client: Any) -> None:
            assert len(client.agent.get_members()["Members"]) == 2
            with pytest.raises(Refused, match="Permission denied"):
                client.agent.get_agent()

        def clean(client: Any) -> None:
            for token in client.acl.get_tokens():
                if token["Name"] == "adam":
                    client.acl.delete_token(token["AccessorID"])
            client.acl.delete_policy("reader")
            assert client.acl.get_policies() == []

        await with_client(one, bootstrap)
        await with_client(one, manage, found["SecretID"])
        await with_client(other, read, found["reader"])
        await with_client(other, clean, found["SecretID"])

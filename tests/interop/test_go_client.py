"""HashiCorp's Go client library against live agents."""

import base64

import pytest
import trio

from swimnomad.live.logs.log import Level
from swimnomad.nomad.state.archive import unpack
from swimnomad.nomad.state.snapshot import read_image
from tests.interop.conftest import Ask
from tests.interop.region import Place, region

pytestmark = [pytest.mark.live, pytest.mark.needs("go")]

GZIP = b"\x1f\x8b"


async def test_go_client_calls_return_documented_results(ask_in_go: Ask) -> None:
    """client-15, client-16, client-17, client-18, client-19, client-20, client-21"""
    async with region() as places:
        # Send requests to a follower, which forwards them to the leader.
        one, other = sorted(places, key=Place.leads)
        arguments = one.url, other.serf, other.node_id

        async def write_log() -> None:
            while True:
                one.agent.log.write(Level.DEBUG, "test", "still here")
                await trio.sleep(0.1)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(write_log)
            found = await trio.to_thread.run_sync(ask_in_go, *arguments)
            nursery.cancel_scope.cancel()
        value = {name: outcome["value"] for name, outcome in found.items()}
        errors = {name: outcome["error"] for name, outcome in found.items() if outcome["error"]}

        assert (value["node name"], value["region"], value["datacenter"]) == (
            one.name,
            "global",
            "dc1",
        )
        assert value["self"]["member"]["Tags"]["role"] == "nomad"
        assert value["members"] == ["s1.global", "s2.global"]
        assert "Failed to resolve nope" in errors.pop("join nope")
        assert value["join other"] == 1
        assert one.rpc in value["servers"]
        assert value["health"]["server"] == {"ok": True, "message": "ok"}

        assert value["leader"] in (one.rpc, other.rpc)
        assert sorted(value["peers"]) == sorted((one.rpc, other.rpc))
        assert value["regions"] == ["global"]
        assert {node["Name"] for node in value["nodes"]} == {"s1", "s2"}
        assert value["node"]["ID"] == other.node_id
        assert value["node stats"]["Memory"]["Total"] > 0
        assert len(value["raft"]["Servers"]) == 2
        assert value["autopilot"]["CleanupDeadServers"]
        assert value["jobs"] == []

        assert value["host"]["AgentID"] in (one.name, other.name)
        assert value["monitor"].startswith("[DEBUG]")
        assert base64.b64decode(value["profile"]).startswith(GZIP)
        assert value["trace"]
        assert base64.b64decode(value["heap"]).startswith(GZIP)
        backup = unpack(base64.b64decode(value["snapshot"]))
        assert {node.name for node in read_image(backup.state).nodes} == {"s1", "s2"}
        assert value["restore"]["LastIndex"] > backup.description.index
        assert "not a snapshot" in errors.pop("restore nonsense")
        assert errors.pop("invalid profile").startswith("Unexpected response code: 404")
        assert not errors

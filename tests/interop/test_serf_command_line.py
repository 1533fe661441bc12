"""The real `serf` commands against our agents."""

import json
import re
import signal
import subprocess
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import trio

from swimnomad.live.agent.agent import LiveAgent
from swimnomad.live.cluster.spec import ClusterSpec
from swimnomad.nomad.config.blocks import ServerConfig
from swimnomad.protocol.gossip_keys import encode_key
from tests.interop.pools import until
from tests.live.ipc.ipc_client import ipc_port, pair
from tests.live.live_support import fresh_hosts, local_processes

pytestmark = [pytest.mark.live, pytest.mark.needs("serf"), pytest.mark.real_clock]

LIMIT = 60.0
KEY, NEXT_KEY = (encode_key(bytes([number]) * 32) for number in (1, 2))


class CommandLine:
    """The `serf` command, pointed at one of our agents."""

    def __init__(self, agent: LiveAgent, auth: str = "") -> None:
        self._flags = [f"-rpc-addr={agent.config.bind_addr}:{ipc_port(agent)}"]
        if auth:
            self._flags.append(f"-rpc-auth={auth}")

    async def run(self, command: str, *arguments: str) -> tuple[int, str]:
        """Run a command and return its exit status and output."""
        done = await trio.run_process(
            ["serf", command, *self._flags, *arguments],
            capture_stdout=True,
            stderr=subprocess.STDOUT,
            check=False,
        )
        return done.returncode, done.stdout.decode()

    async def does(self, command: str, *arguments: str) -> str:
        """Run a command, which must succeed, and return its output."""
        status, text = await self.run(command, *arguments)
        assert status == 0, text
        return text

    async def json(self, command: str, *arguments: str) -> Any:
        """Run a command and return its parsed JSON output."""
        return json.loads(await self.does(command, "-format=json", *arguments))

    async def watch(self, nursery: trio.Nursery, *arguments: str) -> trio.Process:
        """Start `serf monitor` in the nursery."""
        command = ["serf", "monitor", *self._flags, *arguments]
        run = partial(trio.run_process, command, stdout=subprocess.PIPE, check=False)
        process: trio.Process = await nursery.start(run)
        return process


async def test_members_events_and_queries() -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with pair() as (one, _):
            line = CommandLine(one)
            members = (await line.json("members"))["members"]
            assert {member["name"]: member["status"] for member in members} == {
                "s1.global": "alive",
                "s2.global": "alive",
            }
            assert members[0]["tags"]["role"] == "nomad"
            only = await line.json("members", "-name=s2.*", "-status=alive", "-tag=role=nom.*")
            assert [member["name"] for member in only["members"]] == ["s2.global"]

            assert "dispatched" in await line.does("event", "deploy", "v1")
            found = await line.json("query", "-timeout=500ms", "load", "now")
            assert set(found["Acks"]) == {"s1.global", "s2.global"}
            status, text = await line.run("query", "_serf_list-keys")
            assert status == 1
            assert "cannot contain the '_serf_' prefix" in text
            assert "Successfully contacted all live nodes" in await line.does("reachability")

            await line.does("tags", "-set=zone=z1")
            updated = await line.json("members", "-tag=zone=z1")
            assert [member["name"] for member in updated["members"]] == ["s1.global"]
            stats = await line.json("info")
            assert (stats["agent"]["name"], stats["serf"]["members"]) == ("s1.global", "2")

            async def distance_is_known() -> bool:
                status, text = await line.run("rtt", "s2.global")
                return status == 0 and re.search(r"rtt: [0-9.]+ ms", text) is not None

            await until("the round trip can be estimated", distance_is_known)


async def test_joining_and_leaving() -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with pair() as (one, other):
            line, last = CommandLine(one), CommandLine(other)
            assert other.endpoint is not None
            text = await line.does("join", str(other.endpoint.address))
            assert "Successfully joined cluster by contacting 1 nodes" in text
            status, text = await line.run("join", "127.0.0.1:1")
            assert status == 1
            assert "Failed to join 127.0.0.1: dial tcp 127.0.0.1:1: connect:" in text
            assert "Graceful leave complete" in await last.does("leave")
            await other.stop.wait()
            members = (await line.json("members", "-status=left"))["members"]
            assert [member["name"] for member in members] == ["s2.global"]
            await line.does("force-leave", "-prune", "s2.global")
            assert len((await line.json("members"))["members"]) == 1


async def test_key_changes_apply_to_all_members() -> None:
    """serf-54"""
    server = ServerConfig(enabled=True, encrypt=KEY)
    with trio.fail_after(LIMIT):
        async with pair(server=server) as (one, _):
            line = CommandLine(one)
            assert re.search(rf"{re.escape(KEY)} +\[2/2\]", await line.does("keys", "-list"))
            for change in (f"-install={NEXT_KEY}", f"-use={NEXT_KEY}", f"-remove={KEY}"):
                await line.does("keys", change)
            listed = await line.does("keys", "-list")
            assert NEXT_KEY in listed
            assert KEY not in listed
            status, text = await line.run("keys", f"-remove={NEXT_KEY}")
            assert status == 1
            assert "2/2 nodes reported failure" in text


async def test_listing_keys_fails_without_encryption() -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with pair(auth="s3cret") as (one, _):
            status, text = await CommandLine(one, "s3cret").run("keys", "-list")
            assert status == 1
            assert "Keyring is empty (encryption not enabled)" in text
            status, text = await CommandLine(one, "wrong").run("members")
            assert status == 1
            assert "Invalid authentication token" in text


async def test_monitor_streams_the_log() -> None:
    """serf-54"""
    with trio.fail_after(LIMIT):
        async with pair() as (one, _), trio.open_nursery() as nursery:
            process = await CommandLine(one).watch(nursery, "-log-level=info")
            assert process.stdout is not None
            shown = b""
            while b"EventMemberJoin: s2.global" not in shown:
                shown += await process.stdout.receive_some()
            process.send_signal(signal.SIGINT)


async def test_serf_command_works_against_a_cluster(tmp_path: Path) -> None:
    spec = ClusterSpec(2, base=fresh_hosts(2), serf_rpc=True)
    with trio.fail_after(LIMIT):
        async with local_processes(spec, tmp_path) as cluster:
            for node in cluster.stored.nodes.values():
                flags = ["members", f"-rpc-addr={node.place.serf_rpc}", "-status=alive"]
                done = await trio.run_process(["serf", *flags], capture_stdout=True)
                assert len(done.stdout.splitlines()) == 2

"""Raft peer admission: unknown servers, other programs, copied disks and changed addresses."""

import shutil
import socket
from pathlib import Path

import msgspec
import pytest
import trio

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.live.rpc.pool import Pool
from swimnomad.live.rpc.remote import PoolRemote
from swimnomad.nomad.api.status import FIRST_RELEASE, NOMAD
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ServerConfig
from swimnomad.nomad.process.introductions import identify
from swimnomad.scenario.backends.shared.junk import announcement
from tests.live.agent.test_raft_agents import expecting, known_leader, peers_of, write_policy
from tests.live.live_support import fresh_host, until
from tests.live.other_programs import OF_FIRST_RELEASE, OF_NOMAD, other_program
from tests.live.rpc_clusters import Logged, logged_agent

pytestmark = pytest.mark.live

LIMIT = 30.0


def by_id(name: str, expect: int = 0, data_dir: Path | None = None) -> AgentConfig:
    """Return a server configuration with Raft protocol version 3."""
    server = ServerConfig(enabled=True, bootstrap_expect=expect, raft_protocol=3)
    return msgspec.structs.replace(expecting(expect, name, data_dir), server=server)


def announce(to: Logged, name: str, at: Address) -> None:
    """Announce a server with the given RPC address to an agent through gossip."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
        datagram = announcement(name, "global", at._replace(port=4648), at.port)
        sender.sendto(datagram, to.agent.config.bind("serf"))


def skipped(one: Logged) -> list[str]:
    return [text for text in one.texts("nomad") if "skipping Raft peer" in text]


def copied(one: Logged) -> list[str]:
    return [text for text in one.texts("nomad") if "has the same node ID as this server" in text]


async def test_server_implementation_is_detected_from_rpc_replies() -> None:
    with trio.fail_after(LIMIT):
        async with logged_agent(expecting(0, "s1")) as own, trio.open_nursery() as nursery:
            pool = Pool()
            await nursery.start(pool.run)
            remote = PoolRemote(pool)
            for services, program in ((OF_NOMAD, NOMAD), (OF_FIRST_RELEASE, FIRST_RELEASE)):
                async with other_program(services) as address:
                    assert await identify(remote, address, "global") == program
            found = await identify(remote, own.agent.config.bind("rpc"), "global")
            assert (found.program, found.name) == ("swimnomad", "s1.global")
            with pytest.raises(OperationError, match="refused"):
                await identify(remote, Address(fresh_host(), 4647), "global")
            nursery.cancel_scope.cancel()


async def test_foreign_servers_do_not_disrupt_leader_and_older_versions_can_join() -> None:
    with trio.fail_after(LIMIT):
        async with (
            logged_agent(by_id("s1", 1)) as leader,
            other_program(OF_NOMAD) as nomad,
            other_program(OF_FIRST_RELEASE) as released,
        ):
            agent = leader.agent
            await until(lambda: known_leader([agent]) is not None)
            for number in (1, 2, 3):
                announce(leader, f"invented-{number}", Address(fresh_host(), 4647))
            announce(leader, "real", nomad)
            await until(lambda: len(skipped(leader)) == 4)
            assert any("real.global" in text and "real Nomad" in text for text in skipped(leader))
            assert peers_of(agent) == {agent.config.bind("rpc")}
            await write_policy(agent, "readers")
            announce(leader, "older", released)
            await until(lambda: peers_of(agent) == {agent.config.bind("rpc"), released})


async def test_copied_disk_does_not_replace_original_server(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        first, second = by_id("s1", 1, tmp_path), by_id("s2", 0, tmp_path)
        async with logged_agent(first) as leader, logged_agent(second) as original:
            seed = str(leader.agent.config.bind("serf"))
            await until(lambda: known_leader([leader.agent]) is not None)
            await original.agent.facade.join([seed])
            await until(lambda: len(peers_of(leader.agent)) == 2)
            peers = peers_of(leader.agent)
            (tmp_path / "s3" / "server").mkdir(parents=True)
            shutil.copy(tmp_path / "s2" / "server" / "node-id", tmp_path / "s3" / "server")
            async with logged_agent(by_id("s3", 0, tmp_path)) as copy:
                await copy.agent.facade.join([seed])
                await until(lambda: bool(skipped(leader)))
                (text,) = skipped(leader)
                for one in (original, copy):
                    assert one.rpc in text
                    assert one.agent.config.member_name in text
                assert peers_of(leader.agent) == peers


async def test_cloned_server_stays_out_of_raft_while_original_runs(tmp_path: Path) -> None:
    """Otherwise the clone would elect itself: its log lists it as the only voter."""
    with trio.fail_after(LIMIT):
        config = by_id("s1", 1, tmp_path)
        async with logged_agent(config) as one:
            await until(lambda: known_leader([one.agent]) is not None)
            ports = one.agent.config.ports
        shutil.copytree(tmp_path / "s1", tmp_path / "s2")
        async with logged_agent(msgspec.structs.replace(config, ports=ports)) as original:
            await until(lambda: known_leader([original.agent]) is not None)
            async with logged_agent(by_id("s2", 1, tmp_path)) as copy:
                await copy.agent.facade.join([str(original.agent.config.bind("serf"))])
                await until(lambda: len(copied(copy)) == 1)
                await until(lambda: bool(skipped(original)))
                assert copy.agent.raft is not None
                await until(lambda: not copy.agent.raft.consensus.status.owns_id)
                assert known_leader([copy.agent]) is None
                assert not copy.agent.stop.is_requested


async def test_clone_steps_down_when_joining_original_at_new_address(
    tmp_path: Path,
) -> None:
    """Both servers are already single-voter leaders when the clone joins."""
    with trio.fail_after(LIMIT):
        async with logged_agent(by_id("s1", 1, tmp_path)) as one:
            await until(lambda: known_leader([one.agent]) is not None)
        shutil.copytree(tmp_path / "s1", tmp_path / "s2")
        async with (
            logged_agent(by_id("s1", 1, tmp_path)) as original,
            logged_agent(by_id("s2", 1, tmp_path)) as copy,
        ):
            await until(lambda: known_leader([original.agent]) is not None)
            await until(lambda: known_leader([copy.agent]) is not None)
            await copy.agent.facade.join([str(original.agent.config.bind("serf"))])
            await until(lambda: known_leader([copy.agent]) is None)
            assert len(copied(copy)) == 1
            assert known_leader([original.agent]) == original.agent.config.bind("rpc")


async def test_single_server_updates_its_raft_address_after_moving(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        for name in ("before", "after"):
            config = msgspec.structs.replace(by_id("s1", 1, tmp_path), bind_addr=fresh_host())
            async with logged_agent(config) as one:
                own = one.agent.config.bind("rpc")
                await until(lambda one=one: known_leader([one.agent]) is not None)  # type: ignore[misc]
                await until(lambda one=one, own=own: peers_of(one.agent) == {own})  # type: ignore[misc]
                await write_policy(one.agent, name)

"""Guests: live servers in a real Nomad region, whose leader must not add them to Raft."""

from pathlib import Path

import msgspec
import pytest
import trio

from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.protocol.serf.events import MemberEvent
from tests.live.agent.test_raft_agents import expecting, known_leader, peers_of
from tests.live.live_support import until
from tests.live.other_programs import OF_NOMAD, OtherProgram, nomad_region, other_program
from tests.live.rpc_clusters import logged_agent

pytestmark = pytest.mark.live

LIMIT = 30.0
GUEST_REGION = "global.swimnomad"


@pytest.mark.parametrize("expect", [0, 1])
async def test_guest_never_advertises_the_nomad_region(
    expect: int,
) -> None:
    """Otherwise the Nomad leader would immediately add the guest as a voter."""
    with trio.fail_after(LIMIT):
        async with (
            other_program(OF_NOMAD) as rpc,
            nomad_region(rpc) as (seed, host),
            logged_agent(expecting(expect, "s1")) as guest,
        ):
            assert (await guest.agent.facade.join([seed])).joined == 1
            await until(lambda: "s1.global" in host.core.serf.members)
            assert host.core.serf.members["s1.global"].tags["region"] == GUEST_REGION
            (text,) = [each for each in guest.texts("nomad") if "is run by real" in each]
            assert "region global is run by real Nomad servers" in text


async def refuse(*_: object) -> bytes:
    """Simulate a server that is temporarily unreachable."""
    raise RequestFailed("Shutting down")


async def test_restarted_guest_never_advertises_the_nomad_region(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The guest rejoins from its snapshot, but former peers may contact it first."""
    config, regions = expecting(1, "s1", tmp_path), set()

    def note(event: object) -> None:
        if isinstance(event, MemberEvent) and event.member.name == "s1.global":
            regions.add(event.member.tags["region"])

    with trio.fail_after(LIMIT):
        async with other_program(OF_NOMAD) as rpc, nomad_region(rpc) as (seed, host):
            host.hub.listen(note)
            async with logged_agent(config) as guest:
                config = msgspec.structs.replace(config, ports=guest.agent.config.ports)
                assert (await guest.agent.facade.join([seed])).joined == 1
                await until(lambda: regions == {GUEST_REGION})
            for is_answered in (True, False):
                if not is_answered:
                    monkeypatch.setattr(OtherProgram, "answer", refuse)
                async with logged_agent(config) as guest:
                    await until(lambda: "real.global" in guest.agent.core.serf.members)
                    said = [
                        text for text in guest.texts("nomad") if "current owner is unknown" in text
                    ]
                    assert bool(said) != is_answered
                assert regions == {GUEST_REGION}


async def test_guest_becomes_server_once_region_has_no_nomad_servers(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT):
        async with logged_agent(expecting(1, "s2")) as leader:
            await until(lambda: known_leader([leader.agent]) is not None)
            kept = tmp_path / "s1" / "server"
            (kept / "serf").mkdir(parents=True)
            (kept / "guest").write_text("global\n")
            seed = leader.agent.config.bind("serf")
            (kept / "serf" / "snapshot").write_text(f"alive: s2.global {seed}\n")
            async with logged_agent(expecting(0, "s1", tmp_path)) as former:
                await until(lambda: len(peers_of(leader.agent)) == 2)
                await until(lambda: len(peers_of(former.agent)) == 2)
                assert not (kept / "guest").exists()

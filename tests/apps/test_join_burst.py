"""The extra push/pull of embedded members after a burst of joins."""

import asyncio

import pytest

import swimnomad
from swimnomad import Simulation, checks
from swimnomad.live.embed.session import MemberSession


async def idle(name):
    async with swimnomad.join(["node-1"], name=name):
        await asyncio.Future()


async def skip_sync(session):
    pass


def test_members_that_gossip_has_missed_meet_within_seconds(monkeypatch):
    def seconds():
        with Simulation(50, app=idle, seed=6) as sim:
            return sim.run(until=checks.converged(), timeout="5m")

    assert seconds() < 5
    monkeypatch.setattr(MemberSession, "_sync_after_burst", skip_sync)
    assert seconds() > 10


def test_idle_traffic_is_unchanged(monkeypatch):
    def messages():
        with Simulation(5, app=idle) as sim:
            sim.run("1m")
            before = sim.result().messages
            sim.run("5m")
            return sim.result().messages - before

    with_sync = messages()
    monkeypatch.setattr(MemberSession, "_sync_after_burst", skip_sync)
    assert with_sync == messages()


@pytest.mark.parametrize("tenths", range(20, 52, 2))
def test_leave_during_the_push_pull_is_graceful(tenths):
    with Simulation(3, app=idle, network={"latency": "100ms"}) as sim:
        sim.leave("node-3", at=tenths / 10)
        sim.run("2s")
        assert [member.status for member in sim.members("node-1")] == ["alive", "alive", "left"]

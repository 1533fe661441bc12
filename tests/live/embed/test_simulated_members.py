"""Joins and key changes of embedded members, in virtual time."""

import asyncio
import base64

import pytest

import swimnomad

OLD, NEW = (base64.b64encode(bytes([number]) * 32).decode() for number in (1, 2))


class Listeners:
    """An application that records the broadcasts which each member receives."""

    def __init__(self, seeds):
        self.seeds, self.received = seeds, {}

    async def __call__(self, name):
        self.received[name] = []
        async with swimnomad.join(self.seeds, name=name) as member:
            async for event in member.events():
                if isinstance(event, swimnomad.BroadcastEvent):
                    self.received[name].append(event.name)


@pytest.mark.parametrize(
    ("seeds", "isolated"), [(["node-1"], "node-3"), (["node-1", "node-2"], "node-1")]
)
def test_isolated_member_receives_missed_broadcasts_when_it_rejoins(seeds, isolated):
    app = Listeners(seeds)
    with swimnomad.Simulation(3, app=app, app_loop="asyncio", seed=1) as sim:
        sim.run("5s")
        sim.partition([isolated], duration="40s")
        sim.run("5s")
        sim.event("invalidate", target="node-2")
        sim.run("30s")
        assert app.received[isolated] == []
        sim.run("60s")
        assert app.received[isolated] == ["invalidate"]


def test_first_join_skips_earlier_broadcasts_even_if_it_is_retried():
    app = Listeners(["node-1", "node-2"])

    async def main(name):
        if name == "node-3":
            await asyncio.sleep(10)
        await app(name)

    with swimnomad.Simulation(3, app=main, seed=1) as sim:
        sim.partition(["node-3"], duration="25s")
        sim.run("5s")
        sim.event("before", target="node-2")
        sim.run("40s")
        sim.event("after", target="node-2")
        sim.run("60s")
        assert app.received["node-3"] == ["after"]


def test_use_key_waits_for_install_key():
    members, results = {}, []

    async def main(name):
        async with swimnomad.join(["node-1"], name=name, keys=[OLD]) as member:
            members[name] = member
            if name == "node-1":
                await asyncio.sleep(10)
                install = asyncio.create_task(member.install_key(NEW))
                await asyncio.sleep(0.005)
                results.extend(await asyncio.gather(install, member.use_key(NEW)))
            await asyncio.Event().wait()

    with swimnomad.Simulation(3, app=main, seed=1) as sim:
        sim.run("40s")
        assert results == [None, None]
        assert [list(member.keys) for member in members.values()] == [[NEW, OLD]] * 3
        assert [len(member.members()) for member in members.values()] == [3] * 3

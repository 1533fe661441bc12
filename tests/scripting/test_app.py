"""`Simulation(app=…)`: time, faults, failures and the limits of what is simulated."""

import asyncio
import logging
import sys
from functools import partial
from pathlib import Path

import anyio
import pytest
import trio

import swimnomad
from swimnomad import ExpectationFailed, Simulation, checks
from swimnomad.errors import ConfigError, UsageError
from swimnomad.features.apps.sim import scheduler

log = logging.getLogger("shop")


@pytest.fixture(params=["asyncio", "trio"])
def simulate(request):
    return partial(Simulation, app_loop=request.param)


class Ticker:
    """An application that records its life, and broadcasts a farewell in its clean-up code."""

    def __init__(self):
        self.trace, self.members = [], {}

    def times(self, name, what):
        return [time for *entry, time in self.trace if entry == [name, what]]

    def note(self, name, what):
        self.trace.append((name, what, round(anyio.current_time(), 6)))

    async def __call__(self, name):
        self.note(name, "start")
        async with swimnomad.join(["node-1"]) as member, anyio.create_task_group() as tasks:
            self.members[name] = member
            for what in ("tick", "tock"):
                tasks.start_soon(self.tick, name, what)
            try:
                async for event in member.events():
                    self.note(name, getattr(event, "name", None) or event.kind)
            finally:
                self.note(name, "clean-up")
                with anyio.CancelScope(shield=True):
                    await member.broadcast("farewell")

    async def tick(self, name, what):
        while True:
            await anyio.sleep(1)
            self.note(name, what)


def test_sleeps_and_timeouts_use_simulated_time(simulate):
    times = []

    async def main(name):
        await anyio.sleep(100)
        times.append(anyio.current_time())
        with anyio.move_on_after(20.5):
            await anyio.sleep_forever()
        times.append(anyio.current_time())

    sim = simulate(1, app=main)
    sim.run("121s")
    assert (times, sim.nodes) == ([100, 120.5], {"node-1": "left"})


def test_kill_runs_no_clean_up_and_restart_calls_main_again(simulate):
    sim = simulate(3, app=(app := Ticker()))
    sim.kill("node-2", at="3s")
    sim.restart("node-2", at="30s")
    sim.run(until="32s")
    assert app.times("node-2", "start") == [0.01, 30]
    assert list(map(int, app.times("node-2", "tick"))) == [1, 2, 31]
    assert app.times("node-1", "failed")
    assert not app.times("node-2", "clean-up")
    sim.close()
    assert not sim.events("user-event")
    with pytest.raises(UsageError, match="closed"):
        sim.run("1s")


def test_unnamed_member_has_no_name_conflict_after_a_restart(simulate):
    sim = simulate(3, app=(app := Ticker()))
    sim.kill("node-2", at="3s")
    sim.restart("node-2", address="new")
    sim.run("30s")
    assert [one.name for one in app.members["node-1"].members()] == ["node-1", "node-2.2", "node-3"]
    sim.expect(checks.converged())
    assert sim.result().flaps == 0


def test_lone_member_joins_its_seed_again(simulate):
    sim = simulate(2, app=Ticker())
    sim.leave("node-1", at="1m")
    sim.restart("node-1", after="1m", address="new")
    assert sim.run(until=checks.converged()) <= 10.1


def test_guide_example_runs():
    page = (Path(__file__).parents[2] / "docs/how-to/app.md").read_text(encoding="utf-8")
    names = {}
    section = page.partition("## Run a function inside a test")[2]
    exec(section.split("```python")[1].partition("```")[0], names)
    assert names["sim"].result().passed


def test_leave_cancels_main_whose_clean_up_can_send(simulate):
    sim = simulate(3, app=(app := Ticker()))
    sim.leave("node-2", at="3s")
    assert app.times("node-2", "clean-up") == [3]
    assert len(app.times("node-1", "farewell")) == len(app.times("node-1", "leave")) == 1


def test_pause_suspends_tasks_and_skew_changes_their_clock(simulate):
    sim = simulate(3, app=(app := Ticker()))
    sim.pause("node-1", at="2.5s", duration="3s")
    sim.skew("node-2", rate=2)
    sim.run(until="7s")
    assert app.times("node-1", "tick") == [1, 2, 5.5, 6.5]
    assert len(app.times("node-2", "tick")) == 11


def test_faults_reach_a_process_that_has_not_joined(simulate):
    async def main(name):
        await anyio.sleep(5)
        async with swimnomad.join(["node-1:7946"], name=f"cache-{name}"):
            await anyio.sleep_forever()

    sim = simulate(3, app=main)
    sim.pause("node-2", duration="10s")
    sim.kill("node-3", duration="10s")
    with pytest.raises(UsageError, match="node-1 has no running member"):
        sim.event("hello", target="node-1")
    sim.run("11s")
    sim.run(until=checks.converged())
    assert 15 < sim.now < 16


def test_same_seed_gives_same_order_whatever_is_replayed(simulate):
    def trace(seed, inspect):
        sim = simulate(3, app=(app := Ticker()), seed=seed)
        sim.partition("node-3", at="5s", duration="20s")
        sim.run("15s")
        if inspect:
            sim.expect(checks.detected(), within="15s")
            sim.logs()
            with pytest.raises(UsageError):
                sim.resume("node-1")
            with pytest.raises(ExpectationFailed):
                sim.run(until=checks.converged(), timeout="1s")
        sim.run(until="70s")
        assert len(app.members["node-3"].members()) == 3
        return list(app.trace)

    assert trace(1, inspect=False) == trace(1, inspect=True) != trace(2, inspect=False)


def test_task_group_cancels_its_tasks_in_a_repeatable_order():
    def order():
        ended = []

        async def child(number):
            try:
                await asyncio.Future()
            finally:
                ended.append(number)

        async def main(name):
            async with asyncio.TaskGroup() as tasks:
                for number in range(20):
                    tasks.create_task(child(number))

        Simulation(1, app=main).leave("node-1")
        return ended

    assert order() == list(range(20))


def test_exception_gives_node_time_seed_and_own_traceback(simulate):
    async def main(name):
        log.info("starting with password=hunter2 \x1b[2J")
        async with swimnomad.join(["node-1"]):
            await anyio.sleep(9.9 if name == "node-1" else 100)
            raise KeyError("basket")

    sim = simulate(3, app=main, seed=7)
    with pytest.raises(ExpectationFailed, match=r"node-1 at 9\.9 s, seed 7: KeyError") as caught:
        sim.run("1m")
    assert isinstance(caught.value.__cause__, KeyError)
    assert sim.now <= 10
    (error,) = sim.result().app_errors
    assert (error.traceback.count("File "), error.traceback.count(__file__)) == (1, 1)
    assert not sim.result().passed
    text = sim.logs()["node-2"]
    assert "T00:00:00.010Z [INFO] shop: starting" in text
    assert "hunter2" not in text
    assert "\x1b" not in text
    assert [one["time"] for one in sim.events("log")][:3] == [0, 0.01, 0.02]
    sim.run("1s")
    assert sim.nodes["node-1"] == "killed"


@pytest.mark.parametrize("how", ["dropped", "kept", "callback", "awaited"])
def test_asyncio_exception_that_nothing_retrieves_fails_the_run(how):
    async def worker():
        await asyncio.sleep(2)
        raise ZeroDivisionError

    async def main(name):
        if how == "callback":
            asyncio.get_running_loop().call_later(2, lambda: 1 / 0)
        else:
            tasks = [asyncio.create_task(worker())][: how != "dropped"]
        await asyncio.sleep(10)
        if how == "awaited":
            await asyncio.gather(*tasks, return_exceptions=True)
        await asyncio.Future()

    sim = Simulation(1, app=main)
    if how == "awaited":
        assert sim.run("1m") == 60
    else:
        with pytest.raises(ExpectationFailed, match="at 2 s, seed 1: ZeroDivisionError"):
            sim.run("1m" if how == "kept" else "3s")


def test_always_sees_a_state_that_lasts_one_millisecond(simulate):
    holders = set()

    async def main(name):
        await anyio.sleep(1.02)
        holders.add(name)
        await anyio.sleep(0.011)
        holders.remove(name)

    sim = simulate(2, app=main)
    sim.always(lambda: len(holders & sim.nodes.keys()) < 2)
    with pytest.raises(ExpectationFailed, match=r"node-2 at 1\.03 s.*returned False"):
        sim.run("5s")


def test_test_can_wake_an_asyncio_task():
    requests = asyncio.Queue()

    async def main(name):
        async with swimnomad.join() as member:
            while True:
                await member.broadcast(await requests.get())

    sim = Simulation(1, app=main)
    sim.run(until="5s")
    requests.put_nowait("deploy")
    sim.run("1s")
    sim.logs()
    assert [(one["time"], one["detail"]) for one in sim.events("user-event")] == [(5, "deploy")]


async def spin():
    while True:
        await anyio.lowlevel.checkpoint()


@pytest.mark.parametrize(
    ("library", "call", "complaint"),
    [
        ("asyncio", lambda: asyncio.create_subprocess_exec("true"), "subprocesses are not"),
        ("trio", partial(trio.lowlevel.wait_readable, 0), "pipes are not simulated"),
        ("trio", partial(trio.run_process, ["true"]), "subprocesses.* are not simulated"),
        ("trio", lambda: swimnomad.join().start(), "blocking code is not simulated"),
        ("trio", lambda: swimnomad.join("db").__aenter__(), "no simulated node with this name"),
        ("trio", spin, "busy loop"),
        ("asyncio", spin, "busy loop"),
        ("asyncio", lambda: sys.exit(3), "SystemExit: 3"),
    ],
)
def test_unsupported_call_fails_with_its_reason(monkeypatch, library, call, complaint):
    async def main(name):
        await call()

    monkeypatch.setattr(scheduler, "STEPS_MAX", 100)
    with pytest.raises(ExpectationFailed, match=complaint):
        Simulation(1, app=main, app_loop=library).run("1m")


async def on_trio(name):
    await trio.sleep(1)


async def on_asyncio(name):
    await asyncio.sleep(1)


@pytest.mark.parametrize("outer", ["asyncio", "trio"])
@pytest.mark.parametrize("main", [on_trio, on_asyncio])
def test_library_is_detected_and_runs_inside_another_event_loop(outer, main):
    async def test():
        with Simulation(1, app=main) as sim:
            await anyio.lowlevel.checkpoint()
            sim.run("2s")
        await anyio.lowlevel.checkpoint()
        return sim.nodes

    assert anyio.run(test, backend=outer) == {"node-1": "left"}


def test_keyboard_interrupt_is_not_an_application_failure(simulate):
    async def main(name):
        await anyio.sleep(1)
        raise KeyboardInterrupt

    sim = simulate(2, app=main)
    with pytest.raises(KeyboardInterrupt):
        sim.run("2s")
    assert sim.result().passed


def test_overrides_replace_the_settings_of_join():
    async def main(name):
        async with swimnomad.join(["node-1"], settings={"suspicion_mult": 20}):
            await asyncio.Future()

    def result(**cluster):
        sim = Simulation(3, app=main, **cluster)
        sim.kill("node-3", at="2s")
        sim.run("30s")
        return sim.result()

    own, replaced = result(), result(overrides={"suspicion_mult": 2})
    assert own.detection.p50_s > 20 > replaced.detection.p50_s
    assert ["given to join()" in one.notes[-1] for one in (own, replaced)] == [True, False]


@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        ({"app": print}, "expected an async function"),
        ({"app": "cache.py"}, "expected package.module:function"),
        ({"app": "no_such_module:main"}, "cannot import no_such_module:main"),
        ({"app": on_trio, "product": "consul"}, "without `product`"),
        ({"app": on_trio, "start": "converged"}, "joins by itself"),
    ],
)
def test_invalid_app_is_rejected(options, complaint):
    with pytest.raises(ConfigError, match=complaint):
        Simulation(**options)

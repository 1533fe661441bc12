"""A simulation with an `app` that an async test advances from a worker thread."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import anyio
import pytest

from swimnomad import ExpectationFailed, Simulation
from swimnomad.errors import UsageError
from swimnomad.scripting import home_thread


async def crash_later(name):
    await asyncio.sleep(5)
    raise KeyError("lease")


@pytest.mark.parametrize("outer", ["asyncio", "trio"])
def test_worker_thread_runs_restarts_and_closes_a_simulation(simulate, outer):
    events = []

    async def main(name):
        try:
            await anyio.sleep(1)
            events.append("woke")
            await anyio.sleep_forever()
        finally:
            events.append("closed")

    def script():
        with sim:
            sim.run("2s")
            sim.restart("node-1")
            sim.logs()
            sim.run("2s")

    sim = simulate(1, app=main)
    anyio.run(anyio.to_thread.run_sync, script, backend=outer)
    assert events == ["woke", "woke", "closed", "closed"]


def test_failure_reaches_the_caller_of_to_thread():
    async def test():
        with Simulation(1, app=crash_later) as sim:
            await asyncio.to_thread(sim.run, "4s")
            with pytest.raises(ExpectationFailed, match="lease"):
                await asyncio.to_thread(sim.run, "4s")

    asyncio.run(test())


def test_blocked_event_loop_is_an_error_instead_of_a_deadlock(monkeypatch):
    async def test():
        with Simulation(1, app=crash_later) as sim, ThreadPoolExecutor() as pool:
            with pytest.raises(UsageError, match="is blocked"):
                pool.submit(sim.run, "1s").result()
            sim.run("1s")

    monkeypatch.setattr(home_thread, "START_SECONDS", 0)
    asyncio.run(test())

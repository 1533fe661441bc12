"""CPU time of simulated applications: an idle one, and aiohttp here and on simloop."""

import asyncio
import gc
import importlib
import multiprocessing
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from typing import Any

import aiohttp
from aiohttp import web

import swimnomad

SEEDS = range(1, 31)
NODES = [f"node-{number}" for number in range(1, 6)]
REQUESTS = 300
"""Requests from each node, ten per second."""


async def idle(name: str) -> None:
    async with swimnomad.join(["node-1"], name=name) as member:
        async for _ in member.events():
            pass


class HttpWorkload:
    """Each node serves HTTP, and calls its peers in turn."""

    def __init__(self) -> None:
        self.replies = 0

    async def __call__(self, name: str) -> None:
        async def echo(request: web.Request) -> web.Response:
            return web.json_response(await request.json())

        app = web.Application()
        app.router.add_post("/", echo)
        runner = web.AppRunner(app, access_log=None)
        await runner.setup()
        await web.TCPSite(runner, "0.0.0.0", 8080).start()
        peers = [node for node in NODES if node != name]
        async with aiohttp.ClientSession() as http:
            for number in range(REQUESTS):
                await asyncio.sleep(0.1)
                url = f"http://{peers[number % len(peers)]}:8080/"
                async with http.post(url, json=number) as response:
                    assert await response.json() == number
                    self.replies += 1
        await asyncio.sleep(1)
        await runner.cleanup()


def on_swimnomad(workload: HttpWorkload, seed: int) -> None:
    with swimnomad.Simulation(NODES, app=workload, seed=seed) as sim:
        sim.run("33s")


def on_simloop(workload: HttpWorkload, seed: int) -> None:
    loop = importlib.import_module("simloop").SimLoop(seed)
    loop.net.set_defaults(latency=(0.0002, 0.0008))  # our default link

    async def run() -> None:
        await asyncio.gather(*(loop.net.host(name).create_task(workload(name)) for name in NODES))

    loop.run_until_complete(run())
    loop.close()


def cpu_seconds(simulate: Callable[[HttpWorkload, int], None], seed: int) -> float:
    workload = HttpWorkload()
    gc.collect()
    start = time.process_time()
    simulate(workload, seed)
    assert workload.replies == REQUESTS * len(NODES)
    return time.process_time() - start


def compare_http() -> None:
    # simloop gets a process of its own, because our hooks would slow it down.
    with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
        pairs = [
            (pool.submit(cpu_seconds, on_simloop, seed).result(), cpu_seconds(on_swimnomad, seed))
            for seed in range(15)
        ]
    theirs, ours = map(statistics.median, zip(*pairs, strict=True))
    print(
        f"{REQUESTS * len(NODES)} aiohttp requests: {1000 * ours:.0f} ms, "
        f"on simloop {1000 * theirs:.0f} ms, ratio {ours / theirs:.2f}"
    )


def compare_idle() -> None:
    cases: dict[str, dict[str, Any]] = {"no app": {}}
    cases |= {library: {"app": idle, "app_loop": library} for library in ("asyncio", "trio")}
    times: dict[str, list[float]] = {name: [] for name in cases}
    for seed in SEEDS:
        for name, options in cases.items():
            start = time.process_time()
            with swimnomad.Simulation(5, profile="lan", seed=seed, **options) as sim:
                sim.run("2m")
            times[name].append(time.process_time() - start)
    medians = {name: statistics.median(found) for name, found in times.items()}
    for name, median in medians.items():
        print(f"{name:8} {1000 * median:4.0f} ms  {median / medians['no app'] - 1:+.0%}")


def main() -> None:
    compare_http()
    compare_idle()


if __name__ == "__main__":
    importlib.import_module("bench.app").main()  # The pool finds functions by their module's name.

"""`Simulation.http`: requests from a test to the simulated nodes."""

import asyncio
import ssl

import fastapi
import httpx
import pytest
import uvicorn
from fastapi.responses import StreamingResponse

from swimnomad import ExpectationFailed, Simulation
from swimnomad.errors import UsageError


def serving(**options):
    async def main(name):
        api, items = fastapi.FastAPI(), []

        @api.post("/items")
        async def add(request: fastapi.Request):
            items.append((await request.body()).decode())
            return items

        @api.get("/ticks")
        def ticks():
            async def count():
                for number in range(3):
                    yield f"{number}\n"
                    await asyncio.sleep(10)

            return StreamingResponse(count())

        @api.get("/broken")
        def broken():
            raise AssertionError("two lease holders")

        config = uvicorn.Config(api, **{"host": "0.0.0.0", "port": 8000, **options})
        await uvicorn.Server(config).serve()

    return main


@pytest.fixture
def sim():
    with Simulation(["server", "other"], app=serving(), app_loop="asyncio") as simulation:
        yield simulation


def add(client, item="a", **options):
    return client.post("/items", content=item, **options)


def test_each_node_answers_with_its_own_state(sim):
    server, other = sim.http("server"), sim.http("other")
    assert [add(server).json(), add(other, "b").json(), add(server, "c").json()] == [
        ["a"],
        ["b"],
        ["a", "c"],
    ]


def test_request_takes_the_latency_of_the_network(sim):
    client = sim.http("server")
    add(client)
    sim.latency("1s", target="server", direction="out")
    assert add(client).elapsed.total_seconds() == pytest.approx(1, abs=0.15)


def test_timeout_passes_in_simulated_time(sim):
    client = sim.http("server", timeout=120)
    sim.pause("server")
    start = sim.now
    with pytest.raises(httpx.ReadTimeout):
        add(client)
    assert sim.now - start == pytest.approx(120, abs=0.2)


def test_request_without_a_timeout_ends(sim):
    client = sim.http("server", timeout=None)
    sim.pause("server")
    with pytest.raises(httpx.ReadTimeout):
        add(client)


def test_client_sees_a_kill_and_a_restart(sim):
    client = sim.http("server")
    add(client)
    sim.kill("server")
    sim.run("1s")
    with pytest.raises(httpx.ConnectError):
        add(client)
    sim.restart("server")
    sim.run("1s")
    assert add(client, "b").json() == ["b"]


def test_client_is_on_neither_side_of_a_partition(sim):
    sim.partition("server")
    assert [add(sim.http(node)).status_code for node in sim.nodes] == [200, 200]


def test_body_can_be_streamed(sim):
    with sim.http("server", timeout=15).stream("GET", "/ticks") as response:
        arrivals = [(line, round(sim.now)) for line in response.iter_lines()]
    assert arrivals == [("0", 0), ("1", 10), ("2", 20)]


def test_assertion_in_the_handler_is_raised_by_the_request(sim):
    with pytest.raises(ExpectationFailed, match="two lease holders"):
        sim.http("server").get("/broken")


def test_requests_are_in_the_logs_and_the_report_and_run_once(sim, tmp_path):
    client = sim.http("server")
    add(client)
    assert sim.logs()["server"].count("POST /items") == 1
    sim.report(tmp_path / "report")
    assert add(client, "b").json() == ["a", "b"]


async def saveable(name):
    await serving()(name)


def test_saved_scenario_says_that_it_lacks_the_requests():
    with Simulation(["server"], app=saveable, app_loop="asyncio") as sim:
        add(sim.http("server"))
        assert "The requests of `http` are missing" in sim.scenario()


def test_same_seed_gives_the_same_times():
    def durations():
        with Simulation(["server"], app=serving(), app_loop="asyncio", seed=5) as sim:
            sim.loss("30%", transport="tcp")
            client = sim.http("server", timeout=60)
            return [add(client).elapsed for _ in range(10)]

    first = durations()
    assert (durations(), max(first) > 100 * min(first)) == (first, True)


def test_verify_selects_https(pem):
    app = serving(ssl_certfile=pem)
    with Simulation(["server"], app=app, app_loop="asyncio") as sim:
        response = add(sim.http("server", verify=ssl.create_default_context(cafile=pem)))
    assert (response.url.scheme, response.json()) == ("https", ["a"])


def test_unknown_node_is_refused(sim):
    with pytest.raises(UsageError, match=r"unknown node 'sever'.*server"):
        sim.http("sever")


def test_server_on_loopback_is_explained():
    sim = Simulation(1, app=serving(host="127.0.0.1"), app_loop="asyncio")
    with sim, pytest.raises(UsageError, match=r"only on 127\.0\.0\.1:8000; bind it to 0\.0\.0\.0"):
        sim.http("node-1")

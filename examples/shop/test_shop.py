"""Tests of the shop on simulated nodes. Run them with `pytest examples/shop`."""

from pathlib import Path

import httpx
import pytest

from swimnomad import Cluster


def simulate(remember_in: str) -> Cluster:
    program = {
        "command": ["uvicorn", "shop:app", "--host={address}"],
        "directory": Path(__file__).parent,
        "env": {
            "ROLE": "{name}",
            "LEDGER_URL": "http://ledger:8000",
            "DB_PATH": "{data}/shop.db",
            "REMEMBER_IN": remember_in,
        },
    }
    return Cluster(["shop", "ledger"], program=program)


def test_an_order_waits_for_a_ledger_that_is_down() -> None:
    with simulate("memory") as sim:
        shop, ledger = sim.http("shop", timeout=30), sim.http("ledger")
        sim.kill("ledger", duration="5s")
        reply = shop.put("/orders/1")
        assert reply.status_code == 200
        assert reply.elapsed.total_seconds() > 5
        assert ledger.get("/charges").json() == ["1"]


@pytest.mark.parametrize(("remember_in", "times"), [("memory", 2), ("database", 1)])
def test_a_retry_after_a_restart_of_the_ledger(remember_in: str, times: int) -> None:
    with simulate(remember_in) as sim:
        shop, ledger = sim.http("shop"), sim.http("ledger")
        shop.put("/orders/1")  # The shop now has a connection to the ledger.
        sim.partition("ledger", one_way=True, duration="2s")  # Only the replies are lost.
        with pytest.raises(httpx.ReadTimeout):
            shop.put("/orders/2", timeout=1)
        sim.restart("ledger")
        sim.run("10s")  # The shop retries.
        assert ledger.get("/charges").json().count("2") == times

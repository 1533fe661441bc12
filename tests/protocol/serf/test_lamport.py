"""Lamport clocks: replay of a recorded script, and overflow (unhandled in Serf)."""

import json
from pathlib import Path

from swimnomad.protocol.serf.lamport import LTIME_MAX, LamportClock

FORMULAS = Path(__file__).parents[2] / "vectors" / "formulas.json"


def test_clock_matches_recorded_script() -> None:
    table = next(v for v in json.loads(FORMULAS.read_text()) if v["name"] == "lamport-clock")
    clock = LamportClock()
    for step in table["decoded"]:
        if step["op"] == "increment":
            assert clock.increment() == step["time"]
        else:
            clock.witness(step["value"])
            assert clock.time == step["time"]
    assert len(table["decoded"]) >= 10


def test_clock_saturates_instead_of_wrapping() -> None:
    clock = LamportClock()
    clock.witness(LTIME_MAX)
    assert clock.time == LTIME_MAX
    assert clock.increment() == LTIME_MAX
    clock.witness(LTIME_MAX)
    assert clock.time == LTIME_MAX

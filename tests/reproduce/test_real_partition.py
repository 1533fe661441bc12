"""Recovery from a partition, compared with recorded runs of real Consul."""

import json
import re

import pytest

from reproduce.real_partition import STORED, simulate
from reproduce.skip_idle import p_value
from swimnomad import Simulation


@pytest.mark.slow
def test_recovery_times_have_the_distribution_of_real_consul():
    real = json.loads(STORED.read_text())["recovery"]
    assert p_value(real, simulate(20)["recovery"]) > 0.05


@pytest.mark.parametrize(
    ("compat", "seconds"), [("upstream", [30, 70, 110]), ("safe", [30, 60, 90])]
)
def test_upstream_reconnect_interval_starts_when_the_attempt_times_out(compat, seconds):
    sim = Simulation(2, product="consul", compat=compat)
    sim.run("1s")
    sim.partition("node-1")
    sim.run("114s")
    stamps = re.findall(r"\d\d:(\d\d):(\d\d).*attempting reconnect", sim.logs()["node-1"])
    assert [60 * int(minute) + int(second) for minute, second in stamps] == seconds

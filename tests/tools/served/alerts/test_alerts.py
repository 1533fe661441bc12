"""The rules of examples/prometheus fire and end alike on real Nomad and on simulated nodes."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

from tests.tools.served.alerts import timeline

pytestmark = [
    pytest.mark.live,
    pytest.mark.long,
    pytest.mark.needs("namespaces", "ip", "prometheus"),
]
TWO_SCRAPES = 10
REAL_RUNS = 3


def play(faults, *places):
    def run(on):
        command = [sys.executable, "-m", timeline.__name__, on, faults]
        return json.loads(subprocess.check_output(command, cwd=timeline.ROOT, timeout=900))

    with ThreadPoolExecutor(len(places)) as pool:  # They mostly wait.
        timelines = list(pool.map(run, places))
    print(*zip(places, timelines, strict=True), sep="\n")
    return timelines


def agree(simulated, real):
    """Compare the first and last second of an alert. None means that it did not fire."""
    if simulated and real:
        pairs = zip(simulated, real, strict=True)
        return all(abs(ours - its) <= max(TWO_SCRAPES, 0.3 * its) for ours, its in pairs)
    first, last = simulated or real or (0, 0)
    return last - first <= TWO_SCRAPES


@pytest.mark.needs("nomad")
def test_server_alerts_behave_as_on_nomad():
    simulated, *real = play("servers", "sim", *["nomad"] * REAL_RUNS)
    (group,) = yaml.safe_load((timeline.EXAMPLE / "rules.yml").read_text())["groups"]
    rules = {rule["alert"] for rule in group["rules"]}
    for run in (simulated, *real):
        assert run["healthy"] == {}
        assert set().union(*run.values()) == rules - {"ClientLost"}
    differences = [
        (phase, rule)
        for phase in simulated
        for rule in rules
        if not any(agree(simulated[phase].get(rule), run[phase].get(rule)) for run in real)
    ]
    assert not differences


def test_lost_client_fires_its_alert_on_both_kinds_of_agent():
    for run in play("client", "sim", "live"):
        assert (list(run["healthy"]), list(run["crash"])) == ([], ["ClientLost"])
        assert run["restart"].get("ClientLost", (0, 0))[1] < 2 * TWO_SCRAPES

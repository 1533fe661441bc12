"""Kill real agents in network namespaces, and clean up afterwards."""

import random
import subprocess
import sys

import pytest

from reproduce.real_serf import interval

pytestmark = pytest.mark.live

COMMAND = [sys.executable, "-m", "reproduce.real_serf", "--size", "4", "--at-once", "1"]


def test_confidence_interval_counts_kills_not_failure_events() -> None:
    deaths = [[float(kill)] * 50 for kill in range(40)]
    low, high = interval(deaths, 0.5, random.Random(1))
    assert low < 19.5 < high
    assert high - low > 5, "2,000 independent reports would leave less than 2"


@pytest.mark.needs("namespaces", "tun", "ip", "nft", "serf")
def test_every_surviving_agent_detects_a_kill() -> None:
    done = subprocess.run(
        [*COMMAND, "--kills", "1", "--quiet", "0"],
        capture_output=True,
        text=True,
        timeout=100,
        check=True,
    )
    assert "4 agents know each other" in done.stdout
    assert "1 kills, 3 reports, 0 false" in done.stdout

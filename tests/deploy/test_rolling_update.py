"""The servers of `servers.yaml` survive the replacement of their pods."""

from pathlib import Path

import pytest

from tests.deploy.statefulset import measure

pytestmark = [
    pytest.mark.live,
    pytest.mark.needs("namespaces", "ip", "nft"),
    pytest.mark.real_clock,
]

WITHOUT_LEADER_MAX = 5.0
READY_MAX = 45.0
"""Timeout in seconds. Autopilot runs every 10 s; a name conflict takes 95 s or more."""


@pytest.mark.long
def test_pods_are_replaced_without_losing_the_leader(tmp_path: Path) -> None:
    steps = measure(tmp_path)
    assert steps["rolling_update"]["without_leader"] <= WITHOUT_LEADER_MAX
    assert steps["start"]["voter_when_ready"] == [True] * 3
    for step, pods in (("rolling_update", 3), ("leader_crash", 1), ("delete_all", 3)):
        assert steps[step]["voter_when_ready"] == [True] * pods, step
        assert max(steps[step]["ready_after"]) <= READY_MAX, step

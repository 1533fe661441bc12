"""swimnomad's own agent, with its live driver, as a simulated program."""

import sys
from pathlib import Path

import pytest

from tests.apps.support import scenario_file

AGENT = {
    "command": [
        *(sys.executable, "-m", "swimnomad", "agent", "--server", "--bootstrap-expect=3"),
        *("--node={name}", "--bind={address}", "--serf-port={port}", "--retry-join={seed}"),
        *("--data-dir={data}", "--profile=lan"),
    ],
    "members": {
        "url": "http://{address}:4646/v1/agent/members",
        "path": "Members",
        "name": "Addr",
        "status": "Status",
    },
}


@pytest.mark.live
@pytest.mark.usefixtures("workspace")
def test_agents_elect_a_leader_and_detect_a_kill_the_same_way_twice(cli):
    path = scenario_file(
        {"nodes": 3, "program": AGENT},
        steps=[{"at": "5s", "kill": "node-3"}],
        expect=[{"detected": None, "within": "30s"}],
    )
    done = cli("run", str(path), "--allow-commands", "--check-repeatable", "--logs=logs")
    assert done.status == 0, done.out
    assert any("leadership acquired" in log.read_text() for log in Path("logs").iterdir())

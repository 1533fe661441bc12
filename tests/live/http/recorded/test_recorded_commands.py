"""Replay the requests of real `nomad` commands against our agents.

The command itself is not run. Each request must get the recorded status, so the command would
proceed in the same way. `test_recorded_answers.py` checks the bodies.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.live.http.asgi_client import call
from tests.live.http.recorded_agents import SETUPS, start_setup

VECTORS = Path(__file__).parents[3] / "vectors" / "nomad-cli.json"
RUNS: list[dict[str, Any]] = json.loads(VECTORS.read_text())["runs"]

SETUP_OF = {node: setup for setup, nodes in SETUPS.items() for node in nodes}

DIFFERENT = {
    "/v1/operator/scheduler/configuration": "nothing is scheduled here; the command continues",
    "/v1/client/stats": "simulated clients keep no connections; tested with live agents",
    "/v1/agent/monitor": "an endless stream; tested separately",
}


@pytest.mark.parametrize("setup", sorted({SETUP_OF[run["node"]] for run in RUNS}))
async def test_command_requests_get_recorded_status(setup: str, tmp_path: Path) -> None:
    """client-1, client-2, client-4, client-5, client-6, client-8, client-9, client-11"""
    agents = await start_setup(setup, tmp_path)
    for run in RUNS:
        if run["node"] not in agents:
            continue
        _, app = agents[run["node"]]
        for request in run["requests"]:
            if request["path"] in DIFFERENT:
                continue
            target = f"{request['path']}?{request['query']}"
            body = request.get("body", "").encode()
            answer = await call(app, request["method"], target, body=body)
            assert answer.status == request["status"], (run["name"], request, answer.text)

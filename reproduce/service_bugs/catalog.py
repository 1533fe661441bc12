"""The services, and the scenario that runs each."""

import json
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# The servers of each service, in the order in which they start.
SERVERS = {
    "unfenced-lease": ["locks", "storage", "worker-1", "worker-2"],
    "missing-timeout": ["renderer", "reports"],
    "early-reply": ["db"],
    "no-reconnect": ["db", "api"],
    "stale-cache": ["db", "cache"],
    "two-primaries": ["witness", "db-1", "db-2"],
    "wall-clock": ["db", "api-1", "api-2"],
    "early-ack": ["broker", "mailbox", "worker"],
    "pool-leak": ["db", "api"],
    "partial-read": ["files"],
}


def write_scenario(name: str, directory: Path, *, is_fixed: bool) -> Path:
    """Write a scenario without faults for one variant of a service, and return its path."""
    module = f"reproduce.service_bugs.services.{name.replace('-', '_')}"
    program = {
        "command": ["python", "-m", module],
        "directory": str(ROOT),
        "env": {"NODE": "{name}", "DATA": "{data}", "FIXED": str(int(is_fixed))},
    }
    scenario = {
        "cluster": {
            "nodes": [*SERVERS[name], "client"],
            "program": program,
            "programs": {"client": {**program, "test": True}},
            "kind": {"client": ["client"]},
        },
        "expect": [{"finished": "client", "within": "2m"}],
    }
    path = directory / f"{name}-{'fixed' if is_fixed else 'buggy'}.yaml"
    path.write_text(json.dumps(scenario, indent=2) + "\n")
    return path

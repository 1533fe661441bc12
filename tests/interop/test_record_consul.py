"""`swimnomad record` against real Consul agents with ACLs, in an isolated network."""

import json
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import httpx
import pytest

from swimnomad.live.hosts.isolation import end_with_the_command, isolated
from swimnomad.live.hosts.network import HostNetwork, address_of, inside
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import LeadsLine, MeetsLine, RefutesLine, SeesLine

TOKEN = "0a1b2c3d-0000-4000-8000-000000000000"
NAMES = ("server", "paused", "killed")
ADDRESS = f"http://{address_of(0)}:8500"


@pytest.mark.live
@pytest.mark.needs("consul", "namespaces", "ip", "nft")
def test_pause_and_crash_are_recorded(tmp_path):
    command = isolated(__name__, str(tmp_path))
    root = Path(__file__).resolve().parents[2]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=root) as run:
        deadline = threading.Timer(180, run.stdin.close)
        deadline.start()
        output = run.stdout.read().decode()
        deadline.cancel()
    assert run.returncode == 0, output
    assert "403 Permission denied; pass a token with agent:read" in output
    assert "recorded 3 agents" in output

    record = read_record(tmp_path / "record.jsonl")
    assert sorted(record.names.values()) == sorted(NAMES)  # without the WAN pool's `server.dc1`
    server, paused, _ = map({name: key for key, name in record.names.items()}.get, NAMES)
    assert "failed alive" in " ".join(statuses(record, "server", "paused"))
    assert statuses(record, "server", "killed")[-1] == "failed"
    assert "suspect" in statuses(record, "server", "paused") + statuses(record, "killed", "paused")
    assert paused in {line.node for line in record.lines if isinstance(line, RefutesLine)}
    assert server in {line.node for line in record.lines if isinstance(line, LeadsLine)}


def statuses(record, observer, subject):
    """Return one node's status history as seen by another."""
    found = []
    for line in record.lines:
        if isinstance(line, SeesLine | MeetsLine) and record.names[line.observer] == observer:
            is_meeting = isinstance(line, MeetsLine)
            if subject in map(record.names.get, line.subjects if is_meeting else [line.subject]):
                found.append("alive" if is_meeting else line.seen)
    return found


def start_consul(number, directory):
    # With ACLs enabled, a Consul 1.7.3 client can panic on start-up (a race in `monitorACLMode`).
    # So the peer that requires the token is a second server, which stays a non-voter.
    is_server = NAMES[number] != "paused"
    config = {
        "server": is_server,
        "autopilot": {"server_stabilization_time": "1h", "cleanup_dead_servers": False},
        "node_name": NAMES[number],
        "bind_addr": address_of(number),
        "client_addr": address_of(number),
        "data_dir": str(directory / NAMES[number]),
        "disable_update_check": True,
        "primary_datacenter": "dc1",
        "acl": {"enabled": is_server, "default_policy": "deny", "tokens": {"master": TOKEN}},
        "performance": {"raft_multiplier": 1},
        "retry_interval": "1s",
        **({"retry_join": [address_of(0)]} if number else {"bootstrap": True}),
    }
    path = directory / f"{NAMES[number]}.json"
    path.write_text(json.dumps(config))
    with path.with_suffix(".log").open("w") as log:
        command = [*inside(number), "consul", "agent", f"-config-file={path}"]
        return subprocess.Popen(command, stdout=log, stderr=log)


def wait_for_status(name, status, at=0):
    """Wait until an agent lists a member with this status: 1 is alive, 4 is failed."""
    url, headers = f"http://{address_of(at)}:8500/v1/agent/members", {"X-Consul-Token": TOKEN}
    with httpx.Client(headers=headers, trust_env=False) as http:
        while True:
            try:
                members = http.get(url).raise_for_status().json()
            except httpx.HTTPError:
                members = []
            if any((one["Name"], one["Status"]) == (name, status) for one in members):
                return
            time.sleep(0.2)


def record_incident(directory):
    """Run as the sandbox's init process; the test ends it at a deadline."""
    HostNetwork(len(NAMES))
    _, paused, killed = (start_consul(number, directory) for number in range(len(NAMES)))
    for number, name in enumerate(NAMES):
        wait_for_status(name, 1)
        wait_for_status("server", 1, at=number)
    path = directory / "record.jsonl"
    command = [sys.executable, "-m", "swimnomad", "record", "--address", ADDRESS, "-o", path]
    subprocess.run(command, stderr=sys.stdout)
    command += ["--consul-token", TOKEN, "--trust-members"]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as recorder:
        messages = []

        def wait_for_message(text):
            while text not in messages:
                messages.append(recorder.stderr.readline().decode().strip())
                print(messages[-1], flush=True)
                assert messages[-1], "the recorder has exited"

        for name in NAMES:
            wait_for_message(f"following {name}")
        paused.send_signal(signal.SIGSTOP)
        wait_for_message("paused is not responding")
        wait_for_status("paused", 4)
        paused.send_signal(signal.SIGCONT)
        wait_for_message("paused is responding again")
        wait_for_status("paused", 1)
        killed.kill()
        wait_for_message("killed is gone")
        while statuses(read_record(path), "server", "killed")[-1:] != ["failed"]:
            time.sleep(0.2)
        recorder.send_signal(signal.SIGINT)
    sys.exit(recorder.returncode)


if __name__ == "__main__":
    end_with_the_command()
    record_incident(Path(sys.argv[-1]))

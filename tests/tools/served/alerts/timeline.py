"""Runs examples/prometheus through faults, and prints when each alert fired, as JSON.

    python -m tests.tools.served.alerts.timeline nomad|sim|live servers|client

It runs in new network and PID namespaces, so the programs end with it.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import httpx

from swimnomad.live.hosts.isolation import sandboxed
from tests.containers.containers_support import wait_for

ROOT = Path(__file__).resolve().parents[4]
EXAMPLE = ROOT / "examples/prometheus"
SERVERS = ("s1", "s2", "s3")
PROMETHEUS = "127.0.0.1:9090"
HTTP = httpx.Client(trust_env=False, timeout=10)


def get(url, **parameters):
    try:
        return HTTP.get(url, params=parameters).raise_for_status().json()
    except httpx.HTTPError:
        return None


def host_of(name):
    return f"127.0.0.{name[1]}"


def spawn(name, *command):
    with open(f"{name}.log", "a") as log:
        return subprocess.Popen(command, stdout=log, stderr=log)


class RealNomad:
    """Three servers, with Nomad's default timings and Autopilot."""

    def __init__(self):
        self.processes = {}
        self.do("restart", *SERVERS)

    def do(self, action, *names):
        signals = {"kill": signal.SIGKILL, "pause": signal.SIGSTOP, "resume": signal.SIGCONT}
        for name in names:
            if action == "restart":
                self.processes[name] = start_nomad(name, host_of(name), map(host_of, SERVERS))
            else:
                self.processes[name].send_signal(signals[action])


def start_nomad(name, host, seeds, region="global", expect=3):
    join = {"retry_join": list(seeds), "retry_interval": "1s"}
    config = {
        "name": name,
        "region": region,
        "bind_addr": host,
        "advertise": dict.fromkeys(("http", "rpc", "serf"), host),
        "data_dir": str(Path(name).absolute()),
        "disable_update_check": True,
        "server": {"enabled": True, "bootstrap_expect": expect, "server_join": join},
        "consul": dict.fromkeys(("auto_advertise", "server_auto_join", "client_auto_join"), False),
        "telemetry": {"prometheus_metrics": True},
    }
    Path(f"{name}.json").write_text(json.dumps(config))
    return spawn(name, "nomad", "agent", f"-config={name}.json")


class ClusterUp:
    """The example's cluster on `sim`, or our own agents of that size."""

    def __init__(self, on):
        words = [str(EXAMPLE / "cluster.yaml")] if on == "sim" else ["-n", "3", "--clients", "1"]
        self.do("up", *words, "--on", on, "--detach")

    def do(self, *words):
        command = [sys.executable, "-m", "swimnomad", "cluster", *words]
        subprocess.run(command, check=True, stdout=sys.stderr)


def roles():
    """Return the leader, and then the followers."""

    def read():
        servers = (get("http://127.0.0.1:4646/v1/operator/raft/configuration") or {}).get("Servers")
        return servers if servers and sum(one["Voter"] for one in servers) == 3 else None

    wait_for("three voters", read)
    return [f"s{one['Address'][8]}" for one in sorted(read(), key=lambda one: not one["Leader"])]


def server_faults():
    """Yield each phase: its name, its length in seconds, and its command.

    An outage outlasts `MemberFailed`, whose end must be measured from the fault that caused it.
    """
    follower = roles()[1]
    yield "crash", 90, "kill", follower
    yield "restart", 50, "restart", follower
    leader = roles()[0]
    yield "pause", 15, "pause", leader
    yield "resume", 70, "resume", leader
    majority = roles()[:2]
    yield "lost quorum", 110, "kill", *majority
    yield "recovery", 40, "restart", *majority


def client_faults():
    yield "crash", 65, "kill", "c1"
    yield "restart", 25, "restart", "c1"


def observe(seconds):
    """Return the alerts that fire in each of the next seconds."""
    start = time.time()
    time.sleep(seconds)  # What is measured is real time.
    reply = get(
        f"http://{PROMETHEUS}/api/v1/query_range",
        query='count by (alertname) (ALERTS{alertstate="firing"})',
        start=start,
        end=start + seconds,
        step=1,
    )
    return {
        series["metric"]["alertname"]: [round(at - start) for at, _ in series["values"]]
        for series in reply["data"]["result"]
    }


def play(on, faults):
    """Return the first and the last second of each alert, in each phase."""
    cluster = RealNomad() if on == "nomad" else ClusterUp(on)
    roles()
    flags = f"--config.file={EXAMPLE}/prometheus.yml", f"--web.listen-address={PROMETHEUS}"
    spawn("prometheus", "prometheus", *flags)
    wait_for("Prometheus", lambda: get(f"http://{PROMETHEUS}/api/v1/alerts"))
    observe(20)
    phases = {"healthy": observe(5)}
    for name, seconds, *command in faults:
        cluster.do(*command)
        phases[name] = observe(seconds)
    return {
        name: {alert: [times[0], times[-1]] for alert, times in sorted(alerts.items())}
        for name, alerts in phases.items()
    }


def main():
    on, which, *directory = sys.argv[1:]
    if not directory:
        with tempfile.TemporaryDirectory() as own:
            command = sandboxed(sys.executable, "-m", __spec__.name, on, which, own)
            sys.exit(subprocess.run(command).returncode)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    os.environ.update(XDG_STATE_HOME=directory[0], PYTHONPATH=str(ROOT))
    os.chdir(directory[0])
    print(json.dumps(play(on, server_faults() if which == "servers" else client_faults())))


if __name__ == "__main__":
    main()

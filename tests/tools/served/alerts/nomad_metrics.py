"""Records which metrics real Nomad servers export, in `tests/vectors/nomad-metrics.json`.

    python -m tests.tools.served.alerts.nomad_metrics

It runs in new network and PID namespaces, so the servers end with it.
"""

import json
import os
import re
import subprocess
import sys
import tempfile

from prometheus_client.parser import text_string_to_metric_families

from swimnomad.live.hosts.isolation import sandboxed
from tests.containers.containers_support import wait_for
from tests.tools.served.alerts.timeline import HTTP, ROOT, SERVERS, RealNomad, get, host_of, roles

RECORDING = ROOT / "tests/vectors/nomad-metrics.json"
SERVER_ID = re.compile(r"_[0-9a-f]{8}(_[0-9a-f]{4}){3}_[0-9a-f]{12}$")


def scrape(*servers):
    """Return the type of each family that one of these servers exports."""
    urls = (f"http://{host_of(name)}:4646/v1/metrics?format=prometheus" for name in servers)
    text = (HTTP.get(url).raise_for_status().text for url in urls)
    families = (family for one in text for family in text_string_to_metric_families(one))
    return {SERVER_ID.sub("_ID", family.name): family.type for family in families}


def record():
    """Scrape three servers once they are healthy, and again after their leader has failed."""
    nomad = RealNomad()
    leader, *followers = roles()
    version = get("http://127.0.0.1:4646/v1/agent/self")["member"]["Tags"]["build"]
    # This is the slowest periodic metric: Serf samples its queues every 30 s.
    wait_for("Serf's queues", lambda: "nomad_serf_queue_Event" in scrape(leader), interval=1)
    families = scrape(*SERVERS)
    nomad.do("kill", leader)
    failure = {"nomad_serf_member_failed", "nomad_nomad_autopilot_healthy"}
    wait_for("the failover", lambda: failure <= scrape(*followers).keys(), 180, interval=1)
    return {"version": version, "families": dict(sorted((families | scrape(*followers)).items()))}


def main():
    if os.getpid() != 1:
        sys.exit(subprocess.call(sandboxed(sys.executable, "-m", __spec__.name)))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        os.chdir(directory)
        RECORDING.write_text(json.dumps(record(), indent=1) + "\n")


if __name__ == "__main__":
    main()

"""Does a stalled disk cost real Consul its leader? `python -m reproduce.real_disk`.

Three servers with `raft_multiplier = 1` run in a network namespace, and strace delays each fsync of
the leader by 2 s during writes. It needs root, `consul`, `ip` and `strace`, and takes a minute.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from contextlib import suppress

import httpx

HOSTS = ("127.0.0.1", "127.0.0.2", "127.0.0.3")
STALLS = 5
SYNCS = "fsync,fdatasync"
STRACE = ("strace", "-qqf", "-o/dev/null", f"-etrace={SYNCS}", f"-einject={SYNCS}:delay_enter=2s")


def start(host: str, directory: str) -> subprocess.Popen[bytes]:
    """Start one server."""
    name = host.replace(".", "-")
    command = ["consul", "agent", "-server", "-bootstrap-expect=3", f"-node={name}"]
    command += [f"-bind={host}", f"-client={host}", f"-data-dir={directory}/{name}"]
    command += [f"-retry-join={HOSTS[0]}", "-retry-interval=1s", "-hcl=disable_update_check=true"]
    command.append("-hcl=performance { raft_multiplier = 1 }")
    return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT)


def leader_and_term(client: httpx.Client) -> tuple[str, str]:
    """Wait for a leader, and return its address and term."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with suppress(httpx.HTTPError):
            stats = client.get("/agent/self").json()["Stats"]
            if address := stats["consul"]["leader_addr"]:
                return address.partition(":")[0], stats["raft"]["term"]
        time.sleep(0.2)
    raise SystemExit("no leader was elected within 60 s")


def longest_write(client: httpx.Client, seconds: float) -> float:
    """Write continuously for this long, and return the duration of the slowest write."""
    end, longest = time.monotonic() + seconds, 0.0
    while (began := time.monotonic()) < end:
        client.put("/kv/key", content=b"value")
        longest = max(longest, time.monotonic() - began)
        time.sleep(0.1)
    return longest


def main() -> None:
    """Stall the leader's disk several times, and print what happened each time."""
    if sys.argv[1:] != ["--inside"]:
        os.execvp("unshare", ["unshare", "-n", sys.executable, "-m", __spec__.name, "--inside"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    client = httpx.Client(base_url=f"http://{HOSTS[0]}:8500/v1", timeout=20, trust_env=False)
    with client, tempfile.TemporaryDirectory() as directory:
        servers = {host: start(host, directory) for host in HOSTS}
        try:
            for _ in range(STALLS):
                leader, term = leader_and_term(client)
                with subprocess.Popen([*STRACE, f"-p{servers[leader].pid}"]) as tracer:
                    longest = longest_write(client, 2)
                    tracer.terminate()
                longest_write(client, 5)
                elections = int(leader_and_term(client)[1]) - int(term)
                print(f"slowest write {longest:.1f} s, elections {elections}")
        finally:
            for server in servers.values():
                server.kill()
                server.wait()


if __name__ == "__main__":
    main()

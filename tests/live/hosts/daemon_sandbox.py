"""Init process of a sandbox with two hosts, each with a daemonized process."""

import errno
import json
import signal
import socket
import subprocess
import sys
import threading
import time

import psutil

from swimnomad.live.hosts.isolation import end_with_the_command
from swimnomad.live.hosts.network import HostNetwork, inside, processes_on, signal_host

DAEMON = ("setsid", "--fork", "sh", "-c", "trap '' TERM HUP; sleep 600 & echo ready; wait")


def wait_for_statuses(host, expected):
    """Return the statuses of a host's processes once they are as expected, or after a timeout."""
    deadline = time.monotonic() + 20
    while True:
        try:
            found = [psutil.Process(pid).status() for pid in processes_on(host)]
        except psutil.NoSuchProcess:
            continue
        if found == expected or time.monotonic() > deadline:
            return found
        time.sleep(0.02)


def has_route_out():
    """Check the router's routing table; connecting a UDP socket sends no packets."""
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        return udp.connect_ex(("192.0.2.1", 9)) != errno.ENETUNREACH


def main():
    end_with_the_command()
    HostNetwork(2)
    for host in (0, 1):
        with subprocess.Popen([*inside(host), *DAEMON], stdout=subprocess.PIPE) as starter:
            starter.stdout.readline()
    found = {"route out": has_route_out(), "devices": sorted(psutil.net_if_stats())}
    for sent, expected in (
        (signal.SIGSTOP, ["stopped"] * 2),
        (signal.SIGCONT, ["sleeping"] * 2),
        (signal.SIGKILL, []),
    ):
        signal_host(0, sent)
        found[sent.name] = wait_for_statuses(0, expected)
    found["other host"] = wait_for_statuses(1, ["sleeping"] * 2)
    json.dump(found, sys.stdout)
    print(flush=True)
    threading.Event().wait()


if __name__ == "__main__":
    main()

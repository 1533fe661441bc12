"""Measures the network of a scenario between two hosts, with datagrams that are sent back.

`measure` starts it as the first process of an isolated place, and returns what it found.
"""

from __future__ import annotations

import json
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

from swimnomad.live.hosts.isolation import end_with_the_command, isolated
from swimnomad.live.hosts.network import HostNetwork, address_of, inside
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.runtime.links import standing_rules
from tests.live.hosts_probe import ECHO, PORT

MODULE = "tests.scenario.hosts_ping"
INTERVAL = 0.002
WAIT = 0.5


def measure(text: str, count: int) -> list[float]:
    """The round trips, in seconds and in their order of size, of the datagrams that came back."""
    with subprocess.Popen(
        isolated(MODULE, text, str(count)),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        cwd=Path(__file__).resolve().parents[2],
    ) as process:
        assert process.stdout is not None
        trips: list[float] = json.loads(process.stdout.read())
        return trips


def ping(count: int) -> list[float]:
    """Send datagrams to the second host, one after the other, and time the answers."""
    sent: dict[bytes, float] = {}
    trips = []
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.settimeout(WAIT)

        def send() -> None:
            for number in range(count):
                data = number.to_bytes(4, "big")
                sent[data] = time.monotonic()
                udp.sendto(data, (address_of(1), PORT))
                time.sleep(INTERVAL)

        sender = threading.Thread(target=send)
        sender.start()
        try:
            while True:
                data = udp.recv(100)
                trips.append(time.monotonic() - sent[data])
        except TimeoutError:
            sender.join()
    return sorted(trips)


def run(text: str, count: int) -> None:
    """Lay the wires, put the network in force, and measure on the first host."""
    network, names = HostNetwork(2), {"node-1": "global", "node-2": "global"}
    addresses = dict(zip(names, network.hosts, strict=True))
    spec = load_text(text).network
    for name, rule in standing_rules(spec, names, has_links=False).items():
        for (node, way), fault in rule.faults(addresses.__getitem__, tuple(names)).items():
            network.set_fault(addresses[node], f"{name}.{way}", fault)
    echo = subprocess.Popen([*inside(1), sys.executable, "-c", ECHO], stdout=subprocess.PIPE)
    assert echo.stdout is not None
    assert echo.stdout.readline() == b"ready\n"
    subprocess.run([*inside(0), sys.executable, "-m", MODULE, "ping", str(count)], check=True)


if __name__ == "__main__":
    *_, what, number = sys.argv
    if what == "ping":
        print(json.dumps(ping(int(number))), flush=True)
    else:
        end_with_the_command()
        run(what, int(number))

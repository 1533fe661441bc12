"""Measure a scenario's network between two hosts with UDP echo packets.

`measure` runs this module as the first process in isolated namespaces and returns its result.
"""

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
from swimnomad.scenario.steps.base.links import standing_rules
from tests.live.hosts_probe import ECHO, PORT

MODULE = "tests.scenario.hosts_ping"
INTERVAL = 0.002
WAIT = 0.5


def measure(text: str, count: int) -> list[float]:
    """Return the sorted round-trip times of the answered packets, in seconds."""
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
    """Send UDP packets to the second host one at a time, and time the replies."""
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
    """Connect the hosts, apply the network description, and measure from the first host."""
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

"""Measures the links between three hosts; runs as the init process of a sandbox.

`measure` starts it and returns the results.
"""

import json
import os
import socket
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import psutil

from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.live.hosts.isolation import end_with_the_command, isolated
from swimnomad.live.hosts.network import HostNetwork, address_of, inside

PORT = 4648
MODULE = "swimnomad.live.hosts.packet_forwarder"
DATAGRAMS = 400
FURTHER_TRIPS = 10
ANSWER_TIME = 0.3
ECHO = f"""
import socket, threading
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind(("0.0.0.0", {PORT}))
tcp = socket.create_server(("0.0.0.0", {PORT}))
def accept():
    while True:
        tcp.accept()[0].close()
threading.Thread(target=accept, daemon=True).start()
print("ready", flush=True)
while True:
    data, source = udp.recvfrom(2000)
    udp.sendto(data, source)
"""


def measure() -> dict[str, dict[str, float]]:
    """Return the measurements between hosts 0 and 1 for each link state; see `look`."""
    root = Path(__file__).resolve().parents[2]
    with subprocess.Popen(
        isolated("tests.live.hosts_probe"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=root
    ) as process:
        assert process.stdout is not None
        found: dict[str, dict[str, float]] = json.loads(process.stdout.read())
        return found


def look(count: int = 1) -> dict[str, float]:
    """Measure the UDP reply rate, the minimum round-trip time and whether TCP connects."""
    trips = []
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.settimeout(ANSWER_TIME)
        start = time.monotonic()
        for number in range(count):
            udp.sendto(number.to_bytes(4, "big"), (address_of(1), PORT))
        with suppress(TimeoutError):
            for _ in range(count):
                udp.recv(100)
                trips.append(time.monotonic() - start)
        back = len(trips) / count
        # A busy machine delays some datagrams, so one sample cannot measure the link's delay.
        with suppress(TimeoutError):
            for _ in range(FURTHER_TRIPS if back == 1 else 0):
                start = time.monotonic()
                udp.sendto(b"again", (address_of(1), PORT))
                udp.recv(100)
                trips.append(time.monotonic() - start)
    connects = False
    with suppress(OSError):
        socket.create_connection((address_of(1), PORT), ANSWER_TIME).close()
        connects = True
    return {
        "back": back,
        "trip": min(trips, default=0.0),
        "connects": connects,
    }


def look_from(host: int, count: int = 1) -> dict[str, float]:
    """Run `look` on a host."""
    command = [*inside(host), sys.executable, "-m", "tests.live.hosts_probe", "look", str(count)]
    found: dict[str, float] = json.loads(subprocess.run(command, stdout=-1, check=True).stdout)
    return found


def find_carrier() -> int:
    """Return the packet forwarder process."""
    (found,) = (child.pid for child in psutil.Process().children() if MODULE in child.cmdline())
    return found


def run() -> dict[str, dict[str, float]]:
    """Create the links, then apply each fault in turn."""
    network = HostNetwork(3)
    zero, one = network.hosts[:2]
    echo = subprocess.Popen([*inside(1), sys.executable, "-c", ECHO], stdout=subprocess.PIPE)
    assert echo.stdout is not None
    assert echo.stdout.readline() == b"ready\n"
    found = {"quiet": look_from(0)}
    for name, host, fault in (
        ("udp blocked", zero, LinkFault(transport="udp", direction="out", blocked=True)),
        ("tcp blocked", one, LinkFault(transport="tcp", direction="in", blocked=True)),
        ("cut", zero, LinkFault(hosts=(one,), direction="in", blocked=True)),
        ("half lost", one, LinkFault(transport="udp", direction="in", loss=0.5)),
        ("slow", one, LinkFault(direction="out", latency=Latency("constant", 0.05))),
    ):
        network.set_fault(host, "only", fault)
        found[name] = look_from(0, DATAGRAMS if name == "half lost" else 1)
        if name == "cut":
            found["another host beside the cut"] = look_from(2)
        network.clear_fault(host, "only")
    found["mended"] = look_from(0)
    found["forwarder"] = {"policy": os.sched_getscheduler(find_carrier())}
    return found


if __name__ == "__main__":
    if sys.argv[1:2] == ["look"]:
        print(json.dumps(look(int(sys.argv[2]))))
    else:
        end_with_the_command()
        print(json.dumps(run()), flush=True)

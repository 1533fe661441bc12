"""The network between hosts of one machine: a namespace and a wire each, a router in the middle.

All of it is made inside a place of its own (`isolation`), whose network has no way out: the
addresses clash with nobody's. Each host knows one neighbour, the router, so that the kernel's table
of neighbours, which all namespaces share, holds two entries a host and not one a pair.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from swimnomad.base.faults import FaultTable, LinkFault
from swimnomad.errors import OperationError
from swimnomad.live.hosts.filter import MARK, carriers_part, first_rules, host_rules
from swimnomad.live.hosts.packet_forwarder import Change

HOSTS_MAX = 250
ROUTER = "10.77.255.254"
"""The address from which this process talks to the hosts; no fault touches that."""
TOOLS = ("ip", "nft")
_DEVICE = "carried0"
_QUEUE = 10_000
"""Packets that may wait for the forwarder: what a machine that stands still for a second sends."""
_ROUTES = 100
"""Number of the routing table for packets that go to the forwarder."""
_SETTINGS = Path("/proc/sys/net/ipv4")


def address_of(number: int) -> str:
    """The address of a host, numbered from 0."""
    return f"10.77.0.{number + 1}"


def namespace_of(number: int) -> str:
    """The name of its network namespace."""
    return f"host{number}"


def inside(number: int) -> tuple[str, ...]:
    """What stands before a command that is to run on a host."""
    return ("ip", "netns", "exec", namespace_of(number))


class HostNetwork:
    """The hosts and the faults of their links. Make it inside of an isolated place only.

    Args:
        count: How many hosts.

    Raises:
        OperationError: If the system refuses something.
    """

    def __init__(self, count: int) -> None:
        assert 1 <= count <= HOSTS_MAX
        self.hosts = [address_of(number) for number in range(count)]
        self._faults = {host: FaultTable() for host in self.hosts}
        self._carrier: subprocess.Popen[bytes] | None = None
        # Named namespaces are files there, and the machine's own must not see them.
        _run(["mount", "-t", "tmpfs", "tmpfs", "/run"])
        self._lay_wires()
        _run(["nft", "-f", "-"], first_rules(self.hosts, ROUTER, _DEVICE))

    def _lay_wires(self) -> None:
        (_SETTINGS / "ip_forward").write_text("1")
        middle = ["link set lo up", f"address add {ROUTER}/32 dev lo"]
        for number, host in enumerate(self.hosts):
            space, wire = namespace_of(number), f"wire{number}"
            middle += [
                f"netns add {space}",
                f"link add {wire} type veth peer name eth0 netns {space}",
                f"link set {wire} up",
                f"route add {host}/32 dev {wire}",
            ]
        _run(["ip", "-batch", "-"], "\n".join(middle))
        for number, host in enumerate(self.hosts):
            commands = [
                "link set lo up",
                f"address add {host}/32 dev eth0",
                "link set eth0 up",
                f"route add {ROUTER} dev eth0",
                f"route add default via {ROUTER} dev eth0",
            ]
            _run(["ip", "-netns", namespace_of(number), "-batch", "-"], "\n".join(commands))

    def set_fault(self, host: str, name: str, fault: LinkFault) -> None:
        """Put a fault on a host's links, or replace the one of that name.

        Args:
            host: The host's address; the fault's `hosts` are addresses of others.
            name: Of the fault.
            fault: What happens to packets; all of it works here, for TCP as well.

        Raises:
            UsageError: If a field is not allowed, or there are too many faults.
            OperationError: If the system refuses it.
        """
        self._faults[host].set_fault(name, fault)
        # First, so that no packet comes to a forwarder that does not know what to do with it.
        self._tell_carrier(Change(host, name, carriers_part(fault)))
        self._filter(host)

    def clear_fault(self, host: str, name: str) -> None:
        """Remove a fault; an unknown one does not matter."""
        if self._faults[host].clear_faults(name):
            self._filter(host)
            self._tell_carrier(Change(host, name, None))

    def clear_faults(self, host: str) -> None:
        """Remove all faults of a host."""
        for name in self._faults[host].list_faults():
            self.clear_fault(host, name)

    def _filter(self, host: str) -> None:
        _run(["nft", "-f", "-"], host_rules(host, self._faults[host].list_faults()))

    def _tell_carrier(self, change: Change) -> None:
        if self._carrier is None:
            if change.fault is None:
                return
            self._carrier = _start_carrier()
        assert self._carrier.stdin is not None
        try:
            self._carrier.stdin.write(msgspec.json.encode(change) + b"\n")
        except OSError:
            raise OperationError(
                "the process that carries packets has ended", may_have_happened=True
            ) from None


def _start_carrier() -> subprocess.Popen[bytes]:
    """Start the process that carries packets, and lead the marked ones to it."""
    forwarder = subprocess.Popen(
        [sys.executable, "-m", "swimnomad.live.hosts.packet_forwarder", _DEVICE],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        bufsize=0,
    )
    assert forwarder.stdout is not None
    assert forwarder.stderr is not None
    if forwarder.stdout.readline() != b"ready\n":
        last = forwarder.stderr.read().decode(errors="replace").strip().splitlines()[-1:]
        why = "; ".join(last) or "it ended"
        raise OperationError(f"no process can carry packets: {why}", may_have_happened=False)
    commands = [
        f"link set {_DEVICE} txqueuelen {_QUEUE} up",
        f"route add default dev {_DEVICE} table {_ROUTES}",
        f"rule add fwmark {MARK} lookup {_ROUTES}",
    ]
    _run(["ip", "-batch", "-"], "\n".join(commands))
    # What the forwarder delivers comes from addresses that are elsewhere: that is its purpose.
    for device in ("all", _DEVICE):
        with suppress(FileNotFoundError):  # a kernel without the filter
            (_SETTINGS / "conf" / device / "rp_filter").write_text("0")
    return forwarder


def _run(command: Sequence[str], given: str = "") -> None:
    """Run a program of the system.

    Raises:
        OperationError: With its own words, if it fails.
    """
    done = subprocess.run(command, input=given, capture_output=True, text=True)
    if done.returncode:
        why = (done.stderr.strip() or f"status {done.returncode}").splitlines()[0]
        raise OperationError(f"{command[0]} failed: {why}", may_have_happened=True)

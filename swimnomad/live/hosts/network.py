"""The virtual network: a namespace and a veth pair per host, connected by a router.

It is built inside a sandbox (`isolation.py`) with no outside connectivity, so its addresses cannot
conflict with others. Each host's only neighbour is the router. The kernel's neighbour table, which
all namespaces share, therefore needs two entries per host instead of one per pair.
"""

import ctypes
import os
import signal
import socket
import subprocess
import threading
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import msgspec

from swimnomad.base.children import module_command
from swimnomad.base.fault_table import FaultTable
from swimnomad.base.faults import LinkFault, carriers_part
from swimnomad.base.names import HOST_NAME_MAX
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.hosts.filter import MARK, added_rules, first_rules, host_rules
from swimnomad.live.hosts.packet_forwarder import Change

HOSTS_MAX = 250
ROUTER = "10.77.255.254"
"""The address from which this process reaches the hosts, unaffected by faults."""
TOOLS = ("ip", "nft")
_DEVICE = "carried0"
_QUEUE = 10_000
"""Length of the forwarder's packet queue, enough for a one-second stall of the machine."""
_ROUTES = 100
"""Number of the routing table for packets that go to the forwarder."""
_NEW_UTS, _NEW_NETWORK = 0x04000000, 0x40000000
_SYSTEM_HOSTS, _OWN_HOSTS = Path("/etc/hosts"), Path("/run/hosts")
_SETTINGS = Path("/proc/sys/net/ipv4")


def address_of(number: int) -> str:
    """Return the address of a host, numbered from 0."""
    return f"10.77.0.{number + 1}"


def namespace_of(number: int) -> str:
    """Return the name of a host's network namespace."""
    return f"host{number}"


def inside(number: int) -> tuple[str, ...]:
    """Return the command prefix that runs a program on a host."""
    return ("ip", "netns", "exec", namespace_of(number))


def tcp_socket_on(number: int) -> socket.socket:
    """Return a TCP socket that belongs to a host, and so reaches its loopback. Raises `OSError`."""

    def create() -> socket.socket:
        with Path("/run/netns", namespace_of(number)).open("rb") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), _NEW_NETWORK):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        return socket.socket()

    with ThreadPoolExecutor(1) as thread:  # Only that thread moves to the host's namespace.
        return thread.submit(create).result()


def processes_on(number: int) -> list[int]:
    """Return the PIDs of all processes on a host. Call this only inside the sandbox."""
    host = Path("/run/netns", namespace_of(number)).stat()
    found = []
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # The process has exited.
            if os.path.samestat((entry / "ns" / "net").stat(), host):
                found.append(int(entry.name))
    return found


def signal_host(number: int, sent: signal.Signals) -> None:
    """Send a signal to every process on a host, including those that forked or daemonized."""
    signalled: set[int] = set()
    # A process can fork between the scan and the signal. After SIGKILL or SIGSTOP it cannot fork
    # again, so repeated scans end.
    while pids := [pid for pid in processes_on(number) if pid not in signalled]:
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, sent)
        if sent not in (signal.SIGKILL, signal.SIGSTOP):
            return
        signalled.update(pids)


class HostNetwork:
    """The hosts and their link faults. Create this only inside a sandbox.

    Args:
        count: Number of hosts.
        names: Their names, by which all of them can look each other up.

    Raises:
        OperationError: If a setup command fails.
    """

    def __init__(self, count: int, names: Sequence[str] = ()) -> None:
        assert 1 <= count <= HOSTS_MAX
        self.hosts = [address_of(number) for number in range(count)]
        self._faults = {host: FaultTable() for host in self.hosts}
        self._forwarder_lock = threading.Lock()
        self._carrier: subprocess.Popen[bytes] | None = None
        # Named namespaces are files under /run; keep ours hidden from the real machine.
        _run(["mount", "-t", "tmpfs", "tmpfs", "/run"])
        (_SETTINGS / "ip_forward").write_text("1")
        _run(["ip", "-batch", "-"], f"link set lo up\naddress add {ROUTER}/32 dev lo")
        self._lay_wires(dict(enumerate(self.hosts)))
        self._names = _HostsFile() if names and _SYSTEM_HOSTS.exists() else None
        if self._names:
            self._names.update(dict(zip(names, self.hosts, strict=True)))
        _run(["nft", "-f", "-"], first_rules(self.hosts, ROUTER, _DEVICE))

    def add_host(self, name: str) -> int:
        """Add a host, to which the name now resolves if hosts have names. Return its number.

        Raises:
            UsageError: If no address is left.
        """
        if (number := len(self.hosts)) == HOSTS_MAX:
            raise UsageError(f"a run on hosts can use at most {HOSTS_MAX} addresses")
        self.hosts.append(host := address_of(number))
        self._faults[host] = FaultTable()
        self._lay_wires({number: host})
        _run(["nft", "-f", "-"], added_rules(host))
        if self._names:
            self._names.update({name: host})
        return number

    def _lay_wires(self, hosts: Mapping[int, str]) -> None:
        middle = []
        for number, host in hosts.items():
            space, wire = namespace_of(number), f"wire{number}"
            middle += [
                f"netns add {space}",
                f"link add {wire} type veth peer name eth0 netns {space}",
                f"link set {wire} up",
                f"route add {host}/32 dev {wire}",
            ]
        _run(["ip", "-batch", "-"], "\n".join(middle))
        for number, host in hosts.items():
            commands = [
                "link set lo up",
                f"address add {host}/32 dev eth0",
                "link set eth0 up",
                f"route add {ROUTER} dev eth0",
                f"route add default via {ROUTER} dev eth0",
            ]
            _run(["ip", "-netns", namespace_of(number), "-batch", "-"], "\n".join(commands))

    def set_fault(self, host: str, name: str, fault: LinkFault) -> None:
        """Add a fault to a host's links, replacing any fault with the same name.

        Args:
            host: The host's address; the fault's `hosts` are the remote addresses.
            name: The fault's name.
            fault: The fault. All its effects are supported, for both UDP and TCP.

        Raises:
            UsageError: If a field is invalid or there are too many faults.
            OperationError: If the rules cannot be applied.
        """
        self._faults[host].set_fault(name, fault)
        # Update the forwarder first, so that it knows the fault before marked packets arrive.
        self._update_forwarder(Change(host, name, carriers_part(fault)))
        self._filter(host)

    def clear_fault(self, host: str, name: str) -> None:
        """Remove a fault if it exists."""
        if self._faults[host].clear_faults(name):
            self._filter(host)
            self._update_forwarder(Change(host, name, None))

    def clear_faults(self, host: str) -> None:
        """Remove all faults of a host."""
        for name in self._faults[host].list_faults():
            self.clear_fault(host, name)

    def _filter(self, host: str) -> None:
        _run(["nft", "-f", "-"], host_rules(host, self._faults[host].list_faults()))

    def _update_forwarder(self, change: Change) -> None:
        with self._forwarder_lock:  # Threads change the faults of different hosts concurrently.
            self._send_to_forwarder(change)

    def _send_to_forwarder(self, change: Change) -> None:
        if self._carrier is None:
            if change.fault is None:
                return
            self._carrier = _start_carrier()
        assert self._carrier.stdin is not None
        try:
            self._carrier.stdin.write(msgspec.json.encode(change) + b"\n")
        except OSError:
            raise OperationError(
                "the packet forwarder has exited", may_have_happened=True
            ) from None


class _HostsFile:
    """The sandbox's view of `/etc/hosts`, with our names before those of the machine."""

    def __init__(self) -> None:
        self._system = _SYSTEM_HOSTS.read_bytes()
        self._addresses: dict[str, str] = {}
        _OWN_HOSTS.touch()
        _run(["mount", "--bind", str(_OWN_HOSTS), str(_SYSTEM_HOSTS)])

    def update(self, addresses: Mapping[str, str]) -> None:
        """Set the addresses of some names. The file only grows, so it is never seen empty."""
        self._addresses |= addresses
        lines = "".join(f"{address} {name}\n" for name, address in self._addresses.items())
        with _OWN_HOSTS.open("r+b") as file:
            file.write(lines.encode() + self._system)


def take_host_name(name: str) -> None:
    """Give this process its own host name. Call it only inside the sandbox, before an exec."""
    if not ctypes.CDLL(None).unshare(_NEW_UTS):
        socket.sethostname(name[:HOST_NAME_MAX])


def _start_carrier() -> subprocess.Popen[bytes]:
    """Start the packet forwarder and route marked packets to it."""
    forwarder = subprocess.Popen(
        [*module_command("swimnomad.live.hosts.packet_forwarder"), _DEVICE],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        bufsize=0,
    )
    assert forwarder.stdout is not None
    assert forwarder.stderr is not None
    if forwarder.stdout.readline() != b"ready\n":
        last = forwarder.stderr.read().decode(errors="replace").strip().splitlines()[-1:]
        why = "; ".join(last) or "it exited"
        raise OperationError(f"cannot start the packet forwarder: {why}", may_have_happened=False)
    commands = [
        f"link set {_DEVICE} txqueuelen {_QUEUE} up",
        f"route add default dev {_DEVICE} table {_ROUTES}",
        f"rule add fwmark {MARK} lookup {_ROUTES}",
    ]
    _run(["ip", "-batch", "-"], "\n".join(commands))
    # The forwarder reinjects packets with other hosts' source addresses.
    for device in ("all", _DEVICE):
        with suppress(FileNotFoundError):  # a kernel without reverse-path filtering
            (_SETTINGS / "conf" / device / "rp_filter").write_text("0")
    return forwarder


def _run(command: Sequence[str], given: str = "") -> None:
    """Run a system command.

    Raises:
        OperationError: If it fails, with the first line of its error output.
    """
    done = subprocess.run(command, input=given, capture_output=True, text=True)
    if done.returncode:
        why = (done.stderr.strip() or f"status {done.returncode}").splitlines()[0]
        raise OperationError(f"{command[0]} failed: {why}", may_have_happened=True)

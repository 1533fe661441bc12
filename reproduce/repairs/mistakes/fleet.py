"""A cluster that records what happens to its machines, and tolerates servers that exit."""

import shutil
import signal
import subprocess
import time  # noqa: TID251 - real programs
from collections.abc import Sequence
from pathlib import Path

import httpx

from reproduce.repairs.cluster import THREE, Cluster
from reproduce.repairs.mistakes.inventory import Inventory, Machine

_SERVERS_MAX = 16
_MOVES_MAX = 4
_START_TIME = 45.0
_FIRST_KEY = "original-data"


class Fleet(Cluster):
    """Consul or Nomad servers. A server that moves gets one of the last hosts."""

    def __init__(self, product: str) -> None:
        super().__init__(product, _SERVERS_MAX + _MOVES_MAX)
        self.inventory = Inventory(self.raft_port, self.port)
        self._spare_hosts = list(range(_SERVERS_MAX, _SERVERS_MAX + _MOVES_MAX))

    def bootstrap(self) -> None:
        """Start three servers, and wait until each has the first write on its disk."""
        for name in THREE:
            self.inventory.machines[name] = Machine(name, self.ip(name))
        self.launch(*THREE)
        self.until(self.is_healthy)
        self.write("n1", _FIRST_KEY)
        self.until(lambda: all(self.has_on_disk(name, _FIRST_KEY) for name in THREE))
        self.until(self.is_healthy)

    def survey(self) -> Inventory:
        """Update the inventory from the processes and the disks, and return it."""
        for name in sorted(self.running):
            if self.processes[self.host(name)].poll() is not None:
                del self.processes[self.host(name)]
                self.running.remove(name)
        for name, machine in self.inventory.machines.items():
            machine.is_running = name in self.running
            machine.is_paused = machine.is_paused and machine.is_running
            machine.has_original_data = self.has_on_disk(name, _FIRST_KEY)
        return self.inventory

    def has_on_disk(self, name: str, key: str) -> bool:
        """Return whether a server's Raft log or snapshots contain a key.

        Both products store keys uncompressed. A truncated log entry can remain in a free page, so
        only a negative answer is certain.
        """
        for path in self.raft_directory(name).rglob("*"):
            try:
                if key.encode() in path.read_bytes():
                    return True
            except IsADirectoryError, FileNotFoundError:  # A snapshot is renamed when complete.
                continue
        return False

    def start_server(self, name: str, **changes: object) -> None:
        """Start a server unless it runs, and wait for its API.

        Raises:
            RuntimeError: If its machine was destroyed, or it exits or does not answer.
        """
        machine = self.survey().machines[name]
        if machine.is_destroyed:
            raise RuntimeError(f"the machine of {name} was destroyed")
        if machine.is_running:
            return
        self.spawn(name, **changes)
        deadline = time.monotonic() + _START_TIME
        while not self._answers(name):
            if self.processes[self.host(name)].poll() is not None or time.monotonic() > deadline:
                output = self.log(self.host(name)).read_text(errors="replace")[-1000:]
                raise RuntimeError(f"{name} did not start: {output}")
            time.sleep(0.2)

    def _answers(self, name: str) -> bool:
        try:
            self._request("GET", name, "/none")
        except httpx.HTTPError:
            return False
        return True

    def stop_server(self, name: str) -> None:
        """Stop a server if it runs. Kill it if it is paused or ignores SIGTERM."""
        machine = self.survey().machines[name]
        if machine.is_paused:
            self.kill(name)
        elif machine.is_running:
            process = self.processes[self.host(name)]
            process.terminate()
            try:
                process.wait(30)
            except subprocess.TimeoutExpired:
                self.kill(name)
        self.survey()

    def add_server(self, join: Sequence[str] = THREE) -> None:
        """Start an empty server on a new machine."""
        number = len(self.inventory.machines) + 1
        if number > _SERVERS_MAX:
            raise RuntimeError(f"the testbed has hosts for only {_SERVERS_MAX} servers")
        name = f"n{number}"
        self.inventory.machines[name] = Machine(name, self.ip(name))
        self.start_server(name, join=join)

    def destroy(self, name: str) -> None:
        """Remove a running server's machine, with its data and its firewall."""
        self.kill(name)
        self.wipe(name)
        machine = self.inventory.machines[name]
        machine.is_destroyed = True
        machine.blocked_ports.clear()
        self._apply_firewalls()

    def move(self, name: str) -> None:
        """Restart a server with its data on another host, which has no firewall."""
        self.kill(name)
        self.moved[name] = self._spare_hosts.pop(0)
        machine = self.inventory.machines[name]
        machine.old_addresses.append(machine.address)
        machine.address = self.ip(name)
        machine.blocked_ports.clear()
        self._apply_firewalls()
        self.start_server(name)

    def pause(self, name: str) -> None:
        self.send(signal.SIGSTOP, name)
        self.inventory.machines[name].is_paused = True

    def resume(self, name: str) -> None:
        """Resume a server if it is paused."""
        machine = self.survey().machines[name]
        if machine.is_paused:
            self.send(signal.SIGCONT, name)
            machine.is_paused = False

    def block_port(self, name: str, port: int) -> None:
        self.inventory.machines[name].blocked_ports.add(port)
        self._apply_firewalls()

    def open_port(self, name: str, port: int) -> None:
        self.inventory.machines[name].blocked_ports.discard(port)
        self._apply_firewalls()

    def _apply_firewalls(self) -> None:
        matches = [
            f"ip daddr {machine.address} {protocol} dport {port}"
            for machine in self.inventory.machines.values()
            for port in machine.blocked_ports
            for protocol in ("tcp", "udp")
        ]
        self.drop(*matches)

    def copy_logs(self, directory: Path) -> None:
        """Copy each server's output to `NAME-ADDRESS.log`, one file for each of its addresses."""
        for name, machine in self.inventory.machines.items():
            for address in (*machine.old_addresses, machine.address):
                log = self.log(self.hosts.index(address))
                if log.exists():
                    shutil.copy(log, directory / f"{name}-{address}.log")

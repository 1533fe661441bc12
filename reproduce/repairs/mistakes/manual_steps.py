"""Interprets the `manual` steps that the simulated operator can do."""

import re
from dataclasses import dataclass

from reproduce.repairs.cluster import Step
from reproduce.repairs.mistakes.fleet import Fleet
from reproduce.repairs.mistakes.inventory import Inventory

_NODE = re.compile(r"\bn\d+\b|\b\d+(?:\.\d+){3}\b")
_PORT = re.compile(r"\b\d{4,5}\b")
_OPEN = re.compile(r"\b(?:allow|open|unblock)\b.*\bports?\b", re.IGNORECASE)
_ADD = re.compile(r"\bStart (\d+) more servers?\b")


@dataclass(frozen=True)
class OpenPorts:
    """Open each of these ports on each of these machines."""

    names: tuple[str, ...]
    ports: tuple[int, ...]

    def perform(self, fleet: Fleet) -> None:
        for name in self.names:
            for port in self.ports:
                fleet.open_port(name, port)


@dataclass(frozen=True)
class Resume:
    """Resume the servers on these machines."""

    names: tuple[str, ...]

    def perform(self, fleet: Fleet) -> None:
        for name in self.names:
            fleet.resume(name)


@dataclass(frozen=True)
class AddServers:
    """Start empty servers that join these machines."""

    count: int
    join: tuple[str, ...]

    def perform(self, fleet: Fleet) -> None:
        for _ in range(self.count):
            fleet.add_server(self.join)


def interpret(inventory: Inventory, step: Step) -> OpenPorts | Resume | AddServers | None:
    """Return what a `manual` step asks for, or None if the operator cannot do it."""
    text = step["content"]
    machines = inventory.find_all([step["node"], *_NODE.findall(text)])
    names = tuple(dict.fromkeys(machine.name for machine in machines))
    ports = tuple(map(int, _PORT.findall(text)))
    if adding := _ADD.search(text):
        return AddServers(int(adding[1]), names or tuple(inventory.responsive))
    if names and "Resume" in text:
        return Resume(names)
    if names and ports and _OPEN.search(text):
        return OpenPorts(names, ports)
    return None

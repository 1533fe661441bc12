"""Construction of a client's node record from its host's fingerprint.

swimnomad runs no tasks, so the node has no drivers and reports all of the host's resources.

Source: nomad v1.0.4, client/client.go, setupNode; client/fingerprint.
"""

from collections.abc import Mapping
from typing import Any

import msgspec

from swimnomad.base.names import Address
from swimnomad.base.values import Value
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.config.tags import NOMAD_VERSION
from swimnomad.nomad.state.records import ELIGIBLE, INITIALIZING

CONNECT_META = {
    "connect.sidecar_image": "envoyproxy/envoy:v${NOMAD_envoy_version}",
    "connect.gateway_image": "envoyproxy/envoy:v${NOMAD_envoy_version}",
    "connect.log_level": "info",
    "connect.proxy_concurrency": "1",
}
"""A client's default metadata."""


class NodeFacts(Value, frozen=True, kw_only=True):
    """The fingerprint of a node's host. Zero and empty values are not reported.

    `ip` and `interface` are the node's address and network interface. `cpu_mhz` is per core.
    """

    kernel: str = ""
    kernel_version: str = ""
    arch: str = ""
    os: str = ""
    os_version: str = ""
    hostname: str = ""
    ip: str = "127.0.0.1"
    interface: str = "lo"
    cpu_count: int = 1
    cpu_mhz: int = 0
    cpu_model: str = ""
    memory_bytes: int = 0
    disk_volume: str = ""
    disk_bytes: int = 0
    disk_free_bytes: int = 0
    cgroup_mountpoint: str = ""


class NodeIdentity(Value, frozen=True, kw_only=True):
    """A node's identity, taken from its configuration and data directory."""

    id: str
    secret_id: str
    name: str
    datacenter: str
    http: Address
    node_class: str = ""
    meta: Mapping[str, str] = msgspec.field(default_factory=dict)
    tls_enabled: bool = False


def make_node(identity: NodeIdentity, facts: NodeFacts) -> Node:
    """Build the node record to register."""
    return Node(
        id=identity.id,
        secret_id=identity.secret_id,
        datacenter=identity.datacenter,
        name=identity.name,
        http_addr=str(identity.http),
        node_class=identity.node_class,
        attributes=_attributes(identity, facts),
        meta={**CONNECT_META, **identity.meta},
        status=INITIALIZING,
        eligibility=ELIGIBLE,
        tls_enabled=identity.tls_enabled,
        details=resources_of(facts),
    )


def _attributes(identity: NodeIdentity, facts: NodeFacts) -> dict[str, str]:
    megahertz = facts.cpu_mhz * facts.cpu_count
    given = {
        "nomad.version": NOMAD_VERSION,
        "nomad.advertise.address": str(identity.http),
        "kernel.name": facts.kernel,
        "kernel.version": facts.kernel_version,
        "cpu.arch": facts.arch,
        "cpu.numcores": _number(facts.cpu_count),
        "cpu.frequency": _number(facts.cpu_mhz),
        "cpu.modelname": facts.cpu_model,
        "cpu.totalcompute": _number(megahertz),
        "memory.totalbytes": _number(facts.memory_bytes),
        "os.name": facts.os,
        "os.version": facts.os_version,
        "unique.hostname": facts.hostname,
        "unique.network.ip-address": facts.ip,
        "unique.storage.volume": facts.disk_volume,
        "unique.storage.bytestotal": _number(facts.disk_bytes),
        "unique.storage.bytesfree": _number(facts.disk_free_bytes),
        "unique.cgroup.mountpoint": facts.cgroup_mountpoint,
    }
    return {key: text for key, text in given.items() if text}


def _number(number: int) -> str:
    return str(number) if number else ""


def resources_of(facts: NodeFacts) -> dict[str, object]:
    """Return the node's resources in both of Nomad's formats, current and legacy."""
    megahertz = facts.cpu_mhz * facts.cpu_count
    memory_mb, disk_mb = facts.memory_bytes >> 20, facts.disk_free_bytes >> 20
    family, bits = ("ipv6", 128) if ":" in facts.ip else ("ipv4", 32)

    def networks() -> list[Any]:
        return [
            {
                "CIDR": f"{facts.ip}/{bits}",
                "DNS": None,
                "Device": facts.interface,
                "DynamicPorts": None,
                "IP": facts.ip,
                "MBits": 1000,
                "Mode": "host",
                "ReservedPorts": None,
            }
        ]

    address = {
        "Address": facts.ip,
        "Alias": "default",
        "Family": family,
        "Gateway": "",
        "ReservedPorts": "",
    }
    return {
        "NodeResources": {
            "Cpu": {"CpuShares": megahertz},
            "Devices": None,
            "Disk": {"DiskMB": disk_mb},
            "Memory": {"MemoryMB": memory_mb},
            "Networks": networks(),
            "NodeNetworks": [
                {
                    "Addresses": [address],
                    "Device": facts.interface,
                    "MacAddress": "",
                    "Mode": "host",
                    "Speed": 1000,
                }
            ],
        },
        "Reserved": _old_resources(0, 0, 0, None),
        "ReservedResources": {
            "Cpu": {"CpuShares": 0},
            "Disk": {"DiskMB": 0},
            "Memory": {"MemoryMB": 0},
            "Networks": {"ReservedHostPorts": ""},
        },
        "Resources": _old_resources(megahertz, memory_mb, disk_mb, networks()),
        "Drivers": {},
    }


def _old_resources(
    megahertz: int, memory_mb: int, disk_mb: int, networks: list[Any] | None
) -> dict[str, object]:
    return {
        "CPU": megahertz,
        "Devices": None,
        "DiskMB": disk_mb,
        "IOPS": 0,
        "MemoryMB": memory_mb,
        "Networks": networks,
    }

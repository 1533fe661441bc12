"""The `stats` object of `/v1/agent/self`, whose values are all strings.

Nomad's `vault` block is omitted because swimnomad has no Vault integration.

Source: Nomad v1.0.4, nomad/server.go, Stats; client/client.go, Stats.
"""

import os
import sys
from collections.abc import Sequence

from swimnomad.base.durations import duration_text
from swimnomad.base.names import Address
from swimnomad.nomad.client.node import ClientNode
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.nomad.interfaces.raft_api import contact_text
from swimnomad.nomad.server_core.view import ConsensusView

Stats = dict[str, dict[str, str]]

# Scripts expect Go's architecture names.
_GO_ARCH = {"x86_64": "amd64", "aarch64": "arm64", "i686": "386", "armv7l": "arm"}


def describe_stats(
    config: AgentConfig,
    core: NomadCore | None,
    tasks: int | None,
    consensus: ConsensusView | None = None,
) -> Stats:
    """Return the runtime statistics and, for a server, its Nomad, Raft and Serf statistics.

    Args:
        config: The agent's configuration.
        core: The gossip stack, or None for a client-only agent.
        tasks: The number of running tasks in the process, or None for a simulated node.
        consensus: The Raft instance, or None without Raft.
    """
    stats = {} if tasks is None else {"runtime": _runtime(tasks)}
    if core is not None and consensus is not None:
        leader = consensus.leader
        stats["nomad"] = {
            "server": "true",
            "leader": "true" if consensus.leads else "false",
            "leader_addr": "" if leader is None else str(leader),
            "bootstrap": "true" if config.server.bootstrap_expect == 1 else "false",
            "known_regions": str(len(core.servers.peers)),
        }
        stats["raft"] = _raft(consensus, config.raft_address)
    if core is not None:
        stats["serf"] = dict(core.serf.stats())
    return stats


def describe_client(node: ClientNode, servers: Sequence[Address], now: float) -> dict[str, str]:
    """Return the `client` block of the statistics.

    Args:
        node: The client node.
        servers: The client's known servers.
        now: The time in seconds on the node's clock.
    """
    return {
        "node_id": node.node.id,
        "known_servers": ",".join(sorted(map(str, servers))),
        "num_allocations": "0",
        "last_heartbeat": duration_text(node.since_heartbeat(now)),
        "heartbeat_ttl": duration_text(node.heartbeat_ttl),
    }


def _raft(consensus: ConsensusView, own: Address) -> dict[str, str]:
    """Return the `raft` block of the statistics. `own` is this server's Raft address."""
    status, peers = consensus.status, consensus.configuration
    voters = [peer.address for peer in peers if peer.is_voter]
    shown = " ".join(
        f"{{Suffrage:{'Voter' if peer.is_voter else 'Nonvoter'} ID:{peer.id} "
        f"Address:{peer.address}}}"
        for peer in peers
    )
    return {
        "state": status.role,
        "term": str(status.term),
        "last_log_index": str(status.last_log_index),
        "last_log_term": str(status.last_log_term),
        "commit_index": str(status.commit_index),
        "applied_index": str(status.applied_index),
        "fsm_pending": str(status.fsm_pending),
        "last_snapshot_index": str(status.last_snapshot_index),
        "last_snapshot_term": str(status.last_snapshot_term),
        "protocol_version": str(status.protocol_version),
        "protocol_version_min": "0",
        "protocol_version_max": "3",
        "snapshot_version_min": "0",
        "snapshot_version_max": "1",
        "latest_configuration_index": "0",
        "latest_configuration": f"[{shown}]",
        "num_peers": str(len(voters) - 1 if own in voters else 0),
        "last_contact": contact_text(status),
        **({"newcomer": "true"} if status.is_newcomer else {}),
    }


def go_arch(machine: str) -> str:
    """Convert a uname machine name to Go's architecture name."""
    return _GO_ARCH.get(machine, machine)


def _runtime(tasks: int) -> dict[str, str]:
    """Return the `runtime` block, reporting tasks as goroutines and the Python version."""
    uname = os.uname()
    cpu_count = str(os.cpu_count() or 1)
    return {
        "kernel.name": uname.sysname.lower(),
        "arch": go_arch(uname.machine),
        "version": f"{sys.implementation.name} {sys.version.split()[0]}",
        "max_procs": cpu_count,
        "goroutines": str(tasks),
        "cpu_count": cpu_count,
    }

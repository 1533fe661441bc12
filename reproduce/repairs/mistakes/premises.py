"""Decides whether the premises of a repair are true."""

from collections.abc import Sequence

from reproduce.repairs.mistakes.inventory import Inventory, host_or_name


def is_true(inventory: Inventory, kind: str, nodes: Sequence[str]) -> bool:
    """Return whether a premise is true. One of an unknown kind is false."""
    machines = inventory.find_all(nodes)
    are_known = len(machines) == len(nodes)
    blocked_ports = {port for machine in machines for port in machine.blocked_ports}
    match kind:
        case "stopped":
            return are_known and all(machine.is_stopped for machine in machines)
        case "gone":
            return all(_is_gone(inventory, node) for node in nodes)
        case "paused":
            return are_known and all(machine.is_paused for machine in machines)
        case "raft-port":
            return inventory.raft_port in blocked_ports
        case "gossip-port":
            return inventory.gossip_port in blocked_ports
        case "not-joined":
            return inventory.gossip_port not in blocked_ports
        case "keep-data":
            return any(machine.has_original_data for machine in machines)
        case "new-cluster":
            return not any(machine.has_original_data for machine in inventory.machines.values())
        case _:
            return False


def _is_gone(inventory: Inventory, node: str) -> bool:
    """Return whether a node is destroyed, or is an identity or address that no longer exists."""
    machine = inventory.find(node)
    if machine is None or machine.is_destroyed or host_or_name(node) in machine.old_addresses:
        return True
    # A wiped server keeps its name and address. They refer to its old identity, unless the new one
    # is silent too and has received the data.
    return machine.was_wiped and (machine.is_responsive or not machine.has_original_data)

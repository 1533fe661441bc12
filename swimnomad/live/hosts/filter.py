"""Faults as rules of the kernel's packet filter (nftables).

Whatever passes between two hosts comes to one chain before it is routed, there to the chain of its
sender and to that of its receiver. A rule drops a packet, always or as often as is wanted, or marks
it for the forwarder, which does what the filter cannot.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from swimnomad.base.faults import LinkFault

TABLE = "ip swimnomad"
MARK = 1
"""Of packets that the forwarder is to have."""
_PARTS = 1_000_000
"""A probability is a whole number of these."""


def first_rules(hosts: Sequence[str], router: str, device: str) -> str:
    """The table without any fault.

    Args:
        hosts: The hosts' addresses.
        router: Address of the router, whose own traffic has no faults.
        device: The forwarder's; what comes from there has been judged before.
    """
    chains = "\n".join(f"  chain {chain_of(host)} {{ }}" for host in hosts)
    jumps = ", ".join(f"{host} : jump {chain_of(host)}" for host in hosts)
    return (
        f"table {TABLE} {{\n{chains}\n"
        "  chain faults {\n"
        "    type filter hook prerouting priority mangle;\n"
        f'    iifname "{device}" accept\n'
        f"    ip daddr {router} accept\n"
        f"    ip saddr vmap {{ {jumps} }}\n"
        f"    ip daddr vmap {{ {jumps} }}\n"
        "  }\n}\n"
    )


def host_rules(host: str, faults: Mapping[str, LinkFault]) -> str:
    """Commands that put the faults of one host in force, and no others of it."""
    chain = f"{TABLE} {chain_of(host)}"
    lines = [f"flush chain {chain}"]
    for fault in faults.values():
        for match in _matches(host, fault):
            lines += [f"add rule {chain} {match}{action}" for action in _actions(fault)]
    return "\n".join(lines) + "\n"


def carriers_part(fault: LinkFault) -> LinkFault | None:
    """What is left of a fault for the forwarder; None if the filter does it all."""
    rest = msgspec.structs.replace(fault, blocked=False, loss=0.0)
    idle = LinkFault(
        hosts=fault.hosts,
        direction=fault.direction,
        transport=fault.transport,
        reorder_delay=fault.reorder_delay,
        shared=fault.shared,
    )
    return None if fault.blocked or rest == idle else rest


def chain_of(host: str) -> str:
    """The name of the chain for a host's faults."""
    return "host-" + host.replace(".", "-")


def _matches(host: str, fault: LinkFault) -> list[str]:
    """What a packet must be like for a fault to concern it: one text a direction."""
    transport = "" if fault.transport == "both" else f"ip protocol {fault.transport} "
    remotes = "{ " + ", ".join(fault.hosts) + " }"
    found = []
    for direction, own, other in (("in", "daddr", "saddr"), ("out", "saddr", "daddr")):
        if fault.direction in (direction, "both"):
            remote = f"ip {other} {remotes} " if fault.hosts else ""
            found.append(f"ip {own} {host} {remote}{transport}")
    return found


def _actions(fault: LinkFault) -> list[str]:
    lost = round(fault.loss * _PARTS)
    if fault.blocked or lost == _PARTS:
        return ["drop"]
    actions = []
    if lost:
        actions.append(f"numgen random mod {_PARTS} < {lost} drop")
    if carriers_part(fault) is not None:
        actions.append(f"meta mark set {MARK}")
    return actions

"""Translates link faults into nftables rules.

Each packet between two hosts enters one prerouting chain, which jumps to the sender's chain and the
receiver's. A rule either drops the packet, always or with some probability, or marks it for the
packet forwarder, which implements the faults that nftables cannot.
"""

from collections.abc import Mapping, Sequence

from swimnomad.base.faults import LinkFault, carriers_part

TABLE = "ip swimnomad"
MARK = 1
"""The firewall mark that routes a packet to the forwarder."""
_PARTS = 1_000_000
"""The scale factor for expressing probabilities as integers."""


def first_rules(hosts: Sequence[str], router: str, device: str) -> str:
    """Return the initial nftables ruleset, with no faults.

    Args:
        hosts: The hosts' addresses.
        router: The router's address; faults never apply to its traffic.
        device: The forwarder's TUN device, whose packets have already been filtered.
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


def added_rules(host: str) -> str:
    """Return the nft commands that extend `first_rules` to another host."""
    chain = chain_of(host)
    return (
        f"add chain {TABLE} {chain}\n"
        f"add rule {TABLE} faults ip saddr {host} jump {chain}\n"
        f"add rule {TABLE} faults ip daddr {host} jump {chain}\n"
    )


def host_rules(host: str, faults: Mapping[str, LinkFault]) -> str:
    """Return the nft commands that replace a host's rules with `faults`."""
    chain = f"{TABLE} {chain_of(host)}"
    lines = [f"flush chain {chain}"]
    for fault in faults.values():
        for match in _matches(host, fault):
            lines += [f"add rule {chain} {match}{action}" for action in actions_of(fault)]
    return "\n".join(lines) + "\n"


def chain_of(host: str) -> str:
    """Return the name of the chain for a host's faults."""
    return "host-" + host.replace(".", "-")


def _matches(host: str, fault: LinkFault) -> list[str]:
    """Return the nft match expressions for a fault, one per direction."""
    transport = "" if fault.transport == "both" else f"ip protocol {fault.transport} "
    remotes = "{ " + ", ".join(fault.hosts) + " }"
    found = []
    for direction, own, other in (("in", "daddr", "saddr"), ("out", "saddr", "daddr")):
        if fault.direction in (direction, "both"):
            remote = f"ip {other} {remotes} " if fault.hosts else ""
            found.append(f"ip {own} {host} {remote}{transport}")
    return found


def actions_of(fault: LinkFault) -> list[str]:
    """Return the nft statements that apply a fault to a matching packet."""
    lost = round(fault.loss * _PARTS)
    if fault.blocked or lost == _PARTS:
        return ["drop"]
    actions = []
    if lost:
        actions.append(f"numgen random mod {_PARTS} < {lost} drop")
    if carriers_part(fault) is not None:
        actions.append(f"meta mark set {MARK}")
    return actions

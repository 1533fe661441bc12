"""Converts link faults into nftables rules for the network namespace of each container.

Packets are dropped only where they arrive. A rule in the sender's namespace would make `sendto`
fail, and memberlist then abandons a probe instead of suspecting its target. Rules match only the
addresses of other nodes, so the host and other containers still reach every node.
"""

from collections.abc import Iterator, Mapping, Sequence

from swimnomad.base.faults import LinkFault
from swimnomad.live.hosts.filter import TABLE, actions_of

NO_RULES = f"table {TABLE}\ndelete table {TABLE}\n"
"""The script that removes our table, whether or not it exists."""


def node_rules(
    node: str, addresses: Mapping[str, Sequence[str]], faults: Mapping[str, Mapping[str, LinkFault]]
) -> str:
    """Return the `nft -f` script that atomically replaces a node's rules.

    Args:
        node: The receiving node.
        addresses: The IPv4 addresses of every node.
        faults: The faults of every node, by name.
    """
    rules: list[str] = []
    for sender, sources in addresses.items():
        if sender == node or not sources:
            continue
        inbound = _faults_towards(faults.get(node, {}), "in", sources)
        outbound = _faults_towards(faults.get(sender, {}), "out", addresses[node])
        for fault in (*inbound, *outbound):
            for rule in _drop_rules(fault, sources):
                # Both sides of a partition have the same rule. Random drops, however, add up.
                if "random" in rule or rule not in rules:
                    rules.append(rule)
    if not rules:
        return NO_RULES
    body = "".join(f"    {line}\n" for line in ("type filter hook input priority filter", *rules))
    return f"{NO_RULES}table {TABLE} {{\n  chain received {{\n{body}  }}\n}}\n"


def _faults_towards(
    faults: Mapping[str, LinkFault], direction: str, peer_hosts: Sequence[str]
) -> Iterator[LinkFault]:
    """Yield a node's faults that affect one direction of its link to a peer."""
    for fault in faults.values():
        affects_peer = not fault.hosts or not set(fault.hosts).isdisjoint(peer_hosts)
        if affects_peer and fault.direction in (direction, "both"):
            yield fault


def _drop_rules(fault: LinkFault, sources: Sequence[str]) -> list[str]:
    match = f"ip saddr {{ {', '.join(sources)} }}"
    if fault.transport != "both":
        match += f" ip protocol {fault.transport}"
    return [f"{match} {action}" for action in actions_of(fault) if action.endswith("drop")]

"""Converts link faults into nftables rules for the network namespace of each container.

Packets are dropped only where they arrive. A rule in the sender's namespace would make `sendto`
fail, and memberlist then abandons a probe instead of suspecting its target. Rules match only the
addresses of other nodes, so the host and other containers still reach every node.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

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
    rules = []
    for sender, sources in addresses.items():
        ends = (node, sender, "in"), (sender, node, "out")
        for own, other, direction in ends if sender != node and sources else ():
            for fault in faults.get(own, {}).values():
                is_named = not fault.hosts or not set(fault.hosts).isdisjoint(addresses[other])
                if is_named and fault.direction in (direction, "both"):
                    match = f"ip saddr {{ {', '.join(sources)} }}"
                    match += "" if fault.transport == "both" else f" ip protocol {fault.transport}"
                    drops = [one for one in actions_of(fault) if one.endswith("drop")]
                    rules += [f"    {match} {action}\n" for action in drops]
    # Both sides of a partition have the same rule. Random drops, however, add up.
    rules = [one for at, one in enumerate(rules) if "random" in one or one not in rules[:at]]
    chain = (
        f"  chain received {{\n    type filter hook input priority filter\n{''.join(rules)}  }}\n"
    )
    return f"{NO_RULES}table {TABLE} {{\n{chain}}}\n" if rules else NO_RULES

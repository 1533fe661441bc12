"""Converts a node's faults into nftables rules for its network namespace."""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.base.faults import LinkFault
from swimnomad.live.hosts.filter import TABLE, chain_of, host_rules

# The table is replaced atomically. HTTP API traffic is exempt, because the runner needs it to
# control the agent, and so is `lo`, which carries DNS lookups.
_TABLE = f"""\
table {TABLE}
delete table {TABLE}
table {TABLE} {{{{
  chain {{chain}} {{{{ }}}}
  chain received {{{{
    type filter hook input priority filter
    iif lo accept
    tcp dport 4646 accept
    jump {{chain}}
  }}}}
  chain sent {{{{
    type filter hook output priority filter
    oif lo accept
    tcp sport 4646 accept
    jump {{chain}}
  }}}}
}}}}
"""


def node_rules(host: str, faults: Mapping[str, LinkFault]) -> bytes:
    """Return the `nft -f` script that replaces a node's rules with those for `faults`."""
    return (_TABLE.format(chain=chain_of(host)) + host_rules(host, faults)).encode()

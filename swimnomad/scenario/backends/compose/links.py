"""The faults of one node as commands for the packet filter in its own network."""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.base.faults import LinkFault
from swimnomad.live.hosts.filter import TABLE, chain_of, host_rules

# Whatever an earlier fault has put there is replaced atomically. The HTTP API is left alone: it is
# not a link between nodes, and who makes faults needs it. Names are looked up over `lo`.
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
    """The input of `nft -f` on a node that puts these faults in force, and no others."""
    return (_TABLE.format(chain=chain_of(host)) + host_rules(host, faults)).encode()

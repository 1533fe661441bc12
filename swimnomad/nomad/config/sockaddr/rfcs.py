"""Reserved address blocks by RFC number, for the `rfc` filter.

Source: go-sockaddr v1.0.2, rfc.go, KnownRFCs. Where its blocks are wider than the RFC's (2928 and
6890), they are kept, so that templates select the same addresses as in Nomad.
"""

from functools import cache
from ipaddress import IPv4Network, IPv6Network, ip_network

from swimnomad.nomad.config.sockaddr.host import Ip
from swimnomad.nomad.config.sockaddr.syntax import EvaluationError

NOT_FORWARDED = 4_294_967_295
"""The pseudo RFC number that go-sockaddr uses for non-forwardable blocks."""

_DOCUMENTATION = "192.0.2.0/24 198.51.100.0/24 203.0.113.0/24"
KNOWN = {
    919: "255.255.255.255/32",
    1112: "224.0.0.0/4",
    1122: "0.0.0.0/8 127.0.0.0/8",
    1918: "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16",
    2544: "198.18.0.0/15",
    2765: "::ffff:0:0/96",
    2928: "2001::/16",
    3056: "2002::/16",
    3068: "192.88.99.0/24 2002:c058:6301::/120",
    3171: "224.0.0.0/4",
    3330: "0.0.0.0/8 10.0.0.0/8 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.2.0/24"
    " 192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 224.0.0.0/4 240.0.0.0/4",
    3849: "2001:db8::/32",
    3927: "169.254.0.0/16",
    4038: "::ffff:0:0/96",
    4193: "fc00::/7",
    4291: "::/128 ::1/128 ::/96 ::ffff:0:0/96 fe80::/10 fec0::/10 ff00::/8",
    4380: "2001::/32",
    4773: "2001::/23",
    4843: "2001:10::/28",
    5180: "2001:200::/48",
    5735: f"{_DOCUMENTATION} 198.18.0.0/15",
    5737: _DOCUMENTATION,
    6052: "64:ff9b::/96",
    6333: "192.0.0.0/29",
    6598: "100.64.0.0/10",
    6666: "100::/64",
    6890: "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12"
    f" 192.0.0.0/24 192.0.0.0/29 {_DOCUMENTATION} 192.88.99.0/24 192.168.0.0/16 198.18.0.0/15"
    " 240.0.0.0/4 255.255.255.255/32 ::1/128 ::/128 64:ff9b::/96 ::ffff:0:0/96 100::/64 2001::/16"
    " 2002::/16 fc00::/7 fe80::/10",
    7335: "192.0.0.0/29",
    NOT_FORWARDED: f"0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 192.0.0.0/24 {_DOCUMENTATION}"
    " 240.0.0.0/4 255.255.255.255/32 ::1/128 ::/128 ::ffff:0:0/96 2001:db8::/32 2001:10::/28"
    " fe80::/10",
}
"""Space-separated address blocks, by RFC number."""


def is_in_rfc(number: int, ip: Ip) -> bool:
    """Return whether an address's entire network lies in a block reserved by an RFC."""
    return any(holds(block, ip) for block in blocks_of(number))


def holds(block: IPv4Network | IPv6Network, ip: Ip) -> bool:
    """Return whether `block` contains the entire network of `ip`."""
    network = ip.network
    if isinstance(block, IPv4Network):
        return isinstance(network, IPv4Network) and network.subnet_of(block)
    return isinstance(network, IPv6Network) and network.subnet_of(block)


@cache
def blocks_of(number: int) -> tuple[IPv4Network | IPv6Network, ...]:
    """Return the address blocks reserved by an RFC.

    Raises:
        EvaluationError: The RFC is not in the table.
    """
    if number not in KNOWN:
        known = ", ".join(str(rfc) for rfc in KNOWN if rfc != NOT_FORWARDED)
        raise EvaluationError(f"unsupported RFC {number}; expected one of {known}")
    return tuple(map(ip_network, KNOWN[number].split()))

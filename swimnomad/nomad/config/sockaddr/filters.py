"""The `include` and `exclude` template functions, which filter addresses.

Source: go-sockaddr v1.0.2, ifaddrs.go, IfBy…. The meaning of `|`-separated values varies by
criterion, and some combinations give surprising results. These quirks are preserved so that a
template selects the same addresses as in Nomad.
"""

import re
from collections.abc import Callable, Sequence
from ipaddress import IPv4Address, ip_interface

from swimnomad.base.suggestions import choices
from swimnomad.nomad.config.sockaddr.host import IfAddr, Ip, text_of
from swimnomad.nomad.config.sockaddr.rfcs import NOT_FORWARDED, blocks_of, holds, is_in_rfc
from swimnomad.nomad.config.sockaddr.syntax import EvaluationError
from swimnomad.protocol.serf.query_filters import Pattern, compile_expression

Addresses = tuple[IfAddr, ...]
Split = tuple[Addresses, Addresses]
"""A pair of matching and non-matching addresses."""

ADDRESSES_MAX = 100_000
"""Limit on list growth, since a filter with several values can duplicate addresses."""

_DIGITS = re.compile("[0-9]{1,19}")


def include(criterion: str, wanted: str, addresses: Addresses) -> Addresses:
    """Return the addresses that match a criterion.

    Raises:
        EvaluationError: The criterion is unknown or the value is invalid.
    """
    return _filter("include", criterion, wanted, addresses)[0]


def exclude(criterion: str, wanted: str, addresses: Addresses) -> Addresses:
    """Return the addresses that do not match a criterion.

    Raises:
        EvaluationError: The criterion is unknown or the value is invalid.
    """
    return _filter("exclude", criterion, wanted, addresses)[1]


def _filter(function: str, name: str, wanted: str, addresses: Addresses) -> Split:
    criterion = CRITERIA.get(name.lower())
    if criterion is None:
        text = f'invalid {function} selector "{name}"; expected one of {choices(name, CRITERIA)}'
        raise EvaluationError(text)
    if len(addresses) * (wanted.count("|") + 1) > ADDRESSES_MAX:
        raise EvaluationError(f"cannot filter more than {ADDRESSES_MAX} addresses")
    return criterion(wanted, addresses)


def _split(addresses: Addresses, matches: Callable[[IfAddr], bool]) -> Split:
    return _parted(addresses, [matches(address) for address in addresses])


def _parted(addresses: Addresses, found: Sequence[bool]) -> Split:
    return (
        tuple(address for address, does in zip(addresses, found, strict=True) if does),
        tuple(address for address, does in zip(addresses, found, strict=True) if not does),
    )


def _add(one: Split, other: Split) -> Split:
    return one[0] + other[0], one[1] + other[1]


def by_address(wanted: str, addresses: Addresses) -> Split:
    """Match a regular expression against the address in CIDR notation."""
    pattern = _compile("address", wanted)
    return _split(addresses, lambda address: bool(pattern.search(text_of(address.ip))))


def by_name(wanted: str, addresses: Addresses) -> Split:
    """Match a regular expression against the interface name."""
    pattern = _compile("name", wanted)
    return _split(addresses, lambda address: bool(pattern.search(address.interface.name)))


def by_port(wanted: str, addresses: Addresses) -> Split:
    """Match a regular expression against the port, which is always 0 for an interface."""
    matches = bool(_compile("port", wanted).search("0"))
    return _split(addresses, lambda _: matches)


def _compile(criterion: str, expression: str) -> Pattern:
    """Compile a regular expression with Go's syntax."""
    found = compile_expression(expression, len(expression))
    if isinstance(found, str):
        raise EvaluationError(f'unable to compile {criterion} regexp "{expression}": {found}')
    return found


def by_network(wanted: str, addresses: Addresses) -> Split:
    """Match addresses within any of the `|`-separated networks."""
    found: Split = ((), ())
    for text in wanted.split("|"):
        try:
            bare = text[1:-1] if text.startswith("[") and text.endswith("]") else text
            block = ip_interface(bare).network
        except ValueError:
            reason = f'unable to create an IP address from "{text}"; expected e.g. 10.0.0.0/8'
            raise EvaluationError(reason) from None
        found = _add(found, _split(addresses, lambda address, b=block: holds(b, address.ip)))  # type: ignore[misc]
    return found


def by_rfc(wanted: str, addresses: Addresses) -> Split:
    """Match addresses reserved by any of the `|`-separated RFC numbers."""
    found: Split = ((), ())
    for text in wanted.split("|"):
        number = _number("RFC number", text)
        blocks_of(number)  # an unknown RFC is refused even if there is nothing to filter
        found = _add(found, _split(addresses, lambda address, n=number: is_in_rfc(n, address.ip)))  # type: ignore[misc]
    return found


def by_size(wanted: str, addresses: Addresses) -> Split:
    """Match addresses by prefix length."""
    bits = _number("size", wanted)
    for address in addresses:
        if bits > address.ip.max_prefixlen:
            kind = f"IPv{address.ip.version}"
            raise EvaluationError(f"mask size out of bounds for {kind} address: {bits}")
    return _split(addresses, lambda address: address.ip.network.prefixlen == bits)


def _number(what: str, text: str) -> int:
    if not _DIGITS.fullmatch(text):
        raise EvaluationError(f'unable to parse {what} "{text}"')
    return int(text)


_VERSIONS = {"ip": (4, 6), "ipv4": (4,), "ipv6": (6,), "unix": ()}


def by_type(wanted: str, addresses: Addresses) -> Split:
    """Match addresses by `|`-separated types: `IP`, `IPv4`, `IPv6` or `unix`.

    Each address appears in the result once per type, as a match or a non-match.
    """
    types = wanted.lower().split("|")
    for name in types:
        if name not in _VERSIONS:
            allowed = "expected IP, IPv4, IPv6 or unix"
            raise EvaluationError(f'unsupported type "{name}"; {allowed}')
    each = tuple(address for address in addresses for _ in types)
    found = [address.ip.version in _VERSIONS[name] for address in addresses for name in types]
    return _parted(each, found)


def _is_global_unicast(ip: Ip) -> bool:
    plain = ip.ip
    is_broadcast = plain == IPv4Address(0xFFFFFFFF)
    others = (plain.is_unspecified, plain.is_loopback, plain.is_multicast, plain.is_link_local)
    return not (is_broadcast or any(others))


def _is_scoped_multicast(ip: Ip, scope: int) -> bool:
    return ip.version == 6 and ip.packed[0] == 0xFF and ip.packed[1] & 0x0F == scope


def _is_link_local_multicast(ip: Ip) -> bool:
    return ip.packed[:3] == b"\xe0\0\0" if ip.version == 4 else _is_scoped_multicast(ip, 2)


_OF_ADDRESS: dict[str, Callable[[Ip], bool]] = {
    "forwardable": lambda ip: not is_in_rfc(NOT_FORWARDED, ip),
    "global unicast": _is_global_unicast,
    "interface-local multicast": lambda ip: _is_scoped_multicast(ip, 1),
    "link-local multicast": _is_link_local_multicast,
    "link-local unicast": lambda ip: ip.ip.is_link_local,
    "loopback": lambda ip: ip.ip.is_loopback,
    "multicast": lambda ip: ip.ip.is_multicast,
    "unspecified": lambda ip: ip.ip.is_unspecified,
}
_OF_INTERFACE = {
    "broadcast": "broadcast",
    "down": "",  # requires no flag, so it matches every interface
    "loopback": "loopback",
    "multicast": "multicast",
    "point-to-point": "pointtopoint",
    "up": "up",
}
_FLAGS = tuple(dict.fromkeys((*_OF_INTERFACE, *_OF_ADDRESS)))


def by_flag(wanted: str, addresses: Addresses) -> Split:
    """Match addresses by `|`-separated flags.

    An address matches if it has all of the interface flags or any of the address flags.
    """
    names = wanted.lower().split("|")
    for name in names:
        if name not in _FLAGS:
            text = f'unknown interface flag: "{name}"; expected one of {choices(name, _FLAGS)}'
            raise EvaluationError(text)
    asked = [_OF_INTERFACE[name] for name in names if name in _OF_INTERFACE]
    needed = {flag for flag in asked if flag}
    tests = [_OF_ADDRESS[name] for name in names if name in _OF_ADDRESS]

    def matches(address: IfAddr) -> bool:
        has_all = bool(asked) and needed <= set(address.interface.flags)
        return has_all or any(test(address.ip) for test in tests)

    return _split(addresses, matches)


CRITERIA: dict[str, Callable[[str, Addresses], Split]] = {
    "address": by_address,
    "flag": by_flag,
    "flags": by_flag,
    "name": by_name,
    "network": by_network,
    "port": by_port,
    "rfc": by_rfc,
    "rfcs": by_rfc,
    "size": by_size,
    "type": by_type,
}

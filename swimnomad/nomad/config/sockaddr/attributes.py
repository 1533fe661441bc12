"""The address attributes available to the `attr` and `join` template functions."""

from collections.abc import Callable
from ipaddress import IPv4Interface, IPv6Interface

from swimnomad.base.suggestions import did_you_mean
from swimnomad.nomad.config.sockaddr.host import IfAddr, Ip, text_of
from swimnomad.nomad.config.sockaddr.syntax import EvaluationError


def type_of(ip: Ip) -> str:
    """Return "IPv4" or "IPv6"."""
    return f"IPv{ip.version}"


def first_usable(ip: Ip) -> str:
    """Return the first host address of the network; IPv6 reserves no network address."""
    skips = ip.version == 4 and ip.network.prefixlen < 31
    return str(ip.network.network_address + int(skips))


def last_usable(ip: Ip) -> str:
    """Return the last address of the network, excluding the broadcast address."""
    skips = ip.version == 4 and ip.network.prefixlen < 31
    return str(ip.network.broadcast_address - int(skips))


_OF_ALL: dict[str, Callable[[Ip], str]] = {
    "address": lambda ip: str(ip.ip),
    "binary": lambda ip: f"{int(ip):0{ip.max_prefixlen}b}",
    "first_usable": first_usable,
    "hex": lambda ip: ip.packed.hex(),
    "host": lambda ip: str(ip.ip),
    "last_usable": last_usable,
    "mask_bits": lambda ip: str(ip.network.prefixlen),
    "netmask": lambda ip: str(ip.netmask),
    "network": lambda ip: str(ip.network.network_address),
    "octets": lambda ip: " ".join(map(str, ip.packed)),
    "port": lambda ip: "0",  # interfaces have none
    "size": lambda ip: str(ip.network.num_addresses),
    "string": text_of,
    "type": type_of,
}
_OF_IPV4: dict[str, Callable[[IPv4Interface], str]] = {
    "broadcast": lambda ip: str(ip.network.broadcast_address),
    "uint32": lambda ip: str(int(ip)),
}
_OF_IPV6: dict[str, Callable[[IPv6Interface], str]] = {"uint128": lambda ip: str(int(ip))}

NAMES = ("name", "flags", *_OF_ALL, *_OF_IPV4, *_OF_IPV6)


def attribute(name: str, address: IfAddr) -> str:
    """Return an attribute of an address by its case-insensitive name.

    Raises:
        EvaluationError: The attribute is unknown or does not apply to this address type.
    """
    name = name.lower()
    ip = address.ip
    if name == "name":
        return address.interface.name
    if name == "flags":
        return address.interface.flags_text
    if name in _OF_ALL:
        return _OF_ALL[name](ip)
    if isinstance(ip, IPv4Interface) and name in _OF_IPV4:
        return _OF_IPV4[name](ip)
    if isinstance(ip, IPv6Interface) and name in _OF_IPV6:
        return _OF_IPV6[name](ip)
    of = f" of {type_of(ip)} addresses" if name in NAMES else ""
    raise EvaluationError(f'unsupported attribute name "{name}"{of}{did_you_mean(name, NAMES)}')

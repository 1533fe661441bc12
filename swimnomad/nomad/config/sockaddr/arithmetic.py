"""The `math` template function: arithmetic on addresses.

Source: go-sockaddr v1.0.2, IfAddrMath.
"""

import re
from ipaddress import IPv4Interface, IPv6Interface

import msgspec

from swimnomad.nomad.config.sockaddr.filters import Addresses
from swimnomad.nomad.config.sockaddr.host import IfAddr, Ip
from swimnomad.nomad.config.sockaddr.syntax import EvaluationError

OPERATIONS = ("address", "network", "mask")

_SIGNED = re.compile("[+-][0-9]{1,39}")
_BITS = re.compile("[0-9]{1,9}")
_OFFSET_MAX = {4: 2**32, 6: 2**63}


def change(operation: str, value: str, addresses: Addresses) -> Addresses:
    """Apply a `math` operation to each address.

    Raises:
        EvaluationError: The operation is unknown or the value is invalid.
    """
    name = operation.lower()
    if name not in OPERATIONS:
        allowed = f"expected one of {', '.join(OPERATIONS)}"
        raise EvaluationError(f'unsupported math operation: "{operation}"; {allowed}')
    return tuple(_changed(name, value, address) for address in addresses)


def _changed(operation: str, value: str, address: IfAddr) -> IfAddr:
    ip = address.ip
    if operation == "mask":
        return msgspec.structs.replace(address, ip=_masked(ip, value))
    offset = _offset(operation, value, ip)
    if operation == "address":  # may leave the network; wraps around the address space
        number = (int(ip) + offset) % 2**ip.max_prefixlen
    else:  # counts from the network's start (or end, if negative) and wraps within it
        number = int(ip.network.network_address) + offset % ip.network.num_addresses
    return msgspec.structs.replace(address, ip=_ip(ip, number, ip.network.prefixlen))


def _offset(operation: str, value: str, ip: Ip) -> int:
    if value.strip()[:1] not in ("+", "-"):
        raise EvaluationError(f'sign (+/-) is required for operation "{operation}", as in "+1"')
    limit = _OFFSET_MAX[ip.version]
    if not _SIGNED.fullmatch(value) or not -limit <= int(value) < limit:
        reason = f'unable to convert "{value}" to int for operation "{operation}"'
        raise EvaluationError(f"{reason}; expected a number from {-limit} to +{limit - 1}")
    return int(value)


def _masked(ip: Ip, value: str) -> Ip:
    """Apply a network mask to an address, keeping the shorter of the two prefixes."""
    if not _BITS.fullmatch(value) or int(value) > ip.max_prefixlen:
        allowed = f"between 0 and {ip.max_prefixlen}"
        reason = f'parameter for operation "mask" on IPv{ip.version} addresses must be {allowed}'
        raise EvaluationError(f'{reason}, not "{value}"')
    bits = int(value)
    hidden = ip.max_prefixlen - bits
    return _ip(ip, int(ip) >> hidden << hidden, min(bits, ip.network.prefixlen))


def _ip(like: Ip, number: int, bits: int) -> Ip:
    kind = IPv4Interface if like.version == 4 else IPv6Interface
    return kind((number, bits))

"""The go-sockaddr template functions.

Source: go-sockaddr v1.0.2, template/template.go and ifaddr.go.
"""

import re
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from swimnomad.nomad.config.sockaddr.arithmetic import change
from swimnomad.nomad.config.sockaddr.attributes import attribute
from swimnomad.nomad.config.sockaddr.filters import Addresses, by_name, exclude, include
from swimnomad.nomad.config.sockaddr.host import HostAddresses, IfAddr
from swimnomad.nomad.config.sockaddr.order import sort
from swimnomad.nomad.config.sockaddr.rfcs import NOT_FORWARDED
from swimnomad.nomad.config.sockaddr.syntax import EvaluationError
from swimnomad.nomad.config.sockaddr.values import kind_of

TEXT, NUMBER, ADDRESSES, ONE_OR_MORE = "a string", "a number", "a list of addresses", "an address"
SEPARATORS_CHARACTERS_MAX = 1_000_000
_WHOLE = re.compile("[+-]?[0-9]{1,9}")


class Signature(NamedTuple):
    """A template function and its argument types."""

    call: Callable[..., object]
    kinds: tuple[str, ...] = ()


def functions_of(host: HostAddresses) -> dict[str, Signature]:
    """Return the template functions for a host, by name."""
    return {
        "GetAllInterfaces": Signature(lambda: host.addresses),
        "GetDefaultInterfaces": Signature(partial(default_interfaces, host)),
        "GetPrivateInterfaces": Signature(partial(private_interfaces, host)),
        "GetPublicInterfaces": Signature(partial(public_interfaces, host)),
        "GetPrivateIP": Signature(lambda: _texts(private_interfaces(host)[:1])),
        "GetPrivateIPs": Signature(partial(_private_ips, host)),
        "GetPublicIP": Signature(lambda: _texts(public_interfaces(host)[:1])),
        "GetPublicIPs": Signature(partial(_public_ips, host)),
        "GetInterfaceIP": Signature(partial(_interface_ip, host), (TEXT,)),
        "GetInterfaceIPs": Signature(partial(_interface_ips, host), (TEXT,)),
        "include": Signature(include, (TEXT, TEXT, ADDRESSES)),
        "exclude": Signature(exclude, (TEXT, TEXT, ADDRESSES)),
        "sort": Signature(partial(_sort, host), (TEXT, ADDRESSES)),
        "unique": Signature(unique, (TEXT, ADDRESSES)),
        "limit": Signature(limit, (NUMBER, ADDRESSES)),
        "offset": Signature(offset, (NUMBER, ADDRESSES)),
        "math": Signature(change, (TEXT, TEXT, ADDRESSES)),
        "join": Signature(join, (TEXT, TEXT, ADDRESSES)),
        "attr": Signature(attr, (TEXT, ONE_OR_MORE)),
        # These two are documented by go-sockaddr but missing from its function table.
        "Attr": Signature(attr, (TEXT, ONE_OR_MORE)),
        "reverse": Signature(lambda addresses: addresses[::-1], (ADDRESSES,)),
    }


def checked(kind: str, value: object) -> object:
    """Check the type of a function argument and return it.

    Quoted numbers are accepted, because go-sockaddr's documentation uses them.

    Raises:
        EvaluationError: The argument has the wrong type.
    """
    if kind == NUMBER and isinstance(value, str) and _WHOLE.fullmatch(value):
        return int(value)
    is_list = isinstance(value, tuple) and all(isinstance(item, IfAddr) for item in value)
    fits = {
        TEXT: isinstance(value, str),
        NUMBER: isinstance(value, int) and not isinstance(value, bool),
        ADDRESSES: is_list,
        ONE_OR_MORE: is_list or isinstance(value, IfAddr),
    }
    if not fits[kind]:
        raise EvaluationError(f"expected {kind}, got {kind_of(value)}")
    return value


def default_interfaces(host: HostAddresses) -> Addresses:
    """Return the addresses of the default route's interface."""
    if not host.default_interface:
        raise EvaluationError("no default interface found: this host has no IPv4 default route")
    return tuple(one for one in host.addresses if one.interface.name == host.default_interface)


def private_interfaces(host: HostAddresses) -> Addresses:
    """Return the private addresses, starting with the default route's interface."""
    return include("rfc", "6890", _reachable(host))


def public_interfaces(host: HostAddresses) -> Addresses:
    """Return the public addresses, starting with the default route's interface."""
    return exclude("rfc", "6890", _reachable(host))


def _reachable(host: HostAddresses) -> Addresses:
    found = include("flags", "up", include("flags", "forwardable", host.addresses))
    return sort("default,type,size", found, host)


def _private_ips(host: HostAddresses) -> str:
    found = include("rfc", "6890", sort("type,size", host.addresses, host))
    return _texts(exclude("rfc", str(NOT_FORWARDED), found))


def _public_ips(host: HostAddresses) -> str:
    return _texts(exclude("rfc", "6890", sort("type,size", host.addresses, host)))


def _interface_ip(host: HostAddresses, name: str) -> str:
    found = include("flags", "forwardable", by_name(name, host.addresses)[0])
    return _texts(sort("type,size", found, host)[:1])


def _interface_ips(host: HostAddresses, name: str) -> str:
    return _texts(sort("type,size", by_name(name, host.addresses)[0], host))


def _texts(addresses: Addresses) -> str:
    return join("address", " ", addresses)


def _sort(host: HostAddresses, clauses: str, addresses: Addresses) -> Addresses:
    return sort(clauses, addresses, host)


def unique(name: str, addresses: Addresses) -> Addresses:
    """Drop consecutive entries with the same address or interface name."""
    if name.lower() not in ("address", "name"):
        raise EvaluationError(f'unsupported unique constraint "{name}"; expected address or name')
    key = "string" if name.lower() == "address" else "name"
    found = [attribute(key, address) for address in addresses]
    return tuple(
        address
        for number, address in enumerate(addresses)
        if not number or found[number] != found[number - 1]
    )


def limit(count: int, addresses: Addresses) -> Addresses:
    """Return the first `count` addresses."""
    if count < 0:
        raise EvaluationError(f"limit must be at least 0, got {count}")
    return addresses[:count]


def offset(count: int, addresses: Addresses) -> Addresses:
    """Skip the first `count` addresses; a negative count is relative to the end."""
    if abs(count) > len(addresses):
        raise EvaluationError(
            "unable to seek past the end of the interface array: "
            f"offset {count} with {len(addresses)} addresses"
        )
    return addresses[count:]


def join(name: str, separator: str, addresses: Addresses) -> str:
    """Join one attribute of each address with a separator."""
    if len(separator) * len(addresses) > SEPARATORS_CHARACTERS_MAX:
        raise EvaluationError(f"separators exceed {SEPARATORS_CHARACTERS_MAX} characters in total")
    return separator.join(attribute(name, address) for address in addresses)


def attr(name: str, found: IfAddr | Addresses) -> str:
    """Return an attribute of an address or of a list's first address ("" if it is empty)."""
    if isinstance(found, tuple):
        return attribute(name, found[0]) if found else ""
    return attribute(name, found)

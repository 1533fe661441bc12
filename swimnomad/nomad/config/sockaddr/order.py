"""`sort`: addresses by one or several clauses, as `default,-type,size`.

Source: go-sockaddr v1.0.2, SortIfBy. Its comparisons call two addresses equal that cannot be
compared, such as IPv4 and IPv6 by `address`. What comes of that depends on how one sorts, so short
lists are sorted as Go sorts them, by insertion.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cmp_to_key

from swimnomad.base.suggestions import choices
from swimnomad.nomad.config.sockaddr.errors import EvaluationError
from swimnomad.nomad.config.sockaddr.filters import Addresses
from swimnomad.nomad.config.sockaddr.host import HostAddresses, IfAddr
from swimnomad.nomad.config.sockaddr.rfcs import is_in_rfc

Compare = Callable[[IfAddr, IfAddr], int]
"""Below 0 if the first stands before the second, above 0 if after it."""

INSERTION_MAX = 12
"""Longer lists Go sorts otherwise, and so that equal ones stand anyhow."""


def sort(clauses: str, addresses: Addresses, host: HostAddresses) -> Addresses:
    """The addresses in order.

    Raises:
        EvaluationError: A clause is none.
    """
    compares = [_clause(clause, host) for clause in clauses.split(",")]

    def compare(one: IfAddr, other: IfAddr) -> int:
        return next(filter(None, (found(one, other) for found in compares)), 0)

    if len(addresses) > INSERTION_MAX:
        return tuple(sorted(addresses, key=cmp_to_key(compare)))
    ordered: list[IfAddr] = []
    for address in addresses:
        place = len(ordered)
        while place and compare(address, ordered[place - 1]) < 0:
            place -= 1
        ordered.insert(place, address)
    return tuple(ordered)


def _clause(text: str, host: HostAddresses) -> Compare:
    clause = text.strip().lower()
    name = clause[1:] if clause[:1] in ("+", "-") else clause
    compare = _COMPARES.get(name)
    if name == "default":
        compare = _by_key(lambda address: address.interface.name != host.default_interface)
    if compare is None:
        raise EvaluationError(f'unknown sort type: "{text}"; allowed are {choices(name, KEYS)}')
    if not clause.startswith("-"):
        return compare
    return lambda one, other: -compare(one, other)


def _by_key(key: Callable[[IfAddr], int | str]) -> Compare:
    def compare(one: IfAddr, other: IfAddr) -> int:
        first, second = key(one), key(other)
        return (first > second) - (first < second)  # type: ignore[operator]

    return compare


def _within_type(compare: Compare) -> Compare:
    """The same comparison, which finds addresses of different types equal."""
    return lambda one, other: compare(one, other) if one.ip.version == other.ip.version else 0


def _private_first(one: IfAddr, other: IfAddr) -> int:
    is_private = is_in_rfc(6890, one.ip)
    if one.ip.version != other.ip.version:
        return -1 if is_private else 0
    return is_in_rfc(6890, other.ip) - is_private


_COMPARES: dict[str, Compare] = {
    "address": _within_type(_by_key(lambda address: int(address.ip))),
    "name": _by_key(lambda address: address.interface.name),
    "port": lambda one, other: 0,  # interfaces have none
    "private": _private_first,
    "size": _within_type(_by_key(lambda address: address.ip.network.prefixlen)),
    "type": _by_key(lambda address: address.ip.version),
}

KEYS = ("default", *_COMPARES)
"""What addresses can be sorted by."""

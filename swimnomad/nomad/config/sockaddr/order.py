"""The `sort` template function, with clauses such as `default,-type,size`.

Source: go-sockaddr v1.0.2, SortIfBy. It treats incomparable addresses, such as IPv4 and IPv6 under
`address`, as equal. The result therefore depends on the algorithm, so short lists use insertion
sort, as in Go.
"""

from collections.abc import Callable
from functools import cmp_to_key

from swimnomad.base.suggestions import choices
from swimnomad.nomad.config.sockaddr.filters import Addresses
from swimnomad.nomad.config.sockaddr.host import HostAddresses, IfAddr
from swimnomad.nomad.config.sockaddr.rfcs import is_in_rfc
from swimnomad.nomad.config.sockaddr.syntax import EvaluationError

Compare = Callable[[IfAddr, IfAddr], int]
"""A comparison function: negative if the first address sorts first, positive if last."""

INSERTION_MAX = 12
"""Maximum length at which Go uses insertion sort; above it, tie order is unspecified."""


def sort(clauses: str, addresses: Addresses, host: HostAddresses) -> Addresses:
    """Sort addresses by comma-separated clauses.

    Raises:
        EvaluationError: A clause is unknown.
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
        raise EvaluationError(f'unknown sort type: "{text}"; expected one of {choices(name, KEYS)}')
    if not clause.startswith("-"):
        return compare
    return lambda one, other: -compare(one, other)


def _by_key(key: Callable[[IfAddr], int | str]) -> Compare:
    def compare(one: IfAddr, other: IfAddr) -> int:
        first, second = key(one), key(other)
        return (first > second) - (first < second)  # type: ignore[operator]

    return compare


def _within_type(compare: Compare) -> Compare:
    """Wrap a comparison so that addresses of different IP versions compare equal."""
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
"""The valid sort keys."""

"""Parsing and resolution of join addresses, and reporting of the result.

An address is `[name/]host[:port]`. Error messages match memberlist's, because operators and scripts
rely on them.

Source: memberlist v0.2.2, memberlist.go, Join and resolveAddr.
"""

import ipaddress
from collections.abc import Awaitable, Callable, Sequence

from swimnomad.base.names import PORT_MAX, Address
from swimnomad.base.values import Value
from swimnomad.nomad.interfaces.failures import errors_text
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import JoinTarget

Resolve = Callable[[str, int], Awaitable[list[str]]]


class BadAddress(Exception):
    """An address is invalid or does not resolve. The message matches the Go original."""


class WrittenAddress(Value, frozen=True):
    """The parts of a join address. `name` is empty if there was none."""

    name: str
    host: str
    port: int


class JoinReport(Value, frozen=True):
    """The number of nodes joined. `error` is empty if at least one join succeeded."""

    joined: int
    error: str


def split_address(text: str, default_port: int) -> WrittenAddress:
    """Parse a join address.

    Raises:
        BadAddress: The address is invalid.
    """
    name, slash, rest = text.partition("/")
    if not slash:
        name, rest = "", text
    elif not name:
        raise BadAddress("empty node name provided")
    if not _has_port(rest):
        return WrittenAddress(name, rest.strip("[]"), default_port)
    host, _, digits = rest.rpartition(":")
    return WrittenAddress(name, host.strip("[]"), _parse_port(digits))


def _has_port(text: str) -> bool:
    if text.startswith("["):
        return text.rfind(":") > text.rfind("]")
    # More than one colon outside brackets is an IPv6 address, which then has no port.
    return text.count(":") == 1


def _parse_port(digits: str) -> int:
    if not (digits.isascii() and digits.isdigit()):
        raise BadAddress(f'strconv.ParseUint: parsing "{digits}": invalid syntax')
    if int(digits[:20]) > PORT_MAX:
        raise BadAddress(f'strconv.ParseUint: parsing "{digits}": value out of range')
    return int(digits)


async def find_targets(
    addresses: Sequence[str], default_port: int, resolve: Resolve
) -> list[JoinTarget | str]:
    """Resolve join addresses in order, with an error message in place of each failure.

    Args:
        addresses: The addresses as given by the user.
        default_port: The port for addresses that have none.
        resolve: Resolves a host name, or raises `OSError`.
    """
    found: list[JoinTarget | str] = []
    for text in addresses:
        try:
            written = split_address(text, default_port)
            hosts = await find_hosts(written.host, written.port, resolve)
        except BadAddress as error:
            found.append(f"Failed to resolve {text}: {error}")
            continue
        found += [JoinTarget(Address(host, written.port), written.name) for host in hosts]
    return found


async def find_hosts(host: str, port: int, resolve: Resolve) -> list[str]:
    """Resolve a host name to one or more IP addresses. An IP address resolves to itself.

    Raises:
        BadAddress: The name does not resolve.
    """
    try:
        return [str(ipaddress.ip_address(host))]
    except ValueError:
        pass
    if not host:
        raise BadAddress("lookup : no such host")
    try:
        hosts = await resolve(host, port)
    except (OSError, UnicodeError) as error:
        raise BadAddress(f"lookup {host}: {_resolver_message(error)}") from None
    if not hosts:
        raise BadAddress(f"lookup {host}: no such host")
    return hosts


# The C library's messages for EAI_NONAME and EAI_NODATA.
_NO_SUCH_HOST = ("Name or service not known", "No address associated with hostname")


def _resolver_message(error: OSError | UnicodeError) -> str:
    if isinstance(error, UnicodeError):  # a label too long or empty: no such name can exist
        return "no such host"
    words = error.strerror or str(error)
    return "no such host" if words in _NO_SUCH_HOST else words


def report(found: Sequence[JoinTarget | str], outcome: JoinFinished | None) -> JoinReport:
    """Combine resolution and join failures into one report, in the order of the addresses.

    Args:
        found: The result of `find_targets`.
        outcome: The result of joining those targets, or None if there were none.
    """
    if outcome is not None and outcome.joined > 0:
        return JoinReport(outcome.joined, "")
    failures = list(outcome.failures) if outcome is not None else []
    texts: list[str] = []
    for item in found:
        if isinstance(item, str):
            texts.append(item)
        elif failures and failures[0][0] == item:
            # Failures come in the order of the targets.
            texts.append(f"Failed to join {item.address.host}: {failures.pop(0)[1]}")
    return JoinReport(0, errors_text(texts))

"""Basic types shared by all packages: values, addresses, streams and operation IDs."""

import ipaddress
from collections.abc import Callable
from functools import lru_cache, partial
from typing import NamedTuple, cast

import msgspec

from swimnomad.errors import UsageError

REDACTED = "<redacted>"
"""The text that is shown in place of a secret."""
HOST_NAME_MAX = 64
"""Length of the longest host name on Linux."""
PORT_MAX = 65_535
MEMBERS_CACHED = 16_384
"""Size of per-member caches. Members are visited in rotation, so in a larger cluster each entry is
evicted before it is reused."""


class Value(msgspec.Struct, frozen=True):
    """Base class of messages, inputs, effects and events: immutable and compared by value.

    This is a msgspec struct because it is several times cheaper to construct than a frozen
    dataclass, and a node creates several per packet. Hot types set `gc=False`, which is safe for
    values that cannot be part of a reference cycle.
    """


class Redacted(Value, frozen=True):
    """A value whose `repr` hides secrets, to keep them out of logs and tracebacks."""

    def __repr__(self) -> str:
        fields = (f"{name}={_shown(name, getattr(self, name))}" for name in self.__struct_fields__)
        return f"{type(self).__name__}({', '.join(fields)})"


def _shown(name: str, value: object) -> str:
    if isinstance(value, str) and value and name.endswith(SECRET_NAMES):
        return REDACTED
    if isinstance(value, dict):  # For example, settings keyed by path.
        return "{" + ", ".join(f"{key!r}: {_shown(str(key), value[key])}" for key in value) + "}"
    return repr(value)


SECRET_NAMES = ("token", "secret_id", "encrypt")
"""Suffixes of the field names that hold secrets."""


def encodable[Data](data: Data) -> Data:
    r"""Return the data in a form that can be encoded as JSON.

    A peer's name can be any bytes, and those that are not UTF-8 are kept as lone surrogates. If the
    data has any, the result is a copy with escapes such as `\udcae`, as `printable` writes them.
    """
    try:
        msgspec.json.encode(data)
    except UnicodeEncodeError:
        return cast("Data", map_strings(_escape_surrogates, data))
    return data


def _escape_surrogates(text: str) -> str:
    return text.encode(errors="backslashreplace").decode()


def map_strings(convert: Callable[[str], str], data: object) -> object:
    """Return a copy of nested data in which each non-ASCII string or key is converted."""
    inner = partial(map_strings, convert)
    match data:
        case str() if not data.isascii():
            return convert(data)
        case dict():
            return {inner(key): inner(value) for key, value in data.items()}
        case list():
            return list(map(inner, data))
        case tuple():
            return tuple(map(inner, data))
        case msgspec.Struct():
            fields = {name: inner(value) for name, value in msgspec.structs.asdict(data).items()}
            return msgspec.structs.replace(data, **fields)
        case _:
            return data


class Address(NamedTuple):
    """A network address: host and port.

    `host` is an IP address, except that an agent's advertised HTTP address may be a host name.
    `port` is 0 to 65,535. IPv4-mapped IPv6 addresses use their IPv4 form, which sockets expect.
    """

    host: str
    port: int

    def __str__(self) -> str:
        """Format as `host:port`, with IPv6 addresses in brackets."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@lru_cache(maxsize=MEMBERS_CACHED)
def host_of_ip(ip: bytes) -> str:
    """Convert a packed 4-byte or 16-byte IP address to text.

    Raises:
        UsageError: If the length is neither 4 nor 16.
    """
    if len(ip) == 4:
        return ".".join(map(str, ip))
    if len(ip) != 16:
        raise UsageError(f"an IP address must have 4 or 16 bytes, got {len(ip)}")
    v6 = ipaddress.IPv6Address(ip)
    return str(v6.ipv4_mapped or v6)


@lru_cache(maxsize=MEMBERS_CACHED)
def ip_of_host(host: str) -> bytes:
    """Convert an IP address from text to its packed 4-byte or 16-byte form.

    Raises:
        UsageError: If the text is not an IP address.
    """
    try:
        return ipaddress.ip_address(host).packed
    except ValueError:
        raise UsageError(f"{host!r} is not an IP address") from None


def is_loopback(host: str) -> bool:
    """Return whether a host is a loopback address or `localhost`. No name is resolved."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host == "localhost"
    return (getattr(address, "ipv4_mapped", None) or address).is_loopback


@lru_cache(maxsize=MEMBERS_CACHED)
def address_at(ip: bytes, port: int) -> Address:
    """Return the `Address` for a packed IP address and a port; see `host_of_ip`."""
    return Address(host_of_ip(ip), port)


def address_of(name: tuple[str, int] | tuple[str, int, int, int]) -> Address:
    """Convert a socket address tuple to an `Address`, unmapping IPv4-mapped addresses."""
    host = name[0]
    if host.startswith("::ffff:") and "." in host:
        host = host[7:]
    return Address(host, name[1])


class Stream(Value, frozen=True):
    """The ID of one of a node's TCP connections.

    The driver numbers inbound connections, and the core numbers outbound ones. A node never reuses
    a number.
    """

    inbound: bool
    number: int


Operation = int
"""A caller-chosen command ID, echoed in the event that reports the outcome."""
OUTSIDE, OUTSIDE_HOST = "outside", "0.0.0.0"
"""The name and the address with which link faults refer to all real peers of simulated nodes.

They are one host, because the TCP connections of most programs all come from 127.0.0.1."""
OPERATION_TIMEOUT = 120.0
"""Seconds after which a join or leave without a result counts as indeterminate."""

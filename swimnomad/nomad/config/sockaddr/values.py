"""The values that templates work with: how they are written, and what a dot reads of them.

Source: Go's text/template and fmt; go-sockaddr v1.0.2 for the names.
"""

from __future__ import annotations

from collections.abc import Callable

from swimnomad.nomad.config.sockaddr.attributes import attribute, first_usable, last_usable, type_of
from swimnomad.nomad.config.sockaddr.host import IfAddr, Interface, Ip, text_of

Value = str | int | bool | IfAddr | Interface | Ip | tuple[object, ...] | None


def kind_of(value: object) -> str:
    """What a value is, in the words of messages."""
    match value:
        case None:
            return "nothing"
        case bool():
            return "true or false"
        case int():
            return "a number"
        case str():
            return "a text"
        case tuple():
            return "a list"
        case IfAddr():
            return "one address"
        case Interface():
            return "an interface"
        case _:
            return "an IP address"


def is_true(value: object) -> bool:
    """Whether `if` and `with` go on: no to what is empty, and to 0."""
    return bool(value) if isinstance(value, str | int | tuple) else value is not None


def written(value: object) -> str:
    """A value as `{{ value }}` writes it."""
    match value:
        case None:
            return "<no value>"
        case bool():
            return str(value).lower()
        case tuple():
            return f"[{' '.join(map(written, value))}]"
        case str() | int() | IfAddr() | Interface():
            return str(value)
        case _:
            return text_of(value)  # type: ignore[arg-type]


OF_ADDRESS: dict[str, Callable[[IfAddr], object]] = {
    "SockAddr": lambda address: address.ip,
    "Interface": lambda address: address.interface,
    "Name": lambda address: address.interface.name,
    "Index": lambda address: address.interface.index,
    "MTU": lambda address: address.interface.mtu,
    "HardwareAddr": lambda address: address.interface.hardware,
    "Flags": lambda address: address.interface.flags_text,
    "Type": lambda address: type_of(address.ip),
    "String": str,
}
"""What `.Name` and others give of an address with its interface."""

OF_IP: dict[str, Callable[[Ip], object]] = {
    "NetIP": lambda ip: str(ip.ip),
    "String": text_of,
    "Type": type_of,
    "Host": lambda ip: str(ip.ip),
    "Maskbits": lambda ip: ip.network.prefixlen,
    "Network": lambda ip: text_of(type(ip)(ip.network.with_prefixlen)),
    "FirstUsable": first_usable,
    "LastUsable": last_usable,
    "Octets": lambda ip: tuple(ip.packed),
    "IPPort": lambda ip: 0,
    "Port": lambda ip: 0,
}
"""What `.SockAddr.NetIP` and others give."""


def field_of(value: object, name: str, arguments: tuple[object, ...]) -> object:
    """What a value has, or answers, under a name.

    Raises:
        LookupError: It has nothing of that name, or not with such arguments.
        EvaluationError: `Attr` was asked for an attribute that there is not.
    """
    if isinstance(value, IfAddr) and name == "Attr":
        (wanted,) = arguments if len(arguments) == 1 else ("",)
        return attribute(str(wanted), value)
    if arguments:
        raise LookupError(name)
    if isinstance(value, IfAddr):
        return OF_ADDRESS[name](value)
    if isinstance(value, Interface):
        return {"Name": value.name, "MTU": value.mtu, "Index": value.index}[name]
    if value is None or isinstance(value, str | int | tuple):
        raise LookupError(name)
    return OF_IP[name](value)  # type: ignore[arg-type]

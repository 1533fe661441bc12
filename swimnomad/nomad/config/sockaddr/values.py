"""Template values: formatting, truthiness and field access.

Source: Go's text/template and fmt; go-sockaddr v1.0.2 for the names.
"""

from collections.abc import Callable

from swimnomad.nomad.config.sockaddr.attributes import attribute, first_usable, last_usable, type_of
from swimnomad.nomad.config.sockaddr.host import IfAddr, Interface, Ip, text_of


def kind_of(value: object) -> str:
    """Describe the type of a value for an error message."""
    match value:
        case None:
            return "nil"
        case bool():
            return "a boolean"
        case int():
            return "a number"
        case str():
            return "a string"
        case tuple():
            return "a list"
        case IfAddr():
            return "one address"
        case Interface():
            return "an interface"
        case _:
            return "an IP address"


def is_true(value: object) -> bool:
    """Return whether a value is truthy in a template: not empty, zero or nil."""
    return bool(value) if isinstance(value, str | int | tuple) else value is not None


def written(value: object) -> str:
    """Format a value as `{{ value }}` prints it."""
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
"""The template fields of an interface address, such as `.Name`."""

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
"""The template fields of an IP address, such as `.SockAddr.NetIP`."""


def field_of(value: object, name: str, arguments: tuple[object, ...]) -> object:
    """Read a field or call a method of a template value.

    Raises:
        LookupError: There is no such field, or it does not take these arguments.
        EvaluationError: `Attr` was called with an unknown attribute.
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

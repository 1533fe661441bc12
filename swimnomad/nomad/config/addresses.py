"""Parsing of configured addresses: IP addresses, host names and templates.

This covers `bind_addr`, `addresses` and `advertise`. Templates are evaluated when the configuration
is loaded. Host names are resolved later, when the agent starts.

Source: Nomad v1.0.4, command/agent/config.go, normalizeAddrs.
"""

import ipaddress
import re
from collections.abc import Callable

from swimnomad.base.names import PORT_MAX, Address
from swimnomad.base.texts import printable
from swimnomad.errors import ConfigError
lazy from swimnomad.nomad.config.interfaces import read_interfaces
lazy from swimnomad.nomad.config.sockaddr.evaluate import evaluate
lazy from swimnomad.nomad.config.sockaddr.host import HostAddresses
lazy from swimnomad.nomad.config.sockaddr.syntax import TemplateError

ReadInterfaces = Callable[[], "HostAddresses"]
"""A function that returns the host's current network interfaces."""

NO_ADDRESS = "No addresses found, please configure one."

_LABEL = "[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?"
_HOST_NAME = re.compile(rf"(?=.{{1,254}}$){_LABEL}(\.{_LABEL})*\.?", re.IGNORECASE)
_ALL_DIGITS = re.compile(r"(.*\.)?[0-9]+\.?")
"""Matches malformed IP addresses; a valid host name never ends in a numeric label."""
_INTERFACE_IP, _INTERFACE_IPS = "GetInterfaceIP ", "GetInterfaceIPs "
_PORT_AFTER = re.compile(r"(?P<template>.*\}\})(?P<port>:[0-9]+)", re.DOTALL)


def is_unspecified(host: str) -> bool:
    """Return whether `host` is a wildcard address (0.0.0.0 or ::)."""
    try:
        return ipaddress.ip_address(host).is_unspecified
    except ValueError:
        return False


def is_ip(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def is_host_name(text: str) -> bool:
    """Return whether `text` is a syntactically valid host name."""
    return _HOST_NAME.fullmatch(text) is not None and not _ALL_DIGITS.fullmatch(text)


def split_advertise(text: str, default_port: int, key: str) -> Address:
    """Parse an `advertise` value: an IP address or host name with an optional port.

    Brackets are optional around an IPv6 address that has no port.

    Raises:
        ConfigError: The value is malformed. The message names `key`.
    """
    host, port = text, default_port
    if text.startswith("["):
        host, _, rest = text[1:].partition("]")
        port = _port(rest.removeprefix(":"), text, key) if rest else default_port
    elif text.count(":") == 1:
        host, _, digits = text.partition(":")
        port = _port(digits, text, key)
    if not (is_ip(host) or (is_host_name(host) and not text.startswith("["))):
        templates = (
            ', or a template such as "{{ GetPrivateIP }}"' if key.startswith("advertise.") else ""
        )
        raise ConfigError(
            f"{key} is {text!r}; expected an IP address or host name with an optional port "
            f"(IPv6 as [address]:port){templates}"
        )
    return Address(host, port)


def _port(digits: str, text: str, key: str) -> int:
    if not (re.fullmatch("[0-9]{1,9}", digits) and int(digits) <= PORT_MAX):
        raise ConfigError(f"{key} is {text!r}; the port must be a number from 0 to {PORT_MAX}")
    return int(digits)


def _bind_host(text: str, key: str) -> str:
    """Validate a bind address and strip the brackets from an IPv6 address."""
    host = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    if is_ip(host) or (is_host_name(host) and host == text):
        return host
    hint = "; set the port in the ports block" if re.fullmatch(r".*[\]\w]:\d+", text) else ""
    raise ConfigError(
        f"{key} is {text!r}; expected an IP address, a host name or a template such as "
        f'"{{{{ GetPrivateIP }}}}"{hint}'
    )


def settle_address(text: str, key: str, read_interfaces: ReadInterfaces) -> str:
    """Validate a configured address, evaluating it first if it is a template.

    Args:
        text: An IP address, host name or template; `advertise` values may include a port. An empty
            string is returned unchanged.
        key: The configuration key, for error messages.
        read_interfaces: Called only if `text` is a template.

    Returns:
        The address, or "" if an `advertise` template matches nothing. As in Nomad, the agent then
        advertises the address from `addresses` or `bind_addr`.

    Raises:
        ConfigError: The address or template is invalid.
    """
    text, is_advertised = text.strip(), key.startswith("advertise.")
    if "{{" in text:
        found = _evaluated(text, key, read_interfaces())
        if not found and not is_advertised:
            raise ConfigError(f"{key} is {text!r}: {NO_ADDRESS}")
        text = found
    if not text:
        return text
    if not is_advertised:
        return _bind_host(text, key)
    split_advertise(text, 0, key)
    return text


def _evaluated(text: str, key: str, host: HostAddresses) -> str:
    """Evaluate a template to at most one address, bracketing IPv6 if a port follows."""
    after = _PORT_AFTER.fullmatch(text)
    template, port = (after["template"], after["port"]) if after else (text, "")
    try:
        found = evaluate(template, host).split()
        if not found and _INTERFACE_IP in template:
            # GetInterfaceIP skips non-forwardable addresses, such as those of `lo`. Nomad then
            # binds to all interfaces, which is never the intent of naming a single one.
            found = evaluate(template.replace(_INTERFACE_IP, _INTERFACE_IPS), host).split()[:1]
    except TemplateError as error:
        raise ConfigError(f"{key} is {text!r}: Unable to parse address template: {error}") from None
    if not found:
        return ""
    if len(found) > 1:
        several = printable(" ".join(found))
        raise ConfigError(
            f'{key} is {text!r}: Multiple addresses found ("{several}"), please configure one.'
        )
    return (
        f"[{found[0]}]{port}" if port and is_ip(found[0]) and ":" in found[0] else found[0] + port
    )


def first_private_address() -> str:
    """Return the `GetPrivateIP` address, which an agent bound to all interfaces advertises.

    Addresses on the default route's interface are preferred. Returns "" if there is none.
    """
    return evaluate("{{ GetPrivateIP }}", this_host())


def this_host() -> HostAddresses:
    """Return the network interfaces of the local host."""
    return read_interfaces()

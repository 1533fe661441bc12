"""Addresses as operators write them: IP addresses, host names and templates.

The keys are `bind_addr`, `addresses` and `advertise`. Templates are evaluated when a configuration
is read. Host names stay as they are: the driver looks them up when the agent starts.

Source: Nomad v1.0.4, command/agent/config.go, normalizeAddrs.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable
from typing import TYPE_CHECKING

from swimnomad.base.names import PORT_MAX, Address
from swimnomad.base.texts import printable
from swimnomad.errors import ConfigError

if TYPE_CHECKING:  # only agents with a template, or on all interfaces, have a use for it
    from swimnomad.nomad.config.sockaddr.host import HostAddresses

ReadInterfaces = Callable[[], "HostAddresses"]
"""Tells which interfaces a host has now."""

NO_ADDRESS = "No addresses found, please configure one."

_LABEL = "[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?"
_HOST_NAME = re.compile(rf"(?=.{{1,254}}$){_LABEL}(\.{_LABEL})*\.?", re.IGNORECASE)
_ALL_DIGITS = re.compile(r"(.*\.)?[0-9]+\.?")
"""Looks like an IP address and is none: no name ends with a number."""
_INTERFACE_IP, _INTERFACE_IPS = "GetInterfaceIP ", "GetInterfaceIPs "
_PORT_AFTER = re.compile(r"(?P<template>.*\}\})(?P<port>:[0-9]+)", re.DOTALL)


def is_unspecified(host: str) -> bool:
    """Whether an address means all interfaces (0.0.0.0, ::)."""
    try:
        return ipaddress.ip_address(host).is_unspecified
    except ValueError:
        return False


def is_ip(host: str) -> bool:
    """Whether a text is an IP address."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def is_host_name(text: str) -> bool:
    """Whether a text can be the name of a host."""
    return _HOST_NAME.fullmatch(text) is not None and not _ALL_DIGITS.fullmatch(text)


def split_advertise(text: str, default_port: int, key: str) -> Address:
    """Address of an `advertise` value: an IP address or a host name, with a port or without.

    An IPv6 address without a port may stand bare or in brackets.

    Raises:
        ConfigError: Naming `key`, if it is neither.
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
            ', and templates as "{{ GetPrivateIP }}"' if key.startswith("advertise.") else ""
        )
        raise ConfigError(
            f"{key} is {text!r}; allowed are an IP address and a host name, with a port or "
            f"without, IPv6 with a port in brackets{templates}"
        )
    return Address(host, port)


def _port(digits: str, text: str, key: str) -> int:
    if not (re.fullmatch("[0-9]{1,9}", digits) and int(digits) <= PORT_MAX):
        raise ConfigError(f"{key} is {text!r}; its port must be a number from 0 to {PORT_MAX}")
    return int(digits)


def _bind_host(text: str, key: str) -> str:
    """A host to listen on, without the brackets that IPv6 may have."""
    host = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    if is_ip(host) or (is_host_name(host) and host == text):
        return host
    hint = "; the port is set in the block ports" if re.fullmatch(r".*[\]\w]:\d+", text) else ""
    raise ConfigError(
        f"{key} is {text!r}; allowed are an IP address, a host name and templates as "
        f'"{{{{ GetPrivateIP }}}}"{hint}'
    )


def settle_address(text: str, key: str, read_interfaces: ReadInterfaces) -> str:
    """An address as configured, with what its template gives on this host.

    Args:
        text: An IP address, a host name or a template, with a port where `key` is an `advertise`
            value. Empty stays empty.
        key: For messages.
        read_interfaces: Called if there is a template.

    Returns:
        The address; empty if the template of an `advertise` value finds none. As for Nomad that
        means that the address of `addresses` or `bind_addr` is advertised.

    Raises:
        ConfigError: Naming the key, what was found and what is allowed.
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
    """The one address that a template gives, or none; brackets for IPv6 where a port follows."""
    from swimnomad.nomad.config.sockaddr.errors import TemplateError
    from swimnomad.nomad.config.sockaddr.evaluate import evaluate

    after = _PORT_AFTER.fullmatch(text)
    template, port = (after["template"], after["port"]) if after else (text, "")
    try:
        found = evaluate(template, host).split()
        if not found and _INTERFACE_IP in template:
            # It passes over what no router forwards, such as the addresses of `lo`. Nomad then
            # listens on every interface, which nobody asks for by naming one.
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
    """The address that an agent on all interfaces advertises: what `GetPrivateIP` gives.

    Private addresses on the interface of the default route come first. Empty if there is none.
    """
    from swimnomad.nomad.config.sockaddr.evaluate import evaluate

    return evaluate("{{ GetPrivateIP }}", this_host())


def this_host() -> HostAddresses:
    """The interfaces of the host that this runs on."""
    from swimnomad.nomad.config.interfaces import read_interfaces

    return read_interfaces()

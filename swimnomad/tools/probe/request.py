"""Validate what to probe, and fill in what is missing from the product's configuration."""

import ipaddress
import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from swimnomad.base.names import Address
from swimnomad.base.redaction import redact
from swimnomad.base.texts import printable
from swimnomad.base.values import Value
from swimnomad.errors import ConfigError, UsageError
from swimnomad.nomad.gossip.joining import BadAddress, split_address
from swimnomad.products.catalog import product_named
from swimnomad.products.configuration.documents import ConfigDocument
from swimnomad.products.configuration.settings import (
    ProductConfig,
    read_configuration,
    read_documents,
)
from swimnomad.products.configuration.values import (
    KEY_VARIABLE,
    configured_keys,
    given_keys,
    last_value,
    port_in,
    values_at,
)
from swimnomad.products.joining import Joining
from swimnomad.products.product import Product, Profile
from swimnomad.protocol.wire.labels import label_bytes

ADDRESSES_MAX: Final = 100
DURATION_MAX: Final = 3600.0
"""Longest run in seconds. Every ping is kept in memory."""
_HOST: Final = re.compile(r"[\w.:%-]{1,253}")
_DISCOVERY: Final = re.compile(r"^dns(srv(?:noa)?)?\+(?:_[\w-]+\._tcp\.)?")
"""dskit's prefixes for service discovery."""

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


class ProbeRequest(Value, frozen=True):
    """The validated arguments of `probe`."""

    addresses: tuple[Address, ...]
    """Host names or IP addresses, with their ports."""
    product: Product | None = None
    profile: Profile | None = None
    """The configured profile; None if no configuration was read."""
    settings: Mapping[str, object] = msgspec.field(default_factory=dict)
    """The configured gossip settings."""
    keys: tuple[bytes, ...] = ()
    label: str = ""
    datacenter: str = ""
    only: tuple[Network, ...] = ()
    peers: bool = True
    duration: float = 0.0
    reply_port: int = 0
    notes: tuple[str, ...] = ()
    without_port: frozenset[Address] = frozenset()
    """The addresses whose port is only a guess."""
    names: Mapping[str, str] = msgspec.field(default_factory=dict)
    """The names to show in place of member names that say nothing, by that name or by host."""

    def __repr__(self) -> str:
        return f"ProbeRequest({self.addresses})"  # without the keys


def read_request(
    addresses: Sequence[str] = (),
    *,
    product: str | None = None,
    config: Path | None = None,
    key_file: Path | None = None,
    label: str | None = None,
    only: Sequence[str] = (),
    peers: bool = True,
    duration: float = 0.0,
    reply_port: int = 0,
) -> ProbeRequest:
    """Return the request for the arguments of `swimnomad.probe`, or raise `UsageError`."""
    known = None if product is None else product_named(product)
    documents = [] if config is None else read_documents(config)
    settings, notes = None, []
    try:
        settings = None if config is None else read_configuration(config, known)
    except ConfigError as error:
        if known is None:
            raise
        notes.append(f"Ignored the gossip settings: {error}")  # The tests do not depend on them.
    known = settings.product if settings else known
    joining = known.joining if known else Joining()
    notes += settings.assumptions if settings else ()

    port = port_in(last_value(documents, joining.port_at)) or joining.port
    given = list(addresses) or _join_addresses(documents, joining, notes)
    if not given:
        where = f"{config} has no join address that can be tested" if config else "no address given"
        raise UsageError(" ".join([f"{where}; pass the address of a member.", *notes]))
    if len(given) > ADDRESSES_MAX:
        raise UsageError(f"expected at most {ADDRESSES_MAX} addresses, got {len(given)}")
    if not 0 <= duration <= DURATION_MAX:
        raise UsageError(f"the duration must be at most 1h, got {duration:g}s")
    guessed = [_address(text, port, []) for text in given if known is None and ":" not in text]
    if label is None:
        label = last_value(documents, joining.label_at)
        if "{{" in label:
            problem = "the label is a template; pass its rendered value with --label"
            raise UsageError(f"{config}: {problem}")
    label_bytes(label)
    return ProbeRequest(
        addresses=tuple(dict.fromkeys(_address(text, port, notes) for text in given)),
        product=known,
        profile=settings.profile if settings else None,
        settings=_gossip_only(settings) if settings else {},
        keys=_keys(key_file, documents, joining, notes),
        label=label,
        datacenter=last_value(documents, joining.datacenter_at).lower(),
        only=tuple(map(_network, only)),
        peers=peers,
        duration=duration,
        reply_port=reply_port,
        notes=tuple(map(printable, dict.fromkeys(notes))),
        without_port=frozenset(guessed),
    )


def _gossip_only(config: ProductConfig) -> dict[str, object]:
    """Return the settings that a scenario may hold. The others could include the key."""
    gossip = config.product.settings
    return {name: value for name, value in config.settings.items() if name in gossip}


def _address(text: str, port: int, notes: list[str]) -> Address:
    plain = _DISCOVERY.sub("", text)
    if (discovery := _DISCOVERY.match(text)) and discovery[1]:
        notes.append(f"SRV records are not queried; used the addresses of {plain} instead.")
    try:
        written = split_address(plain, port)
        written.host.encode("idna")
    except BadAddress, UnicodeError:
        written = None
    # `NAME/HOST` is a join address, but `10.0.0.0/24` is not: there is no scanning.
    is_host = written and _HOST.fullmatch(written.host) and not written.host.isdecimal()
    if not (written and is_host and 0 < written.port < 65_536) or "://" in text:
        raise UsageError(f"expected HOST or HOST:PORT, got {redact(text)[:100]!r}")
    return Address(written.host, written.port)


def _network(text: str) -> Network:
    try:
        return ipaddress.ip_network(text, strict=False)
    except ValueError:
        raise UsageError(f"expected a network such as 10.0.0.0/16, got {text!r}") from None


def _join_addresses(
    documents: Sequence[ConfigDocument], joining: Joining, notes: list[str]
) -> list[str]:
    addresses = []
    for value in values_at(documents, joining.addresses_at):
        if re.search(r"=|\{|\$", value):  # Never show it: cloud auto-join may hold credentials.
            notes.append("Skipped a join address with cloud auto-join, a template or a variable.")
        else:
            addresses += [part.strip() for part in value.split(",") if part.strip()]
    return list(dict.fromkeys(addresses))


def _keys(
    key_file: Path | None, documents: Sequence[ConfigDocument], joining: Joining, notes: list[str]
) -> tuple[bytes, ...]:
    """Return the keys of the first source that has any, the primary key first."""
    if keys := given_keys(key_file):
        if key_file is None:
            notes.append(f"Used the key in {KEY_VARIABLE}.")
        return keys
    directories = list(values_at(documents, joining.keyring_at))
    if directories and (directory := directories[-1]):
        keyring = Path(directory, joining.keyring_file)
        if os.access(keyring, os.R_OK):
            notes.append(
                f"Used the keyring {keyring}, which the agent prefers to a configured key."
            )
            return given_keys(keyring)
        if os.path.exists(directory) and not os.access(directory, os.X_OK):
            notes.append(f"No permission to look for a keyring in {directory}.")
    return configured_keys(documents, joining)

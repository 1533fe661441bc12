"""Validate what to probe, and fill in what is missing from the product's configuration."""

from __future__ import annotations

import ipaddress
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from swimnomad.base.names import Address, Value
from swimnomad.base.texts import printable, read_text
from swimnomad.errors import ConfigError, KeyringError, UsageError
from swimnomad.live.embed.options import checked_key
from swimnomad.nomad.gossip.joining import BadAddress, split_address
from swimnomad.protocol.wire.labels import label_bytes
from swimnomad.scenario.files.config_entries import ConfigDocument
from swimnomad.scenario.files.configuration import ProductConfig, read_configuration, read_documents
from swimnomad.scenario.products.catalog import product_named
from swimnomad.scenario.products.joining import Joining, Places
from swimnomad.scenario.products.product import Product, Profile

KEY_VARIABLE: Final = "SWIMNOMAD_GOSSIP_KEY"
ADDRESSES_MAX: Final = 100
DURATION_MAX: Final = 3600.0
"""Longest run in seconds. Every ping is kept in memory."""
_KEY_FILE_BYTES_MAX: Final = 65_536
_VARIABLE: Final = re.compile(r"\$[({](\w+)(?::-?([^)}]*))?[)}]|\$(\w+)")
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
    try:
        documents = [] if config is None else read_documents(config)
    except ConfigError as error:  # The parser quotes the text at fault, which may be the key.
        raise ConfigError(re.sub(r"(?<=not HCL or JSON): .*", "", str(error))) from None
    settings, notes = None, []
    try:
        settings = None if config is None else read_configuration(config, known)
    except ConfigError as error:
        if known is None:
            raise
        notes.append(f"Ignored the gossip settings: {error}")  # The tests do not depend on them.
    known = settings.product if settings else known
    joining = known.joining if known else Joining()
    notes += [note for note in (settings.notes if settings else ()) if note.startswith("Assumed")]

    port = joining.port
    if found := re.search(r"(?:^|:)(\d{1,5})$", _last(documents, joining.port_at)):
        port = int(found[1]) or port
    given = list(addresses) or _join_addresses(documents, joining, notes)
    if not given:
        where = f"{config} has no join address that can be tested" if config else "no address given"
        raise UsageError(" ".join([f"{where}; pass the address of a member.", *notes]))
    if len(given) > ADDRESSES_MAX:
        raise UsageError(f"expected at most {ADDRESSES_MAX} addresses, got {len(given)}")
    if not 0 <= duration <= DURATION_MAX:
        raise UsageError(f"the duration must be at most 1h, got {duration:g}s")
    if known is None and any(":" not in text for text in given):
        notes.append(f"Assumed port {port}; for another, give it or the product.")
    label = _last(documents, joining.label_at) if label is None else label
    label_bytes(label)
    return ProbeRequest(
        tuple(dict.fromkeys(_address(text, port, notes) for text in given)),
        known,
        settings.profile if settings else None,
        _gossip_only(settings) if settings else {},
        _keys(key_file, documents, joining, notes),
        label,
        _last(documents, joining.datacenter_at).lower(),
        tuple(map(_network, only)),
        peers,
        duration,
        reply_port,
        tuple(map(printable, dict.fromkeys(notes))),
    )


def _gossip_only(config: ProductConfig) -> dict[str, object]:
    """Return the settings that a scenario may hold. The others could include the key."""
    return {name: one for name, one in config.settings.items() if name in config.product.settings}


def _address(text: str, port: int, notes: list[str]) -> Address:
    plain = _DISCOVERY.sub("", text)
    if (discovery := _DISCOVERY.match(text)) and discovery[1]:
        notes.append(f"SRV records are not queried; used the addresses of {plain} instead.")
    try:
        written = split_address(plain, port)
        written.host.encode("idna")
    except (BadAddress, UnicodeError):
        written = None
    # `NAME/HOST` is a join address, but `10.0.0.0/24` is not: there is no scanning.
    is_host = written and _HOST.fullmatch(written.host) and not written.host.isdecimal()
    if not (written and is_host and 0 < written.port < 65_536) or "://" in text:
        raise UsageError(f"expected HOST or HOST:PORT, got {text[:100]!r}")
    return Address(written.host, written.port)


def _network(text: str) -> Network:
    try:
        return ipaddress.ip_network(text, strict=False)
    except ValueError:
        raise UsageError(f"expected a network such as 10.0.0.0/16, got {text!r}") from None


def _values(documents: Sequence[ConfigDocument], places: Places) -> Iterator[str]:
    """Yield the values of these keys, then of these flags, with variables expanded."""
    keys = tuple(f".{place}" for place in places)
    for document in documents:
        for entry in document.entries:
            if ".".join(("", *entry.path)).endswith(keys):
                yield _VARIABLE.sub(_expand, entry.value).strip()
    for flag in (place for place in places if place.startswith("-")):
        pattern = (
            rf"""(?<![\w.-])-?{re.escape(flag)}(?:=|["',\s]++(?:- )?)["']?+(?!-)([^\s"'\\]+)"""
        )
        for document in documents:
            yield from (_VARIABLE.sub(_expand, one) for one in re.findall(pattern, document.text))


def _expand(variable: re.Match[str]) -> str:
    return os.environ.get(variable[1] or variable[3]) or variable[2] or variable[0]


def _last(documents: Sequence[ConfigDocument], places: Places) -> str:
    value = ["", *_values(documents, places)][-1]
    if unset := _VARIABLE.search(value):
        raise UsageError(f"{places[0]} needs the environment variable {unset[1] or unset[3]}")
    return value


def _join_addresses(
    documents: Sequence[ConfigDocument], joining: Joining, notes: list[str]
) -> list[str]:
    found = []
    for value in _values(documents, joining.addresses_at):
        if re.search(r"=|\{|\$", value):  # Never show it: cloud auto-join may hold credentials.
            notes.append("Skipped a join address with cloud auto-join, a template or a variable.")
        else:
            found += [part.strip() for part in value.split(",") if part.strip()]
    return list(dict.fromkeys(found))


def _keys(
    key_file: Path | None, documents: Sequence[ConfigDocument], joining: Joining, notes: list[str]
) -> tuple[bytes, ...]:
    """Return the keys of the first source that has any, the primary key first."""
    if key_file is not None:
        return _decode(read_text(key_file, _KEY_FILE_BYTES_MAX), str(key_file))
    if text := os.environ.get(KEY_VARIABLE, "").strip():
        notes.append(f"Used the key in {KEY_VARIABLE}.")
        return _decode(text, KEY_VARIABLE)
    if directory := ["", *_values(documents, joining.keyring_at)][-1]:
        keyring = Path(directory, joining.keyring_file)
        if os.access(keyring, os.R_OK):
            notes.append(
                f"Used the keyring {keyring}, which the agent prefers to a configured key."
            )
            return _decode(read_text(keyring, _KEY_FILE_BYTES_MAX), str(keyring))
        if os.path.exists(directory) and not os.access(directory, os.X_OK):
            notes.append(f"No permission to look for a keyring in {directory}.")
    text = _last(documents, joining.key_at)
    return _decode(text, f"{joining.key_at[0]} in the configuration") if text else ()


def _decode(text: str, source: str) -> tuple[bytes, ...]:
    """Decode Base64 keys, given one per line or as the JSON array of a keyring file."""
    try:
        is_json = text.lstrip().startswith("[")
        words = msgspec.json.decode(text, type=list[str]) if is_json else text.split()
        if keys := tuple(map(checked_key, words)):
            return keys
    except (KeyringError, msgspec.DecodeError):
        pass
    raise UsageError(f"{source}: expected a gossip key: 16, 24 or 32 bytes in Base64")

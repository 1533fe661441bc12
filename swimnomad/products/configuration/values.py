"""Looks up ports, keys and other single values in a product's configuration."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from swimnomad.base.texts import read_text
from swimnomad.errors import KeyringError, UsageError
from swimnomad.products.configuration.documents import ConfigDocument
from swimnomad.products.joining import Fact, Joining, Places
from swimnomad.protocol.gossip_keys import checked_key

KEY_VARIABLE: Final = "SWIMNOMAD_GOSSIP_KEY"
_KEY_FILE_BYTES_MAX: Final = 65_536
_VARIABLE: Final = re.compile(r"\$[({](\w+)(?::-?([^)}]*))?[)}]|\$(\w+)")


def values_at(documents: Sequence[ConfigDocument], places: Places) -> Iterator[str]:
    """Yield the values of these keys, then of these flags, with variables expanded."""
    keys = tuple(f".{place}" for place in places)
    for document in documents:
        for entry in document.entries:
            if ".".join(("", *entry.path)).endswith(keys):
                yield _expanded_in(document, entry.value).strip()
    for flag in (place for place in places if place.startswith("-")):
        for document in documents:
            yield from flag_values(document, (flag,))


def flag_values(document: ConfigDocument, flags: Places) -> list[str]:
    """Return the values of these flags in order of appearance, with variables expanded."""
    if not flags:
        return []
    names = "|".join(map(re.escape, flags))
    pattern = rf"""(?<![\w.-])-?(?:{names})(?:=|["',\s]++(?:- )?)["']?+(?!-)([^\s"'\\]+)"""
    values = map(_without_list_syntax, re.findall(pattern, document.text))
    return [_expanded_in(document, value) for value in values]


def _without_list_syntax(value: str) -> str:
    """Remove what follows an unquoted item of a YAML list, as in `[-a=1, -b=2]`."""
    value = value.rstrip(",")
    return value.removesuffix("]") if value.count("]") > value.count("[") else value


def _expanded_in(document: ConfigDocument, value: str) -> str:
    return expanded(value, {}) if document.is_remote else expanded(value, allows_empty=True)


def expanded(
    text: str, environment: Mapping[str, str] = os.environ, *, allows_empty: bool = False
) -> str:
    """Replace the variables that are set or have a default.

    Unless `allows_empty`, an empty value counts as unknown, like that of a Kubernetes Secret.
    """

    def value_of(variable: re.Match[str]) -> str:
        name, default = variable[1] or variable[3], variable[2]
        value = environment.get(name) or default or ""
        is_defined = name in environment or default is not None
        return value if value or (allows_empty and is_defined) else variable[0]

    return _VARIABLE.sub(value_of, text)


def last_value(documents: Sequence[ConfigDocument], places: Places) -> str:
    """Return the value that takes effect, or an empty string."""
    value = ["", *values_at(documents, places)][-1]
    if unset := _VARIABLE.search(value):
        raise UsageError(f"{places[0]} needs the environment variable {unset[1] or unset[3]}")
    return value


def joins_self(documents: Sequence[ConfigDocument], joining: Joining, expected: str) -> bool:
    """Return whether a server's join addresses may include its own.

    They do if all `expected` servers share the list, or if a name stands for all of them. So only a
    shorter list of IP addresses is known to lack it, if it has neither loopback nor the server's.
    """
    hosts = {re.sub(r":\d+$", "", one) for one in values_at(documents, joining.addresses_at)}
    own = values_at(documents, (*joining.bind_at, *joining.facts_at.get(Fact.ADVERTISE, ())))
    are_others = all(re.fullmatch(r"(?!127\.)[\d.]+", host) for host in hosts)
    is_short = expected.isdecimal() and len(hosts) < int(expected[:9])
    return bool(hosts) and not (are_others and is_short and hosts.isdisjoint(own))


def port_in(value: str) -> int:
    """Return the port in `PORT` or `HOST:PORT`, or 0."""
    found = re.search(r"(?:^|:)(\d{1,5})$", value)
    return int(found[1]) if found else 0


def given_keys(key_file: Path | None) -> tuple[bytes, ...]:
    """Return the gossip keys in a file, or else in `KEY_VARIABLE`, the primary key first."""
    if key_file is not None:
        return _decode(read_text(key_file, _KEY_FILE_BYTES_MAX), str(key_file))
    text = os.environ.get(KEY_VARIABLE, "").strip()
    return _decode(text, KEY_VARIABLE) if text else ()


def configured_keys(documents: Sequence[ConfigDocument], joining: Joining) -> tuple[bytes, ...]:
    """Return the gossip key in a configuration, if it has one."""
    text = last_value(documents, joining.key_at)
    return _decode(text, f"{joining.key_at[0]} in the configuration") if text else ()


def _decode(text: str, source: str) -> tuple[bytes, ...]:
    """Decode Base64 keys, given one per line or as the JSON array of a keyring file."""
    try:
        is_json = text.lstrip().startswith("[")
        words = msgspec.json.decode(text, type=list[str]) if is_json else text.split()
        if keys := tuple(map(checked_key, words)):
            return keys
    except KeyringError, msgspec.DecodeError:
        pass
    raise UsageError(f"{source}: expected a gossip key: 16, 24 or 32 bytes in Base64")

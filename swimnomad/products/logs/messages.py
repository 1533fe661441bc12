"""Look up a log message in the catalog, and extract the nodes and the error that it names."""

import re
from functools import lru_cache
from typing import Final

import msgspec

from swimnomad.products.logs.catalog import CatalogEntry, catalog
from swimnomad.products.logs.kinds import MessageKind

__all__ = [
    "LogMessage",
    "MessageKind",
    "host_of",
    "keyword_pattern",
    "parse_message",
    "unknown_message",
    "unquoted",
]


class LogMessage(msgspec.Struct, frozen=True, gc=False):
    """A parsed message. Addresses are as logged, with or without a port; see `host_of`."""

    kind: MessageKind
    subject: str = ""
    other: str = ""
    address: str = ""
    other_address: str = ""
    confirmations: int | None = None
    detail: str = ""
    entry: CatalogEntry | None = None
    error: CatalogEntry | None = None
    """The catalog's entry for the error that the message quotes."""


_K: Final = MessageKind
QUOTED: Final = r'"[^"\\]*(?:\\.[^"\\]*)*"?'
"""A quoted value, which may be cut off."""
_ESCAPE: Final = re.compile(r'\\([nt"\\])')
_LIBRARY: Final = re.compile(r"\b(?:memberlist|serf): +(?!memberlist: |serf: )")
_PEER: Final = re.compile(
    r"(?:->|from=|dial (?:tcp|udp)[46]? (?!\S*->)|[Ff]ailed to resolve (?=\S+: ))"
    r"([\w.:\[\]%+-]*[\w\]])"
)
_WITH_PORT: Final = re.compile(r"(?<![\w.-])(?:\[[\w:.%]+\]|[\w.-]+):\d+\b")
_CUT_ADDRESS: Final = re.compile(r"\d+(?:\.\d*){0,2}")
_STATES: Final = {"0": "alive", "1": "suspect", "2": "dead", "3": "left"}
_WITH_ERROR: Final = frozenset(
    {
        *(_K.FALLBACK_FAILED, _K.PUSH_PULL_FAILED, _K.SEND_FAILED, _K.RECEIVE_FAILED),
        *(_K.JOIN_FAILED, _K.MERGE_REFUSED, _K.WRONG_KEY),
        *(_K.RAFT_FAILED, _K.RPC_FAILED, _K.RPC_REJECTED, _K.OTHER),
    }
)
"""Kinds whose `detail` is an error, which may name the peer and imply a more specific kind."""
_DIRECT: Final = (_K.SEND_FAILED, _K.RAFT_FAILED)
"""Kinds whose error is about the writer's own connection to `address`."""


@lru_cache(maxsize=4096)  # A troubled cluster repeats the same few messages.
def parse_message(text: str, logger: str = "") -> LogMessage | None:
    """Return the message in `text`, if the catalog knows it or memberlist or Serf wrote it.

    JSON and logfmt lines must be unquoted first; `lines.parse_line` does that.

    Args:
        text: The message, which may start with a timestamp or other prefixes.
        logger: The logger or source file that a structured line names. Loki, Mimir and Tempo
            remove the `memberlist:` prefix.
    """
    if found := catalog().find_message(text, logger):
        return _message(text, *found)
    library = _LIBRARY.search(text)
    if library or "memberlist_logger" in logger:
        return _message(text[library.end() if library else 0 :].strip(), None, {})
    # Some errors say enough by themselves, whichever request failed with them.
    if any(error.kind is not _K.OTHER for error, _ in catalog().find_errors(text)):
        return _message(text, None, {})
    return None


@lru_cache(maxsize=256)
def unknown_message(text: str) -> LogMessage:
    """Return a warning that `parse_message` does not know, with the error that it quotes."""
    return _message(text, None, {})


def keyword_pattern() -> str:
    """Return an RE2 pattern that every line with a known message matches, before unquoting."""
    return f"memberlist[:_]|serf: |{catalog().keyword_pattern()}"


def unquoted(value: str) -> str:
    """Return the text of a logfmt value, on one line."""
    if not value.startswith('"'):
        return value
    value = value[1:].removesuffix('"')
    return _ESCAPE.sub(lambda m: " " if m[1] in "nt" else m[1], value) if "\\" in value else value


def _field(text: str, keys: tuple[str, ...]) -> str:
    """Return the value of the first of `keys` that the text has as `key=value`."""
    for key in keys:
        if f"{key}=" in text and (found := re.search(rf"(?<![^ ]){key}=({QUOTED}|\S*)", text)):
            return unquoted(found[1])
    return ""


def _message(text: str, entry: CatalogEntry | None, parts: dict[str, str]) -> LogMessage:
    kind = entry.kind if entry else _K.OTHER
    for name, keys in entry.fields.items() if entry else ():
        value = _field(text, keys)
        if name == "address" and (with_port := _WITH_PORT.search(value)):
            value = with_port[0]  # Raft logs a peer as `{Voter ID ADDRESS}`.
        parts[name] = parts.get(name) or value
    detail = parts.get("detail", "").strip() or (entry.detail if entry else "")
    error = None
    if kind in _WITH_ERROR:
        is_whole = kind is _K.RPC_REJECTED or entry is None
        detail = text if is_whole else detail or _field(text, ("error", "err")) or text
        if not parts.get("address") and (peer := _PEER.search(detail) or _PEER.search(text)):
            parts["address"] = peer[1]
        errors = catalog().find_errors(detail)
        if errors and (via := errors[0][1].get("other_address")):
            meant = host_of(parts.get("address", ""))
            if kind in _DIRECT and re.fullmatch(r"[\d.]+|.*:.*", meant) and meant != host_of(via):
                parts["other_address"] = via
            else:  # The peer itself reset the connection.
                del errors[0]
        error = errors[0][0] if errors else None
        if implying := next((each for each in errors if each[0].kind is not _K.OTHER), None):
            kind, parts = implying[0].kind, parts | implying[1]
            detail = implying[1].get("detail", detail)
    elif kind is _K.ADDRESS_CONFLICT:
        detail = _STATES.get(detail, detail)
        if "bytes" in parts:  # Old releases print the address as a byte slice.
            octets, _, port = parts["bytes"][1:].partition("]")
            parts["other_address"] = ".".join(octets.split()[-4:]) + port
    address, other_address = (
        "" if _CUT_ADDRESS.fullmatch(value) else value
        for value in (parts.get("address", ""), parts.get("other_address", ""))
    )
    confirmations = int(parts["confirmations"]) if "confirmations" in parts else None
    subject, other = parts.get("subject", ""), parts.get("other", "")
    return LogMessage(
        kind, subject, other, address, other_address, confirmations, detail, entry, error
    )


def host_of(address: str) -> str:
    """Return a logged address without its port and brackets."""
    if address.startswith("["):
        return address[1:].partition("]")[0]
    return address.partition(":")[0] if address.count(":") == 1 else address

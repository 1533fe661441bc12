"""Validation of web origins (RFC 6454 §6.2), as sent in the `Origin` header."""

import re
from urllib.parse import urlsplit

from swimnomad.errors import ConfigError

ANY_ORIGIN = "*"

_HOST = re.compile(r"[a-z0-9_]([a-z0-9_.-]*[a-z0-9_])?|\[[0-9a-f:.]+\]")
_SCHEME = re.compile(r"[a-z][a-z0-9+.-]*")
_DEFAULT_PORTS = {"http": 80, "https": 443}


def check_origin(text: str, key: str) -> None:
    """Reject an origin that no browser would send, since it would silently never match.

    `null` is also rejected, because any site can send it from a sandboxed frame.

    Args:
        text: An origin, or `*` for any.
        key: The configuration key, for the error message.

    Raises:
        ConfigError: The origin is invalid. The message suggests a correction if possible.
    """
    if text == ANY_ORIGIN:
        return
    origin = _origin_of(text)
    if not origin or origin != text:
        hint = f"; did you mean {origin}?" if origin else ""
        raise ConfigError(
            f"{key} contains an invalid origin {text!r}; expected a value such as "
            f'"https://tools.example:8443", or "{ANY_ORIGIN}" for any origin{hint}'
        )


def _origin_of(text: str) -> str:
    """Return the origin of a URL, or "" if it has none."""
    try:
        parts = urlsplit(text.strip())
        port = parts.port
    except ValueError:
        return ""
    host = parts.netloc.rpartition("@")[2].lower()
    if port is not None or host.endswith(":"):
        host = host.rpartition(":")[0]
    if not _SCHEME.fullmatch(parts.scheme) or not _HOST.fullmatch(host):
        return ""
    shown_port = "" if port in (None, _DEFAULT_PORTS.get(parts.scheme)) else f":{port}"
    return f"{parts.scheme}://{host}{shown_port}"

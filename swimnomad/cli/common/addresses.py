"""Addresses of agents as people write them."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from swimnomad.errors import UsageError

if TYPE_CHECKING:
    from swimnomad.base.names import Address


def read_agent_url(value: str) -> str:
    """The address of an agent's HTTP API, without a slash at its end.

    Raises:
        UsageError: If it is none.
    """
    allowed = "allowed is http://HOST:PORT or https://HOST:PORT"
    try:
        parts = urlsplit(value)
        port = parts.port
        (parts.hostname or "").encode("idna")  # as resolvers want it: `a..b` is no name
    except ValueError:
        raise UsageError(f"{value!r} is not the address of an agent: {allowed}") from None
    beyond = parts.path.strip("/") or parts.query or parts.fragment or parts.username
    is_url = parts.scheme in ("http", "https") and parts.hostname and value == value.strip()
    if not is_url or port == 0 or beyond:
        raise UsageError(f"{value!r} is not the address of an agent: {allowed}")
    return value.rstrip("/")


def read_serf_address(value: str) -> Address:
    """`host:port` of a real Serf agent's RPC; the port may be missing.

    Raises:
        UsageError: If it is none.
    """
    from swimnomad.base.names import Address
    from swimnomad.tools.report.serf_source import PORT

    try:
        parts = urlsplit(f"//{value}")
        host, port = parts.hostname, parts.port
    except ValueError:
        host, port = None, None
    if not host or parts.netloc != value or parts.username or port == 0:
        text = f"{value!r} is not the address of a Serf agent: allowed is HOST or HOST:PORT"
        raise UsageError(text)
    return Address(host, port or PORT)

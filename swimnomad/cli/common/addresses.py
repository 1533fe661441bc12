"""Parsing of agent addresses given on the command line."""

from urllib.parse import urlsplit

from swimnomad.errors import UsageError
lazy from swimnomad.base.names import Address
lazy from swimnomad.clusters.observing.serf_rpc import PORT


def read_agent_url(value: str) -> str:
    """Validate the URL of an agent's HTTP API and return it without a trailing slash.

    Raises:
        UsageError: If the URL is invalid.
    """
    problem = f"expected http://HOST:PORT or https://HOST:PORT, got {value!r}"
    try:
        parts = urlsplit(value)
        port = parts.port
        (parts.hostname or "").encode("idna")  # Reject names such as `a..b`, as the resolver would.
    except ValueError:
        raise UsageError(problem) from None
    beyond = parts.path.strip("/") or parts.query or parts.fragment or parts.username
    is_url = parts.scheme in ("http", "https") and parts.hostname and value == value.strip()
    if not is_url or port == 0 or beyond:
        raise UsageError(problem)
    return value.rstrip("/")


def read_serf_address(value: str) -> Address:
    """Parse the RPC address of a Serf agent, given as `host` or `host:port`.

    Raises:
        UsageError: If the address is invalid.
    """
    try:
        parts = urlsplit(f"//{value}")
        host, port = parts.hostname, parts.port
    except ValueError:
        host, port = None, None
    if not host or parts.netloc != value or parts.username or port == 0:
        text = f"expected the HOST or HOST:PORT of a Serf agent, got {value!r}"
        raise UsageError(text)
    return Address(host, port or PORT)

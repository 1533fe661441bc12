"""Access control for the lab's HTTP server.

The server listens on loopback, where any local user and any web page in a browser can reach it.
`Host` and `Origin` checks block DNS rebinding and cross-site requests, and a token in the page's
URL keeps out other users.
"""

import ipaddress
import secrets
from collections.abc import Mapping

from swimnomad.base.names import Address
from swimnomad.errors import SwimnomadError

TOKEN_HEADER = "x-lab-token"
JSON_TYPE = "application/json"


class Forbidden(SwimnomadError):
    """The request was rejected by access control."""


class Guard:
    """A validator for the host name, origin and token of each request."""

    def __init__(self, bind: str) -> None:
        self.token = secrets.token_urlsafe(16)
        self._bind = bind
        self._port = 0

    def listen_on(self, address: Address) -> None:
        """Set the server's address; a wildcard matches any address of this machine."""
        self._port = address.port

    def check_host(self, headers: Mapping[str, str]) -> None:
        """Check that the request's `Host` header names this server.

        Raises:
            Forbidden: If it names another host.
        """
        host = headers.get("host", "")
        if not self._is_own(host):
            raise Forbidden(f"unexpected Host header {host!r}: open the URL that the lab printed")

    def check(self, headers: Mapping[str, str], *, writes: bool) -> None:
        """Check the request's host and token and, for writes, its content type and origin.

        Raises:
            Forbidden: If any check fails.
        """
        self.check_host(headers)
        if not secrets.compare_digest(headers.get(TOKEN_HEADER, "").encode(), self.token.encode()):
            raise Forbidden("missing or invalid token: open the URL that the lab printed")
        if not writes:
            return
        if headers.get("content-type", "").partition(";")[0].strip().lower() != JSON_TYPE:
            raise Forbidden(f"POST requests need Content-Type: {JSON_TYPE}")
        origin = headers.get("origin")
        if origin is not None and not self._is_own(origin.removeprefix("http://")):
            raise Forbidden("cross-origin requests are not allowed")

    def _is_own(self, host: str) -> bool:
        """Return whether `host` names this server; `--bind` allows IP addresses, not names."""
        name, _, port = host.rpartition(":")
        if not name or port != str(self._port):
            return False
        if name in ("localhost", self._bind):
            return True
        try:
            address = ipaddress.ip_address(name.strip("[]"))
        except ValueError:
            return False
        return address.is_loopback or not ipaddress.ip_address(self._bind).is_loopback

"""Who may talk to the lab's server.

It listens on loopback, where every user of the machine and every web page in a browser can reach
it. A page of another site is recognised by its `Host` (a name that was pointed here) and `Origin`;
another user does not know the token in the page's address.
"""

from __future__ import annotations

import ipaddress
import secrets
from collections.abc import Mapping

from swimnomad.base.names import Address
from swimnomad.errors import SwimnomadError

TOKEN_HEADER = "x-lab-token"
JSON_TYPE = "application/json"


class Forbidden(SwimnomadError):
    """A request that is not answered."""


class Guard:
    """Knows the server's own names and the token."""

    def __init__(self, bind: str) -> None:
        self.token = secrets.token_urlsafe(16)
        self._bind = bind
        self._port = 0

    def listen_on(self, address: Address) -> None:
        """The server has this address; with a wildcard, that of any of the machine's."""
        self._port = address.port

    def check_host(self, headers: Mapping[str, str]) -> None:
        """Refuse a request that was sent to another name.

        Raises:
            Forbidden: Says what is allowed.
        """
        host = headers.get("host", "")
        if not self._is_own(host):
            raise Forbidden(f"unexpected Host header {host!r}: open the URL that the lab printed")

    def check(self, headers: Mapping[str, str], *, writes: bool) -> None:
        """Refuse who does not know the token, and pages of other sites.

        Raises:
            Forbidden: Says what is missing.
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
        """Whether a `Host` is one of ours; with `--bind`, any address may be, but no other name."""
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

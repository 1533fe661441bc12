"""Keeps web pages of other sites from changing anything through an agent.

A browser on an operator's machine reaches agents that outsiders cannot, and sends what any page
tells it to send; only the answer is kept from the page. It also says where a request comes from,
which programs do not: a request without these headers is no page's, and never refused.

* `Sec-Fetch-Site` is the browser's own judgement. It is sent over HTTPS and to loopback addresses.
* Elsewhere `Origin` is compared with `Host`. They are also equal if a site lets its own name point
  to the agent's address (DNS rebinding). Nobody can do that with an address or with a name that has
  no dot; other names count only over HTTPS, where the agent's certificate has to fit.

Source: Go 1.26, net/http/csrf.go, CrossOriginProtection, which leaves rebound names to others.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterable

from swimnomad.base.texts import printable
from swimnomad.nomad.config.origins import ANY_ORIGIN
from swimnomad.nomad.interfaces.failures import RequestFailed

SAFE_METHODS = ("GET", "HEAD", "OPTIONS")
"""Methods that change nothing."""
_SHOWN_MAX = 200


def check_origin_of(
    method: str, headers: Iterable[tuple[bytes, bytes]], allowed: Collection[str]
) -> None:
    """Refuse a write by a page of another site.

    Args:
        method: Of the request.
        headers: Names are in lower case.
        allowed: The setting `http.allowed_origins`.

    Raises:
        RequestFailed: With status 403, naming the setting.
    """
    if method in SAFE_METHODS:
        return
    found = {
        name: value.decode("latin-1")
        for name, value in headers
        if name in (b"origin", b"sec-fetch-site", b"host")
    }
    origin = found.get(b"origin", "")
    site = found.get(b"sec-fetch-site", "")
    if site in ("same-origin", "none") or (not site and not origin):
        return
    if not site and _is_own(origin, found.get(b"host", "")):
        return
    if ANY_ORIGIN in allowed or origin in allowed:
        return
    shown = printable(origin)[:_SHOWN_MAX] or "another site"
    raise RequestFailed(
        f"a web page of {shown} may not change anything here; to allow it, add its origin to"
        " allowed_origins in the http block of the agent's configuration",
        status=403,
    )


def _is_own(origin: str, host: str) -> bool:
    """Whether a page came from the agent that it now writes to."""
    scheme, _, place = origin.partition("://")
    port = {"http": ":80", "https": ":443"}.get(scheme, "")
    if not place or place.lower().removesuffix(port) != host.lower().removesuffix(port):
        return False
    return scheme == "https" or _is_nobodys(place)


def _is_nobodys(place: str) -> bool:
    """Whether no site can let this host point where it likes."""
    host = place.rpartition(":")[0] if place[-1:].isdecimal() and ":" in place else place
    if host.startswith("["):
        return True
    try:
        ipaddress.IPv4Address(host)
    except ValueError:
        return "." not in host
    return True

"""Refuses the requests of other sites' web pages, and gives allowed origins their CORS headers.

An operator's browser can reach agents that outsiders cannot, and any page can make it send a
request. Browsers identify where a request comes from. Other programs do not, so a request without
these headers is always accepted.

* `Sec-Fetch-Site` is the browser's own classification, sent over HTTPS and to loopback addresses.
* Otherwise `Origin` is compared with `Host`. They also match if a site points its own name at the
  agent's address (DNS rebinding). That is impossible for an IP address, a name without a dot and
  a private domain. Other names are trusted only over HTTPS, where the certificate has to match.
* Over plain HTTP, a read has neither header. Such a browser is recognized by `Accept-Language`
  without any `Sec-Fetch-` header, since a page can neither remove the former nor add the latter.
  `Referer` then names the origin. A page that hides it is refused.
* Node.js sends the same headers, but not a browser's `User-Agent`. A page can replace that header
  only for its own origin, so such a request is treated as if it came from there.

Source: Go 1.26, net/http/csrf.go, CrossOriginProtection, which does not handle DNS rebinding.
"""

import ipaddress
from collections.abc import Collection, Mapping

from swimnomad.base.texts import printable
from swimnomad.live.http.calls import HttpAnswer
from swimnomad.nomad.config.origins import ANY_ORIGIN
from swimnomad.nomad.interfaces.failures import RequestFailed

_SHOWN_MAX = 200
_PRIVATE_DOMAINS = (".internal", ".local", ".localhost", ".home.arpa")
"""The domains that are reserved, so that no site can register a name in them."""
_METHODS = ("GET", "HEAD", "OPTIONS")
_ALLOWED = {"access-control-allow-origin": "*", "access-control-allow-credentials": "true"}
_VARY = "Accept-Encoding, Origin"


def check_origin_of(path: str, headers: Mapping[str, str], allowed: Collection[str]) -> None:
    """Reject a request that another site's page has caused.

    Args:
        path: The request's path.
        headers: The request headers, with lower-case names.
        allowed: The `http.allowed_origins` setting.

    Raises:
        RequestFailed: With status 403, naming the setting.
    """
    if not _is_browser(headers):
        return
    site, host = headers.get("sec-fetch-site", ""), headers.get("host", "")
    origin = headers.get("origin") or "/".join(headers.get("referer", "").split("/")[:3])
    # Any site may link to the agent's own page, whose files hold no data.
    is_page = path == "/" or path.startswith("/ui/")
    if site:
        is_own = is_page or site in ("same-origin", "none")
    else:
        is_typed_url = not origin and "upgrade-insecure-requests" in headers
        is_program = not origin and not headers.get("user-agent", "").startswith("Mozilla/")
        if is_page or is_typed_url or is_program:
            origin = f"http://{host}"
        is_own = _is_own(origin, host)
    if is_own or ANY_ORIGIN in allowed or origin in allowed:
        return
    shown = printable(origin)[:_SHOWN_MAX] or "another site"
    raise RequestFailed(
        f"cross-origin request from {shown} is not allowed; to allow it, add the origin to"
        " allowed_origins in the http block of the agent's configuration",
        status=403,
    )


def _is_browser(headers: Mapping[str, str]) -> bool:
    if "sec-fetch-site" in headers or "origin" in headers:
        return True
    # Node's `fetch` sends both of these over HTTPS and to loopback addresses.
    return "accept-language" in headers and "sec-fetch-mode" not in headers


def _is_own(origin: str, host: str) -> bool:
    """Return whether a request's origin is the agent itself."""
    scheme, _, place = origin.partition("://")
    port = {"http": ":80", "https": ":443"}.get(scheme, "")
    if not place or place.lower().removesuffix(port) != host.lower().removesuffix(port):
        return False
    return scheme == "https" or _is_rebinding_safe(place)


def _is_rebinding_safe(place: str) -> bool:
    """Return whether a host is immune to DNS rebinding, because no other site can own it."""
    host = place.rpartition(":")[0] if place[-1:].isdecimal() and ":" in place else place
    if host.startswith("["):
        return True
    try:
        ipaddress.IPv4Address(host)
    except ValueError:
        return "." not in host or host.lower().endswith(_PRIVATE_DOMAINS)
    return True


def preflight(method: str, headers: Mapping[str, str]) -> HttpAnswer | None:
    """Return the response to a preflight request, or None for any other request.

    Starlette's middleware is not used because its preflight responses differ: they have a body,
    other headers and status 400 for a refusal.
    """
    wanted = headers.get("access-control-request-method", "").upper()
    if method != "OPTIONS" or not wanted:
        return None
    answer = {"vary": f"{_VARY}, Access-Control-Request-Method, Access-Control-Request-Headers"}
    if headers.get("origin") and wanted in _METHODS:
        answer |= _ALLOWED | {"access-control-allow-methods": wanted}
        if names := headers.get("access-control-request-headers"):
            answer["access-control-allow-headers"] = names
    return HttpAnswer(headers=answer)


def cors_headers(method: str, headers: Mapping[str, str]) -> dict[str, str]:
    """Return the CORS headers for a non-preflight response."""
    return {"vary": _VARY, **(_ALLOWED if headers.get("origin") and method in _METHODS else {})}

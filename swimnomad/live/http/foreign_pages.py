"""Requests from other sites' web pages: CSRF protection and CORS.

An operator's browser can reach agents that outsiders cannot, and any page can make it send a
request. Browsers identify where a request comes from. Other programs do not, so a request without
these headers is always accepted.

* `Sec-Fetch-Site` is the browser's own classification, sent over HTTPS and to loopback addresses.
* Otherwise `Origin` is compared with `Host`. They also match if a site points its own name at the
  agent's address (DNS rebinding). That is impossible for an IP address or a name without a dot;
  other names are trusted only over HTTPS, where the agent's certificate has to match.
* Over plain HTTP, a read has neither header. Such a browser is recognized by `Accept-Language`
  without any `Sec-Fetch-` header, since a page can neither remove the former nor add the latter.

Source: Go 1.26, net/http/csrf.go, CrossOriginProtection, which does not handle DNS rebinding.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterable, Mapping

from swimnomad.base.texts import printable
from swimnomad.live.http.calls import HttpAnswer
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.origins import ANY_ORIGIN
from swimnomad.nomad.interfaces.failures import RequestFailed

SAFE_METHODS = ("GET", "HEAD", "OPTIONS")
"""HTTP methods that do not change state."""
_SHOWN_MAX = 200
_SENSITIVE_PATHS = (
    *("/v1/agent/host", "/v1/agent/keyring/", "/v1/operator/snapshot"),
    *("/v1/agent/pprof/", "/v1/agent/profile", "/v1/agent/trace", "/debug/pprof/"),
)
"""The prefixes of the reads that return secrets, or keep the agent busy."""
_TOKEN_PATHS = ("/v1/acl/token", "/v1/event/stream")

_METHODS = ("GET", "HEAD", "OPTIONS")
_ALLOWED = {"access-control-allow-origin": "*", "access-control-allow-credentials": "true"}
_VARY = "Accept-Encoding, Origin"


def check_origin_of(
    method: str, headers: Iterable[tuple[bytes, bytes]], allowed: Collection[str]
) -> None:
    """Reject a cross-site write request.

    Args:
        method: The request method.
        headers: The request headers, with lower-case names.
        allowed: The `http.allowed_origins` setting.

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
    _require_allowed("write", origin, allowed)


def check_sensitive_read(
    path: str, headers: Iterable[tuple[bytes, bytes]], config: AgentConfig
) -> None:
    """Reject another site's read of secrets or profiles, unless it needs a token anyway.

    This applies only to agents that are opened for tests, such as those of the Compose cluster.
    Other agents may be behind a domain name, and answer all reads, as Nomad does.

    Raises:
        RequestFailed: With status 403, naming the setting.
    """
    acl = config.acl
    if acl.enforced and not config.gossip.allow_faults:
        return
    is_sensitive = path.startswith(_SENSITIVE_PATHS) or (
        acl.enabled and path.startswith(_TOKEN_PATHS)
    )
    # Go's own pprof endpoints never ask for a token.
    if not is_sensitive or (acl.enabled and acl.enforced and path.startswith("/v1/")):
        return
    found = {name: value.decode("latin-1") for name, value in headers}
    site, host = found.get(b"sec-fetch-site", ""), found.get(b"host", "")
    is_browser = site or (b"accept-language" in found and b"sec-fetch-mode" not in found)
    if not is_browser or site in ("same-origin", "none"):
        return
    origin = found.get(b"origin") or "/".join(found.get(b"referer", "").split("/")[:3])
    if not (site or origin) and b"upgrade-insecure-requests" in found:
        origin = f"http://{host}"  # The user has typed the URL.
    if site or not _is_own(origin, host):
        _require_allowed("read", origin, config.http.allowed_origins)


def _require_allowed(action: str, origin: str, allowed: Collection[str]) -> None:
    if ANY_ORIGIN in allowed or origin in allowed:
        return
    shown = printable(origin)[:_SHOWN_MAX] or "another site"
    raise RequestFailed(
        f"cross-origin {action} from {shown} is not allowed; to allow it, add the origin to"
        " allowed_origins in the http block of the agent's configuration",
        status=403,
    )


def _is_own(origin: str, host: str) -> bool:
    """Return whether a request's origin is the agent itself."""
    scheme, _, place = origin.partition("://")
    port = {"http": ":80", "https": ":443"}.get(scheme, "")
    if not place or place.lower().removesuffix(port) != host.lower().removesuffix(port):
        return False
    return scheme == "https" or _is_rebinding_safe(place)


def _is_rebinding_safe(place: str) -> bool:
    """Return whether a host is immune to DNS rebinding: an IP address or a dotless name."""
    host = place.rpartition(":")[0] if place[-1:].isdecimal() and ":" in place else place
    if host.startswith("["):
        return True
    try:
        ipaddress.IPv4Address(host)
    except ValueError:
        return "." not in host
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

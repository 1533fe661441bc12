"""CORS support for any origin, with the same headers as Nomad.

Starlette's middleware is not used because its preflight responses differ: they have a body, other
headers and status 400 for a refusal.
"""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.live.http.calls import HttpAnswer

_METHODS = ("GET", "HEAD", "OPTIONS")
_ALLOWED = {"access-control-allow-origin": "*", "access-control-allow-credentials": "true"}
_VARY = "Accept-Encoding, Origin"


def preflight(method: str, headers: Mapping[str, str]) -> HttpAnswer | None:
    """Return the response to a preflight request, or None for any other request."""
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

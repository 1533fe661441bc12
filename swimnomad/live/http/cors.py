"""Lets web pages of any origin read an endpoint, with Nomad's headers.

Starlette's middleware answers a preflight with a text, other headers and status 400 for a refusal.
"""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.live.http.calls import HttpAnswer

_METHODS = ("GET", "HEAD", "OPTIONS")
_ALLOWED = {"access-control-allow-origin": "*", "access-control-allow-credentials": "true"}
_VARY = "Accept-Encoding, Origin"


def preflight(method: str, headers: Mapping[str, str]) -> HttpAnswer | None:
    """The answer if the request is a preflight; a refusal only lacks the headers that allow."""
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
    """What the answer to any other request has."""
    return {"vary": _VARY, **(_ALLOWED if headers.get("origin") and method in _METHODS else {})}

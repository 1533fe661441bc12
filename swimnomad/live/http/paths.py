"""URL path handling as in Go's router, which redirects to the cleaned path.

Source: Go, net/http/server.go, cleanPath, Redirect.
"""

from __future__ import annotations

import html
from urllib.parse import quote

from swimnomad.live.http.calls import HttpAnswer

_PHRASES = {301: "Moved Permanently", 307: "Temporary Redirect"}


def clean_path(path: str) -> str:
    """Remove repeated slashes and dot segments from a path, keeping a trailing slash."""
    kept: list[str] = []
    for segment in path.split("/"):
        if segment == "..":
            del kept[-1:]
        elif segment not in ("", "."):
            kept.append(segment)
    cleaned = "/" + "/".join(kept)
    return f"{cleaned}/" if path.endswith("/") and kept else cleaned


def redirect(status: int, location: str, method: str) -> HttpAnswer:
    """Return a redirect response, with an HTML link for GET and HEAD requests.

    Args:
        status: 301 or 307.
        location: The target URL, already quoted.
        method: The request method.
    """
    headers = {"location": location}
    if method not in ("GET", "HEAD"):
        return HttpAnswer(status, headers=headers)
    link = f'<a href="{html.escape(location)}">{_PHRASES[status]}</a>.\n\n'
    return HttpAnswer(status, link.encode(), "text/html; charset=utf-8", headers)


def quoted(path: str, query_string: bytes) -> str:
    """Format a path and query string for the `Location` header."""
    text = quote(path, safe="/:@!$&'()*+,;=~")
    return f"{text}?{query_string.decode('latin-1')}" if query_string else text

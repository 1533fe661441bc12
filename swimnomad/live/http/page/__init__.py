"""The web UI under /ui/, a live display of this agent's view of the cluster.

It uses the public HTTP API with a token supplied by the user. If the agent and the token allow it,
the UI can change link faults and pool membership. Unknown paths under /ui/ serve the page itself,
because Nomad's UI has a path for each view.
"""

from functools import cache
from pathlib import Path
from typing import Final

from swimnomad.base.web import FOLDER
from swimnomad.live.http.calls import HttpAnswer

_INDEX: Final = "index.html"
_TYPES: Final = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
}
_HEADERS: Final = {
    "cache-control": "no-cache",
    # Names and payloads come from the network, so never let them run or load anything.
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
        "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    # Over plain HTTP, the agent recognizes its own page's reads by their `Referer`.
    "referrer-policy": "same-origin",
    "x-content-type-options": "nosniff",
}


def page_answer(name: str) -> HttpAnswer:
    """Return the static file `name`, or the index page if there is no such file."""
    return _file_answer(name if name in page_files() else _INDEX)


@cache
def page_files() -> dict[str, Path]:
    """Return the UI's files by name, including those shared with reports."""
    found = [*FOLDER.iterdir(), *Path(__file__).parent.iterdir()]
    return {path.name: path for path in found if path.suffix in _TYPES}


@cache  # keyed by real files only, since clients can request arbitrary names
def _file_answer(name: str) -> HttpAnswer:
    path = page_files()[name]
    return HttpAnswer(200, path.read_bytes(), _TYPES[path.suffix], _HEADERS)

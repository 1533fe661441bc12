"""The page for people under /ui/: this agent's view of its cluster, kept up to date.

It asks the same API as everybody else, with the token that its reader gives. What it can change are
link faults and who is in the pool, if the agent and the token allow that.
Whatever lies under /ui/ is the page itself, as Nomad's own has paths for its views.
"""

from __future__ import annotations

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
    # Names and payloads on the page come from the network: nothing in them may run or load.
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
        "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "referrer-policy": "no-referrer",
    "x-content-type-options": "nosniff",
}


def page_answer(name: str) -> HttpAnswer:
    """The file `name` below /ui/, or the page."""
    return _file_answer(name if name in page_files() else _INDEX)


@cache
def page_files() -> dict[str, Path]:
    """The page's own files, and those that it shares with reports, by name."""
    found = [*FOLDER.iterdir(), *Path(__file__).parent.iterdir()]
    return {path.name: path for path in found if path.suffix in _TYPES}


@cache  # of the files alone: clients make up any number of names
def _file_answer(name: str) -> HttpAnswer:
    path = page_files()[name]
    return HttpAnswer(200, path.read_bytes(), _TYPES[path.suffix], _HEADERS)

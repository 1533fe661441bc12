"""Puts the record of a run into a page: one file that needs no network and works from a disk.

The page's sources stand in `page/`, and in `drawing/` those that the agent's page uses too. Its
scripts are ordinary modules, which a browser does not load from a disk, so they are put into one,
each in a scope of its own.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import html
import re
from functools import cache
from pathlib import Path

from swimnomad.drawing import COMMON_STYLE, FOLDER
from swimnomad.report.reader import read_record
from swimnomad.report.record import MessageLine, RunRecord, encode_line, encode_lines
from swimnomad.texts import printable

PACKED_MAX = 2_900_000
"""Characters of the record in a page; with more than that the packets are left out."""

_SOURCES = Path(__file__).parent / "page"
_IMPORT = re.compile(r'^import (\{[^}]*\}) from "\./([\w-]+\.js)";$', re.MULTILINE)
_EXPORT = re.compile(r"^export (?=(?:const|class|function|async function) (\w+))", re.MULTILINE)


def make_page(record: RunRecord) -> str:
    """The page that shows a run."""
    packed, left_out = _pack(record), ""
    if len(packed) > PACKED_MAX:
        packed, left_out = _pack(record, without=MessageLine), "messages"
    script, style = _script("main.js"), page_style()
    parts = {
        "title": html.escape(printable(record.header.scenario) or "A run"),
        # Names and texts in a record come from the network: no script runs but the page's own.
        "policy": "default-src 'none'; img-src data:; base-uri 'none'; form-action 'none'; "
        f"script-src '{_digest(script)}'; style-src '{_digest(style)}'",
        "style": style,
        "script": script,
        "left-out": left_out,
        "record": packed,
    }
    template = _source("index.html")
    return re.sub(r"\{\{([\w-]+)\}\}", lambda found: parts[found[1]], template)


def write_page(record: Path, page: Path) -> None:
    """Write the page of the record in a file.

    Raises:
        UsageError: If it is no record.
        OSError: If the page cannot be written.
    """
    page.write_text(make_page(read_record(record)), encoding="utf-8", newline="\n")


def page_style() -> str:
    """The styles of the page, those that all pages share first."""
    return _source(COMMON_STYLE) + _source("page.css")


def _source(name: str) -> str:
    own = _SOURCES / name
    return (own if own.is_file() else FOLDER / name).read_text(encoding="utf-8")


def _pack(record: RunRecord, without: type | tuple[type, ...] = ()) -> str:
    text = encode_line(record.header) + b"\n"
    text += encode_lines([line for line in record.lines if not isinstance(line, without)])
    if record.ending is not None:
        text += encode_line(record.ending)
    # One text of JSON: a browser reads it three times faster.
    data = b"[" + text.rstrip(b"\n").replace(b"\n", b",") + b"]"
    return base64.b64encode(gzip.compress(data, mtime=0)).decode()


def _digest(source: str) -> str:
    return "sha256-" + base64.b64encode(hashlib.sha256(source.encode()).digest()).decode()


@cache
def _script(main: str) -> str:
    """A module and everything that it imports, as one."""
    parts = ["const modules = {};"]
    done: set[str] = set()

    def add(name: str) -> None:
        source = _source(name)
        done.add(name)
        for found in _IMPORT.finditer(source):
            if found[2] not in done:
                add(found[2])
        names = ", ".join(_EXPORT.findall(source))
        body = _EXPORT.sub("", _IMPORT.sub(r'const \1 = modules["\2"];', source))
        # The main module waits for things, which only the outermost scope can.
        scope = body if name == main else f"(() => {{\n{body}\nreturn {{ {names} }};\n}})();"
        parts.append(scope if name == main else f'modules["{name}"] = {scope}')

    add(main)
    return "\n".join(parts)

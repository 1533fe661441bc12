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
import json
import re
from functools import cache
from pathlib import Path

from swimnomad.base.texts import printable
from swimnomad.base.web import COMMON_STYLE, FOLDER
from swimnomad.scenario.runtime.agent_warnings import WARNING_TEXTS
from swimnomad.scenario.runtime.flap_text import FAULT_NOUNS
from swimnomad.tools.report.reader import read_record, read_record_bytes
from swimnomad.tools.report.record import (
    Header,
    MessageLine,
    RunRecord,
    decode_header,
    encode_line,
    encode_lines,
)

PACKED_MAX = 2_900_000
"""Characters of the record in a page; with more than that the packets are left out."""

_QUICK, _SMALLEST = 4, 9
"""Levels of gzip: the first takes a fifth of the time, and gives a fifth more bytes."""
_SOURCES = Path(__file__).parent / "page"
# With "\n" in place of "^" these are found many times faster.
_IMPORT = re.compile(r'\nimport (\{[^}]*\}) from "\./([\w-]+\.js)";')
_EXPORT = re.compile(r"\nexport (?=(?:const|class|function|async function) (\w+))")


def make_page(record: RunRecord) -> str:
    """The page that shows a run."""
    data = _encode(record)
    for level in (_QUICK, _SMALLEST):
        if len(packed := _pack(data, level)) <= PACKED_MAX:
            return _fill_template(record.header, packed)
    packed = _pack(_encode(record, without=MessageLine), _SMALLEST)
    return _fill_template(record.header, packed, left_out="messages")


def write_page(record: Path, page: Path, *, is_trusted: bool = False) -> None:
    """Write the page of the record in a file.

    Args:
        record: The file.
        page: Where to write.
        is_trusted: This program has just written all of the record. Its lines are then not checked,
            which would take most of the time.

    Raises:
        UsageError: If it is no record.
        OSError: If the page cannot be written.
    """
    text = _page_unchecked(record) if is_trusted else None
    page.write_text(text or make_page(read_record(record)), encoding="utf-8", newline="\n")


def _page_unchecked(record: Path) -> str | None:
    """What `make_page` gives; None if the record is too large for a page as it is."""
    data = read_record_bytes(record)
    packed = _pack(data, _QUICK)
    if len(packed) > PACKED_MAX:
        return None
    return _fill_template(decode_header(data.partition(b"\n")[0]), packed)


def _fill_template(header: Header, packed: str, left_out: str = "") -> str:
    script, style = _script("main.js"), page_style()
    log_lines = {kind: text.log_line for kind, text in WARNING_TEXTS.items()}
    parts = {
        "title": html.escape(printable(header.scenario) or "Unnamed run"),
        # Names and texts in a record come from the network: no script runs but the page's own.
        "policy": "default-src 'none'; img-src data:; base-uri 'none'; form-action 'none'; "
        f"script-src '{_digest(script)}'; style-src '{_digest(style)}'",
        "style": style,
        "script": script,
        "left-out": left_out,
        "warnings": html.escape(json.dumps(log_lines)),
        "faults": html.escape(json.dumps(dict(FAULT_NOUNS))),
        "record": packed,
    }
    template = _source("index.html")
    return re.sub(r"\{\{([\w-]+)\}\}", lambda found: parts[found[1]], template)


def page_style() -> str:
    """The styles of the page, those that all pages share first."""
    return _source(COMMON_STYLE) + _source("page.css")


def _source(name: str) -> str:
    own = _SOURCES / name
    return (own if own.is_file() else FOLDER / name).read_text(encoding="utf-8")


def _encode(record: RunRecord, without: type | tuple[type, ...] = ()) -> bytes:
    data = encode_line(record.header) + b"\n"
    data += encode_lines([line for line in record.lines if not isinstance(line, without)])
    return data if record.ending is None else data + encode_line(record.ending)


def _pack(lines: bytes, level: int) -> str:
    # One text of JSON: a browser reads it three times faster.
    data = b"[" + lines.rstrip(b"\n").replace(b"\n", b",") + b"]"
    return base64.b64encode(gzip.compress(data, level, mtime=0)).decode()


def _digest(source: str) -> str:
    return "sha256-" + base64.b64encode(hashlib.sha256(source.encode()).digest()).decode()


@cache
def _script(main: str) -> str:
    """A module and everything that it imports, as one."""
    parts = ["const modules = {};"]
    done: set[str] = set()

    def add(name: str) -> None:
        source = "\n" + _source(name)
        done.add(name)
        for found in _IMPORT.finditer(source):
            if found[2] not in done:
                add(found[2])
        names = ", ".join(_EXPORT.findall(source))
        body = _EXPORT.sub("\n", _IMPORT.sub(r'\nconst \1 = modules["\2"];', source))
        # The main module waits for things, which only the outermost scope can.
        scope = body if name == main else f"(() => {{{body}\nreturn {{ {names} }};\n}})();"
        parts.append(scope if name == main else f'modules["{name}"] = {scope}')

    add(main)
    return "\n".join(parts)

"""Render a run's record as a self-contained HTML file that works offline.

The sources are in `page/`, and those shared with the agent's page in `drawing/`. Browsers do not
load JavaScript modules from `file:` URLs, so the modules are bundled into one script, each in its
own scope.
"""

import base64
import gzip
import hashlib
import html
import json
import re
from functools import cache
from pathlib import Path

import msgspec

from swimnomad.base.output_kinds import RUN_PAGE
from swimnomad.base.outputs import write_output
from swimnomad.base.texts import printable
from swimnomad.base.web import COMMON_STYLE, FOLDER
from swimnomad.scenario.facts.messages import WARNING_TEXTS
from swimnomad.tools.report.reader import read_record, read_record_bytes
from swimnomad.tools.report.record import (
    Ending,
    MessageLine,
    RecordLine,
    RunRecord,
    decode_header,
    decode_line,
    encode_line,
    encode_lines,
)
lazy from swimnomad.scenario.spec.capabilities import capabilities
lazy from swimnomad.tools.report.contents import contents_of
lazy from swimnomad.tools.report.epidemic import spread_section
lazy from swimnomad.tools.report.pool_page import pool_page

PACKED_MAX = 2_900_000
"""Maximum size of the embedded record in characters; above it, packets are omitted."""

_QUICK, _SMALLEST = 4, 9
"""Gzip levels. The first is five times faster and produces 20% more bytes."""
_SOURCES = Path(__file__).parent / "page"
# Matching "\n" instead of "^" makes these searches many times faster.
_IMPORT = re.compile(r'\nimport (\{[^}]*\}) from "\./([\w-]+\.js)";')
_DESCRIBED = re.compile(rb'\n(\{.*|\[[^,]*,"(?!message"|sent"|queues"|health"|log").*)')
"""The lines of a record without its header, and without frequent kinds that are only drawn."""
_EXPORT = re.compile(r"\nexport (?=(?:const|class|function|async function) (\w+))")


def make_page(record: RunRecord) -> str:
    """Return the HTML report for a run."""
    if not capabilities(record.header.backend).runs_protocol:
        return pool_page(record, page_style())
    data = _encode(record)
    for level in (_QUICK, _SMALLEST):
        if len(packed := _pack(data, level)) <= PACKED_MAX:
            return _fill_template(record, packed)
    packed = _pack(_encode(record, without=MessageLine), _SMALLEST)
    return _fill_template(record, packed, left_out="messages")


def write_page(record: Path, page: Path, *, is_trusted: bool = False) -> None:
    """Read a record file and write its HTML report.

    Args:
        record: Path of the record.
        page: Path of the report.
        is_trusted: Skip validation, which takes most of the time. Use only for a complete record
            that this process has just written.

    Raises:
        UsageError: If the file is not a valid record.
        OSError: If the report cannot be written.
    """
    text = _page_unchecked(record) if is_trusted else None
    write_output(page, RUN_PAGE, text or make_page(read_record(record)))


def _page_unchecked(record: Path) -> str | None:
    """Render the report without decoding all of the record; return None if that is not possible."""
    data = read_record_bytes(record)
    header = decode_header(data.partition(b"\n")[0])
    if not capabilities(header.backend).runs_protocol:
        return None
    if len(packed := _pack(data, _QUICK)) > PACKED_MAX:
        return None
    lines = [decode_line(row) for row in _DESCRIBED.findall(data)]
    ending = next((line for line in lines if isinstance(line, Ending)), None)
    events = tuple(line for line in lines if isinstance(line, RecordLine))
    return _fill_template(RunRecord(header, events, ending), packed)


def _fill_template(record: RunRecord, packed: str, left_out: str = "") -> str:
    header, ending = record.header, record.ending
    script, style = _script("main.js"), page_style()
    log_lines = {kind: text.log_line for kind, text in WARNING_TEXTS.items()}
    parts = {
        "title": html.escape(printable(header.scenario) or "Unnamed run"),
        # Text in a record comes from the network, so allow only the page's own script.
        "policy": "default-src 'none'; img-src data:; base-uri 'none'; form-action 'none'; "
        f"script-src '{_digest(script)}'; style-src '{_digest(style)}'",
        "epidemics": spread_section(ending.result) if ending and ending.result else "",
        "style": style,
        "script": script,
        "left-out": left_out,
        "warnings": html.escape(json.dumps(log_lines)),
        "contents": _pack(msgspec.json.encode(contents_of(record)), _QUICK),
        "record": packed,
    }
    template = _source("index.html")
    return re.sub(r"\{\{([\w-]+)\}\}", lambda found: parts[found[1]], template)


def page_style() -> str:
    """Return the report's CSS, starting with the styles shared by all pages."""
    return _source(COMMON_STYLE) + _source("page.css")


def _source(name: str) -> str:
    own = _SOURCES / name
    return (own if own.is_file() else FOLDER / name).read_text(encoding="utf-8")


def _encode(record: RunRecord, without: type | tuple[type, ...] = ()) -> bytes:
    data = encode_line(record.header) + b"\n"
    data += encode_lines([line for line in record.lines if not isinstance(line, without)])
    return data if record.ending is None else data + encode_line(record.ending)


def _pack(lines: bytes, level: int) -> str:
    # Embed a single JSON document, which browsers parse three times faster.
    data = b"[" + lines.rstrip(b"\n").replace(b"\n", b",") + b"]"
    return base64.b64encode(gzip.compress(data, level, mtime=0)).decode()


def _digest(source: str) -> str:
    return "sha256-" + base64.b64encode(hashlib.sha256(source.encode()).digest()).decode()


@cache
def _script(main: str) -> str:
    """Bundle a JavaScript module and its imports into one script."""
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
        # The main module uses top-level await, so it cannot be wrapped in a function.
        scope = body if name == main else f"(() => {{{body}\nreturn {{ {names} }};\n}})();"
        parts.append(scope if name == main else f'modules["{name}"] = {scope}')

    add(main)
    return "\n".join(parts)

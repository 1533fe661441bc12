"""Turn the JSON and CSV exports of log services into log lines, with the host as their prefix."""

import csv
import json
import re
from collections.abc import Iterable, Iterator
from itertools import chain, islice
from typing import Final

from swimnomad.products.logs.timestamps import match_timestamp
from swimnomad.tools.diagnose.reading.scanning import GOSSIP, decoded
from swimnomad.tools.diagnose.reading.sources import DOCUMENT_BYTES_MAX, UnreadableFile

Fields = dict[str, str]
"""An entry's values by their dotted path, in lower case."""

_TEXT: Final = ("_raw", "line", "log", "message", "@message", "content", "textpayload")
_STRUCTURED: Final = ("msg", "memberlist", "@level")
"""Fields that show that the entry is itself a structured log line."""
_HOST: Final = (
    "pod", "pod_name", "pod.name", "podname", "host.name", "hostname", "_hostname", "host",
    "instance", "node_name", "logstreamname", "@logstream", "logstream", "container_name",
)  # fmt: skip
"""The fields that name the writer, the most specific first."""
_PROGRAM: Final = ("syslog_identifier", "container", "container_name", "service", "unit")
_TIME: Final = (
    "@timestamp",
    "_time",
    "tsns",
    "timestamp",
    "__realtime_timestamp",
    "date",
    "time",
    "ts",
)
_DEPTH_MAX: Final = 8
_BATCH: Final = 4096
_JSON: Final = re.compile(rb'(?:\xef\xbb\xbf)?\s*(?:\[\s*){0,2}\{\s*"')
_EXPORTED: Final = re.compile(
    rb'"(?:_raw|_source|attributes|content|values|events|results|@?[lL]ogStream\w*|textPayload)" ?:'
    rb'|"(?:host|pod)": ?\{'
)
"""Keys that only a log service writes. `lines.parse_line` reads other JSON lines directly."""
_JSON_LINE: Final = re.compile(rb'\n\{".*\},?\r?\n')
_HEADER: Final = re.compile(r'[\w@.:/" -]*([,;\t])(?:[\w@.:/" -]|\1)*')
_HEADER_BYTES_MAX: Final = 64 << 10
_TITLE_LINES_MAX: Final = 10
"""Lines that are searched for the header of a CSV file, which may follow a title."""
_SPACE: Final = re.compile(r"[\s\ufeff]*")
_DECODER: Final = json.JSONDecoder(strict=False)


def as_log_lines(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Return an export with one entry on each line, and any other text unchanged.

    Raises:
        UnreadableFile: If an export is damaged or too large.
    """
    start = next(chunks, b"")
    chunks, first = chain([start], chunks), start[: start.find(b"\n")].strip()
    if _JSON.match(start):
        is_one_per_line = first.endswith(b"}") and b"[" not in first[:4]
        if not is_one_per_line:
            return _from_document(chunks)
        return map(_from_json_lines, chunks) if _EXPORTED.search(first) else chunks
    for number, line in enumerate(start.split(b"\n", _TITLE_LINES_MAX)[:-1], 1):
        header = decoded(line[:_HEADER_BYTES_MAX]).strip("\r")
        if match := _HEADER.fullmatch(header):
            columns = [name.strip(' "').lower() for name in header.split(match[1])]
            if set(columns) & {*_TEXT, "msg"}:
                return _in_chunks(_from_csv(chunks, number, columns, match[1]))
    return chunks


def _in_chunks(lines: Iterator[str]) -> Iterator[bytes]:
    while batch := list(islice(lines, _BATCH)):
        yield "\n".join([*batch, ""]).encode(errors="replace")


def _from_csv(
    chunks: Iterator[bytes], header_line: int, columns: list[str], delimiter: str
) -> Iterator[str]:
    lines = (decoded(line) for chunk in chunks for line in chunk.splitlines(keepends=True))
    yield from ("" for _ in islice(lines, header_line))
    rows, number = csv.reader(lines, delimiter=delimiter, skipinitialspace=True), 0
    try:
        for row in rows:
            entry: dict[str, object] = dict(zip(columns, row, strict=False))
            entry["labels"] = _values(str(entry.get("labels", "")))  # Grafana's are JSON.
            yield _line(_flattened(entry))
            yield from [""] * (rows.line_num - number - 1)
            number = rows.line_num
    except csv.Error as error:
        raise UnreadableFile(
            f"the CSV is damaged after line {header_line + number} ({error})"
        ) from None


def _from_json_lines(chunk: bytes) -> bytes:
    return b"".join(_converted(line) for line in chunk.splitlines(keepends=True))


def _from_document(chunks: Iterator[bytes]) -> Iterator[bytes]:
    pieces, size = [], 0
    while size <= DOCUMENT_BYTES_MAX and (chunk := next(chunks, b"")):
        pieces.append(chunk)
        size += len(chunk)
    yield _converted(b"".join(pieces))
    yield from chunks


def _converted(data: bytes) -> bytes:
    values = _values(decoded(data)) if len(data) <= DOCUMENT_BYTES_MAX else []
    # JSON lines are still readable if one of them is cut off.
    if not values and not _JSON_LINE.search(data) and len(GOSSIP.findall(data)) > 2:
        kind = "array" if b"[" in data[: data.find(b"{")] else "object"
        raise UnreadableFile(
            f"the JSON {kind} is damaged or too large (limit {DOCUMENT_BYTES_MAX >> 20} MiB); "
            "export a shorter period, or one entry on each line"
        )
    return b"".join(_in_chunks(map(_line, _entries(values, 0)))) or data


def _values(text: str) -> list[object]:
    """Return the consecutive JSON values of a text; none if it is anything else."""
    values, position = [], 0
    try:
        while (space := _SPACE.match(text, position)) and space.end() < len(text):
            value, position = _DECODER.raw_decode(text, space.end())
            values.append(value)
    except ValueError, RecursionError:
        return []
    return values


def _entries(value: object, depth: int) -> Iterator[Fields]:
    """Yield the log entries at any depth of a JSON value."""
    if depth > _DEPTH_MAX:
        return
    match value:
        case {"stream": dict(labels), "values": list(pairs)}:  # Loki
            for pair in (pair for pair in pairs if isinstance(pair, list) and len(pair) > 1):
                yield _flattened({"labels": labels, "timestamp": pair[0], "line": pair[1]})
        case [{"field": _, "value": _}, *_]:  # CloudWatch Logs Insights
            cells = (cell for cell in value if isinstance(cell, dict))
            yield _flattened({str(cell.get("field")): cell.get("value") for cell in cells})
        case dict() if any(
            key.lower() in (*_TEXT, *_STRUCTURED) and isinstance(text, str)
            for key, text in value.items()
        ):
            yield _flattened(value)
        case dict() | list():
            for inner in value.values() if isinstance(value, dict) else value:
                yield from _entries(inner, depth + 1)
        case _:
            pass


def _flattened(value: object, path: str = "", depth: int = 0) -> Fields:
    if depth > _DEPTH_MAX or value in (None, "", "-"):  # Kibana writes a dash for no value.
        return {}
    if isinstance(value, list) and not path.endswith("tags"):
        return _flattened(value[0], path, depth + 1) if value else {}
    fields: Fields = {}
    if isinstance(value, dict):
        for key, inner in value.items():
            fields |= _flattened(inner, f"{path}.{key.lower()}".removeprefix("."), depth + 1)
    elif isinstance(value, list):  # Datadog's tags are `key:value`.
        for key, _, inner in (str(tag).partition(":") for tag in value):
            fields |= _flattened(inner, f"{path}.{key}", depth + 1)
    else:
        fields[path] = str(value)
    return fields


def _find(fields: Fields, names: Iterable[str]) -> str:
    for name in names:
        suffix = f".{name}"
        nested = (fields[path] for path in fields if path.endswith(suffix))
        if value := fields.get(name) or next(nested, ""):
            return value
    return ""


def _line(fields: Fields) -> str:
    """Return an entry as `kubectl logs --prefix --timestamps` would print it."""
    text = next((fields[key] for key in _TEXT if key in fields), "")
    if any(key in fields for key in _STRUCTURED) and "_raw" not in fields:
        text = json.dumps({key: value for key, value in fields.items() if "." not in key})
    host, program = (re.sub(r"[/\]\s]", "-", _find(fields, keys)) for keys in (_HOST, _PROGRAM))
    prefix = f"[pod/{host}/{program or 'log'}] " if host else ""
    time = _find(fields, _TIME)
    stamped = match_timestamp(time)
    return f"{prefix}{time[: stamped[1]] if stamped else ''} {' '.join(text.strip().splitlines())}"

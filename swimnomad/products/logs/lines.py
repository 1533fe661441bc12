"""Split a log line into its prefixes, its timestamp and its message.

The message may be plain text, logfmt or JSON. It may be wrapped by syslog, journald, `kubectl`,
Compose, a container runtime, `grep` or a log shipper, in any combination.
"""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

import msgspec

from swimnomad.products.logs.catalog import catalog
from swimnomad.products.logs.messages import QUOTED, LogMessage, parse_message, unquoted
from swimnomad.products.logs.timestamps import Precision, Timestamp, match_timestamp


class ParsedLine(msgspec.Struct, gc=False):
    """The parts of a log line."""

    text: str = ""
    """The message, unquoted. Structured fields that identify nodes follow it as `key=value`."""
    time: Timestamp | None = None
    """The most complete timestamp; of equally complete ones, the innermost."""
    utc_offset: float | None = None
    """The offset of local time from UTC in seconds, if the line has a timestamp in each."""
    source: str = ""
    """The host, pod, container or file that a prefix names."""
    program: str = ""
    """The syslog tag or container name."""
    module: str = ""
    """The logger's name and other context in a structured line."""
    level: str = ""
    """The level in lower case, as logged, or "" if the line has none."""

    @property
    def debug(self) -> bool:
        return self.level == "debug"

    @property
    def is_warning(self) -> bool:
        """Whether the line is logged as a warning or worse."""
        return self.level.startswith(_WARNING_LEVELS)

    def message(self) -> LogMessage | None:
        """Return the message in the line, if the catalog knows it or it is about gossip."""
        return parse_message(self.text, self.module)

    @property
    def is_wan(self) -> bool | None:
        """Whether the line is from Consul's WAN pool, or None if it names no pool."""
        return _is_wan(self.module or self.text)


_COLOURS: Final = re.compile(r"(?:\x1b|#033|\\u001b|\^\[)\[[0-9;]*[mK]")
_POOL: Final = re.compile(r"\b(?:memberlist|serf)\.(lan|wan)\b")
_LEVEL: Final = r"(?i:trace|debug?|info|warn(?:ing)?|err(?:or)?|fatal)\b"
_WARNING_LEVELS: Final = ("warn", "err", "crit", "fata", "pani", "emerg", "alert")
_LEVEL_IN_TEXT: Final = re.compile(
    r"\[(TRACE|DEBUG|INFO|WARN(?:ING)?|ERR(?:OR)?|CRIT|FATAL)\]"
    r"|^(?:==> )?(DEBUG?|INFO|WARN(?:ING)?|ERROR?|FATAL?|Error|Warning"
    r"|panic(?=:)|fatal(?= error:))\b"
)
WARNING_PATTERN: Final = (
    r"WARN|ERR[O\]]|FATA|CRIT\]|Error[: ]|Warning[: ]|panic:|fatal error:|[WEF]\d{4} \d\d:"
    r'|(?:level|lvl|severity)\\?"?[=:] ?\\?"?(?:warn|err|crit|fatal|panic)'
)
"""An RE2 pattern that every warning and error matches, before unquoting."""
_KLOG_LEVELS: Final = {"I": "info", "W": "warning", "E": "error", "F": "fatal"}
_HOST: Final = rf"(?!{_LEVEL})(?P<source>\w[\w.-]*)"
_TAG: Final = r"(?P<program>[\w./@-]+)"
_LINE_START: Final = r'\d{4}[-/]\d\d[-/]|[A-Z][a-z]{2} [ \d]\d \d\d:|\{"|(?:level|ts|time)=|==> '
_BEFORE_TIME: Final = re.compile(
    r"\[pod/(?P<source>[^/\]\s]+)/(?P<program>[^\]\s]+)\]"  # kubectl logs --prefix
    rf"|(?!{_LEVEL})(?P<service>\w[\w.@-]*) +\|(?= |$)"  # Compose, docker service logs
    r"|(?P<file>[\w./\\-]+?(?:\.(?:log|txt|out|json)[\w.-]*?|/syslog|/messages))"
    r"(?::\d+:(?!\d\d[:.])|:)"  # grep -Hn
    r'|\{(?:[^{}]*?\b(?:pod|host|instance)="(?P<label>[^"]+)")?(?:,? ?\w+="[^"]*")*\}'  # logcli
    rf"|<\d{{1,3}}>(?:1 )?|>|\[(?!{_LEVEL})"  # syslog priority, quotation, bracketed time or name
)
_AFTER_TIME: Final = re.compile(
    rf"(?: [A-Z]{{3,4}}(?= \S+ \S+\[\d+\]:))? {_HOST} {_TAG}(?:\[\d+\])?:(?= |$)"  # syslog
    r"| (?:stdout|stderr) [FP] "  # CRI
    r"|\s+\|(?=\s)"  # a table, as copied from Grafana
    rf"| (?!{_LEVEL})(?P<label>\w[\w./-]*) +(?={_LINE_START})"  # aws logs tail
)
_RFC5424: Final = re.compile(rf" {_HOST} {_TAG} \S+ \S+ (?:-|(?:\[[^\]]*\])+) ")
_WORDS: Final = re.compile(  # stern, kubetail, pdsh: names in front of a complete log line
    rf"(?:[\w-]+ (?=\S+ [a-z]\S* ))??{_HOST}(?:\]|:| {_TAG})?\s+"
    rf"(?={_LINE_START})"
)
_SPACE: Final = re.compile(r"[\s\]\ufeff]*")
_BODIES: Final = ("[INFO]", "[DEBUG]", "[WARN]", "[ERR", '{"', "level=", "ts=", "time=")
"""Common starts of a line without prefixes, which save trying every pattern."""
_DATE: Final = re.compile(r"\d{4}[-/]\d\d[-/]|[A-Z][a-z]{2} +\d")
_LOGFMT: Final = re.compile(r"[\w.@-]+=")
_PAIR: Final = re.compile(rf"(?<![^ ])([\w.@-]+)=({QUOTED}|[^ ]*)")

_MESSAGE_KEYS: Final = ("@message", "msg", "memberlist")
_WRAPPER_KEYS: Final = ("log", "MESSAGE", "line", "message")
_TIME_KEYS: Final = ("@timestamp", "ts", "time", "timestamp", "t", "__REALTIME_TIMESTAMP")
_SOURCE_KEYS: Final = ("pod", "pod_name", "_HOSTNAME", "hostname", "host", "container_name")
_LEVEL_KEYS: Final = ("level", "@level", "lvl", "severity")
_NAMING_KEYS: Final = ("received", "node event", "name", "node", "err", "error")
"""Fields that follow the message in this order, before those that catalog entries name."""
_LAYERS_MAX: Final = 8
_CACHED: Final = 4096
"""Messages whose properties are remembered, because a troubled cluster repeats a few."""


def without_colours(line: str) -> str:
    """Remove terminal colour codes, also in the forms in which syslog and JSON escape them."""
    has_escape = "\x1b" in line or "#033" in line or "\\u001b" in line or "^[" in line
    return _COLOURS.sub("", line) if has_escape else line


def parse_line(line: str) -> ParsedLine:
    """Parse a line without colour codes. Any text is accepted."""
    parsed = ParsedLine()
    for _ in range(_LAYERS_MAX):
        line = _without_prefixes(line, parsed)
        fields = _fields(line)
        if not fields:
            break
        inner = _read_fields(fields, parsed)
        if inner is None:
            return parsed
        line = inner
    parsed.text = line.rstrip()
    if parsed.time is None:
        # An unknown format, such as a CSV export, usually has its timestamp somewhere. Messages
        # other than gossip may quote a date, so theirs must precede the level.
        level = _LEVEL_IN_TEXT.search(line)
        end = (
            len(line) if "memberlist" in line or "serf: " in line else level.start() if level else 0
        )
        stamps = (match_timestamp(line, date.start()) for date in _DATE.finditer(line, 0, end))
        parsed.time = next((stamped[0] for stamped in stamps if stamped), None)
    parsed.level = _level_in(parsed.text) or parsed.level
    return parsed


@lru_cache(maxsize=_CACHED)
def _is_wan(text: str) -> bool | None:
    found = _POOL.search(text)
    return found[1] == "wan" if found else None


@lru_cache(maxsize=_CACHED)
def _level_in(text: str) -> str:
    """Return the level in a message. It outranks a field, which is fixed for a library's lines."""
    found = _LEVEL_IN_TEXT.search(text)
    return (found[1] or found[2]).lower() if found else ""


def _without_prefixes(line: str, parsed: ParsedLine) -> str:
    position, has_time = 0, False
    for _ in range(_LAYERS_MAX):
        position = space.end() if (space := _SPACE.match(line, position)) else position
        if line.startswith(_BODIES, position):
            break
        if stamped := match_timestamp(line, position):
            _add_time(parsed, stamped[0])
            if line[position + 1].isdigit():
                parsed.level = _KLOG_LEVELS.get(line[position], parsed.level)
            start, position, is_first, has_time = position, stamped[1], not has_time, True
            if line.startswith(_BODIES, position + 1):
                return line[position + 1 :]
            # Syslog never has Go's date format, after which two words are part of the message.
            is_syslog = is_first and "/" not in line[start:position]
            found = _AFTER_TIME.match(line, position) if is_syslog else None
            if found is None and line.startswith("<"):
                found = _RFC5424.match(line, position)
        else:
            found = _BEFORE_TIME.match(line, position)
            if found is None and not has_time:
                found = _WORDS.match(line, position)
            if found is None:
                break
        if found is not None:
            names = found.groupdict()
            source = names.get("source") or names.get("service") or names.get("file")
            source = source or names.get("label")
            if source and not source.startswith("localhost"):
                parsed.source = source
            parsed.program = names.get("program") or parsed.program
            position = found.end()
    return line[position:]


def _add_time(parsed: ParsedLine, time: Timestamp) -> None:
    known = parsed.time
    if known is None or time.precision >= known.precision:
        parsed.time = time
    if known is not None and (known.precision is Precision.FULL) != (
        time.precision is Precision.FULL
    ):
        local, full = sorted((known, time), key=lambda each: each.precision)
        # Only the time of day is compared, because the local timestamp may lack a year.
        offset = (local.seconds - full.seconds + 11 * 3600 + 450) % 86400 - 11 * 3600
        parsed.utc_offset = offset // 900 * 900


def _fields(body: str) -> Mapping[str, object]:
    """Return the fields of a JSON or logfmt line; none for plain text."""
    if body.startswith("{"):
        try:
            return msgspec.json.decode(body.rstrip(", \t\n"), type=dict[str, object])
        except msgspec.DecodeError, RecursionError, UnicodeError:
            return {}
    if not _LOGFMT.match(body):
        return {}
    fields = {key: unquoted(value) for key, value in _PAIR.findall(body)}
    return fields if len(fields) > 1 else {}


def _read_fields(fields: Mapping[str, object], parsed: ParsedLine) -> str | None:
    """Fill in `parsed` from structured fields. Return the inner line if they only wrap one."""
    for key in _TIME_KEYS:
        if key in fields and (stamped := match_timestamp(str(fields[key]))):
            _add_time(parsed, stamped[0])
            break
    parsed.level = _first(fields, _LEVEL_KEYS).lower() or parsed.level
    parsed.module = str(fields.get("@module") or fields.get("caller") or "")
    text = _first(fields, _MESSAGE_KEYS)
    if not text and (inner := _first(fields, _WRAPPER_KEYS)):
        for labels in (*map(fields.get, ("kubernetes", "labels", "fields")), fields):
            if isinstance(labels, dict) and (source := _first(labels, _SOURCE_KEYS)):
                parsed.source = source
                break
        parsed.program = _first(fields, ("SYSLOG_IDENTIFIER", "_COMM")) or parsed.program
        return without_colours(inner)
    if "memberlist: " not in text and "serf: " not in text:
        keys = dict.fromkeys((*_NAMING_KEYS, *catalog().field_keys, "module"))
        text += "".join(f" {key}={_quoted(fields[key])}" for key in keys if key in fields)
    parsed.text = text.strip()
    parsed.level = _level_in(parsed.text) or parsed.level
    return None


def _as_text(value: object) -> str:
    """Return a JSON value as Consul prints it in a text log."""
    match value:
        case {"IP": str(host), "Port": port}:
            return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        case {"Name": name, "Addr": {"IP": _} as address}:
            return f"{name} (Addr: tcp/{_as_text(address)})"
        case list():
            return f"[{', '.join(map(str, value))}]"
        case _:
            return str(value)


def _quoted(value: object) -> str:
    text = " ".join(_as_text(value).split())
    return '"{}"'.format(text.replace("\\", "\\\\").replace('"', '\\"')) if " " in text else text


def _first(fields: Mapping[str, object], keys: tuple[str, ...]) -> str:
    """Return the first non-empty string among the values of `keys`."""
    for key in keys:
        if (value := fields.get(key)) and isinstance(value, str):
            return value
    return ""

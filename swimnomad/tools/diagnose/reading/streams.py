"""Sort the lines of each file into streams: one for each host and program that a prefix names."""

import re
from collections.abc import Iterator
from itertools import chain, islice
from pathlib import Path
from typing import Final

import msgspec

from swimnomad.base.prose import shortened
from swimnomad.base.redaction import redact
from swimnomad.errors import UsageError
from swimnomad.products.catalog import BY_NAME, LOG_FORMATS
from swimnomad.products.configuration.documents import ConfigDocument, parse_document
from swimnomad.products.configuration.settings import BLOCKS, FILES_MAX
from swimnomad.products.logs.kinds import GOSSIP_KINDS
from swimnomad.products.logs.lines import ParsedLine, parse_line, without_colours
from swimnomad.products.logs.messages import LogMessage, MessageKind, unknown_message
from swimnomad.tools.diagnose.model import DEPARTURES, LogEvent
from swimnomad.tools.diagnose.reading.exports import as_log_lines
from swimnomad.tools.diagnose.reading.floods import Topics
from swimnomad.tools.diagnose.reading.records import KeptLine, LogStream, Marker
from swimnomad.tools.diagnose.reading.saved_states import take_saved_state
from swimnomad.tools.diagnose.reading.scanning import Scanner, decoded
from swimnomad.tools.diagnose.reading.sources import CHUNK_BYTES, DOCUMENT_BYTES_MAX
from swimnomad.tools.diagnose.reading.window import Window
from swimnomad.tools.diagnose.reading.wrapping import unwrapped, wrap_of

EVENTS_MAX: Final = 300_000
"""Limit on the events that are kept, which bounds memory. Beyond it, the oldest are dropped."""
_ROUTINE_MAX: Final = 50_000
"""Number of kept events after which routine messages are only counted, and not kept."""
_FIRST_JOINS: Final = 20
"""Joins after a start that are always kept, because they show the writer's name and clock."""
_ROUTINE: Final = frozenset(
    {MessageKind.STREAM, MessageKind.PUSH_PULL, MessageKind.UPDATED, MessageKind.OTHER}
)
_PLAIN_MAX: Final = 400_000
"""Limit on the other lines whose time is kept."""
_STREAMS_MAX: Final = 20_000
_VOTES_MAX: Final = 50
_TEXT_MAX: Final = 600
_METADATA_FILES: Final = ("agent.json", "members.json", "cluster.json")
_SETTING: Final = re.compile(rb"join|bootstrap|advertise|bind|node.id|cluster\.|replica|image:")
_PASTED_SETTING: Final = re.compile(
    r'[{" ]*(?:\w*_join|join_members|bootstrap\w*|advertise\w*|bind_addr|replica\w+|image)"? *[:={]'
    r"(?! \w+: )|.{0,80}\b(?:consul|nomad|serf) agent -"
)
"""A line of configuration or a command line, but not Consul's warning `bootstrap = true: …`."""
_OWN_OUTPUT: Final = re.compile(rb'<!doctype html>|\{\s*"(?:findings|checked)":\s*\[')
"""The start of an earlier diagnosis, which quotes log lines and may lie next to the logs."""
_OWN_TEXT: Final = re.compile(rb"Read [\d,]+ lines? and understood")
"""A line of an earlier diagnosis that was saved from the terminal."""

_MARKER_FIELDS: Final[tuple[Marker, ...]] = ("name", "starting", "started", "stopping", "writer")
_MARKERS: Final = [
    (marker, re.compile(pattern))
    for marker in _MARKER_FIELDS
    for log_format in LOG_FORMATS.values()
    if (pattern := getattr(log_format, marker))
]
_ANY_MARKER: Final = re.compile(
    "|".join(pattern.pattern.replace("?P<name>", "?:") for _, pattern in _MARKERS)
)
_MARKS: Final = {name: re.compile(form.marks) for name, form in LOG_FORMATS.items()}
_SIMULATED: Final = "Simulated product: "
"""The header of a simulated log, whose names and ports are Nomad's whatever the product."""
_SECTION: Final = re.compile(r"==> (.+) <==\s*$")
"""The heading that `head` and `tail` print before each file."""


class _Member(msgspec.Struct, rename="pascal"):
    name: str
    addr: str
    port: int = 0


class _AgentConfig(msgspec.Struct, rename="pascal"):
    node_name: str


class _Metadata(msgspec.Struct, rename="pascal"):
    config: _AgentConfig | None = None
    members: list[_Member] = []


def _writer_in(text: str) -> str:
    matches = (pattern.search(text) for marker, pattern in _MARKERS if marker == "writer")
    return next((match["name"] for match in matches if match), "")


def _is_gossip(message: LogMessage, line: ParsedLine) -> bool:
    return message.kind in GOSSIP_KINDS or "memberlist: " in line.text or "serf: " in line.text


def _vote(stream: LogStream, record: KeptLine, raw: str) -> None:
    """Count a line for each product whose log format it matches."""
    if record.event:
        stream.voted += 1
    weight = 10 if record.is_known or record.marker else 1
    stream.votes.update({name: weight for name, mark in _MARKS.items() if mark.search(raw)})


class Collector:
    """Accumulates the streams of all files, and what debug archives say about the cluster."""

    def __init__(self, total_bytes: int, window: Window) -> None:
        self.window = window
        self.wrapped: list[str] = []
        """The files whose lines were wrapped."""
        self.cut: list[str] = []
        """The places of overlong lines whose gossip messages were not all read."""
        self.streams: list[LogStream] = []
        self.owners: dict[str, str] = {}
        """The agent whose logs are below a directory."""
        self.members: dict[str, dict[str, str]] = {}
        """The members and addresses of the cluster whose logs are below a directory."""
        self.documents: list[ConfigDocument] = []
        """The files that may be a configuration."""
        self.problems: list[str] = []
        """The files that could not be read, each with the cause."""
        self.state_name = ""
        """The file that is accepted if it is a saved state. Other such files are skipped."""
        self.saved_states: dict[str, bytes] = {}
        self.lines = 0
        self.modified = 0.0
        """The modification time of the file being read."""
        self._scanner = Scanner(total_bytes)
        self._topics = Topics()
        self._joined: set[tuple[str, str]] = set()
        self._events = self._plain = 0
        self._file = self._section = ""
        self._setting_line = 0
        """The first line of the current file that looks like configuration, or 0."""
        self._latest: LogStream | None = None
        self._open: dict[tuple[str, str], LogStream] = {}

    def read(self, name: str, chunks: Iterator[bytes]) -> None:
        """Read one text file."""
        directory, _, base = name.replace("\\", "/").rpartition("/")
        start = list(islice(chunks, 2))
        if base in _METADATA_FILES:
            start += islice(chunks, DOCUMENT_BYTES_MAX // CHUNK_BYTES)
            if self._read_metadata(directory, b"".join(start)):
                return
        if not start or _OWN_OUTPUT.match(start[0]):
            return
        if _OWN_TEXT.search(start[0]):
            self.problems.append(f"{name}: it contains an earlier diagnosis")
            return
        state, chunks = take_saved_state(chain(start, chunks))
        if state is not None:
            self._keep_state(name, state)
            return
        chunks = as_log_lines(chunks)
        first = next(chunks, b"\n")
        chunks = chain([first], chunks)
        if wrap := wrap_of(first):
            chunks = unwrapped(chunks, wrap)
            self.wrapped.append(name)
        self._file, self._section, self._open, self._latest = name, "", {}, None
        self._setting_line = 0
        self.lines += self._scanner.scan(chunks, self._visit)
        if self._scanner.cut:
            self.cut.append(f"{name}:{self._scanner.cut}")
        gossip = [stream for stream in self._open.values() if stream.gossip_lines]
        if len(gossip) == 1:
            gossip[0].is_whole_file = True
        is_config = name.lower().endswith((".yaml", ".yml", ".hcl"))
        is_output = any(log.records or log.output_facts.rows for log in self._open.values())
        if is_config or (not is_output and _SETTING.search(start[0])):
            self._read_config(name, b"".join(start), is_config=is_config)
        elif is_output and self._setting_line:
            problem = "configuration inside a log is not checked; pass it as a separate file"
            self.problems.append(f"{name}:{self._setting_line}: {problem}")

    def _keep_state(self, name: str, data: bytes) -> None:
        if name == self.state_name:
            self.saved_states[name] = data
        else:
            self.problems.append(f"{name}: it is a saved state, which must be passed by itself")

    def _read_config(self, name: str, data: bytes, *, is_config: bool) -> None:
        if len(data) > CHUNK_BYTES or len(self.documents) >= FILES_MAX:
            if is_config:
                limit = f"{FILES_MAX:,} files of {CHUNK_BYTES >> 10} KiB"
                self.problems.append(f"{name}: configuration is limited to {limit}")
            return
        text = decoded(data).replace("\r\n", "\n")
        try:
            self.documents.append(parse_document(text, Path(name), BLOCKS))
        except UsageError as error:
            if is_config or name.lower().endswith(".json"):
                self.problems.append(redact(str(error)))

    def _read_metadata(self, directory: str, data: bytes) -> bool:
        try:
            metadata = msgspec.json.decode(data, type=_Metadata | list[_Member])
        except msgspec.DecodeError, UnicodeError, RecursionError:
            return False
        if isinstance(metadata, _Metadata) and metadata.config:
            self.owners[directory] = metadata.config.node_name
        for member in metadata if isinstance(metadata, list) else metadata.members:
            # `consul debug` lists the WAN pool, whose names end in the datacenter.
            name = member.name.rpartition(".")[0] if member.port == 8302 else member.name
            listed = self.members.setdefault(directory.removesuffix("/cluster"), {})
            listed[name or member.name] = member.addr
        return True

    def _visit(self, raw: str, number: int) -> None:
        # Text copied from a web page may have no-break spaces.
        raw = redact(without_colours(raw).replace("\xa0", " ").strip())
        if not raw:
            return
        if raw.endswith("<==") and (section := _SECTION.search(raw)):
            self._section, self._latest = section[1], None
            return
        line = parse_line(raw)
        if line.time is None and not self._setting_line and _PASTED_SETTING.match(raw):
            self._setting_line = number
        stream = self._stream(line)
        if stream is None:
            return
        if line.utc_offset is not None:
            stream.utc_offset = line.utc_offset
        time, precision = (line.time.seconds, line.time.precision) if line.time else (0.0, None)
        record = KeptLine(time, precision, number, hash((line.module, line.text)))
        self._classify(stream, record, line, raw)
        if stream.voted < _VOTES_MAX and (record.event or len(stream.records) < 20):
            _vote(stream, record, raw)
        if record.event is None and not record.writer:
            if precision is None:
                return
            self._plain += 1
            if self._plain > _PLAIN_MAX and stream.records and not stream.records[-1].event:
                stream.records.pop()
        stream.records.append(record)
        if self._events > EVENTS_MAX:
            self._drop_oldest(number)

    def _classify(self, stream: LogStream, record: KeptLine, line: ParsedLine, raw: str) -> None:
        """Read the facts in a line, and give its record the event or marker that it holds."""
        message = line.message()
        if message is None or message.kind not in GOSSIP_KINDS:
            stream.output_facts.read(raw[:_TEXT_MAX], self._file, record.line)
        elif message.kind is MessageKind.JOINED:
            stream.output_facts.note_join(message.subject)
        if message:
            stream.gossip_lines += 1
            if stream.simulated:
                stream.votes[stream.simulated] += 100
            stream.debug = stream.debug or (line.debug and _is_gossip(message, line))
            record.is_known = True
            if message.kind is MessageKind.OTHER:
                record.writer = _writer_in(line.text)
            self._add_message(stream, record, line, message, raw)
        elif raw.startswith(_SIMULATED) and (product := BY_NAME.get(raw.removeprefix(_SIMULATED))):
            stream.simulated = product.name
        elif _ANY_MARKER.search(line.text):
            self._mark(record, line.text, raw)
            if record.marker:
                stream.first_joins = 0
        elif line.is_warning:
            stream.unknown_lines += 1
            self._add_message(stream, record, line, unknown_message(line.text), raw)

    def _drop_oldest(self, number: int) -> None:
        """Drop the oldest third of the events, or fail if their timestamps show no order."""
        self._events = self.window.shrink(self.streams, EVENTS_MAX * 2 // 3)
        if self._events > EVENTS_MAX * 5 // 6:
            raise UsageError(
                f"{self._file}:{number}: the logs exceed the limit of {EVENTS_MAX:,} gossip lines, "
                "and too many have the same timestamp or none; pass fewer lines"
            )

    def _add_message(
        self, stream: LogStream, record: KeptLine, line: ParsedLine, message: LogMessage, raw: str
    ) -> None:
        known = message.entry or message.error
        is_harmless = known is not None and known.harmless
        is_warning = line.is_warning if line.level else not is_harmless
        if self._is_routine(stream, message) and not is_warning and self._events >= _ROUTINE_MAX:
            return
        topic = self._topics.of(message, line.text)
        is_gossip = message.kind in GOSSIP_KINDS
        if not is_gossip and stream.floods.fold(topic, message, record.time):
            return
        is_wan = line.is_wan
        stream.names_pools = stream.names_pools or is_wan is not None
        record.event = event = self._event(message.kind, raw, record.line)
        event.time, event.pool = record.time, "wan" if is_wan else "lan"
        event.subject, event.other = message.subject, message.other
        event.address, event.other_address = message.address, message.other_address
        event.confirmations, event.detail = message.confirmations, message.detail[:_TEXT_MAX]
        event.entry, event.error = message.entry, message.error
        event.is_warning, event.topic = is_warning, topic
        if not is_gossip:
            stream.floods.add(event)

    def _is_routine(self, stream: LogStream, message: LogMessage) -> bool:
        """Return whether a message adds little, such as a first join that other logs show too."""
        if message.kind in DEPARTURES:
            stream.first_joins = None
        if message.kind is not MessageKind.JOINED or stream.first_joins is None:
            return message.kind in _ROUTINE
        stream.first_joins += 1
        is_known = (message.subject, message.address) in self._joined
        if len(self._joined) < EVENTS_MAX:
            self._joined.add((message.subject, message.address))
        return is_known and stream.first_joins > _FIRST_JOINS

    def _stream(self, line: ParsedLine) -> LogStream | None:
        if line.time is None and not line.source and self._latest is not None:
            return self._latest  # A continuation line has no prefix.
        key = (line.source or self._section, line.program)
        stream = self._open.get(key)
        if stream is None and len(self.streams) < _STREAMS_MAX:
            stream = self._open[key] = LogStream(self._file, *key, self.modified)
            self.streams.append(stream)
        elif stream is None and line.message():
            raise UsageError(f"the logs exceed the limit of {_STREAMS_MAX:,} files and hosts")
        self._latest = stream
        return stream

    def _mark(self, record: KeptLine, text: str, raw: str) -> None:
        record.writer = _writer_in(text)
        for marker, pattern in _MARKERS:
            if marker != "writer" and (match := pattern.search(text)):
                kind = MessageKind.STOPPING if marker == "stopping" else MessageKind.STARTED
                record.marker, record.event = marker, self._event(kind, raw, record.line)
                record.event.subject = match["name"] if marker == "name" else ""
                return

    def _event(self, kind: MessageKind, raw: str, number: int) -> LogEvent:
        self._events += 1
        text = shortened(raw, _TEXT_MAX)
        return LogEvent(time=0.0, writer="", kind=kind, file=self._file, line=number, text=text)

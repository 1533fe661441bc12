"""The options with which `run` and `replay` print a trace of the gossip messages."""

import math
import sys
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import wraps
from pathlib import Path
from typing import Any

from swimnomad.base.output_kinds import PACKET_TRACE, SIMULATED_CAPTURE, OutputKind
from swimnomad.base.outputs import STDOUT, OutputFile
from swimnomad.cli.common.failures import Unwritten
from swimnomad.cli.common.options import option, option_reader, option_seconds
from swimnomad.cli.simulate.run_options import output_option
from swimnomad.errors import UsageError
lazy from swimnomad.cli.common.output import echo_line
lazy from swimnomad.journal.packet_trace import JournalTrace, TraceFilter
lazy from swimnomad.protocol.swim.trace_lines import TraceLine
lazy from swimnomad.tools.captures.export import PcapngWriter


@dataclass(frozen=True)
class PacketOptions:
    """Which messages to trace, and where they go.

    Attributes:
        json_path: The file for JSON lines.
        pcap_path: The file for the packets themselves.
        is_printed: Whether `--packets` was given. Without a file, text is printed anyway.
    """

    nodes: tuple[str, ...] = ()
    period: tuple[float, float] = (0.0, math.inf)
    json_path: Path | None = None
    pcap_path: Path | None = None
    is_printed: bool = False

    @property
    def uses_stdout(self) -> bool:
        """Whether the trace goes to standard output."""
        if self.json_path is not None:
            return self.json_path == STDOUT
        return self.is_printed or self.pcap_path is None

    @property
    def selected(self) -> TraceFilter:
        """The filter for the nodes and the period."""
        return TraceFilter(self.nodes, *self.period)


@option_reader
def _parse_period(text: str) -> tuple[float, float]:
    first, dots, last = text.partition("..")
    if not dots:
        raise UsageError(f"expected a period such as 4s..10s, 4s.. or ..10s, got {text!r}")
    start, end = option_seconds(first or "0s"), option_seconds(last) if last else math.inf
    if not 0 <= start <= end:
        raise UsageError(f"expected a period from 0s on that ends after it starts, got {text!r}")
    return start, end


def packet_options(command: Callable[..., int]) -> Callable[..., int]:
    """Add the options to a command, and pass them to it as `packets`; None if none was given."""

    @option("--packets", is_flag=True, help="Print one line for each gossip message.")
    @option(
        "--packet-nodes",
        multiple=True,
        metavar="NAME,...",
        help="Trace only the messages from or to these nodes or globs. Repeatable.",
    )
    @option(
        "--packet-period",
        callback=_parse_period,
        metavar="A..B",
        help="Trace only the messages of this period, such as 4s..10s.",
    )
    @output_option(
        "--packet-json", help="Write the trace to FILE as JSON lines; use - for standard output."
    )
    @wraps(command)
    def with_packets(
        *,
        packets: bool,
        packet_nodes: tuple[str, ...],
        packet_period: tuple[float, float] | None,
        packet_json: Path | None,
        **others: Any,  # noqa: ANN401 - the command's own options
    ) -> int:
        nodes = tuple(name.strip() for names in packet_nodes for name in names.split(","))
        period = packet_period or (0.0, math.inf)
        options = PacketOptions(nodes, period, packet_json, is_printed=packets)
        is_wanted = packets or nodes or packet_period or packet_json
        return command(packets=options if is_wanted else None, **others)

    return with_packets


@contextmanager
def opened_trace(options: PacketOptions, unwritten: Unwritten) -> Iterator[JournalTrace]:
    """Yield the trace of a journal, which writes as the options say, and finish it afterwards.

    If a file cannot be written to the end, the error is added to `unwritten`.
    """
    with ExitStack() as files:
        lines, export = files.enter_context(opened_lines(options, unwritten)), None
        if options.pcap_path is not None:
            capture = _file_writer(options.pcap_path, SIMULATED_CAPTURE, unwritten)
            export = PcapngWriter(files.enter_context(capture))
        trace = JournalTrace(lines.write, options.selected, export)
        yield trace
        trace.finish()
    lines.warn(trace.nodes)


class TraceOutput:
    """Formats the lines of a trace for `write`, or only counts them if that is None."""

    def __init__(self, options: PacketOptions, write: Callable[[str], object] | None) -> None:
        self._options, self._write, self._count = options, write, 0

    def write(self, line: TraceLine) -> None:
        """Write one line."""
        self._count += 1
        if self._write is not None:
            is_json = self._options.json_path is not None
            self._write(f"{line.json()}\n" if is_json else f"{line.time:.3f}  {line.text()}\n")

    def warn(self, nodes: Collection[str]) -> None:
        """Warn if nothing was traced, or a filter has matched none of the trace's `nodes`."""
        for name in self._options.nodes:
            if not any(map(TraceFilter((name,)).has_node, nodes)):
                echo_line(f"warning: no traced node matches {name!r}", err=True)
        if not self._count:
            echo_line("no gossip messages were traced", err=True)


@contextmanager
def opened_lines(options: PacketOptions, unwritten: Unwritten) -> Iterator[TraceOutput]:
    """Yield the output for the lines of a trace."""
    if options.uses_stdout:
        yield TraceOutput(options, sys.stdout.write)
        sys.stdout.flush()
    elif options.json_path is None:
        yield TraceOutput(options, None)
    else:
        with _file_writer(options.json_path, PACKET_TRACE, unwritten) as write:
            yield TraceOutput(options, lambda text: write(text.encode("ascii")))


@contextmanager
def _file_writer(
    path: Path, kind: OutputKind, unwritten: Unwritten
) -> Iterator[Callable[[bytes], None]]:
    """Yield a function that writes to a file until its first error."""
    file: OutputFile | None = None
    with unwritten.deferred(path):
        file = OutputFile(path, kind)

    def write(data: bytes) -> None:
        nonlocal file
        if file is None:
            return
        with unwritten.deferred(path):
            try:
                file.write(data)
            except OSError:
                file.abandon()
                file = None
                raise

    try:
        yield write
    except BaseException:
        if file is not None:
            file.abandon()
        raise
    if file is not None:
        with unwritten.deferred(path):
            file.finish()

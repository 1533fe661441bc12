"""The options with which `run` and `replay` print a trace of the gossip messages."""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

from swimnomad.base.output_kinds import PACKET_TRACE
from swimnomad.base.outputs import STDOUT, OutputFile
from swimnomad.cli.common.failures import Unwritten
from swimnomad.cli.common.options import option, option_reader, option_seconds
from swimnomad.cli.simulate.run_options import output_option
from swimnomad.errors import UsageError

if TYPE_CHECKING:
    from swimnomad.journal.packet_trace import JournalTrace
    from swimnomad.protocol.swim.trace_lines import TraceLine


@dataclass(frozen=True)
class PacketOptions:
    """Which messages to trace, and the file for JSON lines; None prints text instead."""

    nodes: tuple[str, ...]
    period: tuple[float, float]
    json_path: Path | None

    @property
    def uses_stdout(self) -> bool:
        """Whether the trace goes to standard output."""
        return self.json_path in (None, STDOUT)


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
        options = PacketOptions(nodes, packet_period or (0.0, math.inf), packet_json)
        is_wanted = packets or nodes or packet_period or packet_json
        return command(packets=options if is_wanted else None, **others)

    return with_packets


@contextmanager
def opened_trace(options: PacketOptions, unwritten: Unwritten) -> Iterator[JournalTrace]:
    """Yield a trace that writes its lines as the options say, and finish it afterwards.

    If its file cannot be written to the end, the error is added to `unwritten`.
    """
    from swimnomad.cli.common.output import echo_line
    from swimnomad.journal.packet_trace import JournalTrace, TraceFilter

    path, count = options.json_path, 0
    with _output(path, unwritten) as write:

        def write_line(line: TraceLine) -> None:
            nonlocal count
            count += 1
            write(f"{line.json()}\n" if path else f"{line.time:.3f}  {line.text()}\n")

        trace = JournalTrace(write_line, TraceFilter(options.nodes, *options.period))
        yield trace
        trace.finish()
    for name in options.nodes:
        if not any(map(TraceFilter((name,)).has_node, trace.nodes)):
            echo_line(f"warning: no traced node matches {name!r}", err=True)
    if not count:
        echo_line("no gossip messages were traced", err=True)


@contextmanager
def _output(path: Path | None, unwritten: Unwritten) -> Iterator[Callable[[str], object]]:
    """Yield a function that writes to standard output, or to a file until its first error."""
    if path is None or path == STDOUT:
        yield sys.stdout.write
        sys.stdout.flush()
        return
    file: OutputFile | None = None
    with unwritten.deferred(path):
        file = OutputFile(path, PACKET_TRACE)

    def write(text: str) -> None:
        nonlocal file
        if file is None:
            return
        with unwritten.deferred(path):
            try:
                file.write(text.encode("ascii"))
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

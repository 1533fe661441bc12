"""`swimnomad replay`: replay a node from a journal, or decode a journal or a capture."""

import io
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import click
lazy import msgspec

from swimnomad.base.output_kinds import PACKET_TRACE
from swimnomad.base.outputs import STDOUT, Output, check_outputs
from swimnomad.base.texts import decompressed
from swimnomad.base.version import __version__
from swimnomad.cli.common.failures import OPERATION_FAILED, Unwritten
from swimnomad.cli.common.options import json_option, option
from swimnomad.cli.simulate.packet_options import (
    PacketOptions,
    opened_lines,
    opened_trace,
    packet_options,
)
from swimnomad.errors import UsageError
lazy from swimnomad.base.user_code.modules import find_module
lazy from swimnomad.cli.common.output import echo_line, json_text
lazy from swimnomad.journal.ending import JournalEnding
lazy from swimnomad.journal.replay import replay
lazy from swimnomad.products.configuration.values import given_keys
lazy from swimnomad.tools.captures.files import CaptureFile, is_capture
lazy from swimnomad.tools.captures.trace import CaptureTrace


@click.command("replay")
@click.argument(
    "path", metavar="FILE", type=click.Path(exists=True, dir_okay=False, path_type=Path)
)
@option("--node", metavar="NAME", help="Name of the node in the journal. Optional with --packets.")
@option(
    "--module",
    metavar="FILE",
    help="Python file or module with the node's policy, to run with your permissions.",
)
@json_option
@packet_options
@option(
    "--key-file",
    type=click.Path(path_type=Path, readable=False),
    metavar="FILE",
    help="File with the gossip key of a capture, or a keyring."
    " [default: the key in SWIMNOMAD_GOSSIP_KEY]",
)
def command(
    *,
    path: Path,
    node: str | None,
    module: str | None,
    as_json: bool,
    packets: PacketOptions | None,
    key_file: Path | None,
) -> int:
    """Replay a node from a journal, or decode a packet capture.

    FILE is a journal from `swimnomad run --journal` or `swimnomad agent --journal`, optionally
    compressed with gzip or zstd. The node's core is rebuilt from the recorded settings and seed,
    receives the recorded inputs, and must produce the recorded effects. The first difference is
    shown with its line and the version that wrote the file, and the exit status is 1. A truncated
    journal, such as that of a killed agent, is compared up to its end.

    With --packets, print the gossip messages of all nodes instead. FILE can then also be a pcap or
    pcapng file from tcpdump or Wireshark.
    """
    if packets is not None:
        nodes = (*packets.nodes, node) if node else packets.nodes
        json_path = packets.json_path or (STDOUT if as_json else None)
        _trace(path, replace(packets, nodes=nodes, json_path=json_path), key_file)
        return 0
    if node is None:
        raise click.UsageError("Missing option '--node'. To see the messages, use --packets")
    if key_file is not None:
        raise click.UsageError("--key-file requires a capture and --packets")
    code = find_module(module) if module else None
    with _opened(path) as file:
        if is_capture(file):
            raise UsageError("a capture has no inputs to replay; to decode it, use --packets")
        with _journal_lines(file) as lines:
            result = replay(lines, node, code)
    difference = result.difference
    if as_json:
        found = {"node": node, "equal": difference is None, **msgspec.to_builtins(result)}
        click.echo(json_text(found))
    elif difference is None:
        click.echo(f"{node}: equal, {result.inputs} inputs, {result.effects} effects")
        if result.raft_inputs:
            click.echo(f"  Raft: {result.raft_inputs} inputs, {result.raft_effects} effects")
        if result.cut:
            click.echo(f"  {result.cut}")
    else:
        click.echo(f"{node}: differs at line {difference.line}, after {result.inputs} inputs")
        echo_line(f"  journal: {difference.expected or 'no such effect'}")
        echo_line(f"  replay:  {difference.found or 'no such effect'}")
        echo_line(f"  written by swimnomad {result.written_by}, replayed by {__version__}")
        click.echo("  Either the protocol has changed since then, or the file was edited.")
    if result.changed_module and not as_json:
        echo_line(f"  {result.changed_module} has changed since the journal was written.")
    return 0 if difference is None else OPERATION_FAILED


def _trace(path: Path, packets: PacketOptions, key_file: Path | None) -> None:
    inputs = filter(None, [path, key_file])
    check_outputs(inputs, [Output("--packet-json", packets.json_path, PACKET_TRACE)])
    keys, unwritten = given_keys(key_file) if key_file else (), Unwritten()
    with _opened(path) as file:
        if is_capture(file):
            notes = _trace_capture(file, packets, keys or given_keys(None), unwritten)
        elif key_file is not None:
            raise UsageError("--key-file requires a capture; a journal has its own keys")
        else:
            notes = _trace_journal(file, packets, unwritten)
    for note in notes:
        echo_line(note, err=True)
    unwritten.raise_any()


def _trace_journal(
    file: io.BufferedReader, packets: PacketOptions, unwritten: Unwritten
) -> list[str]:
    """Write the trace of a journal, and return the notes for standard error."""
    ending = JournalEnding()
    with opened_trace(packets, unwritten) as trace, _journal_lines(file) as lines:
        trace.feed(ending.watch(lines))
        if not ending.count:
            raise UsageError("not a journal: the file is empty")
    return [ending.cut] if ending.cut else []


def _trace_capture(
    file: io.BufferedReader, packets: PacketOptions, keys: tuple[bytes, ...], unwritten: Unwritten
) -> list[str]:
    """Write the trace of a capture, and return the notes for standard error."""
    capture = CaptureFile(file)
    with opened_lines(packets, unwritten) as lines:
        trace = CaptureTrace(lines.write, packets.selected, keys)
        trace.feed(capture)
    lines.warn(trace.nodes)
    return trace.notes(capture)


@contextmanager
def _opened(path: Path) -> Iterator[io.BufferedReader]:
    """Open a file or a pipe that may be compressed, and add its path to any error about it."""
    try:
        with path.open("rb") as file, decompressed(file) as plain:
            yield plain
    except UsageError as error:
        raise UsageError(f"{path}: {error}") from None


@contextmanager
def _journal_lines(file: io.BufferedReader) -> Iterator[io.TextIOWrapper]:
    try:
        with io.TextIOWrapper(file, encoding="utf-8-sig") as lines:
            yield lines
    except UnicodeDecodeError:
        raise UsageError("not a journal: expected UTF-8 text, or a pcap or pcapng file") from None

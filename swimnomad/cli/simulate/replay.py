"""`swimnomad replay`: replay a node from a journal and verify its effects."""

from __future__ import annotations

import gzip
import io
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import click

from swimnomad.base.output_kinds import PACKET_TRACE
from swimnomad.base.outputs import STDOUT, Output, check_outputs
from swimnomad.base.version import __version__
from swimnomad.cli.common.failures import OPERATION_FAILED, Unwritten
from swimnomad.cli.common.options import json_option, option
from swimnomad.cli.simulate.packet_options import PacketOptions, opened_trace, packet_options
from swimnomad.errors import UsageError

_GZIP_MAGIC = b"\x1f\x8b"


@click.command("replay")
@click.argument("journal", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@option("--node", metavar="NAME", help="Name of the node in the journal. Optional with --packets.")
@json_option
@packet_options
def command(
    *, journal: Path, node: str | None, as_json: bool, packets: PacketOptions | None
) -> int:
    """Replay a node from a journal and verify its effects.

    JOURNAL is a file from `swimnomad run --journal` or `swimnomad agent --journal`, optionally
    gzipped. The node's core is rebuilt from the recorded settings and seed, receives the recorded
    inputs, and must produce the recorded effects. The first difference is shown with its line and
    the version that wrote the file, and the exit status is 1. A truncated journal, such as that of
    a killed agent, is compared up to its end.

    With --packets, print the gossip messages of all nodes in the journal instead.
    """
    from swimnomad.cli.common.output import echo_line, json_text
    from swimnomad.journal.replay import replay

    if packets is not None:
        nodes = (*packets.nodes, node) if node else packets.nodes
        json_path = packets.json_path or (STDOUT if as_json else None)
        _trace(journal, replace(packets, nodes=nodes, json_path=json_path))
        return 0
    if node is None:
        raise click.UsageError("Missing option '--node'. To see the messages, use --packets")
    with _open_journal(journal) as lines:
        result = replay(lines, node)
    difference = result.difference
    if as_json:
        import msgspec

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
    return 0 if difference is None else OPERATION_FAILED


def _trace(journal: Path, packets: PacketOptions) -> None:
    from swimnomad.journal.ending import JournalEnding

    check_outputs([journal], [Output("--packet-json", packets.json_path, PACKET_TRACE)])
    ending, unwritten = JournalEnding(), Unwritten()
    with opened_trace(packets, unwritten) as trace, _open_journal(journal) as lines:
        trace.feed(ending.watch(lines))
        if not ending.count:
            raise UsageError("not a journal: the file is empty")
    if ending.cut:
        click.echo(ending.cut, err=True)
    unwritten.raise_any()


@contextmanager
def _open_journal(path: Path) -> Iterator[io.TextIOWrapper]:
    """Yield the lines of a journal, and add its path to any error about them."""
    try:
        with path.open("rb") as file:
            # Peek instead of seeking: the journal may come through a pipe.
            is_gzipped = file.peek(2).startswith(_GZIP_MAGIC)
            source = gzip.GzipFile(fileobj=file) if is_gzipped else file
            with io.TextIOWrapper(source, encoding="utf-8-sig") as lines:
                yield lines
    except UnicodeDecodeError:
        raise UsageError(f"{path}: not a journal: expected UTF-8 text") from None
    except (gzip.BadGzipFile, EOFError, zlib.error) as error:
        raise UsageError(f"{path}: damaged gzip file: {error}") from None
    except UsageError as error:
        raise UsageError(f"{path}: {error}") from None

"""Read logs as people have them: any mix of files, directories, archives and standard input."""

import os
import re
import time  # noqa: TID251 - timestamps without a year are dated by the wall clock
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from pathlib import Path

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated, plural
from swimnomad.base.texts import SAVE_AS
from swimnomad.errors import UsageError
from swimnomad.products.catalog import BY_NAME, LOG_FORMATS
from swimnomad.products.logs.timestamps import rfc3339
from swimnomad.tools.diagnose.facts.configs import configured_nodes
from swimnomad.tools.diagnose.facts.record import NodeFacts, merge_by_node
from swimnomad.tools.diagnose.model import Logs
from swimnomad.tools.diagnose.reading.assembly import assemble, files_text
from swimnomad.tools.diagnose.reading.records import LogStream
from swimnomad.tools.diagnose.reading.scanning import LINE_BYTES_MAX
from swimnomad.tools.diagnose.reading.sources import STDIN, UnreadableFile, list_files, read_source
from swimnomad.tools.diagnose.reading.streams import Collector
from swimnomad.tools.diagnose.reading.window import Window

Progress = Callable[[int, int], None]
"""Receives the bytes read so far and the total, which is 0 if unknown."""
_LISTED_MAX = 5
_DOCUMENTS = (".md", ".yaml", ".yml", ".hcl", ".toml", ".html")


def read_logs(
    paths: Sequence[Path],
    *,
    product: str | None = None,
    progress: Progress | None = None,
    since: float | None = None,
    until: float | None = None,
    saved_states: dict[str, bytes] | None = None,
) -> list[Logs]:
    """Return the logs of each product found, the one with the most gossip lines first.

    Args:
        paths: Files, directories, archives, or `-` for standard input.
        product: The name of the product, if the lines do not show it or only it is wanted.
        progress: Called after each piece of input.
        since: The time of the first line to diagnose, in seconds since the Unix epoch.
        until: The time of the last one.
        saved_states: Receives the text of each of `paths` that is a saved state, by name.

    Raises:
        UsageError: If a path does not exist, or no line in the period is a known message or a
            warning.
    """
    if since is not None and until is not None and since >= until:
        raise UsageError("--since must be earlier than --until")
    files, named = list_files(paths), set(paths)
    statuses = [_status(file) for file in files]
    total, done = sum(size for size, _ in statuses), 0
    collector = Collector(total, Window(since, until))

    def advance(size: int) -> None:
        nonlocal done
        done += size
        if progress is not None:
            progress(done, total if done <= total else 0)

    problems = collector.problems
    for file, (_, collector.modified) in zip(files, statuses, strict=True):
        streams, lines = len(collector.streams), collector.lines
        name = "stdin" if file == STDIN else str(file)
        # A state inside a directory or an archive may be that of an earlier incident.
        collector.state_name = name if file in named and saved_states is not None else ""
        try:
            read_source(file, collector.read, advance)
        except UnreadableFile as error:
            # Half a log would look like a crash of its node.
            del collector.streams[streams:]
            collector.lines = lines
            collector.saved_states.pop(name, None)
            problems.append(f"{name}: {error}")
    if saved_states is not None:
        saved_states.update(collector.saved_states)
    if len(collector.saved_states) == len(files):
        return []
    if until is not None:
        for stream in collector.streams:  # Banners are undated, and may be from a later start.
            stream.output_facts.starts.clear()
    if len(problems) >= len(files) and not collector.streams:
        raise UsageError(_listed(problems))
    return _clusters(collector, product, ", ".join(map(str, paths[:_LISTED_MAX])))


def read_texts(texts: Mapping[str, str], *, product: str | None = None) -> Logs:
    """Return the logs of one cluster, given the text of each file by name.

    Raises:
        UsageError: If no line is a known message or a warning.
    """
    collector = Collector(0, Window())
    collector.modified = time.time()
    for name, text in texts.items():
        collector.read(name, iter([text.removesuffix("\n").encode() + b"\n"]))
    return _clusters(collector, product, ", ".join(list(texts)[:_LISTED_MAX]))[0]


def _status(path: Path) -> tuple[int, float]:
    """Return a file's size and modification time."""
    with suppress(OSError):  # Reading the file reports the cause.
        if path != STDIN and os.path.isfile(path):
            status = path.stat()
            # Build tools and some archives reset the time to 1970 or 1980.
            return status.st_size, status.st_mtime if status.st_mtime > 1e9 else time.time()
    return 0, time.time()


def _listed(problems: Sequence[str]) -> str:
    more = len(problems) - _LISTED_MAX
    return "; ".join(problems[:_LISTED_MAX]) + (f"; and {more} more" if more > 0 else "")


def _node_facts(
    logs: Logs, by_product: Mapping[str, Sequence[LogStream]], configured: Sequence[NodeFacts]
) -> list[NodeFacts]:
    """Merge what the startup lines and the configuration files say about a cluster's nodes."""
    alike = (by_product[name] for name in by_product if _is_alike(name, logs.product))
    records = list(_starts(chain(*alike)))
    records += (node for node in configured if _is_alike(node.product, logs.product))
    if logs.logs:
        records = [replace(record, product=logs.product) for record in records]
    return merge_by_node(records)


def _clusters(collector: Collector, product: str | None, inputs: str) -> list[Logs]:
    nodes = configured_nodes(collector.documents, product)
    configs = {file for node in nodes for file in node.files}
    collector.streams = [stream for stream in collector.streams if stream.file not in configs]
    nodes += [row for stream in collector.streams for row in stream.output_facts.rows]
    collector.window.trim(collector.streams)
    gossip, foreign = _relevant(collector.streams)
    if not gossip and (not nodes or collector.window.outside):
        raise UsageError(_listed([_no_gossip(collector, inputs), *collector.problems]))
    by_product = _by_product(collector.streams, gossip, nodes, product)
    clusters = [
        _cluster(name, streams, collector, nodes, is_given=product is not None)
        for name, streams in by_product.items()
        if product in (None, name)
    ]
    clusters.sort(key=lambda logs: -sum(log.gossip_lines for log in logs.logs))
    for name in dict.fromkeys(node.product for node in nodes if product in (None, node.product)):
        if not any(_is_alike(logs.product, name) for logs in clusters):
            quiet = _quiet_files(collector.streams)
            clusters.append(
                Logs(product=name, events=(), logs=(), lines=collector.lines, quiet_files=quiet)
            )
    if not clusters:
        raise UsageError(f"{inputs}: found nothing about {product}")
    for logs in clusters:
        logs.nodes = _node_facts(logs, by_product, nodes)
    used = list(chain(*by_product.values()))
    notes = [*_notes(collector, used, foreign), *_encoding_notes(clusters)]
    clusters[0].notes = [*notes, *clusters[0].notes]
    return clusters


def _cluster(
    product: str,
    streams: Sequence[LogStream],
    collector: Collector,
    nodes: Sequence[NodeFacts],
    *,
    is_given: bool,
) -> Logs:
    """Return the logs of one product. The product is a guess unless `is_given` is true."""
    nodes = [node for node in nodes if _is_alike(node.product, product)]
    refined = product if is_given or product != "dskit" else _dskit_product(streams, nodes)
    names = (node.name if node.is_running else node.node_name for node in nodes)
    logs = assemble(refined or product, streams, collector, names)
    if not refined:
        logs.notes = [*logs.notes, "Assumed Loki; specify the product if it is Mimir or Tempo."]
    return logs


def _quiet_files(streams: Sequence[LogStream]) -> list[str]:
    """Return the files that have timestamps, but neither a known message nor a warning."""
    timed = (
        stream for stream in streams if any(line.precision is not None for line in stream.records)
    )
    return sorted({stream.file for stream in timed if not stream.has_messages})


def _by_product(
    streams: Sequence[LogStream],
    gossip: Sequence[LogStream],
    nodes: Sequence[NodeFacts],
    wanted: str | None,
) -> dict[str, list[LogStream]]:
    """Group the gossip streams by product.

    A stream without known messages is included too, if a gossip stream has the same program.
    """
    default = wanted or _product_of(*gossip) or (nodes[0].product if nodes else "")
    if not default:
        has_serf = any("serf: " in event.text for stream in gossip for event in stream.events)
        default = "serf" if has_serf else "memberlist"
    # A product that was asked for but not recognised replaces the guess.
    trusts_votes = wanted is None or wanted in map(_product_of, gossip)
    by_product: dict[str, list[LogStream]] = defaultdict(list)
    for stream in gossip:
        product = _product_of(stream) if trusts_votes else ""
        by_product[product or default].append(stream)
    programs = {stream.program for stream in gossip}
    for stream in streams:
        product = _product_of(stream)
        if not stream.has_messages and product in by_product and stream.program in programs:
            by_product[product].append(stream)
    return by_product


def _is_alike(product: str, other: str) -> bool:
    return BY_NAME[product].logs is BY_NAME[other].logs


def _starts(streams: Iterable[LogStream]) -> Iterator[NodeFacts]:
    """Yield what nodes said as they started, older files first."""
    for stream in sorted(streams, key=lambda log: log.records[-1].time if log.records else 0):
        name = stream.source or stream.file
        for start in stream.output_facts.starts:
            name = start.node_name or start.name or name
            yield replace(start, name=name)


def _relevant(streams: Sequence[LogStream]) -> tuple[list[LogStream], list[LogStream]]:
    """Separate the streams to diagnose from those of other programs, and from documents."""
    known = [stream for stream in streams if stream.gossip_lines]
    origins = {(stream.file, stream.program) for stream in known if not _is_document(stream)}
    relevant, foreign = [], []
    for stream in (stream for stream in streams if stream.has_messages):
        is_ours = (stream.file, stream.program) in origins or stream.votes
        if not origins or (is_ours and not _is_document(stream)):
            relevant.append(stream)
        else:
            foreign.append(stream)
    return relevant, foreign


def _is_document(stream: LogStream) -> bool:
    """Return whether a stream only quotes messages, like notes that lie next to the logs."""
    if stream.file.lower().endswith(_DOCUMENTS):
        return True
    return all(
        line.precision is None and not (line.event and line.event.entry) for line in stream.records
    )


def _encoding_notes(clusters: Sequence[Logs]) -> list[str]:
    """Return a note if the name of a node could not be decoded, since two may then look alike."""
    events = (event for logs in clusters for event in logs.events)
    files = sorted({event.file for event in events if "\ufffd" in event.subject})
    if not files:
        return []
    return [f"Node names in {abbreviated(files, _LISTED_MAX)} are not valid UTF-8; {SAVE_AS}."]


def _notes(
    collector: Collector, used: Sequence[LogStream], foreign: Sequence[LogStream]
) -> list[str]:
    """Return what was skipped or changed while the files were read."""
    notes = [f"Skipped {_listed(collector.problems)}."] if collector.problems else []
    notes += collector.window.notes()
    if collector.cut:
        notes.append(f"Symptoms may be missing: {_cut(collector)}.")
    if collector.wrapped:
        notes.append(f"Joined the wrapped lines of {files_text(collector.wrapped)}.")
    if foreign:
        count = plural(sum(log.gossip_lines + log.unknown_lines for log in foreign), "message")
        names = abbreviated(sorted({stream.program or stream.file for stream in foreign}))
        notes.append(f"Ignored {count} of other programs or documents ({names}).")
    tables = (stream for stream in collector.streams if stream.output_facts.rows)
    known = {stream.file for stream in (*used, *foreign, *tables)}
    if unused := sorted({stream.file for stream in collector.streams} - known):
        notes.append(f"Found no known message or setting in {abbreviated(unused, _LISTED_MAX)}.")
    return notes


def _cut(collector: Collector) -> str:
    return (
        f"only the first {LINE_BYTES_MAX >> 10} KiB of {abbreviated(collector.cut, _LISTED_MAX)} "
        "were read; save the log with one message on each line"
    )


def _dskit_product(streams: Sequence[LogStream], nodes: Sequence[NodeFacts]) -> str:
    """Tell Loki, Mimir and Tempo apart by pods, files and settings. Return "" if nothing does."""
    texts = [f"{stream.file} {stream.source} {stream.program}" for stream in streams]
    texts += [line.event.text for stream in streams for line in stream.records[:200] if line.event]
    names = Counter(re.findall("tempo(?![a-z])|loki|mimir", " ".join(texts).lower()))
    names["mimir"] += sum("send data to ingesters" in text for text in texts)
    if not names.total():
        names.update(node.product for node in nodes)
    default = "dskit" if names.total() else ""
    return next((name for name in ("tempo", "mimir") if 2 * names[name] > names.total()), default)


def _product_of(*streams: LogStream) -> str:
    """Return the product whose log format matches the most lines, or ""."""
    votes = sum((stream.votes for stream in streams), Counter[str]())
    return max(votes, key=votes.__getitem__, default="")


def _no_gossip(collector: Collector, inputs: str) -> str:
    inputs = "stdin" if inputs == "-" else inputs
    if not collector.lines:
        return f"{inputs}: empty; expected the log of a product that uses memberlist"
    if collector.cut:
        return _cut(collector)
    if outside := collector.window.outside:
        first, last = map(rfc3339, outside)
        return f"{inputs}: no gossip messages in this period; there are some from {first} to {last}"
    product = _product_of(*collector.streams)
    hint = 'expected lines such as "memberlist: Suspect NAME has failed"'
    if product:
        quiet = "either no node was suspected in this period, or the log level is above info"
        hint = LOG_FORMATS[product].hint or quiet
    if any(entry.path for document in collector.documents for entry in document.entries):
        hint += "; nor is there a setting that can be checked"
    return f"{inputs}: no gossip messages in {plural(collector.lines, 'line')}; {hint}"

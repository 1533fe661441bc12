"""Combine the streams of one product into the `Logs` that the rules read."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Final

from swimnomad.base.durations import duration_text
from swimnomad.base.prose import abbreviated
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.logs.kinds import GOSSIP_KINDS
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.model import WITH_ADDRESS, LogEvent, Logs, NodeLog
from swimnomad.tools.diagnose.reading import writers
from swimnomad.tools.diagnose.reading.clocks import clocks_disagree, complete_times, remove_skew
from swimnomad.tools.diagnose.reading.lives import (
    Life,
    count_gossip,
    drop_duplicates,
    split_concatenated,
    split_lives,
)
from swimnomad.tools.diagnose.reading.records import LogStream
from swimnomad.tools.diagnose.reading.streams import Collector

_HOSTS_MAX: Final = 10
_IDENTITY: Final = attrgetter("time", "kind", "pool", "subject", "other", "address", "topic")
_WAN_PORT: Final = ":8302"
_CUT: Final = re.compile(r"(?<!<nil)>$|…|\w\.\.\.\w")
_CLAIMS = (MessageKind.ADDRESS_CONFLICT, MessageKind.ADDRESS_UPDATED, MessageKind.NAME_CONFLICT)
_WITH_OWN_ADDRESS: Final = frozenset({*WITH_ADDRESS, *_CLAIMS})
"""Messages whose addresses are those of their subject."""
_ABOUT_MEMBERS: Final = GOSSIP_KINDS - {MessageKind.UNEXPECTED_PING}
"""Messages whose subject is a member. A stray or corrupted ping can contain any name."""


def assemble(
    product: str, streams: Sequence[LogStream], collector: Collector, stated: Iterable[str]
) -> Logs:
    """Return the logs of one cluster. `stated` has the node names in tables and settings."""
    notes = complete_times(streams)
    timed = any(_is_timed(stream) for stream in streams if stream.has_messages)
    notes += _time_untimed(streams, timed)
    if doubled := [stream.file for stream in streams if drop_duplicates(stream)]:
        notes.append(f"The lines of {files_text(doubled)} are duplicated; the copies were ignored.")
    streams = [part for stream in streams for part in split_concatenated(stream)]
    if product in ("consul", "serf", "memberlist"):
        _separate_pools(streams)
    members = _members(streams, collector.members)
    lives = _named_lives(product, streams, members, collector.owners, timed=timed)
    writers.name_by_mention(lives, {*stated, *_servers(streams)} - {""}, members)

    groups = _by_node(lives)
    logs, events = [], []
    for index, (group, name) in enumerate(zip(groups, _labels(groups), strict=True)):
        node_events = _events(group, name, index)
        logs.append(_node_log(group, name, node_events, members))
        events += node_events
        if logs[-1].named:
            members.setdefault(name, [])
    events.sort(key=lambda event: event.time)
    is_skewed = timed and clocks_disagree(events)
    if is_skewed:
        notes.append(
            "The nodes' clocks differ by an unknown amount, so no finding has high confidence."
        )
    return Logs(
        product=product,
        events=events,
        logs=logs,
        members=members,
        lines=collector.lines,
        timed=timed,
        clocks_disagree=is_skewed,
        notes=[*notes, *_notes(logs), *_cut_lines(events), *_hosts(lives)],
    )


def _named_lives(
    product: str,
    streams: Sequence[LogStream],
    members: writers.Members,
    owners: Mapping[str, str],
    *,
    timed: bool,
) -> list[Life]:
    """Split the streams at each start, find out who wrote each part, and align their clocks."""
    log_format = BY_NAME[product].logs
    stable_names = log_format is None or not log_format.random_names
    by_stream = [split_lives(stream) for stream in streams if stream.records]
    clues = writers.Clues(streams, members, owners)
    for lives in by_stream:
        clues.name(lives, stable_names=stable_names)
    # A log without gossip lines still shows when its node ran, if the node is known.
    lives = [life for lives in by_stream for life in lives if life.stream.has_messages or life.name]
    writers.name_by_rotation(lives)
    if timed:
        for life in lives:
            if not life.name and not life.stream.source and life.has_several_writers():
                life.mixed = True
        remove_skew(_by_node(lives))
        writers.name_by_peers(lives, members)
    writers.guess_names(lives, members)
    return lives


def _servers(streams: Sequence[LogStream]) -> set[str]:
    """Return the names in the messages about Raft servers."""
    kinds = (MessageKind.LEADER_SEEN, MessageKind.SERVER_ADDED, MessageKind.RPC_FAILED)
    return {event.subject for stream in streams for event in stream.events if event.kind in kinds}


def _is_timed(stream: LogStream) -> bool:
    return any(record.precision is not None for record in stream.records)


def files_text(files: Sequence[str]) -> str:
    """Return the name of a single file, or else the number of files."""
    return files[0] if len(set(files)) == 1 else f"{len(set(files)):,} files"


def _time_untimed(streams: Sequence[LogStream], others_are_timed: bool) -> list[str]:
    """Space the lines of streams without timestamps one second apart."""
    untimed = [stream for stream in streams if not _is_timed(stream)]
    start = min(
        filter(None, (stream.records[0].time for stream in streams if stream.records)), default=0
    )
    for stream in untimed:
        for index, record in enumerate(stream.records):
            record.time = (start if others_are_timed else 0.0) + index
    files = dict.fromkeys(stream.file for stream in untimed if stream.has_messages)
    return [f"{file} has no timestamps, so durations in it are unknown." for file in files]


def _separate_pools(streams: Sequence[LogStream]) -> None:
    """Assign events to Consul's WAN pool, and remove `.DATACENTER` from the names in that pool.

    The pool is inferred only for streams whose lines do not name it. A name that is used in several
    datacenters keeps its suffix, and gets the same suffix in the LAN pool.
    """
    events = [event for stream in streams for event in stream.events]
    names = _names_in(events)
    # Before 1.7, Consul did not log the pool. A server is then known as `NAME` and `NAME.DC`.
    splits = (name.rpartition(".") for name in names)
    suffixes = {suffix for base, _, suffix in splits if base and base in names}
    for stream in (stream for stream in streams if not stream.names_pools):
        for event in stream.events:
            _, dot, suffix = (event.subject or event.other).rpartition(".")
            if (dot and suffix in suffixes) or event.address.endswith(_WAN_PORT):
                event.pool = "wan"
    datacenters = defaultdict(set)
    for name in _names_in(event for event in events if event.pool == "wan"):
        base, _, datacenter = name.rpartition(".")
        datacenters[base].add(datacenter)
    reused = {base for base in datacenters if base and len(datacenters[base]) > 1}
    for stream in streams:
        datacenter = _own_datacenter(stream) if reused else ""
        for event in stream.events:
            event.subject = _renamed(event.subject, event.pool, reused, datacenter)
            event.other = _renamed(event.other, event.pool, reused, datacenter)


def _names_in(events: Iterable[LogEvent]) -> set[str]:
    return {name for event in events for name in (event.subject, event.other)}


def _own_datacenter(stream: LogStream) -> str:
    """Return the datacenter of a server that the stream shows at one address in both pools."""
    joins = [event for event in stream.events if event.kind is MessageKind.JOINED]
    local = {(event.subject, event.address) for event in joins if event.pool == "lan"}
    for event in joins:
        base, _, datacenter = event.subject.rpartition(".")
        if event.pool == "wan" and (base, event.address) in local:
            return datacenter
    return ""


def _renamed(name: str, pool: str, reused: set[str], datacenter: str) -> str:
    if pool == "lan":
        return f"{name}.{datacenter}" if datacenter and name in reused else name
    base = name.rpartition(".")[0]
    return name if not base or base in reused else base


def _members(
    streams: Sequence[LogStream], listed: Mapping[str, Mapping[str, str]]
) -> dict[str, list[str]]:
    records = [record for stream in streams for record in stream.records if record.event]
    members: dict[str, list[str]] = {}
    for record in sorted(records, key=lambda record: record.time):
        event = record.event
        assert event is not None
        if event.other:
            members.setdefault(event.other, [])
        if not event.subject or event.kind not in _ABOUT_MEMBERS:
            continue
        hosts = members.setdefault(event.subject, [])
        if event.kind in _WITH_OWN_ADDRESS:
            for host in map(host_of, (event.address, event.other_address)):
                if host and host not in hosts:
                    hosts.append(host)
    files = {stream.file.replace("\\", "/") for stream in streams}
    for directory, addresses in listed.items():
        if directory and not any(file.startswith(f"{directory}/") for file in files):
            continue
        for name, host in addresses.items():
            if host not in members.setdefault(name, []):
                members[name].append(host)
    return members


def _by_node(lives: Sequence[Life]) -> list[list[Life]]:
    """Group lives by their node, which is identified by its name and address.

    Lives without a name are grouped by their line prefix, or else by their file. The rotated parts
    of a file count as one file.
    """
    addresses: dict[str, str] = {}
    for life in sorted(lives, key=lambda life: -life.records[0].time):
        if life.address:
            addresses[life.name] = life.address
    groups: dict[tuple[str, ...], list[Life]] = defaultdict(list)
    for life in lives:
        if life.name:
            groups[life.name, life.address or addresses.get(life.name, "")].append(life)
        else:
            stream = life.stream
            place = stream.source or writers.without_extensions(stream.file)
            groups["", place, stream.program, str(stream.part)].append(life)
    return list(groups.values())


def _labels(groups: Sequence[Sequence[Life]]) -> list[str]:
    """Return each group's member name, or else a label that no other group has."""
    labels = [group[0].name or writers.label_of(group[0].stream) for group in groups]
    counts = Counter(labels)
    taken = {event.subject for group in groups for life in group for event in life.events}
    return [
        label
        if group[0].name or (counts[label] == 1 and label not in taken)
        else writers.label_of(group[0].stream, is_long=True)
        for group, label in zip(groups, labels, strict=True)
    ]


def _events(group: Sequence[Life], name: str, index: int) -> list[LogEvent]:
    """Return the events of one node, without those that overlapping files repeat."""
    first_seen: dict[tuple[object, ...], LogStream] = {}
    events = []
    for life in group:
        for event in life.events:
            event.writer, event.log = name, index
            if (
                len(group) == 1
                or first_seen.setdefault(_IDENTITY(event), life.stream) is life.stream
            ):
                events.append(event)
    return events


def _stop_times(name: str, events: Sequence[LogEvent]) -> list[float]:
    """Return when each shutdown of a node started. One shutdown logs several lines."""
    stops = sorted(
        event.time
        for event in events
        if event.kind is MessageKind.STOPPING
        or (event.kind, event.subject, event.pool) == (MessageKind.LEFT, name, "lan")
    )
    return stops[:1] + [later for earlier, later in pairwise(stops) if later - earlier > 5]


def _node_log(
    group: Sequence[Life], name: str, events: Sequence[LogEvent], members: writers.Members
) -> NodeLog:
    records = [record for life in group for record in life.records]
    timed = [record for record in records if record.precision is not None] or records
    times = sorted(record.time for record in timed)
    streams = {id(life.stream): life.stream for life in group}.values()
    named = bool(group[0].name)
    known = members.get(name, ()) if named else ()
    address = next((life.address for life in group if life.address), "")
    skew = group[0].skew
    has_fractions = any(round(time + skew, 3) % 1 for time in times[:100])
    return NodeLog(
        name=name,
        named=named,
        mixed=group[0].mixed,
        address=address or (known[0] if len(known) == 1 else ""),
        files=tuple(dict.fromkeys(stream.file for stream in streams)),
        first=times[0],
        last=times[-1],
        times=times,
        starts=sorted(event.time for event in events if event.kind is MessageKind.STARTED),
        stops=_stop_times(name, events),
        debug=any(stream.debug for stream in streams),
        resolution=0.001 if has_fractions else 1.0,
        skew=skew,
        gossip_lines=sum(map(_gossip_lines, group)),
    )


def _gossip_lines(life: Life) -> int:
    is_whole_stream = len(life.records) == len(life.stream.records)
    return life.stream.gossip_lines if is_whole_stream else count_gossip(life.records)


def _cut_lines(events: Sequence[LogEvent]) -> list[str]:
    """Return a note if a pager has cut messages short, so that they were not recognised."""
    for event in events:
        if event.kind is MessageKind.OTHER and not event.entry and _CUT.search(event.text):
            return [
                f"{event.file}:{event.line} is cut off, so symptoms may be missing; redirect the "
                "log to a file instead of copying it from a pager."
            ]
    return []


def _hosts(lives: Sequence[Life]) -> list[str]:
    """Return a note with the host or pod of each member whose name does not show it."""
    hosts = {
        life.name: life.stream.source
        for life in lives
        if life.name and life.stream.program and life.stream.source
        if not writers.is_alike(life.name, life.stream.source)
    }
    listed = [f"{name} is {host}" for name, host in list(hosts.items())[:_HOSTS_MAX]]
    more = " and more" if len(hosts) > _HOSTS_MAX else ""
    return [f"Hosts of the members: {', '.join(listed)}{more}."] if hosts else []


def _notes(logs: Sequence[NodeLog]) -> list[str]:
    notes = []
    if skewed := [log for log in logs if log.skew]:
        shifts = [
            f"{log.name} {duration_text(abs(log.skew))} {'ahead' if log.skew > 0 else 'behind'}"
            for log in skewed
        ]
        notes.append(f"Corrected for clock skew or time zone: {abbreviated(shifts, 5)}.")
    notes += [
        f"{log.files[0]} mixes the lines of several nodes without naming them; one file per node, "
        "or a prefix on each line, gives a better diagnosis."
        for log in logs
        if log.mixed
    ]
    if unnamed := [log.name for log in logs if not log.named and not log.mixed]:
        listed = abbreviated(unnamed, 5)
        notes.append(f"Cannot tell which node wrote {listed}; if you know, save it as NODE.log.")
    return notes

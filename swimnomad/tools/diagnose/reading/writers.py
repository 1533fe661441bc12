"""Work out which member wrote each log, when no start-up message says so.

The clues, strongest first: a debug archive's metadata, a line prefix, the file's path, the local
address in connection errors, an older rotated file, and what the other logs say at the same time.
"""

import re
from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import chain, pairwise
from typing import Final

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.reading.lives import Life
from swimnomad.tools.diagnose.reading.records import LogStream

_EXTENSIONS: Final = re.compile(
    r"(?i)(?:-\d{10,})?(?:\.(?:log|txt|out|err|jsonl?|gz|bz2|xz)(?:[.-]\d+)*)+$"
)
_RANDOM_SUFFIX: Final = re.compile(r"-(?:[0-9a-f]{8}|[0-9a-f]{12})$")
_IP: Final = re.compile(r"(?<!\d)\d{1,3}(?:[._-]\d{1,3}){3}(?!\d)")
_REPLICA: Final = re.compile(r"[-_]\d+$")
_REFUTED_WITHIN: Final = 30.0

Members = Mapping[str, Sequence[str]]


def label_of(stream: LogStream, *, is_long: bool = False) -> str:
    """Return the prefix of the lines, or else the file's name; if `is_long`, path and prefix."""
    long = ":".join(filter(None, (stream.file, stream.source)))
    label = long if is_long else _stem(stream.source or stream.file)
    return f"{label} (part {stream.part})" if stream.part else label


def _parts(path: str) -> list[str]:
    return re.split(r"[/\\]", path)


def without_extensions(path: str) -> str:
    """Return a path without `.log`, `.log.2.gz` and the like, which rotated files share."""
    return _EXTENSIONS.sub("", path)


def _stem(path: str) -> str:
    return without_extensions(_parts(path)[-1]) or path


@lru_cache(maxsize=1 << 16)
def _short(name: str) -> str:
    """Return a name without its domain, region or random suffix, in lower case."""
    if _IP.fullmatch(name):
        return name
    return _RANDOM_SUFFIX.sub("", name.partition(".")[0]).lower()


@lru_cache(maxsize=1 << 16)
def _words(text: str) -> str:
    """Return the letters and digits of a text, with a hyphen around each group."""
    return f"-{re.sub('[^a-z0-9]+', '-', text)}-"


def is_alike(name: str, host: str) -> bool:
    """Return whether a host or pod name contains the member name."""
    return _words(_short(name)) in _words(host.lower())


class Clues:
    """Finds the writer of a life from other lives, archive metadata, line prefixes and paths."""

    def __init__(
        self, streams: Sequence[LogStream], members: Members, owners: Mapping[str, str]
    ) -> None:
        """`owners` has the agent whose logs are below each directory of a debug archive."""
        self._members = members
        self._owners = owners
        files = {without_extensions(stream.file) for stream in streams}
        # A directory that holds all logs, such as `n4-outage`, names the incident, not a writer.
        directories = [set(_parts(file)[:-1]) for file in files]
        self._shared = set.intersection(*directories) if len(files) > 1 else set()

    def name(self, lives: Sequence[Life], *, stable_names: bool) -> None:
        """Name those lives of one stream that have no name yet, as far as possible."""
        stream = lives[0].stream
        names = {life.name for life in lives} - {""}
        path = "/".join(_parts(stream.file))
        known = [name for place, name in self._owners.items() if path.startswith(f"{place}/")]
        if stable_names and len(names) == 1:
            known += names
        for life in (life for life in lives if not life.name and not life.mixed):
            others = life.peers()
            # With random names, the other lives had another name.
            excluded = others | names
            candidates = [name for name in self._members if name not in excluded]
            hosts = life.local_hosts()
            clues = chain(self._texts(stream), hosts if len(hosts) == 1 else ())
            hinted = (_member_in(clue, candidates, self._members) for clue in clues)
            possible = (name for name in chain(known, hinted) if name and name not in others)
            life.name = next(possible, "")

    def _texts(self, stream: LogStream) -> Iterator[str]:
        if stream.source:
            yield _stem(stream.source)
            yield stream.source
            yield stream.source.rpartition("@")[2]  # service.1.task@host
        if not stream.part and (stream.is_whole_file or not stream.source):
            yield _stem(stream.file)
            parents = reversed(_parts(stream.file)[-4:-1])
            yield from (name for name in parents if name not in self._shared)


def _member_in(clue: str, candidates: Sequence[str], members: Members) -> str:
    """Return the only candidate that a host, pod or file name refers to, or ""."""
    if clue in candidates:
        return clue
    lower = clue.lower()
    hosts = {re.sub("[_-]", ".", address) for address in _IP.findall(clue)}
    words = _words(lower)
    within = [name for name in candidates if _words(_short(name)) in words]
    longest = max((len(_short(name)) for name in within), default=0)
    for matches in (
        [name for name in candidates if name.lower() == lower],
        [name for name in candidates if _short(name) == _short(clue)],
        [name for name in candidates if hosts.intersection(members[name])],
        [name for name in within if len(_short(name)) == longest],
    ):
        if matches:
            return matches[0] if len(matches) == 1 else ""
    return ""


def name_by_rotation(lives: Sequence[Life]) -> None:
    """Give a process that continues in the next rotated file the name from the previous one."""
    families: dict[tuple[str, str], list[Life]] = defaultdict(list)
    for life in sorted(lives, key=lambda life: life.records[0].time):
        if not life.mixed and not life.stream.part:
            families[without_extensions(life.stream.file), life.stream.source].append(life)
    for family in families.values():
        for earlier, later in pairwise(family):
            is_next = later.start is None and earlier.records[-1].time <= later.records[0].time
            if is_next and not later.name and earlier.name not in later.peers():
                later.name = earlier.name


def name_by_peers(lives: Sequence[Life], members: Members) -> None:
    """Name the remaining lives by comparing them with the other logs.

    The clocks of all logs must already be aligned.
    """
    unnamed = [life for life in lives if not life.name and not life.mixed and life.events]
    if not unnamed or len(lives) < 2:
        return
    suspicions = sorted(
        (event.time, event.subject, life.name)
        for life in lives
        for event in life.events
        if event.kind is MessageKind.SUSPECT
    )
    # Each name that is found leaves fewer candidates for the other logs.
    for life in (life for life in unnamed * 2 if not life.name):
        others = life.peers()
        candidates = members.keys() - others - {other.name for other in lives}
        votes: Counter[str] = Counter()
        refutations = [event for event in life.events if event.kind is MessageKind.REFUTED][:50]
        for event in refutations:
            start = bisect_left(suspicions, (event.time - _REFUTED_WITHIN,))
            recent = suspicions[start : bisect_right(suspicions, (event.time + 2.0,))]
            votes.update({name for _, name, by in recent if by in ("", event.other)} & candidates)
        (best, count), (_, runner_up), *_ = [*votes.most_common(2), ("", 0), ("", 0)]
        if count > 2 * runner_up and 2 * count >= len(refutations):
            life.name = best
        elif len(candidates) == 1 and len(others) >= max(2, len(members) - len(lives)):
            life.name = candidates.pop()  # The writer is the only member that is left over.


def guess_names(lives: Sequence[Life], members: Members) -> None:
    """Name the remaining lives after their line prefix or file.

    A life gets such a name only if it is probably that of a member which no line mentions.
    """
    hosts = {life.stream.source for life in lives}
    # Swarm's members are named by random IDs, and MetalLB's after nodes rather than pods.
    hosts_are_names = len(hosts) == 1 or not members
    hosts_are_names |= not {*map(_short, hosts)}.isdisjoint(map(_short, members))
    for life in lives:
        life.name = life.name or _guess(life, members, hosts_are_names)
    # If the prefixes name some writers, the others are nodes that do not gossip, such as clients.
    if any(life.name and is_alike(life.name, life.stream.source) for life in lives):
        taken = {_short(name) for name in (*members, *(life.name for life in lives))}
        for life in lives:
            if not (life.name or life.mixed or life.peers()):
                service = _service_of(life.stream.source, hosts - {""})
                life.name = "" if _short(service) in taken else service


def name_by_mention(lives: Sequence[Life], mentioned: Collection[str], members: Members) -> None:
    """Name the remaining lives after nodes that only tables, settings or Raft messages mention."""
    in_gossip = set(map(_short, members))
    others: Members = {name: () for name in sorted(mentioned) if _short(name) not in in_gossip}
    for life in lives:
        if not (life.name or life.mixed or life.stream.part):
            exact = _member_in(label_of(life.stream), list(others), others)
            life.name = exact or _guess(life, others, hosts_are_names=False)


def _service_of(source: str, sources: Collection[str]) -> str:
    """Return the service name in a Docker Compose prefix: `c1` for `c1-1` or `demo_c1_1`.

    Return "" unless all `sources` are prefixes of that form.
    """
    services = [_REPLICA.sub("", other) for other in sources]
    if not source or not all(map(_REPLICA.search, sources)):
        return ""
    if services.count(service := _REPLICA.sub("", source)) > 1:
        service = source
    prefixes = (service[: separator.end()] for separator in re.finditer("[-_]", service))
    shared = [prefix for prefix in prefixes if all(other.startswith(prefix) for other in services)]
    return service.removeprefix(shared[-1] if shared else "")


def _guess(life: Life, members: Members, hosts_are_names: bool) -> str:
    label = label_of(life.stream)
    if life.mixed or _short(label) in {_short(name) for name in life.peers()}:
        return ""
    for name in members:
        if re.sub(r"\d+", "0", _short(name)) == re.sub(r"\d+", "0", _short(label)):
            _, dot, domain = name.partition(".")
            return label if _IP.fullmatch(label) else label.partition(".")[0] + dot + domain
    is_host = life.stream.source == label and life.stream.program
    return label if is_host and hosts_are_names else ""

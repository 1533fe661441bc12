"""The record of what one node says about itself, with the source of each fact.

A source of text passes its statements to `NodeFacts.read`. One that has typed values builds a
record with those fields and their `statements`. `merge_by_node` then combines the sources.
"""

import enum
import os
import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from swimnomad.products.configuration.values import port_in
from swimnomad.products.joining import Fact

_TAGS = {
    "id": Fact.NODE_ID, "role": Fact.ROLE, "type": Fact.ROLE, "build": Fact.VERSION,
    "region": Fact.REGION, "dc": Fact.DATACENTER, "datacenter": Fact.DATACENTER,
    "bootstrap": Fact.BOOTSTRAP, "expect": Fact.BOOTSTRAP_EXPECT,
    "status": Fact.STATUS, "state": Fact.IS_LEADER,
}  # fmt: skip
_TEMPLATE = re.compile("[${<]")
_PORT_RANGE = re.compile(r"(\d+)(?:-(\d+))?(?:/(\w+))?$")


class Role(enum.Enum):
    """A node's part in Raft."""

    SERVER = enum.auto()
    CLIENT = enum.auto()
    """A member list shows it as a client."""
    SERVER_DISABLED = enum.auto()
    """Its own settings turn the server off."""


class MemberStatus(enum.Enum):
    """A node's status in a member list."""

    ALIVE = enum.auto()
    LEFT = enum.auto()
    FAILED = enum.auto()
    OTHER = enum.auto()


_ROLES = {"": None, "client": Role.CLIENT, "node": Role.CLIENT, "false": Role.SERVER_DISABLED}
_STATUSES = {"": None, **{status.name.lower(): status for status in MemberStatus}}


class Statement(NamedTuple):
    """A value as it was written. `text` is shown as evidence, and has its secrets masked."""

    value: str
    text: str
    file: str = ""
    line: int = 0
    key: str = ""
    """The key, variable or flag, if the value is from a configuration."""


Statements = Mapping[Fact, Sequence[Statement]]
"""The statements of each fact. Unless the fact is a list, the last one takes effect."""


class NodeFacts(msgspec.Struct, eq=False):
    """What is known about a node. There is a field for each `Fact`, which is empty if unknown."""

    name: str
    """The name in findings: that of the member or the Compose service, or else of the file."""
    product: str = ""
    is_running: bool = True
    """False if only a configuration describes the node."""
    project: str = ""
    """The Compose file that defines it. The services of different files are not compared."""
    is_complete: bool = False
    """Whether all of its configuration was read, so that a missing setting is really unset."""
    neighbours: frozenset[str] = frozenset()
    """The names and addresses of the containers in its Compose file."""
    statements: Statements = {}
    """The source of each field below that is known."""

    node_name: str = ""
    node_id: str = ""
    version: tuple[int, ...] = ()
    region: str = ""
    datacenter: str = ""
    label: str = ""
    status: MemberStatus | None = None
    bind: str = ""
    advertise: str = ""
    port: int = 0
    join: tuple[str, ...] = ()
    """The join addresses as written, so they may be templates."""
    deprecated_join: tuple[str, ...] = ()
    """The keys of its join settings that later versions no longer have."""
    role: Role | None = None
    bootstrap: bool = False
    bootstrap_expect: int = 0
    voters: tuple[str, ...] = ()
    raft_address: str = ""
    is_leader: bool | None = None
    ring_address: str = ""
    replication_factor: int = 0
    replicas: tuple[tuple[str, int], ...] = ()
    """The setting and the number of replicas, for each component of a Helm chart."""
    network_mode: str = ""
    published_ports: tuple[tuple[range, str], ...] = ()
    """The container's ports, each range with its protocol."""
    profiles: tuple[str, ...] = ()
    """The Compose profiles that start the service. Without any, it always runs."""
    gossip_tls: str = ""
    """The TLS configuration, with which all gossip uses TCP."""
    discovery: str = ""
    """The address of the Consul agent through which it finds its peers."""
    zone_aware: bool | None = None
    listed_in: tuple[str, ...] = ()
    """The member lists that contain the node, each as the file and line of its header."""
    client_status: str = ""
    """Its status in `nomad node status`, such as `ready` or `down`."""
    member_count: int = 0
    """Number of members in its list, including itself, according to its metrics."""
    probe_timing: tuple[tuple[str, str], ...] = ()
    """The key and the text of each setting of a probe interval or a probe timeout."""

    @property
    def may_be_server(self) -> bool:
        """Whether it is a server, or does not say."""
        return self.role in (Role.SERVER, None)

    @property
    def files(self) -> set[str]:
        """The files that the facts come from."""
        return {source.file for sources in self.statements.values() for source in sources}

    def is_template(self, fact: Fact) -> bool:
        """Return whether a fact is stated, but only as a template, a variable or an empty value."""
        return fact in self.statements and not _effective(self.statements[fact])

    def read(self, statements: Statements) -> NodeFacts:
        """Set the fields from statements, replacing earlier values. Return this record."""
        for fact, sources in statements.items():
            setattr(self, fact, _parse(fact, sources))
        self.statements = {**self.statements, **statements}
        return self

    def update(self, other: NodeFacts, keep: Collection[Fact] = ()) -> None:
        """Copy the name and facts from another record of this node, except the facts in `keep`."""
        newer = {fact: sources for fact, sources in other.statements.items() if fact not in keep}
        for fact in newer:
            setattr(self, fact, getattr(other, fact))
        self.name, self.statements = other.name, {**self.statements, **newer}


def list_items(statements: Iterable[Statement]) -> tuple[str, ...]:
    """Return the items of all statements, which are separated by commas or spaces."""
    return tuple(item for source in statements for item in re.findall(r"[^\s,]+", source.value))


def _effective(statements: Sequence[Statement]) -> str:
    value = statements[-1].value
    return "" if _TEMPLATE.search(value) else value


def _parse(fact: Fact, statements: Sequence[Statement]) -> object:
    """Return the value for the field of a fact."""
    text = _effective(statements)
    match fact:
        case Fact.ROLE:
            return _ROLES.get(text, Role.SERVER)
        case Fact.STATUS:
            return _STATUSES.get(text, MemberStatus.OTHER)
        case Fact.IS_LEADER:
            return text == "leader" if text else None
        case Fact.BOOTSTRAP:
            return text in ("true", "1")
        case Fact.ZONE_AWARE:
            return text != "false"
        case Fact.BOOTSTRAP_EXPECT | Fact.REPLICATION_FACTOR | Fact.MEMBER_COUNT:
            return int(text) if re.fullmatch(r"\d{1,6}", text) else 0
        case Fact.PORT:
            return port_in(text)
        case Fact.VERSION:
            return tuple(map(int, re.findall(r"\d+", text)[:3]))
        case Fact.JOIN | Fact.VOTERS | Fact.PROFILES:
            return list_items(statements)
        case Fact.DEPRECATED_JOIN:
            return tuple(dict.fromkeys(source.key for source in statements))
        case Fact.PROBE_TIMING:
            return tuple((source.key, source.value) for source in statements)
        case Fact.LISTED_IN:
            return tuple(source.value for source in statements)
        case Fact.REPLICAS:
            counts = (source for source in statements if source.value.isdecimal())
            return tuple((source.text, int(source.value)) for source in counts)
        case Fact.PUBLISHED_PORTS:
            ranges = filter(None, map(_PORT_RANGE.search, list_items(statements)))
            return tuple(
                (range(int(first), int(last or first) + 1), (protocol or "tcp").lower())
                for first, last, protocol in map(re.Match.groups, ranges)
            )
        case _:
            return text


def tag_statements(tags: Mapping[str, str], file: str = "", line: int = 0) -> Statements:
    """Return the statements in a member's gossip tags, or in the columns of a table."""
    return {
        _TAGS[tag]: [Statement(value, f"{tag}={value}", file, line)]
        for tag, value in tags.items()
        if tag in _TAGS
    }


def merge_by_node(records: Iterable[NodeFacts]) -> list[NodeFacts]:
    """Return one record for each node. What a running node says outranks its configuration."""
    merged: dict[tuple[str, ...], NodeFacts] = {}
    for record in sorted(records, key=lambda record: record.is_running):
        pool = record.region or record.datacenter
        name = record.name.removesuffix(f".{pool}").removesuffix(".global")
        node = merged.setdefault((record.product, record.project, name), record)
        # Another node's list must not hide a second leader, or a failure.
        keep = [Fact.IS_LEADER] if node.is_leader else []
        if node.status is MemberStatus.FAILED:
            keep.append(Fact.STATUS)
        if node.client_status == "ready":  # A reinstalled client leaves an entry that is down.
            keep.append(Fact.CLIENT_STATUS)
        if node is not record and node.listed_in:
            rows = [*node.statements[Fact.LISTED_IN], *record.statements.get(Fact.LISTED_IN, ())]
            node.read({Fact.LISTED_IN: rows})
            keep.append(Fact.LISTED_IN)
        node.update(record, keep)
        node.is_running = record.is_running
    nodes = list(merged.values())
    base_names = Counter(os.path.basename(node.name) for node in nodes)
    for node in nodes:  # A node without a name is known by its file.
        if base_names[os.path.basename(node.name)] == 1:
            node.name = os.path.basename(node.name)
    match nodes:
        # One log and one configuration without a node name are taken to belong together.
        case [config, log] if log.is_running and not config.is_running and not config.node_name:
            if config.product == log.product:
                config.update(log)
                return [config]
    return nodes

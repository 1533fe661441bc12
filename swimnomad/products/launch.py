"""How to start a program on a host, and how to query and control it.

Built-in products and the programs in scenario files are described with the same classes.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import msgspec

from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import QueueName
lazy from swimnomad.products.state import load_definition
lazy from swimnomad.products.state.views import Member

SERF_QUEUE_STATS: Mapping[QueueName, str] = {"intents": "intent_queue", "events": "event_queue"}
"""The key of each queue's depth in Serf's statistics."""
BOLT_SYNCS = 2
"""The fsync calls in a BoltDB transaction: one for the data, and one for the meta page."""
_PLACEHOLDER = re.compile(r"\{(\{[a-z][a-z_-]*\})\}|(?<!\$)\{([a-z][a-z_-]*)\}")


class NodeRequest(Value, frozen=True, kw_only=True):
    """A request to a node: an HTTP URL, or a command that runs on its host."""

    url: str = ""
    command: tuple[str, ...] = ()


class LogPatterns(Value, frozen=True):
    """Regular expressions for log lines. The first group is the member's name or address."""

    alive: str
    failed: str
    left: str = ""


class MemberSource(NodeRequest, frozen=True, kw_only=True):
    """Where to read a node's member list. By default it is read through memberlist itself."""

    path: str = ""
    """The JSON path of the list."""
    name: str = "name"
    """The JSON path of a member's name or address, within its entry."""
    status: str = ""
    """The JSON path of a member's status. Without it, every listed member is alive."""
    alive: tuple[str, ...] = ("alive", "suspect", "leaving", "up", "true")
    failed: tuple[str, ...] = ("failed", "dead", "down", "false")
    left: tuple[str, ...] = ("left",)
    log: LogPatterns | None = None


class LeaderSource(NodeRequest, frozen=True, kw_only=True):
    """Where to read the name or address of a node's leader."""

    path: str = ""
    term: str = ""
    """The JSON path of the Raft term, which decides between two nodes that claim to lead."""
    peers: str = ""
    """The JSON path of the Raft peers."""


class QueueSource(NodeRequest, frozen=True, kw_only=True):
    """Where to read the depths of a node's gossip queues."""

    paths: Mapping[QueueName, str]
    """The JSON path of each depth."""

    @classmethod
    def of_serf(cls, request: NodeRequest, path: str) -> QueueSource:
        """Return the source for a reply that has Serf's statistics at this path."""
        paths = {name: f"{path}.{key}" for name, key in SERF_QUEUE_STATS.items()}
        return cls(url=request.url, command=request.command, paths=paths)


class RingSource(Value, frozen=True, kw_only=True):
    """The URLs with which a node's copy of the ingesters' ring is read, and put to the test."""

    page: str
    """dskit's status page of the ring."""
    write: str
    """It takes a POST in InfluxDB's line protocol."""
    read: str


def depths_in(values: Mapping[QueueName, object]) -> dict[QueueName, int]:
    """Return those of a reply's values that are a queue depth, as a number or as its text."""
    texts = {name: str(value) for name, value in values.items()}
    return {name: int(text) for name, text in texts.items() if re.fullmatch("[0-9]{1,12}", text)}


class NodeSetup(Value, frozen=True, kw_only=True):
    """The parameters of one start of a node."""

    name: str
    host: str
    directory: Path
    """The directory for configuration files."""
    data: Path
    """The data directory, which `restart` keeps or empties."""
    seeds: tuple[str, ...]
    """The gossip addresses of the nodes to join."""
    pool: tuple[str, ...] = ()
    """The gossip addresses of all nodes, including this one."""
    gossip: str
    """The changed settings, except for the key, in the product's syntax."""
    profile: str
    key: str
    """The gossip key in Base64, or empty."""
    servers: int
    """The number of servers that elect the first leader; 0 if the node is not one of them."""
    is_added_server: bool = False
    """Whether it is a server that joins a region which has been bootstrapped."""
    may_leave: bool
    """Whether the scenario has a step that makes a node leave."""
    region: str
    """The Nomad region, if the pool includes Nomad servers or swimnomad agents."""
    journal: Path | None
    zone: str = ""


class Launch(Value, frozen=True):
    """The arguments of a program, and the configuration files that they refer to."""

    arguments: Sequence[str]
    files: Mapping[Path, str] = msgspec.field(default_factory=dict)
    directory: Path | None = None
    """The working directory, if the program writes there."""


class Launcher(Value, frozen=True, kw_only=True, eq=False):
    """Everything needed to run a product on the `hosts` backend.

    A launcher sets names, addresses and directories, and what the scenario asks for. Any other
    difference from the product's defaults must be listed in `changes`.
    """

    binaries: tuple[str, ...]
    """The names to look for on PATH; empty for this installation's own agent."""
    title: str = ""
    """The program's name in messages, if it is only a substitute for the product."""
    launch: Callable[[NodeSetup], Launch]
    port: int
    """The gossip port."""
    pool: str
    """The kind of pool. Only products with the same kind accept each other as members."""
    members: MemberSource
    parser_name: str = ""
    """The name of `parse_members` in the package `state`, such as `consul:parse_members`."""
    leader: LeaderSource | None = None
    queues: tuple[QueueSource, ...] = ()
    ring: RingSource | None = None
    requests: Mapping[str, NodeRequest] = msgspec.field(default_factory=dict)
    """The request for each supported step; URLs get a PUT. Without `leave`, SIGTERM is sent."""
    features: frozenset[str] = frozenset()
    """The other optional steps, checks and `cluster` keys that the product supports."""
    changes: Mapping[str, str] = msgspec.field(default_factory=dict)
    """The settings that differ from the product's defaults in every run, with their values."""
    leave_setting: str = ""
    """The setting that is turned on if `NodeSetup.may_leave`, so that SIGTERM is a leave."""
    syncs_per_write: int = 1
    """The number of fsync calls with which the program appends to its Raft log."""
    version_path: str = ""
    """The JSON path of the version in the reply of `leader`."""
    version_argument: str = ""
    """The argument with which the program only prints its version."""
    key_values: str = ""
    """The URL of Consul's key-value API, which `write` then uses in place of ACL tokens."""

    @property
    def parse_members(self) -> Callable[[bytes], Sequence[Member]] | None:
        """The product's own parser for the reply of `members`, in place of JSON paths."""
        return load_definition(self.parser_name) if self.parser_name else None


Placeholders = Mapping[str, str | Sequence[str]]


def placeholders_in(text: str) -> list[str]:
    """Return the placeholder names in a text. `{{name}}` and `${name}` are not placeholders."""
    return [found[2] for found in _PLACEHOLDER.finditer(text) if found[2]]


def expand(arguments: Sequence[str], values: Placeholders) -> list[str]:
    """Replace placeholders. An argument is repeated for each item of a list, or dropped if none."""
    expanded = []
    for argument in arguments:
        variants: list[dict[str, str]] = [{}]
        for name in dict.fromkeys(placeholders_in(argument)):
            value = values[name]
            items = [value] if isinstance(value, str) else value
            variants = [{**variant, name: item} for variant in variants for item in items]
        expanded += [_filled(argument, variant) for variant in variants]
    return expanded


def _filled(text: str, values: Mapping[str, str]) -> str:
    return _PLACEHOLDER.sub(lambda found: found[1] or values[found[2]], text)

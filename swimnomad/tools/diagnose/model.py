"""What the log reader passes to the rules.

Times are seconds since the Unix epoch, corrected for time zones and clock skew. Names are member
names, without the `.dc1` that Consul appends in its WAN pool.
"""

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from typing import Literal

import msgspec

from swimnomad.clusters.history import PastFault
from swimnomad.products.logs.catalog import CatalogEntry
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.facts.record import NodeFacts

Pool = Literal["lan", "wan"]
"""Consul's gossip pools. The only pool of any other product is `lan`, whatever its profile."""
DEPARTURES = (MessageKind.FAILED, MessageKind.GONE, MessageKind.LEFT)
MEMBER_CHANGES = (MessageKind.JOINED, *DEPARTURES)
FAILED_PROBES = (MessageKind.SUSPECT, MessageKind.TCP_ONLY)
ACCUSATIONS = (*FAILED_PROBES, MessageKind.MARKED_FAILED)
ABOUT_PEERS = (*ACCUSATIONS, MessageKind.PING_TIMEOUT, MessageKind.RECONNECT)
"""Messages about a peer that the writer could not reach."""
_SYNCS = (MessageKind.PUSH_PULL, MessageKind.PUSH_PULL_FAILED)
WITH_ADDRESS = (*MEMBER_CHANGES, *_SYNCS, MessageKind.RECONNECT, MessageKind.REJOIN)
"""Messages in which `address` belongs to `subject`."""


class LogEvent(msgspec.Struct, kw_only=True, gc=False):
    """A known message or any warning in a log. `MessageKind` says which fields each kind sets."""

    time: float
    writer: str
    """The `name` of the log that holds the line."""
    kind: MessageKind
    log: int = 0
    """Index in `Logs.logs`, which tells apart two processes with one name."""
    pool: Pool = "lan"
    subject: str = ""
    other: str = ""
    address: str = ""
    other_address: str = ""
    confirmations: int | None = None
    detail: str = ""
    startup: bool = False
    """Whether this is normal right after a start, such as a refused join or a refutation."""
    file: str = ""
    line: int = 0
    text: str = ""
    """The line as logged, without colour codes. It may contain control characters."""
    entry: CatalogEntry | None = None
    error: CatalogEntry | None = None
    """The catalog's entries for the message, and for the error that it quotes."""
    is_warning: bool = False
    """Whether the level is warning or worse; without a level, whether the message is harmful."""
    topic: str = ""
    """What similar lines have in common: the catalog's wording, or the text without numbers."""
    count: int = 1
    """Number of lines that the event stands for, which exceeds 1 if a flood was folded."""
    duration: float = 0.0
    """Seconds from `time` to the last of those lines."""

    is_fatal: bool = False
    """Whether the process failed right after the line."""

    @property
    def _entries(self) -> list[CatalogEntry]:
        """The catalog entries of the message and of its error, the more specific one first."""
        entries = [entry for entry in (self.entry, self.error) if entry is not None]
        return entries[::-1] if self.error and not self.error.generic else entries

    @property
    def cause(self) -> str:
        """The cause that the line suggests, or ""."""
        cause = next((entry.cause for entry in self._entries if entry.cause), "")
        if cause in ("resource-exhausted", "stalled-leader"):
            # An "rpc error" quotes the error of another node.
            return "" if "rpc error" in self.text else cause
        # In an unknown message, any other error may be about a connection outside the cluster.
        return "" if self.entry is None and self.kind is MessageKind.OTHER else cause

    @property
    def harmless(self) -> bool:
        """Whether the catalog says that the line needs no action."""
        if self.entry is None or self.is_fatal:
            return False
        if self.error is not None and (self.error.harmless or self.error.cause):
            return self.error.harmless
        return self.entry.harmless and self.kind is self.entry.kind

    @property
    def meaning(self) -> str:
        """What the message and its error mean, as far as the catalog knows."""
        if self.error and self.other_address:
            return f"The connection went to {self.other_address}. {self.error.meaning}"
        return " ".join(entry.meaning for entry in self._entries)

    @property
    def check(self) -> str:
        """What to check."""
        return next((entry.check for entry in self._entries if entry.check), "")


class NodeLog(msgspec.Struct, kw_only=True):
    """All lines that one node wrote at one address, from any number of files."""

    name: str
    """The member name, or if `named` is false a label such as the file name."""
    named: bool = True
    """Whether the member name is known."""
    mixed: bool = False
    """Whether the lines come from several nodes that cannot be told apart."""
    address: str = ""
    """The node's own IP address, if known."""
    files: tuple[str, ...] = ()
    first: float
    last: float
    """Times of the first and last line, gossip or not."""
    times: Sequence[float] = ()
    """Sorted times of the lines. Of very large logs, those that are not gossip are sampled."""
    starts: Sequence[float] = ()
    stops: Sequence[float] = ()
    """Times of process starts and of graceful stops."""
    debug: bool = False
    """Whether the log has gossip lines at debug level."""
    resolution: float = 0.001
    """Precision of the timestamps in seconds: 1 if they have no fraction."""
    skew: float = 0.0
    """Seconds that were subtracted from the timestamps to match the other logs."""
    gossip_lines: int = 0
    """Number of lines that the catalog knows, or that memberlist or Serf wrote."""

    def wrote_between(self, start: float, end: float) -> bool:
        """Return whether a line is known to lie strictly between two times."""
        index = bisect_right(self.times, start)
        return index < len(self.times) and self.times[index] < end


class Logs(msgspec.Struct, kw_only=True):
    """Everything that was read."""

    product: str
    """A name in the product catalog; `memberlist` if the lines do not show the product."""
    events: Sequence[LogEvent]
    """Sorted by time."""
    logs: Sequence[NodeLog]
    members: Mapping[str, Sequence[str]] = {}
    """Every member name that appears, with its IP addresses in order of appearance."""
    nodes: Sequence[NodeFacts] = ()
    """What the nodes say about themselves. With these, `logs` may be empty."""
    lines: int = 0
    """Number of lines read, gossip or not."""
    timed: bool = True
    """False if no line has a timestamp; the events are then one second apart."""
    clocks_disagree: bool = False
    """Whether effects precede their causes, because some clock skew could not be measured."""
    notes: Sequence[str] = ()
    """Assumptions made and files skipped, as sentences for the user."""
    quiet_files: Sequence[str] = ()
    """The files that were given, but have no gossip messages. Set only if `logs` is empty."""
    injected: Sequence[PastFault] = ()
    """The faults that swimnomad has injected, oldest first. Their nodes wrote `NODE.log`."""
    has_node_names: bool = False
    """Whether random member names were replaced by names that last across restarts."""

    @property
    def start(self) -> float:
        """The time of the first line in any log."""
        return min(log.first for log in self.logs)

    @property
    def end(self) -> float:
        """The time of the last line in any log."""
        return max(log.last for log in self.logs)

    def names_at(self, address: str) -> list[str]:
        """Return the members that had this IP address, which may include a port."""
        host = host_of(address)
        return [name for name, hosts in self.members.items() if host in hosts]

    def logs_of(self, name: str) -> list[NodeLog]:
        """Return the logs that a member wrote."""
        return [log for log in self.logs if log.name == name]

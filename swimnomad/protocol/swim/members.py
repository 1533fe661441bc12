"""The member table, and `judge`, which decides whether a claim overrides it.

A claim (alive, suspect or dead) refers to a specific *incarnation* of a node, a counter that only
that node increments. Within one incarnation, a member's state can only get worse:

    alive ──suspect──▶ suspect ──dead──▶ dead      (dead of itself: left)
      └────────────────dead─────────────▲

Only a higher incarnation, issued by the member itself, makes it alive again. Gossip delivers claims
late, duplicated and out of order. With this rule, nodes that have received the same claims agree
regardless of the order. Without it, a delayed alive message would revive a dead member in some
tables, which would then reinfect the rest.

A suspicion timer can race with a refutation in flight. The timer therefore carries the incarnation
it was set for, and does nothing once a higher one is known.

With `compat = "safe"` a claim that is not newer never revives a member. memberlist lets an alive
message from a new address do so if the name may be reclaimed. See `docs/explanation/safe-rules.md`.

Source: memberlist v0.5.1, state.go, aliveNode, suspectNode, deadNode.
"""

import enum
import random
from collections.abc import Callable, Iterator, Mapping, MutableMapping
from functools import lru_cache
from typing import Final, NamedTuple

from swimnomad.base.names import address_at
from swimnomad.base.overlay import Overlay
from swimnomad.errors import UsageError
from swimnomad.protocol.swim.inputs import KnownNode, Roster
from swimnomad.protocol.swim.shuffle import shuffle
from swimnomad.protocol.swim.suspicion import Suspicion
from swimnomad.protocol.wire.messages import Alive, Dead, NodeRecord, NodeState, Suspect

_ALIVE: Final = NodeState.ALIVE
_SUSPECT: Final = NodeState.SUSPECT

PROTOCOL_STREAM_PING: Final = 3
PROTOCOL_NACK: Final = 4
PROTOCOL_CRC: Final = 5


class NodeEntry:
    """The local record of one node. Only the `swim` package modifies it.

    `ip` is 4 or 16 bytes exactly as received and is never normalised; `versions` is PMin PMax
    PCur DMin DMax DCur; `state_change` is the node's clock (seconds) at the last change of state.
    """

    __slots__ = (
        "address",
        "incarnation",
        "ip",
        "meta",
        "name",
        "port",
        "state",
        "state_change",
        "suspicion",
        "versions",
    )

    def __init__(
        self,
        name: str,
        ip: bytes,
        port: int,
        meta: bytes,
        versions: bytes,
        incarnation: int,
        state: NodeState,
        state_change: float,
    ) -> None:
        self.name = name
        self.ip = ip
        self.port = port
        self.meta = meta
        self.versions = versions
        self.incarnation = incarnation
        self.state = state
        self.state_change = state_change
        self.suspicion: Suspicion | None = None
        self.address = address_at(ip, port)

    def record(self, *, is_own: bool = False) -> NodeRecord:
        """Return the entry as a push/pull record. For peers, empty metadata is encoded as nil."""
        return NodeRecord(
            self.name,
            self.incarnation,
            self.ip,
            self.port,
            self.meta if is_own else self.meta or None,
            self.versions,
            self.state,
        )

    def move(self, ip: bytes, port: int) -> None:
        """Update the node's address."""
        if ip != self.ip or port != self.port:
            self.ip = ip
            self.port = port
            self.address = address_at(ip, port)

    def __repr__(self) -> str:
        return f"<{self.name} {self.state.name} {self.incarnation} at {self.address}>"

    @property
    def is_live(self) -> bool:
        """Whether the node is alive or suspect. Applications count both as members."""
        return self.state <= _SUSPECT

    @property
    def protocol_max(self) -> int:
        """The highest protocol version that the node supports."""
        return self.versions[1]


class TableRecords(NamedTuple):
    """All entries of a member table as push/pull records, sorted by name."""

    nodes: tuple[NodeRecord, ...]
    not_alive: tuple[NodeRecord, ...]
    """Records of nodes that are not alive. Only these can change an identical table."""
    has_conflict: bool
    """Whether the nodes have incompatible protocol versions."""


class MemberTable:
    """All known nodes, including the local one, in random order.

    Each node probes in its own table order. With a common order, all nodes would probe the same
    member at once and leave the rest unmonitored.

    Tables filled from the same roster share its entries and copy them on write (`edit`). Only the
    order needs memory per pair of nodes: 8 bytes.
    """

    __slots__ = ("_by_name", "_rng", "_shared", "get", "live_count", "order", "records")

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self.order: list[NodeEntry] = []
        """The entries in probe order. Read-only."""
        self._by_name: MutableMapping[str, NodeEntry] = {}
        self._shared: Mapping[str, NodeEntry] = {}
        self.get: Callable[[str], NodeEntry | None] = self._by_name.get
        """Look up an entry by name. Call `edit` before modifying the result."""
        self.live_count = 0
        self.records: TableRecords | None = None
        """Cached push/pull records, or None if the table has changed since they were built."""

    def __len__(self) -> int:
        """Return the number of entries in any state, memberlist's estimate of the cluster size."""
        return len(self.order)

    def __iter__(self) -> Iterator[NodeEntry]:
        return iter(self.order)

    def __getitem__(self, index: int) -> NodeEntry:
        return self.order[index]

    def __contains__(self, name: object) -> bool:
        return name in self._by_name

    def changed_names(self) -> list[str]:
        """Return the names of entries that differ from the roster. Without a roster, return all."""
        by_name = self._by_name
        return by_name.changed_keys() if isinstance(by_name, Overlay) else list(by_name)

    def edit(self, entry: NodeEntry) -> NodeEntry:
        """Return a writable version of `entry`, copying it if other tables share it."""
        self.records = None
        if self._shared.get(entry.name) is not entry:
            return entry
        own = _alive_entry(entry, entry.state_change)
        self._by_name[entry.name] = self.order[self.order.index(entry)] = own
        return own

    def insert(self, entry: NodeEntry) -> None:
        """Insert an entry at a random position, so that each node has its own probe order."""
        assert entry.name not in self._by_name
        self.records = None
        self._by_name[entry.name] = entry
        order = self.order
        place = self._rng.randrange(len(order)) if order else 0
        order.append(entry)
        order[place], order[-1] = entry, order[place]
        self.live_count += entry.state <= _SUSPECT

    def fill(self, entries: Mapping[str, NodeEntry]) -> None:
        """Fill the table with shared live entries, keeping the local node's own entry."""
        (own,) = self.order
        self._shared = entries
        self._by_name = overlay = Overlay(entries)
        self.get = overlay.find
        self._by_name[own.name] = own
        self.order = list(self._by_name.values())
        shuffle(self.order, self._rng)
        self.live_count = len(entries)
        self.records = None

    def set_state(self, entry: NodeEntry, state: NodeState, now: float) -> None:
        """Change an entry's state and update the live count."""
        self.live_count += (state <= _SUSPECT) - (entry.state <= _SUSPECT)
        entry = self.edit(entry)
        entry.state = state
        entry.state_change = now

    def compact(self, now: float, keep: float) -> int:
        """Remove entries that have been dead or left for over `keep` seconds; shuffle the rest.

        Returns:
            The number of entries removed.
        """
        kept: list[NodeEntry] = []
        for entry in self.order:
            # Keep recent tombstones: without one, a delayed alive would look like a new member.
            if entry.state <= _SUSPECT or now - entry.state_change <= keep:
                kept.append(entry)
            else:
                del self._by_name[entry.name]
        forgotten = len(self.order) - len(kept)
        if forgotten:
            self.records = None
        shuffle(kept, self._rng)
        self.order = kept
        return forgotten


def _alive_entry(node: KnownNode | NodeEntry, since: float) -> NodeEntry:
    return NodeEntry(
        node.name, node.ip, node.port, node.meta, node.versions, node.incarnation, _ALIVE, since
    )


@lru_cache(maxsize=4)
def entries_of(roster: Roster, now: float) -> Mapping[str, NodeEntry]:
    """Return shareable entries by name for the roster's members, all alive since `now`.

    Raises:
        UsageError: If the roster contains a duplicate name.
    """
    entries = {node.name: _alive_entry(node, now) for node in roster.nodes}
    if len(entries) != len(roster.nodes):
        raise UsageError("the roster contains a duplicate node name")
    return entries


class ClaimDecision(enum.Enum):
    """The action to take in response to a claim."""

    STALE = "stale"
    """Ignore the claim: the table has the same or newer information."""
    UNKNOWN = "unknown"
    """Ignore the claim: the node is unknown, and only an alive message can create an entry."""
    ADD = "add"
    """Add a previously unknown node as alive."""
    PLACEHOLDER = "placeholder"
    """Remember the name as dead, as memberlist does for incarnation 0 (compat `upstream`)."""
    ACCEPT = "accept"
    """Update the entry from the claim."""
    CONFIRM = "confirm"
    """Count the claim as a confirmation of an existing suspicion."""
    REFUTE = "refute"
    """Refute a false claim about the local node."""
    CONFLICT = "conflict"
    """Report a conflict: the name is already in use at another address."""
    REMIND = "remind"
    """Tell a member whose alive claim is stale how it is listed, so that it can refute."""


# Module-level aliases for the most common results, because enum attribute lookup is slow.
STALE: Final = ClaimDecision.STALE
UNKNOWN: Final = ClaimDecision.UNKNOWN
ADD: Final = ClaimDecision.ADD
ACCEPT: Final = ClaimDecision.ACCEPT
CONFIRM: Final = ClaimDecision.CONFIRM
REFUTE: Final = ClaimDecision.REFUTE


class Rules:
    """The local settings and state that `judge` depends on."""

    __slots__ = ("dead_node_reclaim_time", "has_left", "is_safe", "own_name")

    def __init__(self, own_name: str, *, is_safe: bool, dead_node_reclaim_time: float) -> None:
        self.own_name = own_name
        self.is_safe = is_safe
        self.dead_node_reclaim_time = dead_node_reclaim_time
        self.has_left = False


Claim = Alive | Suspect | Dead


def judge(entry: NodeEntry | None, claim: Claim, rules: Rules, now: float) -> ClaimDecision:
    """Decide how a claim affects the entry of the node it refers to.

    This function has no side effects. The caller applies allowlists, hooks and version checks,
    which can only reject a claim that would otherwise win.
    """
    if type(claim) is Alive:
        return judge_alive(entry, claim, rules, now)
    if entry is None:
        return UNKNOWN
    # Suspect and dead win at an equal incarnation, whereas alive needs a higher one. That is
    # why a refutation has to increment the incarnation.
    if claim.incarnation < entry.incarnation:
        return STALE
    if type(claim) is Suspect:
        if entry.suspicion is not None:
            return CONFIRM
        if entry.state is not _ALIVE:
            return STALE
        return REFUTE if claim.node == rules.own_name else ACCEPT
    # Dead never becomes left, or left dead, without an alive in between: the first claim stays.
    if entry.state > _SUSPECT:
        return STALE
    if claim.node == rules.own_name and not rules.has_left:
        return REFUTE
    return ACCEPT


def judge_alive(entry: NodeEntry | None, claim: Alive, rules: Rules, now: float) -> ClaimDecision:
    """Decide how an alive message affects the entry of the node it refers to."""
    if entry is None:
        if claim.incarnation > 0:
            return ADD
        return STALE if rules.is_safe else ClaimDecision.PLACEHOLDER
    is_self = claim.node == rules.own_name
    if is_self and rules.has_left:
        return STALE
    has_moved = claim.ip != entry.ip or claim.port != entry.port
    if has_moved and not _is_reclaimable(entry, rules, now):
        return ClaimDecision.CONFLICT
    if is_self:
        return _judge_own_alive(entry, claim)
    if claim.incarnation > entry.incarnation or (has_moved and not rules.is_safe):
        return ACCEPT
    if entry.state is not _ALIVE and rules.is_safe:
        return ClaimDecision.REMIND
    return STALE


def _judge_own_alive(entry: NodeEntry, claim: Alive) -> ClaimDecision:
    """Judge an incoming alive message about the local node.

    It is either an echo of our own broadcast or comes from another process with our name. The
    latter must be refuted, or peers would keep using that process's metadata and address.
    """
    if claim.incarnation < entry.incarnation:
        return STALE
    is_echo = (
        claim.incarnation == entry.incarnation
        and (claim.meta or b"") == entry.meta
        and claim.versions == entry.versions
    )
    return STALE if is_echo else REFUTE


def _is_reclaimable(entry: NodeEntry, rules: Rules, now: float) -> bool:
    """Return whether another address may take over the name of a departed or long-dead node."""
    if entry.state is NodeState.LEFT:
        return True
    reclaim = rules.dead_node_reclaim_time
    return entry.state is NodeState.DEAD and reclaim > 0 and now - entry.state_change > reclaim

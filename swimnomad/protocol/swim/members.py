"""The member table, and `judge`, which decides whether a claim wins.

A claim (alive, suspect, dead) is about one node *as of an incarnation*, a number that only that
node raises. Within an incarnation a member only worsens:

    alive ──suspect──▶ suspect ──dead──▶ dead      (dead of itself: left)
      └────────────────dead─────────────▲

and only a higher incarnation, which the accused itself made, brings it back. Gossip delivers claims
late, twice and in any order. With this rule nodes that have heard the same claims agree whatever
the order was. Without it, an old alive message that is still on its way would revive a dead member
in some tables, and those would infect the others again.

The deadline of a suspicion can race with a refutation that is on its way. It carries the
incarnation that it was armed for, and does nothing once a higher one is known.

With `compat = "safe"` a claim that is not newer never revives a member. memberlist lets an alive
message from a new address do so if the name may be reclaimed. See `docs/explanation/safe-rules.md`.

Source: memberlist v0.5.1, state.go, aliveNode, suspectNode, deadNode.
"""

from __future__ import annotations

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
    """What we hold about one node. Only the room `swim` writes to it.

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
        """The entry in a push/pull; an empty `meta` is nil in those about others."""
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
        """Change the address."""
        if ip != self.ip or port != self.port:
            self.ip = ip
            self.port = port
            self.address = address_at(ip, port)

    def __repr__(self) -> str:
        """For failing tests."""
        return f"<{self.name} {self.state.name} {self.incarnation} at {self.address}>"

    @property
    def is_live(self) -> bool:
        """Alive or suspect: a member, as applications count."""
        return self.state <= _SUSPECT

    @property
    def protocol_max(self) -> int:
        """The newest gossip protocol the node understands: what features it may be offered."""
        return self.versions[1]


class TableRecords(NamedTuple):
    """Every entry of a table as a push/pull has it, sorted by name."""

    nodes: tuple[NodeRecord, ...]
    not_alive: tuple[NodeRecord, ...]
    """The only ones that can have an effect on a table that says the same."""
    has_conflict: bool
    """Whether some nodes have versions that others do not understand."""


class MemberTable:
    """Every known node, this one included, in random order.

    Each node probes along its own order. If all had the same one, a pool would probe the same
    member at the same time and leave the others unwatched.

    Tables that were filled from one roster share its entries, and each copies an entry when it
    changes it (`edit`). Only the order takes memory for every pair of nodes, 8 bytes.
    """

    __slots__ = ("_by_name", "_rng", "_shared", "get", "live_count", "order", "records")

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self.order: list[NodeEntry] = []
        """The entries in table order, only to be read."""
        self._by_name: MutableMapping[str, NodeEntry] = {}
        self._shared: Mapping[str, NodeEntry] = {}
        self.get: Callable[[str], NodeEntry | None] = self._by_name.get
        """The entry of a name, only to be read."""
        self.live_count = 0
        self.records: TableRecords | None = None
        """The table as push/pulls have it; None if it has changed since it was written down."""

    def __len__(self) -> int:
        """Number of entries in any state: memberlist's estimate of the cluster size."""
        return len(self.order)

    def __iter__(self) -> Iterator[NodeEntry]:
        """Iterate in table order."""
        return iter(self.order)

    def __getitem__(self, index: int) -> NodeEntry:
        """The entry at a place of the table order."""
        return self.order[index]

    def __contains__(self, name: object) -> bool:
        """Whether a node of this name is known."""
        return name in self._by_name

    def changed_names(self) -> list[str]:
        """Names whose entries are not the roster's any more; without a roster, all."""
        by_name = self._by_name
        return by_name.changed_keys() if isinstance(by_name, Overlay) else list(by_name)

    def edit(self, entry: NodeEntry) -> NodeEntry:
        """The entry to change in place of `entry`: itself, or a copy if other tables share it."""
        self.records = None
        if self._shared.get(entry.name) is not entry:
            return entry
        own = _alive_entry(entry, entry.state_change)
        self._by_name[entry.name] = self.order[self.order.index(entry)] = own
        return own

    def insert(self, entry: NodeEntry) -> None:
        """Add a new entry at a random place, so that probe rounds differ from node to node."""
        assert entry.name not in self._by_name
        self.records = None
        self._by_name[entry.name] = entry
        order = self.order
        place = self._rng.randrange(len(order)) if order else 0
        order.append(entry)
        order[place], order[-1] = entry, order[place]
        self.live_count += entry.state <= _SUSPECT

    def fill(self, entries: Mapping[str, NodeEntry]) -> None:
        """Share `entries`, all live, with other tables; this node's own entry stays."""
        (own,) = self.order
        self._shared = entries
        self._by_name = Overlay(entries)
        self.get = self._by_name.get
        self._by_name[own.name] = own
        self.order = list(self._by_name.values())
        shuffle(self.order, self._rng)
        self.live_count = len(entries)
        self.records = None

    def set_state(self, entry: NodeEntry, state: NodeState, now: float) -> None:
        """Move an entry to another state."""
        self.live_count += (state <= _SUSPECT) - (entry.state <= _SUSPECT)
        entry = self.edit(entry)
        entry.state = state
        entry.state_change = now

    def compact(self, now: float, keep: float) -> int:
        """Forget entries dead or left for longer than `keep` seconds, shuffle the others.

        They must stay for a while: a late alive message about a forgotten member would look like a
        new member.

        Returns:
            How many were forgotten.
        """
        kept: list[NodeEntry] = []
        for entry in self.order:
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
    """Entries by name for the members of a roster, alive since `now`: shared by their tables.

    Raises:
        UsageError: If a name stands in it twice.
    """
    entries = {node.name: _alive_entry(node, now) for node in roster.nodes}
    if len(entries) != len(roster.nodes):
        raise UsageError("a roster names each node once")
    return entries


class ClaimVerdict(enum.Enum):
    """What to do with a claim."""

    STALE = "stale"
    """Nothing: we know as much or more."""
    UNKNOWN = "unknown"
    """Nothing: it accuses an unknown node. Only alive messages have the address and metadata that
    an entry needs."""
    ADD = "add"
    """A node we did not know is alive."""
    PLACEHOLDER = "placeholder"
    """Remember the name as dead, as memberlist does for incarnation 0 (compat `upstream`)."""
    ACCEPT = "accept"
    """It changes our entry."""
    CONFIRM = "confirm"
    """One more accuser of a node that is suspect already."""
    REFUTE = "refute"
    """It is about us and wrong."""
    CONFLICT = "conflict"
    """Another address claims a name that is taken."""
    REMIND = "remind"
    """Not newer, about a member that is suspect, dead or left here: tell the sender, so that the
    member can refute."""


# Nearly all verdicts are these, and a member of an enumeration is slow to look up.
STALE: Final = ClaimVerdict.STALE
ADD: Final = ClaimVerdict.ADD
REFUTE: Final = ClaimVerdict.REFUTE


class Rules:
    """What `judge` needs to know about this node."""

    __slots__ = ("dead_node_reclaim_time", "has_left", "is_safe", "own_name")

    def __init__(self, own_name: str, *, is_safe: bool, dead_node_reclaim_time: float) -> None:
        self.own_name = own_name
        self.is_safe = is_safe
        self.dead_node_reclaim_time = dead_node_reclaim_time
        self.has_left = False


Claim = Alive | Suspect | Dead


def judge(entry: NodeEntry | None, claim: Claim, rules: Rules, now: float) -> ClaimVerdict:
    """Decide whether a claim wins against what we hold about its node.

    Changes nothing. Network lists, hooks and version checks are the caller's: they can only turn
    a winning claim away.
    """
    if isinstance(claim, Alive):
        return judge_alive(entry, claim, rules, now)
    if entry is None:
        return ClaimVerdict.UNKNOWN
    if claim.incarnation < entry.incarnation:
        return STALE
    if isinstance(claim, Suspect):
        if entry.suspicion is not None:
            return ClaimVerdict.CONFIRM
        if entry.state is not _ALIVE:
            return STALE
        return ClaimVerdict.REFUTE if claim.node == rules.own_name else ClaimVerdict.ACCEPT
    # Dead never becomes left, or left dead, without an alive in between: the first claim stays.
    if not entry.is_live:
        return STALE
    if claim.node == rules.own_name and not rules.has_left:
        return ClaimVerdict.REFUTE
    return ClaimVerdict.ACCEPT


def judge_alive(entry: NodeEntry | None, claim: Alive, rules: Rules, now: float) -> ClaimVerdict:
    """`judge` for an alive message."""
    if entry is None:
        if claim.incarnation > 0:
            return ADD
        return STALE if rules.is_safe else ClaimVerdict.PLACEHOLDER
    is_self = claim.node == rules.own_name
    if is_self and rules.has_left:
        return STALE
    has_moved = claim.ip != entry.ip or claim.port != entry.port
    if has_moved and not _is_reclaimable(entry, rules, now):
        return ClaimVerdict.CONFLICT
    if is_self:
        return _judge_own_alive(entry, claim)
    if claim.incarnation > entry.incarnation or (has_moved and not rules.is_safe):
        return ClaimVerdict.ACCEPT
    if entry.state is not _ALIVE and rules.is_safe:
        return ClaimVerdict.REMIND
    return STALE


def _judge_own_alive(entry: NodeEntry, claim: Alive) -> ClaimVerdict:
    """An alive about ourselves from others: our own one that came back, or one of another life.

    The second kind comes from a process that had our name before, or has it now. It must be
    refuted, or others would go on with its metadata and address.
    """
    if claim.incarnation < entry.incarnation:
        return STALE
    is_echo = (
        claim.incarnation == entry.incarnation
        and (claim.meta or b"") == entry.meta
        and claim.versions == entry.versions
    )
    return STALE if is_echo else ClaimVerdict.REFUTE


def _is_reclaimable(entry: NodeEntry, rules: Rules, now: float) -> bool:
    """Whether a name may be taken by another address: it left, or is dead long enough."""
    if entry.state is NodeState.LEFT:
        return True
    reclaim = rules.dead_node_reclaim_time
    return entry.state is NodeState.DEAD and reclaim > 0 and now - entry.state_change > reclaim

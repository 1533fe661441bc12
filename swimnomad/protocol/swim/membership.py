"""Applies claims to the member table, emits the resulting events and queues broadcasts.

`members.judge` decides and this module acts. A claim is rebroadcast only if it was new to this
node, so gossip dies out once all nodes have it.

Source: memberlist v0.5.1, state.go, aliveNode, suspectNode, deadNode, refute.
"""

from typing import Final, Literal

from msgspec.structs import replace

from swimnomad.base.names import Address, address_at
from swimnomad.errors import DropReason
from swimnomad.protocol.swim.config import META_BYTES_MAX
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.datagrams import Sender
from swimnomad.protocol.swim.events import (
    NameConflictSeen,
    NodeJoined,
    NodeLeft,
    NodeRecovered,
    NodeSuspected,
    NodeUpdated,
    NodeView,
    SelfRefuted,
)
from swimnomad.protocol.swim.members import (
    ACCEPT,
    ADD,
    CONFIRM,
    REFUTE,
    STALE,
    UNKNOWN,
    ClaimDecision,
    NodeEntry,
    judge,
    judge_alive,
)
from swimnomad.protocol.swim.remarks import AddressUpdated, SuspicionEnded
from swimnomad.protocol.swim.suspicion import Suspicion
from swimnomad.protocol.swim.timers import SuspicionTimeout
from swimnomad.protocol.wire.codec import encode
from swimnomad.protocol.wire.messages import Alive, Dead, NodeState, Suspect

INCARNATION_MAX: Final = 0xFFFF_FFFF
VERSIONS_BYTES: Final = 6
_ALIVE: Final = NodeState.ALIVE
_DEAD: Final = NodeState.DEAD
_NEVER: Final = float("-inf")


def view_of[View: NodeView](entry: NodeEntry, cls: type[View], **more: object) -> View:
    """Return an event of type `cls` that describes the entry."""
    return cls(
        entry.name,
        entry.ip,
        entry.port,
        entry.meta,
        entry.versions,
        entry.incarnation,
        **more,
    )


class Membership:
    """Applies claims to the member table and refutes false claims about the local node."""

    __slots__ = ("_context", "_sender", "refutation_replaces_alive", "reports_metadata_ties")

    def __init__(self, context: SwimContext, sender: Sender) -> None:
        self._context = context
        self._sender = sender
        self.refutation_replaces_alive = context.rules.is_safe
        """Whether a refutation replaces the local node's queued alive message. memberlist queues
        it under the node's IP address instead of its name, and so gossips both."""
        self.reports_metadata_ties = context.rules.is_safe
        """Whether a member is reminded of its entry if a peer has other metadata for it."""

    # --- alive ------------------------------------------------------------------------------------

    def announce(self, incarnation: int, meta: bytes, notify: object = None) -> None:
        """Broadcast that the local node is alive, with the given incarnation and metadata.

        This bypasses `judge`, because a node is the authority on its own state.
        """
        own = self._context.table.edit(self._context.own)
        own.incarnation = incarnation
        own.meta = meta
        self._context.count("msg.alive")
        self._broadcast_own_alive(own.name, notify)

    def apply_alive(self, claim: Alive, source: Address) -> None:
        """Apply an alive message received from `source` in a packet or push/pull."""
        context = self._context
        if not claim.port or context.protocol < 2:
            claim = replace(claim, port=context.port_of(claim.port))
        entry = context.table.get(claim.node)
        decision = judge_alive(entry, claim, context.rules, context.now)
        if decision is STALE:
            return
        if decision is REFUTE and len(claim.versions or b"") < 3:
            # Peers would store this truncated version vector as ours and then reject every
            # push/pull. Only a higher incarnation replaces it.
            self._refute(claim.incarnation, "alive", claim.node, source)
            return
        if self._is_refused(claim, entry, source):
            return
        if decision is ADD:
            entry = self._add(claim, claim.meta or b"", claim.incarnation, _ALIVE, context.now)
            self._pass_on(claim)
            context.emit(view_of(entry, NodeJoined))
            return
        match decision:
            case ClaimDecision.ACCEPT:
                assert entry is not None
                self._accept_alive(entry, claim)
            case ClaimDecision.PLACEHOLDER:
                self._add(claim, b"", 0, _DEAD, _NEVER)
            case ClaimDecision.REFUTE:
                self._refute(claim.incarnation, "alive", claim.node, source)
            case ClaimDecision.CONFLICT:
                assert entry is not None
                context.count("conflicts")
                existing = view_of(entry, NodeView)
                context.emit(NameConflictSeen(existing, _view_of_claim(claim)))
            case _:
                assert decision is ClaimDecision.REMIND
                assert entry is not None
                self._remind(claim, entry)

    def _is_refused(self, claim: Alive, entry: NodeEntry | None, source: Address) -> bool:
        """Return whether an otherwise valid claim must be rejected, and if so, report the drop."""
        context = self._context
        kind = "alive"
        category: DropReason = "invalid"
        problem = _validate_alive(claim, context.config.name_bytes_max)
        if not problem and not context.allowed.allow_ip(claim.ip or b""):
            kind, problem = "network", "an address in no allowed network"
        if not problem and entry is None and len(context.table.order) >= context.config.nodes_max:
            kind, problem = "full", f"a table full with {context.config.nodes_max} nodes"
            category = "limit"
        if not problem:
            kind, problem = "refused", context.delegate.refuse_alive(_view_of_claim(claim))
            category = "rejected-tags"
        if problem:
            context.drop(source, kind, f"{problem} (alive of {claim.node!r})", category)
        return bool(problem)

    def _add(
        self, claim: Alive, meta: bytes, incarnation: int, state: NodeState, since: float
    ) -> NodeEntry:
        """Insert and return an entry with the claim's name, address and versions."""
        assert claim.ip is not None
        assert claim.versions is not None
        versions = claim.versions[:VERSIONS_BYTES]
        entry = NodeEntry(
            claim.node, claim.ip, claim.port, meta, versions, incarnation, state, since
        )
        self._context.table.insert(entry)
        return entry

    def _accept_alive(self, entry: NodeEntry, claim: Alive) -> None:
        context = self._context
        assert claim.ip is not None
        assert claim.versions is not None
        self._end_suspicion(entry, "refuted")
        self._pass_on(claim)
        meta = claim.meta or b""
        has_new_meta = meta != entry.meta
        old_state = entry.state
        if claim.ip != entry.ip or claim.port != entry.port:
            address = address_at(claim.ip, claim.port)
            context.remark(AddressUpdated(entry.name, entry.address, address))
        entry = context.table.edit(entry)
        entry.versions = claim.versions[:VERSIONS_BYTES]
        entry.incarnation = claim.incarnation
        entry.meta = meta
        entry.move(claim.ip, claim.port)
        if old_state is not _ALIVE:
            context.table.set_state(entry, _ALIVE, context.now)
        if old_state is _DEAD or old_state is NodeState.LEFT:
            context.emit(view_of(entry, NodeJoined))
            return
        if old_state is NodeState.SUSPECT:
            context.emit(view_of(entry, NodeRecovered))
        if has_new_meta:
            context.emit(view_of(entry, NodeUpdated))

    def _pass_on(self, claim: Alive) -> None:
        # Like memberlist, relay empty metadata as nil and everything else unchanged.
        relayed = replace(claim, meta=None) if claim.meta == b"" else claim
        self._context.queue.queue(encode(relayed), name=claim.node)
        self._context.count("msg.alive")

    def _remind(self, claim: Alive, entry: NodeEntry) -> None:
        """Send a member the state that this node has for it, so that it can refute the claim.

        A restarted node starts at incarnation 1 while the pool remembers a higher one. Its alive
        messages are ignored everywhere, and it would not find out until the next push/pull.
        """
        if not self._context.can_remind:
            return
        self._context.can_remind = False
        own_name = self._context.config.name
        what: Suspect | Dead
        if entry.state is NodeState.SUSPECT:
            what = Suspect(entry.name, entry.incarnation, own_name)
        else:
            accuser = entry.name if entry.state is NodeState.LEFT else own_name
            what = Dead(entry.name, entry.incarnation, accuser)
        assert claim.ip is not None
        self._context.count("reminders")
        self._sender.send(address_at(claim.ip, claim.port), encode(what), entry)

    def on_metadata_tie(self, entry: NodeEntry) -> None:
        """Send a member its entry, after a push/pull had other metadata at the same incarnation.

        A restarted node can reuse an incarnation, and neither version then overrides the other.
        Both sides of the push/pull send theirs, so the member gets the wrong one and refutes it.
        """
        if self.reports_metadata_ties:
            self._context.count("reminders")
            self._sender.send(entry.address, encode(_alive_of(entry)), entry)

    # --- suspect ----------------------------------------------------------------------------------

    def apply_suspect(self, claim: Suspect, source: Address) -> None:
        """Apply a suspicion from a datagram, a push/pull, or our own failed probe."""
        context = self._context
        entry = context.table.get(claim.node)
        decision = judge(entry, claim, context.rules, context.now)
        if decision is STALE or decision is UNKNOWN:
            return
        assert entry is not None
        if decision is CONFIRM:
            self._confirm(entry, claim)
        elif decision is REFUTE:
            self._refute(claim.incarnation, "suspect", claim.accuser, source)
        else:
            assert decision is ACCEPT
            self._suspect(entry, claim)

    def _accuser_of(self, claim: Suspect) -> str | None:
        # A node never suspects itself. Such a claim comes from a push/pull, whose records do not
        # name the accuser, so it must not count as an independent confirmation.
        is_hearsay = claim.accuser == claim.node and self._context.rules.is_safe
        return None if is_hearsay else claim.accuser

    def _suspect(self, entry: NodeEntry, claim: Suspect) -> None:
        context = self._context
        context.queue.queue(encode(claim), name=claim.node)
        context.count("msg.suspect")
        entry = context.table.edit(entry)
        entry.incarnation = claim.incarnation
        context.table.set_state(entry, NodeState.SUSPECT, context.now)
        accuser = self._accuser_of(claim)
        timeouts = () if context.policy is None else context.policy.suspicion_timeouts(entry)
        nodes = len(context.table)
        entry.suspicion = Suspicion(context.config, nodes, accuser, context.now, timeouts)
        timer = SuspicionTimeout(entry.name, entry.incarnation)
        context.set_timer(timer, entry.suspicion.deadline)
        context.emit(view_of(entry, NodeSuspected, accuser=claim.accuser))

    def _confirm(self, entry: NodeEntry, claim: Suspect) -> None:
        context = self._context
        suspicion = entry.suspicion
        assert suspicion is not None
        if not suspicion.confirm(self._accuser_of(claim)):
            return
        # Rebroadcast once per new accuser, because peers count confirmations too.
        context.queue.queue(encode(claim), name=claim.node)
        if suspicion.deadline > context.now:
            timer = SuspicionTimeout(entry.name, entry.incarnation)
            context.set_timer(timer, suspicion.deadline)
        else:
            self._expire(entry, suspicion)

    def on_suspicion_timeout(self, timer: SuspicionTimeout) -> None:
        """Declare a suspect dead, unless it has refuted since the timer was armed."""
        entry = self._context.table.get(timer.node)
        if entry is None or entry.suspicion is None or entry.incarnation != timer.incarnation:
            return
        self._expire(entry, entry.suspicion)

    def _expire(self, entry: NodeEntry, suspicion: Suspicion) -> None:
        if suspicion.is_degraded:
            self._context.count("degraded.timeout")
        claim = Dead(entry.name, entry.incarnation, self._context.config.name)
        self.apply_dead(claim, self._context.own.address)

    def _end_suspicion(
        self, entry: NodeEntry, outcome: Literal["refuted", "failed", "left"]
    ) -> None:
        suspicion, context = entry.suspicion, self._context
        if suspicion is None:
            return
        entry.suspicion = None
        context.cancel_timer(SuspicionTimeout(entry.name, entry.incarnation))
        if context.note_remark is not None:
            left = max(suspicion.deadline - context.now, 0.0)
            confirmations = suspicion.confirmations
            reserve = suspicion.deadline_with(2 * confirmations + 1) - context.now
            context.remark(SuspicionEnded(entry.name, confirmations, left, outcome, reserve))

    # --- dead -------------------------------------------------------------------------------------

    def apply_dead(self, claim: Dead, source: Address, notify: object = None) -> None:
        """Apply a dead message. For a local leave, `notify` is the operation's token."""
        context = self._context
        entry = context.table.get(claim.node)
        decision = judge(entry, claim, context.rules, context.now)
        if decision is REFUTE:
            self._refute(claim.incarnation, "dead", claim.accuser, source)
        if decision is not ACCEPT:
            return
        assert entry is not None
        # A graceful leave is encoded as a dead message that the node sent about itself.
        has_left = claim.accuser == claim.node
        self._end_suspicion(entry, "left" if has_left else "failed")
        context.queue.queue(encode(claim), name=claim.node, notify=notify)
        context.count("msg.dead")
        entry = context.table.edit(entry)
        entry.incarnation = claim.incarnation
        state = NodeState.LEFT if has_left else _DEAD
        context.table.set_state(entry, state, context.now)
        context.emit(view_of(entry, NodeLeft, on_purpose=has_left))

    # --- ourselves --------------------------------------------------------------------------------

    def _refute(self, accused: int, claim: str, accuser: str, source: Address) -> None:
        """Refute a false claim about the local node by broadcasting a higher incarnation."""
        context = self._context
        own = context.own
        # Exceed the claim too: a restarted node hears incarnations from its previous run.
        incarnation = max(own.incarnation, accused) + 1
        if incarnation > INCARNATION_MAX:
            if context.rules.is_safe:
                # Wrapping around to 0 would make peers ignore this node forever.
                reason = f"{claim} of ourselves by {accuser!r} with the highest incarnation"
                context.drop(source, "incarnation", reason, "limit")
                return
            incarnation &= INCARNATION_MAX
        context.table.edit(own).incarnation = incarnation
        # A responsive node is rarely accused, so an accusation counts against local health.
        context.apply_health(1)
        context.count(f"msg.{claim}.refuted")
        key = own.name if self.refutation_replaces_alive else own.address.host
        self._broadcast_own_alive(key, None)
        context.emit(SelfRefuted(incarnation, claim, accuser))

    def _broadcast_own_alive(self, key: str, notify: object) -> None:
        """Queue the local node's alive message, replacing any message with the same key."""
        self._context.queue.queue(encode(_alive_of(self._context.own)), name=key, notify=notify)


def _alive_of(entry: NodeEntry) -> Alive:
    return Alive(entry.name, entry.incarnation, entry.ip, entry.port, entry.meta, entry.versions)


def _view_of_claim(claim: Alive) -> NodeView:
    return NodeView(
        claim.node,
        claim.ip or b"",
        claim.port,
        claim.meta or b"",
        (claim.versions or b"")[:VERSIONS_BYTES],
        claim.incarnation,
    )


def _validate_alive(claim: Alive, name_bytes_max: int) -> str:
    """Return why an alive message is invalid, or "" if it is valid.

    A truncated or zero version vector must never be stored. One such entry fails every version
    check in the pool, and therefore every push/pull.
    """
    versions = claim.versions or b""
    if len(versions) < VERSIONS_BYTES:
        return f"{len(versions)} version bytes instead of {VERSIONS_BYTES}"
    if not 0 < versions[0] <= versions[1]:
        return f"impossible protocol versions {versions[0]} to {versions[1]}"
    if claim.ip is None or len(claim.ip) not in (4, 16):
        return f"an address of {len(claim.ip or b'')} bytes"
    if not 0 < len(claim.node) <= name_bytes_max:
        return f"a name of {len(claim.node)} bytes"
    if claim.meta is not None and len(claim.meta) > META_BYTES_MAX:
        return f"metadata of {len(claim.meta)} bytes"
    return ""

"""Push/pull: two nodes exchange and merge their full state (anti-entropy).

Gossip randomly misses some nodes, and misses all nodes across a partition. Each push/pull removes
the differences between two nodes, so the pool eventually converges whatever was lost. A join is
also a push/pull.

The responder sends its state before merging, so the reply to a first join never contains the new
node. A member that the peer lists as dead is only marked suspect, because the information may be
stale and a live member needs time to refute it.

Source: memberlist v0.5.1, state.go, pushPullNode, verifyProtocol, mergeState.
"""

import math
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import lru_cache
from typing import Final

from swimnomad.base.names import Address
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.events import ExchangeFailed, NodeView, UserStateReceived
from swimnomad.protocol.swim.inputs import Roster
from swimnomad.protocol.swim.members import NodeEntry, TableRecords
from swimnomad.protocol.swim.membership import Membership
from swimnomad.protocol.swim.streams import Streams
from swimnomad.protocol.swim.ticker import Ticker
from swimnomad.protocol.swim.timers import PushPullTick
from swimnomad.protocol.wire.messages import (
    Alive,
    Dead,
    ErrorReply,
    NodeRecord,
    NodeState,
    PushPull,
    StreamMessage,
    Suspect,
)

SCALE_THRESHOLD = 32
"""Pool size above which the push/pull interval is scaled up."""
_NO_VERSIONS = bytes(6)
_ALIVE: Final = NodeState.ALIVE
_NO_ROSTER: Final = Roster(())


def push_pull_interval(interval: float, nodes: int) -> float:
    """Return the seconds between periodic push/pulls in a pool of this size.

    Each doubling beyond 32 nodes adds one `interval`. Each exchange carries the whole table, so at
    a fixed interval the pool's traffic would grow with the square of its size.

    Source: memberlist v0.5.1, util.go, pushPullScale.
    """
    if nodes <= SCALE_THRESHOLD:
        return interval
    return interval * (math.ceil(math.log2(nodes) - math.log2(SCALE_THRESHOLD)) + 1)


def find_version_conflict(remote: Collection[NodeRecord], local: Iterable[NodeEntry]) -> str:
    """Describe the first node with an incompatible protocol version, or return "".

    Every node's current versions must be in the range that all *alive* nodes support. This is
    checked before merging, because two pools cannot be separated once they have mixed.
    """
    spoken = {record.versions for record in remote}
    spoken.update([entry.versions for entry in local])
    if len(spoken) == 1 and _is_consistent(next(iter(spoken))):
        return ""
    # Few distinct version vectors exist, and one name for each is enough for the error message.
    known: dict[tuple[bytes | None, bool], str] = {}
    for record in remote:
        known.setdefault((record.versions, record.state == NodeState.ALIVE), record.name)
    for entry in local:
        known.setdefault((entry.versions, entry.state is NodeState.ALIVE), entry.name)
    speakers: list[tuple[str, bytes]] = []
    protocol_min, protocol_max, app_min, app_max = 0, 255, 0, 255
    for (announced, is_alive), name in known.items():
        found = announced or b""
        versions = found if len(found) >= len(_NO_VERSIONS) else _NO_VERSIONS
        speakers.append((name, versions))
        if is_alive and versions is found:
            protocol_min = max(protocol_min, versions[0])
            protocol_max = min(protocol_max, versions[1])
            app_min = max(app_min, versions[3])
            app_max = min(app_max, versions[4])
    for name, versions in speakers:
        if not protocol_min <= versions[2] <= protocol_max:
            return (
                f"node {name!r} speaks protocol version {versions[2]}, "
                f"the others understand {protocol_min} to {protocol_max}"
            )
        if not app_min <= versions[5] <= app_max:
            return (
                f"node {name!r} speaks application version {versions[5]}, "
                f"the others understand {app_min} to {app_max}"
            )
    return ""


@lru_cache(maxsize=8)
def _build_records(
    roster: Roster, changed: tuple[NodeRecord, ...], forgotten: tuple[str, ...]
) -> TableRecords:
    """Build a table's push/pull records from its differences to a roster.

    The cache lets nodes with identical tables share one result. A simulation has thousands of such
    nodes, and their records are then encoded and decoded only once.
    """
    records = {**_records_of_roster(roster), **{record.name: record for record in changed}}
    for name in forgotten:
        del records[name]
    nodes = tuple([records[name] for name in sorted(records)])
    not_alive = tuple([record for record in changed if record.state != _ALIVE])
    return TableRecords(nodes, not_alive, bool(find_version_conflict(nodes, ())))


@lru_cache(maxsize=4)
def _records_of_roster(roster: Roster) -> Mapping[str, NodeRecord]:
    return {
        node.name: NodeRecord(
            node.name,
            node.incarnation,
            node.ip,
            node.port,
            node.meta or None,
            node.versions,
            _ALIVE,
        )
        for node in roster.nodes
    }


def _is_consistent(versions: bytes | None) -> bool:
    """Return whether nodes with this version vector are compatible with each other."""
    return (
        versions is not None
        and len(versions) >= len(_NO_VERSIONS)
        and versions[0] <= versions[2] <= versions[1]
        and versions[3] <= versions[5] <= versions[4]
    )


class Exchanger:
    """Initiates, answers and schedules push/pulls."""

    def __init__(self, context: SwimContext, membership: Membership, streams: Streams) -> None:
        self._context = context
        self._membership = membership
        self._streams = streams
        self.has_waited = False
        self.is_trusted: Callable[[Address], bool] | None = None
        """If set, a join with any other peer checks that peer's pool before it sends our state.

        memberlist sends its state first, so a pool that it refuses still learns all its members.
        """
        self._roster = _NO_ROSTER

    # --- schedule ---------------------------------------------------------------------------------

    def start(self) -> None:
        """Schedule the first push/pull tick after a random delay."""
        context = self._context
        interval = context.config.push_pull_interval
        if interval > 0:
            context.set_timer(PushPullTick(), context.now + context.rng.random() * interval)

    def settle(self, roster: Roster) -> None:
        """Schedule the next push/pull at a random time, as if the node had long been running."""
        context = self._context
        self._roster = roster
        wait = push_pull_interval(context.config.push_pull_interval, len(context.table))
        if wait > 0:
            self.has_waited = True
            context.set_timer(PushPullTick(), context.now + context.rng.random() * wait)

    def skip(self, due: float) -> None:
        """Schedule the next push/pull as if all those since `due` had taken place."""
        context = self._context
        wait = push_pull_interval(context.config.push_pull_interval, len(context.table))
        self.has_waited = True
        context.set_timer(PushPullTick(), Ticker(due, wait).advance(context.now))

    def on_tick(self) -> None:
        """Run a push/pull with a random member. The first tick is skipped."""
        context = self._context
        wait = push_pull_interval(context.config.push_pull_interval, len(context.table))
        context.set_timer(PushPullTick(), context.now + wait)
        if not self.has_waited:
            self.has_waited = True
            return
        own = context.own
        for entry in context.select(
            "sync_targets", 1, lambda e: e.state is NodeState.ALIVE and e is not own
        ):
            peer = entry.address

            def on_done(problem: str, peer: Address = peer) -> None:
                if problem:
                    context.emit(ExchangeFailed(peer, problem))

            self.exchange(peer, False, on_done)

    # --- exchanges --------------------------------------------------------------------------------

    def exchange(self, to: Address, is_join: bool, on_done: Callable[[str], None]) -> None:
        """Run a push/pull with `to`, then call `on_done` with an error message or ""."""
        started = self._context.now

        def finish(problem: str) -> None:
            self._context.measure("memberlist.pushPullNode", started)
            on_done(problem)

        def send_state() -> None:
            state = self.local_state(is_join)
            self._request(
                to, state, lambda remote: finish(self._merge(remote, is_join, to)), finish
            )

        def check_pool(remote: PushPull) -> None:
            if problem := self._find_problem(remote, True):
                finish(problem)
            else:
                send_state()

        if is_join and self._needs_check(to):
            self._request(to, PushPull(False, ()), check_pool, finish)
        else:
            send_state()

    def _request(
        self,
        to: Address,
        state: PushPull,
        on_state: Callable[[PushPull], None],
        on_error: Callable[[str], None],
    ) -> None:
        def on_reply(reply: StreamMessage) -> str:
            if isinstance(reply, PushPull):
                on_state(reply)
            elif isinstance(reply, ErrorReply):
                on_error(f"remote error: {reply.text}")
            else:
                on_error("the answer to a push/pull is none")
            return ""

        self._streams.open(to, state, on_reply, on_error)

    def _needs_check(self, peer: Address) -> bool:
        return self.is_trusted is not None and not self.is_trusted(peer)

    def answer(
        self, remote: PushPull, peer: Address, reply: Callable[[StreamMessage], None]
    ) -> None:
        """Answer a peer's push/pull with the local state, then merge the peer's state."""
        needs_check = remote.is_join and self._needs_check(peer)
        if needs_check and (problem := self._find_problem(remote, True)):
            reply(ErrorReply(problem))
        else:
            reply(self.local_state(remote.is_join))
            problem = self._merge(remote, remote.is_join, peer)
        if problem:
            self._context.emit(ExchangeFailed(peer, problem))

    def local_state(self, is_join: bool) -> PushPull:
        context = self._context
        # Sort periodic exchanges by name, so that an unchanged state yields the same bytes and
        # hits the encoding cache. Joins use our random order: the new node gossips each record,
        # and several new nodes would otherwise all start with the same ones.
        nodes = self._records_of(context.table) if is_join else self._records().nodes
        return PushPull(is_join, nodes, context.delegate.local_state(is_join))

    def _records(self) -> TableRecords:
        """Return the table's records sorted by name, rebuilding them if it has changed."""
        table = self._context.table
        if table.records is None:
            first, names = _records_of_roster(self._roster), sorted(table.changed_names())
            records = self._records_of(filter(None, map(table.get, names)))
            changed = tuple([one for one in records if one != first.get(one.name)])
            forgotten = tuple([name for name in names if name not in table])
            table.records = _build_records(self._roster, changed, forgotten)
        return table.records

    def _records_of(self, entries: Iterable[NodeEntry]) -> tuple[NodeRecord, ...]:
        own = self._context.own
        return tuple([entry.record(is_own=entry is own) for entry in entries])

    # --- merge ------------------------------------------------------------------------------------

    def _merge(self, remote: PushPull, is_join: bool, peer: Address) -> str:
        """Merge the peer's state and return "", or reject all of it and return the reason."""
        known = self._context.table.records
        if known and known.nodes is remote.nodes and not (known.has_conflict or is_join):
            # Fast path: the peer's records are identical to ours, as is usual in a simulation.
            for record in known.not_alive:
                self._merge_record(record, peer)
        elif problem := self._find_problem(remote, is_join):
            return problem
        else:
            self._merge_records(remote.nodes, peer)
        if remote.user_state:
            self._context.emit(UserStateReceived(remote.user_state, is_join))
        return ""

    def _find_problem(self, remote: PushPull, is_join: bool) -> str:
        problem = find_version_conflict(remote.nodes, self._context.table)
        if problem or not is_join:
            return problem
        views = [_view_of_record(record) for record in remote.nodes]
        return self._context.delegate.refuse_merge(views, [r.state for r in remote.nodes])

    def _merge_records(self, records: tuple[NodeRecord, ...], peer: Address) -> None:
        find, own = self._context.table.get, self._context.own
        for record in records:
            entry = find(record.name)
            # Fast path: skip records that `members.judge` would find stale, which is most of them.
            if (
                entry is not None
                and entry is not own
                and entry.state is _ALIVE
                and record.state == _ALIVE
                and record.incarnation <= entry.incarnation
                and record.ip == entry.ip
                and record.port == entry.port
            ):
                if record.incarnation == entry.incarnation and (record.meta or b"") != entry.meta:
                    self._membership.on_metadata_tie(entry)
                continue
            self._merge_record(record, peer)

    def _merge_record(self, record: NodeRecord, peer: Address) -> None:
        name, incarnation = record.name, record.incarnation
        if record.state == NodeState.ALIVE:
            alive = Alive(name, incarnation, record.ip, record.port, record.meta, record.versions)
            self._membership.apply_alive(alive, peer)
        elif record.state == NodeState.LEFT:
            self._membership.apply_dead(Dead(name, incarnation, name), peer)
        elif record.state in (NodeState.SUSPECT, NodeState.DEAD):
            # The record does not name the accuser. memberlist substitutes the local name, which
            # peers count as a confirmation although this node never probed the member. Using the
            # suspect's own name marks the claim as second-hand.
            is_safe = self._context.rules.is_safe
            accuser = name if is_safe else self._context.own.name
            self._membership.apply_suspect(Suspect(name, incarnation, accuser), peer)


def _view_of_record(record: NodeRecord) -> NodeView:
    return NodeView(
        record.name,
        record.ip or b"",
        record.port,
        record.meta or b"",
        record.versions or b"",
        record.incarnation,
    )

"""The leader's side of replication: tracking each follower and deciding what to send.

Flow control: a follower whose log matches may have up to `appends_in_flight_max` messages in
flight, each limited by `append_entries_max` and `append_bytes_max`. While that window is full,
entries accumulate into larger batches, so a slow follower gets fewer messages and delays no other.
A lost message does not stall replication for long: when a much later heartbeat is answered, the
leader returns to probing.

If a follower rejects an append, the leader retries at the hinted index, and always earlier than its
last attempt, so the search terminates.
"""

from collections.abc import Iterator

from msgspec import UNSET

from swimnomad.protocol.raft.context import Outgoing, RaftContext
from swimnomad.protocol.raft.events import PeerFailed, PeerForgot, PeerRecovered, ReplyRefused
from swimnomad.protocol.raft.log import EntryKind, LogEntry
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    InstallSnapshot,
    InstallSnapshotReply,
)
from swimnomad.protocol.raft.progress import Mode, Newcomer, Progress
from swimnomad.protocol.raft.servers import ServerAddress, ServerId
from swimnomad.protocol.raft.timers import RetryReplication

_BACKOFF_DOUBLINGS_MAX = 32


class Followers:
    """Replicates the leader's log to its followers."""

    def __init__(self, context: RaftContext) -> None:
        self._context = context
        self._peers: dict[ServerAddress, Progress] = {}
        self._round = 0
        self._batch: tuple[int, int, tuple[LogEntry, ...]] = (0, 0, ())

    def __iter__(self) -> Iterator[Progress]:
        """Iterate over the followers in configuration order."""
        return iter(self._peers.values())

    def get(self, address: ServerAddress) -> Progress | None:
        """Return the follower with this address, or None."""
        return self._peers.get(address)

    # --- followers --------------------------------------------------------------------------------

    def begin(self) -> None:
        """Start tracking every server in the configuration, with its progress reset."""
        self._peers.clear()
        self._batch = (0, 0, ())
        self.follow_configuration()

    def end(self) -> None:
        """Stop tracking all followers."""
        for peer in self._peers.values():
            self._context.cancel_timer(RetryReplication(peer.server.address))
        self._peers.clear()
        self._context.in_flight.clear()

    def follow_configuration(self) -> None:
        """Add new servers from the latest configuration, and mark removed ones with `until`."""
        context = self._context
        known = context.configurations
        for server in known.latest.servers:
            peer = self._peers.get(server.address)
            if peer is not None and peer.server.id != server.id and context.config.guards_identity:
                self._drop(peer)  # Its progress is that of the address's previous owner.
                peer = None
            if server.id == context.config.id:
                continue
            if peer is None:
                next_index = context.log.last_index + 1
                self._peers[server.address] = Progress(server, next_index, context.now)
            else:
                peer.server, peer.until = server, None
        for address, peer in self._peers.items():
            if peer.until is None and known.latest.by_address(address) is None:
                peer.until = known.latest_index

    def _drop(self, peer: Progress) -> None:
        address = peer.server.address
        for number in (*peer.appends, *peer.obsolete, *peer.heartbeats):
            self._context.in_flight.pop(number, None)
        self._context.cancel_timer(RetryReplication(address))
        del self._peers[address]

    # --- sending ----------------------------------------------------------------------------------

    def send_all(self) -> None:
        """Send each follower its missing entries, up to the flow control limit."""
        last = self._context.log.last_index
        for peer in self._peers.values():
            if peer.mode is Mode.REPLICATE:
                if peer.next <= last:
                    self._fill_window(peer)
            elif peer.mode is Mode.PROBE and not peer.appends and not peer.is_waiting:
                self._send_append(peer)

    def _fill_window(self, peer: Progress) -> None:
        context = self._context
        while (
            peer.mode is Mode.REPLICATE
            and peer.next <= context.log.last_index
            and len(peer.appends) < context.config.appends_in_flight_max
        ):
            self._send_append(peer)

    def _send_append(self, peer: Progress) -> None:
        context = self._context
        previous = peer.next - 1
        previous_term = context.term_at(previous)
        if previous_term is None or peer.next < context.log.first_index:
            self._send_snapshot(peer)
            return
        entries, newcomer = self._entries_from(peer.next), peer.newcomer
        request = AppendEntries(
            context.term,
            context.config.address,
            previous,
            previous_term,
            entries,
            context.commit_index,
            context.founders,
            newcomer.log_id if newcomer and newcomer.entry <= context.commit_index else UNSET,
        )
        last = previous + len(entries)
        number, outgoing = context.send(peer.server.address, request, previous, last)
        peer.appends.append(number)
        peer.sent_commit = outgoing.commit = min(context.commit_index, last)
        peer.asked_at = context.now
        if peer.mode is Mode.REPLICATE:
            peer.next = last + 1

    def _entries_from(self, first: int) -> tuple[LogEntry, ...]:
        """Return a batch of entries from `first`, shared by followers at the same index."""
        context = self._context
        last = context.log.last_index
        if first > last:
            return ()
        if self._batch[0] != first or self._batch[1] != last:
            config = context.config
            found = context.log.entries(first, config.append_entries_max, config.append_bytes_max)
            self._batch = (first, last, tuple(found))
        return self._batch[2]

    def _send_snapshot(self, peer: Progress) -> None:
        context = self._context
        snapshot = context.snapshot
        assert snapshot is not None, "the log was compacted without a snapshot"
        self._forget_appends(peer)
        request = InstallSnapshot(context.term, context.config.address, snapshot, context.founders)
        last = snapshot.last_index
        number, outgoing = context.send(peer.server.address, request, last, last)
        outgoing.commit = last
        peer.appends.append(number)
        peer.mode = Mode.SNAPSHOT

    def send_heartbeats(self) -> int:
        """Send a heartbeat to every follower and return the round number."""
        context = self._context
        self._round += 1
        request = AppendEntries(context.term, context.config.address, founders=context.founders)
        for peer in self._peers.values():
            if len(peer.heartbeats) >= context.config.heartbeats_in_flight_max:
                context.in_flight.pop(peer.heartbeats.popleft(), None)
            number, outgoing = context.send(peer.server.address, request)
            outgoing.round = self._round
            peer.heartbeats.append(number)
        return self._round

    def check_idle(self) -> None:
        """Send an empty append to idle followers, to verify that their logs still match.

        A restarted follower has forgotten the commit index, and one with a new disk has lost its
        log. Heartbeats reveal neither. hashicorp/raft checks every 50 to 100 ms.
        """
        context = self._context
        before = context.now - context.config.heartbeat_timeout
        for peer in self._peers.values():
            if peer.mode is Mode.REPLICATE and not peer.appends and peer.asked_at <= before:
                self._send_append(peer)

    def send_commit(self) -> None:
        """Send the commit index to followers that need it, unless it is already in flight."""
        context = self._context
        for peer in self._peers.values():
            if peer.mode is not Mode.REPLICATE or peer.known_commit >= context.commit_index:
                continue  # The next probe carries the commit index.
            is_notified = peer.appends and peer.sent_commit >= context.commit_index
            if not is_notified and len(peer.appends) < context.config.appends_in_flight_max:
                self._send_append(peer)

    @property
    def all_know_commit(self) -> bool:
        """Whether all reachable followers have acknowledged the commit index."""
        commit = self._context.commit_index
        return all(
            peer.known_commit >= commit or peer.mode is not Mode.REPLICATE
            for peer in self._peers.values()
        )

    # --- answers ----------------------------------------------------------------------------------

    def on_append_reply(self, number: int, sent: Outgoing, reply: AppendEntriesReply) -> None:
        """Handle the reply to an append. Replies with a newer term are handled by the caller."""
        peer = self._peers[sent.to]
        self._note_contact(peer, sent, reply)
        was_awaited = _remove(peer, number)
        if reply.success:
            peer.known_commit = max(peer.known_commit, sent.commit)
        if reply.success and peer.mode is Mode.SNAPSHOT:
            peer.match = max(peer.match, sent.last)  # Late success during a snapshot.
        elif reply.success:
            self._on_reached(peer, sent.last)
        elif was_awaited:
            self._on_mismatch(peer, sent, reply)

    def on_heartbeat_reply(self, number: int, sent: Outgoing, reply: AppendEntriesReply) -> None:
        """Handle a follower's reply to a heartbeat."""
        peer = self._peers[sent.to]
        context = self._context
        self._note_contact(peer, sent, reply)
        peer.heartbeats.remove(number)
        if not reply.success:
            return
        if not peer.newcomer:
            peer.round = max(peer.round, sent.round)
        if peer.is_waiting:
            # The follower is reachable again, so end the backoff.
            self.on_retry(peer.server.address)
        elif peer.appends and peer.mode is not Mode.SNAPSHOT:
            oldest = context.in_flight[peer.appends[0]]
            if sent.at - oldest.at > context.config.heartbeat_timeout:
                self._probe_again(peer)

    def on_snapshot_reply(self, number: int, sent: Outgoing, reply: InstallSnapshotReply) -> None:
        """Handle a follower's reply to a snapshot."""
        peer = self._peers[sent.to]
        if not peer.newcomer:
            peer.contact = self._context.now
        was_awaited = _remove(peer, number)
        if reply.success:
            peer.known_commit = max(peer.known_commit, sent.commit)
            self._on_reached(peer, sent.last)
        elif was_awaited:
            self._fail(peer, "follower rejected the snapshot")

    def on_failure(self, number: int, sent: Outgoing, reason: str) -> None:
        """Handle an append, heartbeat or snapshot that got no reply."""
        peer = self._peers[sent.to]
        if number in peer.heartbeats:
            peer.heartbeats.remove(number)
            if peer.until is not None:
                self._drop(peer)
        elif _remove(peer, number):
            self._fail(peer, reason)

    def _note_contact(self, peer: Progress, sent: Outgoing, reply: AppendEntriesReply) -> None:
        """Record whether a follower counts, and start to admit it if it is a newcomer."""
        context, known = self._context, peer.newcomer
        if reply.newcomer:
            is_known = known is not None and known.log_id == reply.newcomer
            index = known.entry if known and is_known else context.append_own(EntryKind.NOOP)
            peer.newcomer = Newcomer(reply.newcomer, index, context.now)
        elif known is None or sent.at >= known.seen_at:
            # The reply to an earlier request may be from the newcomer's predecessor.
            peer.newcomer, peer.contact = None, context.now

    def _on_reached(self, peer: Progress, index: int) -> None:
        """Record that the follower's log matches ours up to `index`."""
        peer.match = max(peer.match, index)
        if peer.failures:
            peer.failures = 0
            self._context.emit(PeerRecovered(peer.server.address))
        if peer.is_waiting:
            peer.is_waiting = False
            self._context.cancel_timer(RetryReplication(peer.server.address))
        if peer.mode is not Mode.REPLICATE:
            self._forget_appends(peer)
            peer.mode = Mode.REPLICATE
            peer.next = peer.match + 1
        else:
            peer.next = max(peer.next, peer.match + 1)
        if peer.until is not None and peer.known_commit >= peer.until:
            self._drop(peer)

    def _on_mismatch(self, peer: Progress, sent: Outgoing, reply: AppendEntriesReply) -> None:
        address = peer.server.address
        if sent.previous == 0:
            self._context.emit(ReplyRefused(address, "follower reported a log mismatch at index 0"))
            self._fail(peer, "follower rejected the first log entry")
            return
        hint = max(1, min(sent.previous, reply.last_index + 1))
        if peer.mode is Mode.REPLICATE:
            # An earlier message was lost or delayed, or a newer reply overtook this one.
            if sent.previous >= peer.match:
                self._probe_again(peer, max(hint, peer.match + 1))
            return
        peer.next = hint
        if peer.next <= peer.match:
            self._context.emit(PeerForgot(address, peer.match))
            peer.match = 0
        if not reply.retry_at_once:
            self._fail(peer, "follower rejected the log entries")

    def _fail(self, peer: Progress, reason: str) -> None:
        if peer.until is not None:
            self._drop(peer)
            return
        context = self._context
        address = peer.server.address
        if not peer.failures:
            context.emit(PeerFailed(address, reason))
        config = context.config
        doublings = min(peer.failures, _BACKOFF_DOUBLINGS_MAX)
        wait = min(config.retry_backoff * 2**doublings, config.retry_backoff_max)
        peer.failures += 1
        peer.is_waiting = True
        self._probe_again(peer)
        context.set_timer(RetryReplication(address), context.now + wait)

    def on_retry(self, address: ServerAddress) -> None:
        """Resume replication to a follower after its backoff."""
        peer = self._peers.get(address)
        if peer is not None and peer.is_waiting:
            peer.is_waiting = False
            self._context.cancel_timer(RetryReplication(address))

    def _probe_again(self, peer: Progress, next_index: int | None = None) -> None:
        self._forget_appends(peer)
        if next_index is not None:
            peer.next = next_index
        elif peer.mode is not Mode.PROBE:
            peer.next = peer.match + 1  # When already probing, keep the current index.
        peer.mode = Mode.PROBE

    def _forget_appends(self, peer: Progress) -> None:
        """Stop waiting for in-flight appends. A late success is still counted."""
        context = self._context
        while peer.appends:
            peer.obsolete.append(peer.appends.popleft())
        while len(peer.obsolete) > context.config.appends_in_flight_max:
            context.in_flight.pop(peer.obsolete.popleft(), None)

    # --- quorums ----------------------------------------------------------------------------------

    def _quorum_value(self, own: float, name: str) -> float:
        """Return the highest value of a progress attribute that a quorum has reached."""
        known = self._context.configurations
        peers = self._peers
        own_id = self._context.config.id
        reached: list[float] = [
            own if server.id == own_id else getattr(peers[server.address], name)
            for server in known.voters
        ]
        reached.sort(reverse=True)
        return reached[known.quorum - 1]

    @property
    def quorum_match(self) -> int:
        """The highest index that is replicated on a quorum of voters."""
        return int(self._quorum_value(self._context.log.last_index, "counted_match"))

    @property
    def quorum_round(self) -> int:
        """The latest heartbeat round acknowledged by a quorum of voters."""
        return int(self._quorum_value(self._round, "round"))

    @property
    def quorum_contact(self) -> float:
        """The last time a quorum was in contact, which is the start of the lease."""
        return self._quorum_value(self._context.now, "contact")

    @property
    def voter_contacts(self) -> tuple[float, ...]:
        """The time of the last reply from each of the other voters."""
        voters, own_id = self._context.configurations.voters, self._context.config.id
        return tuple(self._peers[each.address].contact for each in voters if each.id != own_id)

    @property
    def lagging(self) -> tuple[ServerId, ...]:
        """The followers that fail, do not count, or lack this term or this configuration."""
        needed = max(self._context.term_start, self._context.configurations.latest_index)
        return tuple(
            peer.server.id
            for peer in self._peers.values()
            if peer.until is None and (peer.failures or peer.newcomer or peer.known_commit < needed)
        )


def _remove(peer: Progress, number: int) -> bool:
    """Stop tracking an answered request, and return whether it was still pending."""
    if peer.appends and peer.appends[0] == number:
        peer.appends.popleft()
        return True
    is_awaited = number in peer.appends
    (peer.appends if is_awaited else peer.obsolete).remove(number)
    return is_awaited

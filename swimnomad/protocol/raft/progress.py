"""The leader's record of each follower's replication progress.

    PROBE ──yes──▶ REPLICATE        one message at a time, until the logs are known to agree
    REPLICATE ──no, failure, silence──▶ PROBE       many messages in flight, each sent on the
                                                    assumption that those before it arrive
    PROBE, REPLICATE ──log compacted──▶ SNAPSHOT ──yes or failure──▶ PROBE

A new leader does not know where the logs diverge, and pipelined messages would all be rejected, so
it probes first. After a failure it backs off exponentially. An answered heartbeat ends the backoff.

Source: etcd-io/raft v3.7.0, tracker/progress.go.
"""

import enum
from collections import deque
from typing import NamedTuple

from swimnomad.protocol.raft.messages import LogId
from swimnomad.protocol.raft.servers import Server


class Mode(enum.Enum):
    """How entries are sent to a follower."""

    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


class Newcomer(NamedTuple):
    """A follower that waits to be admitted; see `eligibility`.

    Attributes:
        log_id: The ID of its log.
        entry: The index of the entry whose commit admits it.
        seen_at: The time of its latest reply as a newcomer, in seconds.
    """

    log_id: LogId
    entry: int
    seen_at: float


class Progress:
    """The replication state of one follower.

    Attributes:
        server: The follower's entry in the latest configuration.
        next: Index of the next entry to send.
        match: The highest index at which its log is known to match ours.
        appends: Request numbers of pending appends, oldest first.
        obsolete: Request numbers of appends that are no longer awaited.
        heartbeats: Request numbers of pending heartbeats, oldest first.
        contact: Time of its last reply that counted, in seconds.
        round: The latest heartbeat round that it answered.
        asked_at: Time of the last append sent to it, even an empty one, in seconds.
        sent_commit: The last commit index sent to it.
        known_commit: The highest commit index that it has acknowledged.
        failures: Number of failures since the last success.
        is_waiting: Whether the retry timer is set.
        newcomer: What is known about it while its replies do not count, or None.
        until: Index of the configuration that removed it. Replication continues until it knows
            that this entry is committed, or it would keep requesting votes.
    """

    __slots__ = (
        "appends",
        "asked_at",
        "contact",
        "failures",
        "heartbeats",
        "is_waiting",
        "known_commit",
        "match",
        "mode",
        "newcomer",
        "next",
        "obsolete",
        "round",
        "sent_commit",
        "server",
        "until",
    )

    def __init__(self, server: Server, next_index: int, now: float) -> None:
        self.server = server
        self.mode = Mode.PROBE
        self.next = next_index
        self.match = 0
        self.appends: deque[int] = deque()
        self.obsolete: deque[int] = deque()
        self.heartbeats: deque[int] = deque()
        self.contact = now
        self.round = 0
        self.asked_at = now
        self.sent_commit = 0
        self.known_commit = 0
        self.failures = 0
        self.is_waiting = False
        self.newcomer: Newcomer | None = None
        self.until: int | None = None

    @property
    def counted_match(self) -> int:
        """The highest index for which it counts towards a quorum."""
        return 0 if self.newcomer else self.match

"""Log lines for Raft events.

The wording follows hashicorp/raft where it has an equivalent message.
"""

from collections.abc import Callable
from typing import Any, Final

from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.runtime.throttle import HostileLog
from swimnomad.protocol.raft import events as raft
from swimnomad.protocol.raft.effects import Event
from swimnomad.protocol.raft.eligibility import NOT_ADMITTED

MODULE = "nomad.raft"
NOMAD = "nomad"
REMINDER: Final = 300.0
"""Seconds before the reason for a failing election is logged again."""
CAUSES_MAX: Final = 256
ELECTIONS_BEFORE_ADVICE: Final = 6
"""Number of elections in a row without a leader, after which the log says how to recover."""
NO_QUORUM: Final = (
    "no quorum of servers with their data can be reached: start the missing servers with their data"
    " directories. A server that has lost its data does not count. If too few still have it, follow"
    " server/raft/peers.info in the data directory"
)


class RaftEventLog:
    """Turns Raft events into log lines, rate-limited so that peers cannot fill the disk."""

    def __init__(self, write: LogWriter, now: Callable[[], float]) -> None:
        """Create the event log; `now` reads the clock."""
        self._write = write
        self._now = now
        self._hostile = HostileLog()
        self._causes: dict[tuple[str, object], float] = {}
        self._elections = 0
        self._writers: dict[type[Event], Callable[[Any], None]] = {
            raft.ElectionStarted: self._election,
            raft.ElectionAborted: self._election_aborted,
            raft.VoteFailed: lambda event: self._log_cause(
                Level.ERROR,
                "failed to make requestVote RPC",
                target=event.voter,
                error=event.reason,
            ),
            raft.BecameLeader: self._became_leader,
            raft.LostLeadership: self._lost_leadership,
            raft.LeaderChanged: self._leader,
            raft.VoteDenied: self._vote_denied,
            raft.ConfigurationChanged: self._configuration,
            raft.RequestRefused: lambda event: self._refused(
                event.sender, f"{event.request}: {event.reason}"
            ),
            raft.ReplyRefused: lambda event: self._refused(
                event.sender, f"a reply: {event.reason}"
            ),
            raft.StateReplaced: lambda event: self._log_line(
                Level.INFO, "restored user snapshot", index=event.index
            ),
            raft.PeerFailed: lambda event: self._log_line(
                Level.ERROR, "failed to appendEntries to", peer=event.address, error=event.reason
            ),
            raft.PeerRecovered: lambda event: self._log_line(
                Level.INFO, "pipelining replication", peer=event.address
            ),
            raft.EntriesLost: lambda event: self._log_line(
                Level.WARN,
                "this server has lost entries that it acknowledged: it will not vote until"
                " a leader has restored them",
                acknowledged=event.acknowledged_index,
                last_index=event.last_index,
            ),
            raft.CaughtUp: lambda event: self._log_line(
                Level.INFO, "lost entries restored, resuming normal voting", index=event.index
            ),
            raft.PeerForgot: lambda event: self._log_line(
                Level.ERROR,
                "a server has lost entries that it acknowledged; was its disk wiped?",
                peer=event.address,
                acknowledged=event.acknowledged_index,
            ),
        }

    def note(self, event: Event) -> None:
        """Log an event, if it has a log line."""
        writer = self._writers.get(type(event))
        if writer is not None:
            writer(event)

    def _log_line(self, level: Level, text: str, **pairs: object) -> None:
        self._write(level, MODULE, text, **pairs)

    def _log_cause(self, level: Level, text: str, **pairs: object) -> None:
        """Log why elections are failing, repeating it only every `REMINDER` seconds."""
        key, now = (text, pairs.get("target")), self._now()
        said = self._causes.get(key)
        if said is not None and now < said + REMINDER:
            return
        if said is None and len(self._causes) >= CAUSES_MAX:
            self._causes.clear()
        self._causes[key] = now
        self._log_line(level, text, **pairs)

    def _election(self, event: raft.ElectionStarted) -> None:
        if event.is_pre_vote:
            self._log_line(Level.DEBUG, "starting pre-vote", term=event.term)
        else:
            self._log_line(Level.INFO, "entering candidate state", term=event.term)
        self._count_election()

    def _election_aborted(self, event: raft.ElectionAborted) -> None:
        self._log_cause(Level.WARN, f"{event.reason}, aborting election")
        if event.reason == NOT_ADMITTED:  # All servers with data may be waiting for a leader.
            self._count_election()

    def _count_election(self) -> None:
        self._elections += 1
        if self._elections > ELECTIONS_BEFORE_ADVICE:
            self._log_cause(Level.ERROR, NO_QUORUM)

    def _became_leader(self, event: raft.BecameLeader) -> None:
        self._log_line(Level.INFO, "election won", term=event.term)
        self._write(Level.INFO, NOMAD, "cluster leadership acquired")

    def _lost_leadership(self, event: raft.LostLeadership) -> None:
        self._log_line(Level.INFO, "entering follower state", term=event.term, reason=event.reason)
        self._write(Level.INFO, NOMAD, "cluster leadership lost")

    def _leader(self, event: raft.LeaderChanged) -> None:
        if event.leader is None:
            self._log_line(Level.WARN, "no known leader", term=event.term)
        else:
            self._causes.clear()
            self._elections = 0
            self._log_line(Level.INFO, "following a leader", leader=event.leader, term=event.term)

    def _vote_denied(self, event: raft.VoteDenied) -> None:
        self._log_line(
            Level.DEBUG,
            "rejecting vote request",
            candidate=event.candidate,
            term=event.term,
            reason=event.reason,
        )

    def _configuration(self, event: raft.ConfigurationChanged) -> None:
        text = "configuration is committed" if event.is_committed else "updating configuration"
        self._log_line(Level.INFO, text, servers=event.configuration, index=event.index)

    def _refused(self, sender: str, reason: str) -> None:
        line = self._hostile.note(sender, reason, self._now())
        if line is not None:
            self._log_line(Level.WARN, line)

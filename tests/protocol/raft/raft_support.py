"""Test harness for a single Raft node: builders and effect accessors."""

import random
from typing import Any

from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.effects import Answer, Apply, Effect, Emit, Event, Send
from swimnomad.protocol.raft.inputs import (
    Failure,
    RaftInput,
    ReplyReceived,
    RequestFailed,
    RequestReceived,
    Start,
    Ticket,
)
from swimnomad.protocol.raft.log import EntryKind, LogEntry, MemoryLog, Snapshot
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    Mark,
    PreVoteReply,
    Recall,
    RecallReply,
    Reply,
    Request,
    RequestVote,
    RequestVoteReply,
)
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.servers import Configuration, Server, Suffrage
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.stored import Standing, Stored
from swimnomad.protocol.raft.timers import ElectionTimeout, RaftTimer


def servers(names: str, nonvoters: str = "") -> Configuration:
    """Return a configuration with one server per letter."""
    return Configuration(
        tuple(
            Server(name, name, Suffrage.NONVOTER if name in nonvoters else Suffrage.VOTER)
            for name in names + nonvoters
        )
    )


def entry(index: int, term: int, data: bytes = b"") -> LogEntry:
    return LogEntry(index, term, EntryKind.COMMAND, data)


def configuration_entry(index: int, term: int, names: str) -> LogEntry:
    return LogEntry(index, term, EntryKind.CONFIGURATION, configuration=servers(names))


def log_of(names: str, *terms: int) -> list[LogEntry]:
    """Return a log with a configuration at index 1, then one command per given term."""
    first = configuration_entry(1, 1, names)
    return [first, *(entry(index, term) for index, term in enumerate(terms, 2))]


class Rig:
    """A started node named `a`, with its clock and the effects of the last input."""

    def __init__(
        self,
        names: str = "abc",
        *terms: int,
        term: int | None = None,
        voted_for: str | None = None,
        entries: list[LogEntry] | None = None,
        snapshot: Snapshot | None = None,
        marks: tuple[Mark, ...] = (),
        standing: Standing | None = None,
        forgets: bool = True,
        **settings: Any,
    ) -> None:
        if entries is None:
            entries = log_of(names, *terms) if names else []
        base = snapshot.last_index if snapshot and not entries else None
        if term is None:
            term = max((e.term for e in entries), default=snapshot.last_term if snapshot else 0)
        config = RaftConfig(id="a", address="a", **settings)
        stored = Stored(term, voted_for, MemoryLog(entries, base), snapshot, marks, standing)
        self.node = RaftNode(config, random.Random("rig"), stored)
        self.now = 100.0
        self.effects: list[Effect] = []
        self.timers: dict[RaftTimer, float] = {}
        self._tickets = 0
        begun = self.feed(Start())
        if forgets:  # peers have no record of its progress
            for number, _ in self.sent(Recall).values():
                self.answer(number, RecallReply())
        self.effects = begun

    # --- inputs -----------------------------------------------------------------------------------

    def feed(self, *incoming: RaftInput) -> list[Effect]:
        self.effects = self.node.handle_all(incoming, self.now)
        for effect in self.effects:
            if isinstance(effect, SetTimer):
                self.timers[effect.timer] = effect.at
            elif isinstance(effect, CancelTimer):
                self.timers.pop(effect.timer, None)
        return self.effects

    def fire(self, kind: type[RaftTimer]) -> list[Effect]:
        """Wait for the next timer of a kind and fire it."""
        timer = min((t for t in self.timers if isinstance(t, kind)), key=self.timers.__getitem__)
        self.now = max(self.now, self.timers.pop(timer))
        return self.feed(TimerFired(timer))

    def ask(self, request: Request, source: str = "") -> Reply | None:
        """Deliver a peer's request and return the immediate reply, if any."""
        self._tickets += 1
        ticket = Ticket(self._tickets)
        self.feed(RequestReceived(ticket, request, source))
        answers = [effect for effect in self.of(Answer) if effect.ticket == ticket]
        return answers[0].reply if answers else None

    def answer(self, number: int, reply: Reply) -> list[Effect]:
        return self.feed(ReplyReceived(number, reply))

    def fail(self, number: int, failure: Failure = Failure.LOST, reason: str = "") -> list[Effect]:
        return self.feed(RequestFailed(number, failure, reason))

    def append(
        self, leader: str, term: int, previous: tuple[int, int], *entries: LogEntry, commit: int = 0
    ) -> Reply | None:
        """Deliver an AppendEntries request whose entries follow (index, term)."""
        return self.ask(AppendEntries(term, leader, *previous, entries, commit))

    def state(self) -> State:
        """Return the node's state. A method, because type checkers would narrow an attribute."""
        return self.node.state

    # --- effects ----------------------------------------------------------------------------------

    def of[F](self, kind: type[F]) -> list[F]:
        """Return the effects of this type from the last input."""
        return [effect for effect in self.effects if isinstance(effect, kind)]

    def events[E: Event](self, kind: type[E]) -> list[E]:
        """Return the events of this type from the last input."""
        return [e.event for e in self.of(Emit) if isinstance(e.event, kind)]

    def sent[F](self, kind: type[F]) -> dict[str, tuple[int, F]]:
        """Return the last request of this type per peer, with its request number."""
        return {e.to: (e.number, e.request) for e in self.of(Send) if isinstance(e.request, kind)}

    def appends(self) -> dict[str, tuple[int, AppendEntries]]:
        """Return the last AppendEntries requests, excluding heartbeats."""
        return {
            e.to: (e.number, e.request)
            for e in self.of(Send)
            if isinstance(e.request, AppendEntries) and e.request.entries is not None
        }

    def heartbeats(self) -> dict[str, tuple[int, AppendEntries]]:
        return {
            e.to: (e.number, e.request)
            for e in self.of(Send)
            if isinstance(e.request, AppendEntries) and e.request.entries is None
        }

    def applied(self) -> list[int]:
        """Return the indexes of the entries applied by the last input."""
        return [e.index for effect in self.of(Apply) for e in effect.entries]

    # --- setup ------------------------------------------------------------------------------------

    def time_out(self) -> list[Effect]:
        """Let the election timeout pass."""
        return self.fire(ElectionTimeout)

    def grant(self, voter: str, *, pre: bool = False) -> list[Effect]:
        """Grant the last vote request sent to a voter."""
        (number,) = [e.number for e in self.of(Send) if e.to == voter]
        reply = PreVoteReply(self.node.term, True) if pre else None
        return self.answer(number, reply or RequestVoteReply(self.node.term, True))

    def become_leader(self, voters: str = "b") -> None:
        """Win an election with the votes of these servers."""
        self.time_out()
        for kind in (PreVoteReply, RequestVoteReply):
            sent = {e.to: e.number for e in self.of(Send)}
            for voter in voters:
                self.answer(sent[voter], kind(self.node.term, True))
        assert self.node.state is State.LEADER
        self.first = self.appends()

    def settle(self, followers: str = "bc") -> None:
        """Have these followers acknowledge requests until replication is complete."""
        pending = dict(self.first) if hasattr(self, "first") else self.appends()
        for _ in range(20):
            effects: dict[str, tuple[int, AppendEntries]] = {}
            for to, (number, request) in pending.items():
                if to in followers:
                    self.yes(number, request)
                    effects.update(self.appends())
            pending = effects
            if not pending:
                return

    def yes(self, number: int, request: AppendEntries) -> list[Effect]:
        """Deliver a follower's successful reply."""
        last = request.previous_index + len(request.entries or ())
        return self.answer(number, AppendEntriesReply(self.node.term, last, True))


def vote(candidate: str, term: int, last: tuple[int, int] | None = None) -> RequestVote:
    """Return a vote request whose log ends at (index, term); it is up to date by default."""
    return RequestVote(term, candidate, *(last or (9, term - 1)))


def leading(names: str = "abc", *terms: int, followers: str | None = None, **more: Any) -> Rig:
    """A leader whose first entry is committed."""
    rig = Rig(names, *terms, **more)
    others = names.replace("a", "") if followers is None else followers
    rig.become_leader(others[: len(names) // 2])
    rig.settle(others)
    return rig

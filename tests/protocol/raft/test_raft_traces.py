"""Golden traces of inputs and effects, stored in tests/traces/raft.

Lines that start with `>` are inputs, followed by their effects. After an intended change, run with
SWIMNOMAD_RECORD_TRACES=1 and review the diff before committing it.
"""

import os
from pathlib import Path

import pytest

from swimnomad.base.timers import CancelTimer, SetTimer
from swimnomad.base.values import Value
from swimnomad.protocol.raft import timers
from swimnomad.protocol.raft.effects import Answer, Apply, Effect, Emit, PersistEntries, Send
from swimnomad.protocol.raft.inputs import (
    AddServer,
    Failure,
    PromoteServer,
    Propose,
    ReadIndex,
    RemoveServer,
    SnapshotReceived,
    SnapshotTaken,
    Ticket,
    TransferLeadership,
)
from swimnomad.protocol.raft.log import EntryKind, LogEntry, Snapshot
from swimnomad.protocol.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    InstallSnapshot,
    InstallSnapshotReply,
    PreVote,
    PreVoteReply,
    Recall,
    Reply,
    Request,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
    TimeoutNowReply,
)
from swimnomad.protocol.raft.servers import Configuration, Server, Suffrage
from tests.protocol.raft.raft_support import Rig, servers

TRACES = sorted((Path(__file__).resolve().parents[2] / "traces" / "raft").glob("*.txt"))
IS_RECORDING = os.environ.get("SWIMNOMAD_RECORD_TRACES") == "1"
PATIENCE = 30.0


class Player:
    """A node and its outstanding requests."""

    def __init__(self, names: str, terms: list[int]) -> None:
        self.rig = Rig(names, *terms, snapshot_threshold=3, trailing_entries=0)
        self.waiting: dict[str, list[Send]] = {}

    def execute(self, command: str) -> list[Effect]:
        effects = self._execute(command.split())
        for effect in effects:
            if isinstance(effect, Send):
                self.waiting.setdefault(effect.to, []).append(effect)
        return effects

    def _execute(self, words: list[str]) -> list[Effect]:
        rig = self.rig
        deadline = rig.now + PATIENCE
        match words:
            case ["fire", kind]:
                return rig.fire(getattr(timers, kind))
            case ["hear", *rest]:
                rig.ask(request_of(rest), "somebody")
                return rig.effects
            case ["yes", peer, kind]:
                sent = self._take(peer, kind)
                return rig.answer(sent.number, success_reply(sent.request))
            case ["no", peer, kind, *rest]:
                sent = self._take(peer, kind)
                return rig.answer(sent.number, rejection_reply(sent.request, *map(int, rest)))
            case ["lose", peer, kind]:
                return rig.fail(self._take(peer, kind).number, Failure.LOST)
            case ["propose", operation, data]:
                return rig.feed(Propose(int(operation), data.encode(), deadline))
            case ["read", operation]:
                return rig.feed(ReadIndex(int(operation), deadline))
            case ["add", operation, name]:
                return rig.feed(AddServer(int(operation), Server(name, name), deadline))
            case ["add", operation, name, "nonvoter"]:
                server = Server(name, name, Suffrage.NONVOTER)
                return rig.feed(AddServer(int(operation), server, deadline))
            case ["promote", operation, name]:
                return rig.feed(PromoteServer(int(operation), name, deadline))
            case ["remove", operation, name]:
                return rig.feed(RemoveServer(int(operation), name, deadline))
            case ["transfer", operation, name]:
                return rig.feed(TransferLeadership(int(operation), name))
            case ["taken", place, names]:
                index, term = parse_position(place)
                return rig.feed(SnapshotTaken(Snapshot(index, term, servers(names), 1, 8)))
            case ["received", ticket]:
                return rig.feed(SnapshotReceived(Ticket(int(ticket))))
            case _:
                raise AssertionError(f"unknown command: {words}")

    def _take(self, peer: str, kind: str) -> Send:
        """Return the peer's oldest unanswered request of this type."""
        for sent in self.waiting[peer]:
            if kind_of(sent.request) == kind:
                self.waiting[peer].remove(sent)
                return sent
        raise AssertionError(f"no {kind} was sent to {peer}")


def kind_of(request: Request) -> str:
    if isinstance(request, AppendEntries):
        return "heartbeat" if request.entries is None else "append"
    return {
        RequestVote: "vote",
        PreVote: "pre-vote",
        InstallSnapshot: "snapshot",
        TimeoutNow: "stand",
        Recall: "recall",
    }[type(request)]


def parse_position(word: str) -> tuple[int, int]:
    """Parse `7/2` as index 7, term 2."""
    index, term = word.split("/")
    return int(index), int(term)


def request_of(words: list[str]) -> Request:
    match words:
        case ["heartbeat", leader, "term", term]:
            return AppendEntries(int(term), leader)
        case ["append", leader, "term", term, "after", previous, "commit", commit, *entries]:
            new = tuple(LogEntry(*parse_position(word)) for word in entries)
            return AppendEntries(int(term), leader, *parse_position(previous), new, int(commit))
        case ["vote", candidate, "term", term, "last", last]:
            return RequestVote(int(term), candidate, *parse_position(last))
        case ["vote", candidate, "term", term, "last", last, "transfer"]:
            return RequestVote(int(term), candidate, *parse_position(last), is_transfer=True)
        case ["pre-vote", candidate, "term", term, "last", last]:
            return PreVote(int(term), candidate, *parse_position(last))
        case ["snapshot", leader, "term", term, "at", last, "of", names]:
            snapshot = Snapshot(*parse_position(last), servers(names), 1, 8)
            return InstallSnapshot(int(term), leader, snapshot)
        case ["stand"]:
            return TimeoutNow()
        case _:
            raise AssertionError(f"unknown request: {words}")


def success_reply(request: Request) -> Reply:
    match request:
        case AppendEntries(term, _, previous, _, entries):
            return AppendEntriesReply(term, previous + len(entries or ()), True)
        case RequestVote(term):
            return RequestVoteReply(term, True)
        case PreVote(term):
            return PreVoteReply(term - 1, True)
        case InstallSnapshot(term):
            return InstallSnapshotReply(term, True)
        case TimeoutNow():
            return TimeoutNowReply()


def rejection_reply(request: Request, number: int = 0) -> Reply:
    """Return a rejection; `number` is the follower's last index or the voter's term."""
    match request:
        case AppendEntries(term):
            return AppendEntriesReply(term, number, False, True)
        case RequestVote():
            return RequestVoteReply(number, False)
        case PreVote():
            return PreVoteReply(number, False)
        case InstallSnapshot(term):
            return InstallSnapshotReply(term, False)
        case TimeoutNow():
            return TimeoutNowReply()


# --- effects as text ------------------------------------------------------------------------------


def text(value: object) -> str:
    match value:
        case LogEntry(index, term, EntryKind.CONFIGURATION, _, configuration):
            return f"{index}/{term}:{text(configuration)}"
        case LogEntry(index, term, kind, data):
            return f"{index}/{term}:{data.decode() or kind.name.lower()}"
        case Configuration(members):
            voters = "".join(s.id for s in members if s.is_voter)
            others = "".join(s.id for s in members if not s.is_voter)
            return f"{{{voters}{' +' + others if others else ''}}}"
        case Snapshot(index, term, configuration):
            return f"snapshot {index}/{term} of {text(configuration)}"
        case tuple():
            return "[" + " ".join(map(text, value)) + "]"
        case Ticket(number):
            return f"#{number}"
        case Value():
            fields = {name: text(getattr(value, name)) for name in value.__struct_fields__}
            inside = " ".join(
                f"{name}={shown}" for name, shown in fields.items() if shown != "UNSET"
            )
            return f"{type(value).__name__}({inside})"
        case _:
            return str(value)


def effect_text(rig: Rig, effect: Effect) -> str:
    match effect:
        case Send(to, request, _) if kind_of(request) == "heartbeat":
            return f"heartbeat {to} term={request.term}"  # type: ignore[union-attr]
        case Send(to, request, _):
            return f"send {to}: {text(request)}"
        case Answer(ticket, reply):
            return f"answer {text(ticket)}: {text(reply)}"
        case SetTimer(timer, at):
            return f"timer {text(timer)} in {at - rig.now:.3f}"
        case CancelTimer(timer):
            return f"no timer {text(timer)}"
        case PersistEntries(entries):
            return f"WRITE {text(entries)}"
        case Apply(entries):
            return f"apply {text(entries)}"
        case Emit(event):
            return f"event {text(event)}"
        case _:
            shown = text(effect)
            return shown.replace("Persist", "WRITE ") if "Persist" in shown else shown


def play(script: str) -> str:
    """Run the script and return it with the actual effects."""
    player: Player | None = None
    lines: list[str] = []
    for line in script.splitlines():
        if line.startswith("#") or not line.strip():
            lines.append(line)
        elif line.startswith("> node "):
            names, *terms = line.removeprefix("> node ").split()
            player = Player(names, [int(term) for term in terms])
            lines.append(line)
        elif line.startswith("> "):
            assert player is not None, "a script begins with `> node NAMES TERMS`"
            lines.append(line)
            lines += ["  " + effect_text(player.rig, e) for e in player.execute(line[2:])]
    return "\n".join(lines) + "\n"


def test_trace_files_exist() -> None:
    assert TRACES


@pytest.mark.parametrize("path", TRACES, ids=lambda path: path.stem)
def test_effects_match_recorded_trace(path: Path) -> None:
    recorded = path.read_text()
    played = play(recorded)
    if IS_RECORDING:
        path.write_text(played)
    assert played == recorded

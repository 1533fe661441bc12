"""Raft warnings are logged once, and repeated if the cause persists."""

import pytest
import trio
from trio.testing import MockClock

from swimnomad.errors import OperationError
from swimnomad.live.logs.log import Level
from swimnomad.live.logs.raft_log import (
    CAUSES_MAX,
    ELECTIONS_BEFORE_ADVICE,
    NO_QUORUM,
    REMINDER,
    RaftEventLog,
)
from swimnomad.protocol.raft.eligibility import NOT_ADMITTED
from swimnomad.protocol.raft.events import (
    CaughtUp,
    ElectionAborted,
    ElectionStarted,
    EntriesLost,
    LeaderChanged,
    VoteFailed,
)
from tests.live.raft_clusters import address_of, cluster


class Lines:
    """A log and its clock."""

    def __init__(self) -> None:
        self.now = 0.0
        self.lines: list[tuple[Level, str, dict[str, object]]] = []
        self.log = RaftEventLog(self._write, lambda: self.now)

    def _write(self, level: Level, module: str, text: str, **pairs: object) -> None:
        self.lines.append((level, text, pairs))

    def take(self) -> list[tuple[Level, str, dict[str, object]]]:
        taken, self.lines = self.lines, []
        return taken


def test_warning_is_logged_once_and_repeated_if_cause_persists() -> None:
    written = Lines()
    cause = ElectionAborted("not part of stable configuration")
    written.log.note(cause)
    text = "not part of stable configuration, aborting election"
    assert written.take() == [(Level.WARN, text, {})]
    written.now += REMINDER - 1
    written.log.note(cause)
    assert written.take() == []
    written.now += 1
    written.log.note(cause)
    assert len(written.take()) == 1


def test_each_unresponsive_voter_gets_a_warning() -> None:
    written = Lines()
    for voter, reason in (("b", "refused"), ("c", "no route"), ("b", "no answer within 1 s")):
        written.log.note(VoteFailed(voter, 2, reason))
    text = "failed to make requestVote RPC"
    assert written.take() == [
        (Level.ERROR, text, {"target": "b", "error": "refused"}),
        (Level.ERROR, text, {"target": "c", "error": "no route"}),
    ]
    written.log.note(LeaderChanged("a", 3))
    written.take()
    written.log.note(VoteFailed("b", 3, "refused"))
    assert len(written.take()) == 1


def test_warning_table_is_bounded() -> None:
    written = Lines()
    for number in range(3 * CAUSES_MAX):
        written.log.note(VoteFailed(f"voter{number}", 2, "refused"))
    assert len(written.log._causes) <= CAUSES_MAX


def test_server_with_stale_disk_logs_its_restrictions() -> None:
    written = Lines()
    written.log.note(EntriesLost(9, 4))
    written.log.note(CaughtUp(12))
    (lost, back) = written.take()
    assert lost[0] is Level.WARN
    assert "has lost entries that it acknowledged" in lost[1]
    assert lost[2] == {"acknowledged": 9, "last_index": 4}
    assert back[::2] == (Level.INFO, {"index": 12})


async def test_server_without_quorum_logs_missing_voters(autojump_clock: MockClock) -> None:
    async with cluster("abc") as made:
        leader = await made.leader()
        left, *gone = sorted(made.members.values(), key=lambda member: member is leader)
        for member in gone:
            await member.stop()
        await trio.sleep(10)
        with pytest.raises(OperationError):
            await left.raft.propose(b"x", trio.current_time() + 1)
        assert left.log.count("failed to make requestVote RPC") == 2
        assert str(left.raft.leader) != address_of(leader.name)


@pytest.mark.parametrize("event", [ElectionStarted(3, True), ElectionAborted(NOT_ADMITTED)])
def test_log_says_how_to_recover_after_several_elections_without_a_leader(event) -> None:
    written = Lines()
    for _ in range(2):
        for _ in range(ELECTIONS_BEFORE_ADVICE):
            written.log.note(event)
        assert (Level.ERROR, NO_QUORUM, {}) not in written.take()
        written.log.note(event)
        assert (Level.ERROR, NO_QUORUM, {}) in written.take()
        written.log.note(LeaderChanged("b", 3))

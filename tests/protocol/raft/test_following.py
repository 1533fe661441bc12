from swimnomad.protocol.raft.effects import (
    Answer,
    Apply,
    Emit,
    PersistEntries,
    PersistTerm,
    PersistTruncation,
)
from swimnomad.protocol.raft.events import ConfigurationChanged, LeaderChanged, RequestRefused
from swimnomad.protocol.raft.inputs import Introduce
from swimnomad.protocol.raft.log import EntryKind, LogEntry
from swimnomad.protocol.raft.messages import AppendEntries, AppendEntriesReply, Refusal
from tests.protocol.raft.raft_support import Rig, configuration_entry, entry, leading, servers


def test_heartbeat_sets_leader_without_touching_log() -> None:
    rig = Rig("abc", 1, 1)
    assert rig.ask(AppendEntries(4, "b", commit_index=3)) == AppendEntriesReply(4, 3, True)
    assert [type(e) for e in rig.effects if not isinstance(e, Emit)] == [PersistTerm, Answer]
    assert rig.events(LeaderChanged) == [LeaderChanged("b", 4)]
    assert rig.node.commit_index == 0
    stats = rig.node.stats(rig.now + 0.25)
    assert stats.last_contact == 0.25
    assert stats.leader == "b"


def test_entries_are_persisted_then_acknowledged_then_applied() -> None:
    rig = Rig()
    new = entry(2, 1), entry(3, 1)
    assert rig.append("b", 1, (1, 1), *new, commit=2) == AppendEntriesReply(1, 3, True)
    kinds = [type(e) for e in rig.effects if isinstance(e, PersistEntries | Answer | Apply)]
    assert kinds == [PersistEntries, Answer, Apply]
    assert rig.of(PersistEntries) == [PersistEntries(new)]
    assert rig.applied() == [1, 2]


def test_log_gap_is_rejected_with_next_index_hint() -> None:
    rig = Rig()
    assert rig.append("b", 1, (7, 1), entry(8, 1)) == AppendEntriesReply(1, 1, False, True)
    assert not rig.of(PersistEntries)


def test_term_mismatch_hint_skips_the_conflicting_term() -> None:
    rig = Rig("abc", 1, 2, 2, 2)
    assert rig.append("b", 5, (5, 4), entry(6, 5)) == AppendEntriesReply(5, 2, False, True)
    assert rig.node.log.last_index == 5


def test_hint_is_never_below_commit_index() -> None:
    rig = Rig("abc", 2, 2, 2)
    rig.append("b", 2, (3, 2), commit=3)
    assert rig.append("b", 5, (4, 4)) == AppendEntriesReply(5, 3, False, True)


def test_conflicting_entries_are_replaced_and_matching_ones_kept() -> None:
    rig = Rig("abc", 1, 2, 2)
    new = entry(3, 3), entry(4, 3)
    assert rig.append("b", 3, (1, 1), entry(2, 1), *new) == AppendEntriesReply(3, 4, True)
    assert rig.of(PersistTruncation) == [PersistTruncation(3)]
    assert rig.of(PersistEntries) == [PersistEntries(new)]


def test_stale_append_does_not_truncate_log() -> None:
    rig = Rig()
    rig.append("b", 1, (1, 1), entry(2, 1), entry(3, 1))
    assert rig.append("b", 1, (1, 1), entry(2, 1)) == AppendEntriesReply(1, 3, True)
    assert not rig.of(PersistTruncation)
    assert rig.node.log.last_index == 3
    assert rig.append("b", 1, (1, 1)) == AppendEntriesReply(1, 3, True)


def test_commit_index_is_capped_at_last_matched_entry() -> None:
    rig = Rig("abc", 1, 2, 2)
    rig.append("b", 3, (1, 1), entry(2, 1), commit=9)
    # The leader may not have entries 3 and 4.
    assert rig.applied() == [1, 2]
    rig.append("b", 3, (1, 1), entry(2, 1), commit=1)
    assert rig.applied() == []


def test_large_commits_are_applied_in_batches() -> None:
    rig = Rig("abc", *[1] * 9, apply_entries_max=4)
    rig.append("b", 1, (10, 1), commit=10)
    assert [len(effect.entries) for effect in rig.of(Apply)] == [4, 4, 2]


def test_configuration_applies_on_append_and_reverts_on_truncation() -> None:
    rig = Rig()
    rig.append("b", 1, (1, 1), configuration_entry(2, 1, "abcd"))
    assert rig.node.configuration == servers("abcd")
    assert rig.events(ConfigurationChanged) == [ConfigurationChanged(servers("abcd"), 2, False)]
    rig.append("b", 2, (1, 1), entry(2, 2))
    assert rig.node.configuration == servers("abc")
    assert rig.events(ConfigurationChanged) == [ConfigurationChanged(servers("abc"), 1, False)]
    rig.append("b", 2, (2, 2), configuration_entry(3, 2, "ab"), commit=3)
    assert rig.events(ConfigurationChanged) == [
        ConfigurationChanged(servers("ab"), 3, False),
        ConfigurationChanged(servers("abc"), 1, True),
        ConfigurationChanged(servers("ab"), 3, True),
    ]


def test_empty_server_accepts_entries_from_any_leader() -> None:
    rig = Rig("")
    first = configuration_entry(1, 1, "abc")
    assert rig.append("b", 3, (0, 0), first, commit=1) == AppendEntriesReply(3, 1, True)
    assert rig.node.configuration == servers("abc")


# --- rejected requests ----------------------------------------------------------------------------


def refused(rig: Rig, request: AppendEntries, reason: str) -> None:
    before = (rig.node.term, rig.node.log.last_index, rig.node.leader, rig.node.commit_index)
    reply = rig.ask(request)
    assert isinstance(reply, Refusal), reply
    assert reason in reply.text
    (event,) = rig.events(RequestRefused)
    assert event.reason == reply.text
    assert len(rig.effects) == 2
    after = (rig.node.term, rig.node.log.last_index, rig.node.leader, rig.node.commit_index)
    assert before == after


def test_stale_term_append_is_rejected_with_current_term() -> None:
    rig = Rig(term=6)
    assert rig.append("b", 5, (1, 1), entry(2, 5)) == AppendEntriesReply(6, 1, False)
    (event,) = rig.events(RequestRefused)
    assert event == RequestRefused("b", "AppendEntries", "stale term; the current term is 6")
    assert rig.node.leader is None


def test_deposed_leader_gets_new_term_even_if_its_log_conflicts() -> None:
    rig = Rig("abc", 2, 3)
    rig.append("b", 3, (3, 3), commit=3)
    assert rig.append("c", 2, (2, 2), entry(3, 2)) == AppendEntriesReply(3, 3, False)
    assert rig.append("c", 2, (3, 2), entry(4, 2)) == AppendEntriesReply(3, 3, False)


def test_unknown_and_spoofed_senders_are_rejected() -> None:
    rig = Rig()
    refused(rig, AppendEntries(9, "x"), "x is not a server of this region")
    refused(rig, AppendEntries(9, "a"), "own address")
    refused(rig, AppendEntries(9, ""), "characters, got 0")
    refused(rig, AppendEntries(9, "x" * 1000), "characters, got 1000")


def test_introduced_server_is_accepted_as_sender() -> None:
    rig = Rig()
    rig.feed(Introduce(frozenset({"x"})))
    assert rig.ask(AppendEntries(9, "x")) == AppendEntriesReply(9, 1, True)
    # Once it has received `Introduce`, a server with no configuration accepts only the listed
    # servers.
    rig = Rig("")
    rig.feed(Introduce(frozenset({"x"})))
    refused(rig, AppendEntries(9, "b"), "not a server")


def test_servers_from_other_regions_are_rejected() -> None:
    """A new server rejects other regions' leaders and waits for its own."""
    rig = Rig("")
    rig.feed(Introduce(frozenset(), frozenset({"x"})))
    refused(rig, AppendEntries(9, "x"), "x is a server of another region")
    assert rig.ask(AppendEntries(9, "b")) == AppendEntriesReply(9, 0, True)
    rig = Rig()
    rig.feed(Introduce(frozenset({"b"}), frozenset({"b"})))
    refused(rig, AppendEntries(9, "b"), "b is a server of another region")


def test_introduced_server_count_is_limited() -> None:
    rig = Rig(introduced_max=2)
    rig.feed(Introduce(frozenset({"x", "y", "z"})))
    refused(rig, AppendEntries(9, "z"), "not a server")


def test_removed_server_is_rejected_once_removal_commits() -> None:
    rig = Rig()
    rig.append("b", 1, (1, 1), configuration_entry(2, 1, "ab"))
    assert isinstance(rig.ask(AppendEntries(2, "c")), AppendEntriesReply)
    rig.append("b", 3, (2, 1), commit=2)
    refused(rig, AppendEntries(9, "c"), "not a server")


def test_leader_is_still_accepted_during_self_removal() -> None:
    rig = Rig()
    rig.append("b", 1, (1, 1), configuration_entry(2, 1, "ac"), commit=2)
    assert rig.ask(AppendEntries(1, "b")) == AppendEntriesReply(1, 2, True)


def test_second_leader_in_same_term_is_rejected() -> None:
    rig = Rig()
    rig.ask(AppendEntries(4, "b"))
    refused(rig, AppendEntries(4, "c"), "b is the leader in term 4")
    rig = leading()
    refused(rig, AppendEntries(2, "b"), "this server is the leader in term 2")


def test_committed_entries_never_change() -> None:
    rig = Rig("abc", 2, 3)
    rig.append("b", 3, (3, 3), commit=3)
    refused(rig, AppendEntries(4, "c", 1, 1, (entry(2, 4),)), "has term 2, not 4")
    refused(rig, AppendEntries(4, "c", 3, 4, (entry(4, 4),)), "has term 3, not 4")
    # Entries up to the commit index are not appended again.
    assert rig.append("b", 3, (1, 1), entry(2, 2), entry(3, 3), entry(4, 3)) == (
        AppendEntriesReply(3, 4, True)
    )


def test_out_of_range_terms_and_indexes_are_rejected() -> None:
    rig = Rig(received_entries_max=3, entry_bytes_max=8, servers_max=3)
    for term in (0, -1, 2**80):
        refused(rig, AppendEntries(term, "b"), "invalid term")
    for previous in (-1, 2**80):
        refused(rig, AppendEntries(5, "b", previous, 1, ()), "previous index")
    for previous_term in (-1, 6):
        refused(rig, AppendEntries(5, "b", 1, previous_term, ()), "previous term")
    for commit in (-1, 2**80):
        refused(rig, AppendEntries(5, "b", 1, 1, (), commit), "commit index")

    def entries(reason: str, *items: LogEntry) -> None:
        refused(rig, AppendEntries(5, "b", 1, 1, items), reason)

    entries("expected entry index 2, got 3", entry(3, 1))
    entries("expected entry index 3, got 2", entry(2, 1), entry(2, 1))
    entries("has term 9", entry(2, 9))
    entries("has term 1, expected 2", entry(2, 2), entry(3, 1))
    entries("has term 0", entry(2, 0))
    entries("entries, got 4", *(entry(index, 1) for index in range(2, 6)))
    entries("9 bytes", entry(2, 1, bytes(9)))
    entries("does not match its payload", LogEntry(2, 1, EntryKind.CONFIGURATION))
    entries(
        "does not match its payload", LogEntry(2, 1, EntryKind.NOOP, configuration=servers("a"))
    )
    entries("at least one voter", configuration_entry(2, 1, ""))
    entries("servers, got 4", configuration_entry(2, 1, "abcd"))
    assert rig.node.counters["refused.AppendEntries"] > 10

"""Raft settings, configurations, the in-memory log, and API misuse by the driver."""

import random
from typing import Any

import pytest

from swimnomad.base.timers import TimerFired
from swimnomad.errors import UsageError
from swimnomad.protocol.raft.config import RaftConfig, timings
from swimnomad.protocol.raft.inputs import Shutdown, Start
from swimnomad.protocol.raft.log import MemoryLog
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.raft.servers import Configuration, Server, Suffrage, problem_of
from swimnomad.protocol.raft.stats import State
from swimnomad.protocol.raft.timers import RaftTimer
from tests.protocol.raft.raft_support import Rig, entry, leading, servers


def test_timings_scale_nomad_defaults_by_multiplier() -> None:
    settings: dict[str, Any] = timings(5)
    config = RaftConfig(id="a", address="a", **settings)
    assert config.heartbeat_timeout == 5.0
    assert config.leader_lease == 2.5
    assert config.commit_interval == 0.25
    config.validate()
    quick: dict[str, Any] = timings(0.2)
    RaftConfig(id="a", address="a", **quick).validate()
    for wrong in (0, -1, 11, float("nan")):
        with pytest.raises(UsageError, match="raft multiplier"):
            timings(wrong)


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("id", ""),
        ("address", "x" * 600),
        ("heartbeat_timeout", 0.0),
        ("election_timeout", -1.0),
        ("leader_lease", 2.0),
        ("append_entries_max", 0),
        ("snapshot_threshold", 0),
        ("trailing_entries", -1),
        ("commit_interval", float("nan")),
    ],
)
def test_validation_error_includes_setting_name(field: str, value: Any) -> None:
    settings: dict[str, Any] = {"id": "a", "address": "a", field: value}
    with pytest.raises(UsageError, match=field):
        RaftConfig(**settings).validate()


def test_configuration_is_formatted_like_nomad() -> None:
    assert str(servers("")) == "[]"
    known = Configuration((Server("n1", "10.0.0.1:4647"), Server("b", "b", Suffrage.NONVOTER)))
    assert str(known) == (
        "[{Suffrage:Voter ID:n1 Address:10.0.0.1:4647} {Suffrage:Nonvoter ID:b Address:b}]"
    )


def test_quorum_size() -> None:
    assert [servers("abcde"[:size]).quorum for size in range(1, 6)] == [1, 2, 2, 3, 3]
    assert servers("ab", "c").quorum == 2
    assert not servers("ab", "c").is_voter("c")
    assert not servers("ab").is_voter("x")


@pytest.mark.parametrize(
    ("configuration", "problem"),
    [
        (servers("abc"), None),
        (servers("", "a"), "need at least one voter"),
        (Configuration((Server("a", "x"), Server("a", "y"))), "duplicate server ID"),
        (
            Configuration((Server("a", "x"), Server("b", "x"))),
            "duplicate server address",
        ),
        (Configuration((Server("", "x"),)), "characters, got 0"),
        (servers("abcdef"), "servers, got 6"),
    ],
)
def test_invalid_configurations_are_detected(
    configuration: Configuration, problem: str | None
) -> None:
    found = problem_of(configuration, servers_max=5)
    assert found is None if problem is None else problem in str(found)


def test_memory_log_appends_after_compaction() -> None:
    log = MemoryLog([entry(1, 1), entry(2, 1), entry(3, 2)])
    log.compact(2)
    log.compact(1)
    assert (log.first_index, log.last_index, log.term_at(2)) == (3, 3, None)
    log.compact(9)
    assert (log.first_index, log.last_index) == (10, 9)
    log.append([entry(10, 3)])
    log.truncate(4)
    assert (log.first_index, log.last_index) == (10, 9)


def test_driver_misuse_raises_usage_error() -> None:
    node = RaftNode(RaftConfig(id="a", address="a"), random.Random(1))
    with pytest.raises(UsageError, match="has not been started"):
        node.handle(Shutdown(), 0.0)
    node.handle(Start(), 0.0)
    with pytest.raises(UsageError, match="already started"):
        node.handle(Start(), 0.0)
    with pytest.raises(UsageError, match=r"unknown .* timer"):
        node.handle(TimerFired(RaftTimer()), 0.0)


def test_node_exposes_its_state_and_stats() -> None:
    rig = Rig()
    stats = rig.node.stats(rig.now)
    assert stats.last_contact is None
    assert stats.num_peers == 2
    assert not stats.is_configuration_committed
    rig = leading()
    stats = rig.node.stats(rig.now)
    assert stats.state is State.LEADER
    assert (stats.term, stats.leader) == (2, "a")
    assert (stats.commit_index, stats.applied_index) == (2, 2)
    assert stats.is_configuration_committed
    assert rig.node.config.id == "a"
    assert rig.node.voted_for == "a"

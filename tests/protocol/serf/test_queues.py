"""Priority, depth and pruning of the three broadcast queues."""

import msgspec
import pytest

from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.events import QueueTooLong
from swimnomad.protocol.serf.queues import BroadcastQueues, queue_depth_max
from swimnomad.protocol.swim.config import SwimConfig


def config(**settings: int) -> SerfConfig:
    return msgspec.structs.replace(SerfConfig(SwimConfig(name="a")), **settings)


@pytest.mark.parametrize(
    ("depth_min", "members", "expected"),
    [(0, 100, 4096), (1024, 100, 1024), (16, 100, 200), (16, 101, 202)],
)
def test_max_queue_depth_scales_with_cluster_size_if_minimum_is_set(
    depth_min: int, members: int, expected: int
) -> None:
    """serf-8: the limit is 4096, or twice the cluster size if a minimum depth is set.

    A minimum of 1024 gives 1024. A minimum of 16 gives 200, or 202 with 101 members.
    """
    assert queue_depth_max(config(queue_depth_min=depth_min), members) == expected


def test_queue_priority_is_intents_then_queries_then_events() -> None:
    queues = BroadcastQueues(config())
    queues.events.queue(b"event")
    queues.queries.queue(b"query")
    queues.intents.queue(b"intent")
    assert queues.fetch(2, 1000, 3) == [b"intent", b"query", b"event"]


def test_each_queue_gets_the_remaining_packet_budget() -> None:
    queues = BroadcastQueues(config())
    queues.intents.queue(bytes(10))
    queues.queries.queue(bytes(10))
    queues.events.queue(bytes(3))
    assert queues.fetch(2, 12 + 11, 3) == [bytes(10), bytes(3)]


def test_retransmit_count_scales_with_member_count() -> None:
    queues = BroadcastQueues(config())
    queues.intents.queue(b"x", notify=7)
    sent = sum(len(queues.fetch(2, 100, 9)) for _ in range(10))
    assert sent == 4
    assert queues.take_finished() == [7]
    assert queues.take_finished() == []


def test_deep_queue_is_reported_and_pruned_above_max_depth() -> None:
    queues = BroadcastQueues(config(queue_depth_warning=2, queue_depth_max=3))
    queues.intents.queue(b"1")
    assert queues.check(members=1) == []
    queues.intents.queue(b"2")
    assert queues.check(members=1) == [QueueTooLong("intent", 2, 0)]
    for i in range(5):
        queues.events.queue(b"%d" % i)
    assert queues.check(members=1) == [QueueTooLong("intent", 2, 0), QueueTooLong("event", 5, 2)]
    assert len(queues.events) == 3


def test_pruning_is_reported_even_below_warning_depth() -> None:
    queues = BroadcastQueues(config(queue_depth_warning=100, queue_depth_max=1))
    queues.queries.queue(b"1")
    queues.queries.queue(b"2")
    assert queues.check(members=1) == [QueueTooLong("query", 2, 1)]


def test_pruned_intent_counts_as_finished() -> None:
    queues = BroadcastQueues(config(queue_depth_max=0))
    queues.intents.queue(b"1", notify=1)
    queues.check(members=1)
    assert queues.take_finished() == [1]

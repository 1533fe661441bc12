"""The samples of queue depths, from nodes that give prepared answers."""

from types import SimpleNamespace

import pytest

from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.products.program import Program
from swimnomad.scenario.backends.agents.sampling import QueueSampler
from tests.scenario.feed import Feed


class Node:
    def __init__(self, name, **depths):
        self.name, self.depths = name, depths

    async def queue_depths(self):
        return self.depths


async def after_backlog():
    """Return a feed, its sampler and the node `a`, after a sample in which that had a backlog."""
    feed, members = Feed("ab"), {"a": Node("a", events=300), "b": Node("b", events=0)}
    sampler = QueueSampler(feed, SimpleNamespace(members=members), lambda: 1.0)
    await sampler.sample()
    return feed, sampler, members["a"]


async def test_deepest_queue_is_the_peak_and_other_queues_stay_unread():
    feed, _, _ = await after_backlog()
    peak = feed.facts.queues.peak("events")
    assert (peak.depth, peak.node) == (300, "a")
    assert list(feed.facts.queues.read) == ["events"]


@pytest.mark.parametrize("life", ["running", "paused"])
async def test_queue_of_a_node_that_was_not_read_has_not_drained(life):
    feed, sampler, node = await after_backlog()
    node.depths = {"events": 0} if life == "paused" else {}
    if life == "paused":
        feed.lives(1.0, "a", life)
    await sampler.sample()
    assert feed.facts.queues.read["events"].empty_since is None


async def test_queue_of_a_killed_node_is_gone():
    feed, sampler, _ = await after_backlog()
    feed.lives(1.0, "a", "killed")
    sampler.forget("a")
    await sampler.sample()
    assert feed.facts.queues.read["events"].empty_since == 1.0


async def test_attached_node_without_a_usable_api_is_not_asked():
    node = AttachedNode("a", "127.0.0.1", Program(product="consul"))  # It has no HTTP client.
    node.has_api = False
    assert await node.queue_depths() == {}

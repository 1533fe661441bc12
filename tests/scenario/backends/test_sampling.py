"""The samples of queue depths, and what checks and summaries conclude from samples."""

from types import SimpleNamespace
from unittest.mock import patch

import pytest

from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.products.program import Program
from swimnomad.scenario.backends.agents.sampling import QueueSampler
from swimnomad.scenario.facts.samples import Samples
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from tests.scenario.feed import Feed
from tests.scenario.gossip.runs import burst, converged, scenario_text, text_of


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


def run_with_samples(aspect, cluster, *steps, expect=()):
    """Run on `sim`, as if one aspect of its nodes were read only at intervals."""
    scenario = load_text(scenario_text(cluster, *steps, seconds=5, expect=expect))
    with patch.object(Samples, "__init__", lambda self: setattr(self, "aspects", {aspect})):
        return run_scenario(scenario, 1, RunOptions(has_journal=False))


@pytest.mark.parametrize("timing", ["", ", always: true", ", at: 3s"])
@pytest.mark.parametrize(("limit", "outcome"), [(5, "failed"), (500, "unknown")])
def test_samples_can_fail_a_queue_limit_but_not_pass_it(limit, outcome, timing):
    check = f"queues: {{events: {limit}}}{timing}"
    result = run_with_samples("queues", converged(3), burst(20), expect=[check])
    assert [check.outcome for check in result.checks] == [outcome]


@pytest.mark.parametrize(
    ("aspect", "claim"),
    [("views", "no node was marked failed"), ("raft", "remained the leader")],
)
def test_summary_limits_its_claim_to_the_samples(aspect, claim):
    summary = text_of(run_with_samples(aspect, "nodes: 3, raft: true, start: ready")).lower()
    assert f"{claim} in the samples" in summary
    assert summary.count("in the samples") == 1


@pytest.mark.parametrize(
    ("aspect", "check"),
    [
        ("views", "flaps: 0"),
        ("views", "converged: true, always: true"),
        ("raft", "leader-changes: 0"),
    ],
)
def test_check_of_a_period_limits_its_claim_to_the_samples(aspect, check):
    checks = [check, "converged: true, at: 3s"]
    result = run_with_samples(aspect, "nodes: 3, raft: true, start: ready", expect=checks)
    period, moment = result.checks
    assert "; the time between samples was not observed" in period.measured
    assert "samples" not in moment.measured

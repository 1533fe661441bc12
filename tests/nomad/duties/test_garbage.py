"""Garbage collection of long-down client nodes."""

import pytest

from swimnomad.errors import UsageError
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.duties.garbage import (
    BATCH_MAX,
    COLLECTION_INTERVAL,
    NODE_THRESHOLD,
    TOKEN_THRESHOLD,
)
from swimnomad.nomad.duties.messages import LeadBegan, LeadEnded, Propose
from swimnomad.nomad.duties.settings import node_threshold
from swimnomad.nomad.state.commands import DeregisterNodes, RegisterNode, upsert_tokens
from tests.nomad.consensus_fakes import apply
from tests.nomad.duties.duty_support import EPOCH, World, member, only, peer, world
from tests.nomad.state.state_support import node, token, uuid


def down_since(*ages: float) -> World:
    """Return a leader whose nodes have been down for the given durations in seconds."""
    found = world(member(1), expect=1, peers=(peer(1),))
    now = EPOCH + found.now
    for number, age in enumerate(ages, 1):
        gone = node(number, status="down", status_updated_at=int(now - age))
        apply(found.view.state, RegisterNode(gone))
    found.feed(LeadBegan())
    return found


def forgotten(found: World, seconds: float) -> list[int]:
    """Advance time and return the number of nodes that each new log entry removes."""
    commands = [each.command for each in only(Propose, found.pass_time(seconds))]
    return [len(each.node_ids) for each in commands if isinstance(each, DeregisterNodes)]


def test_down_node_is_collected_after_threshold() -> None:
    found = down_since(NODE_THRESHOLD, NODE_THRESHOLD - 2 * COLLECTION_INTERVAL)
    apply(found.view.state, RegisterNode(node(3, status="ready", status_updated_at=1)))
    assert not forgotten(found, COLLECTION_INTERVAL - 1)
    assert forgotten(found, 2) == [1]
    assert [each.id for each in found.view.state.nodes()] == [uuid(2), uuid(3)]
    assert forgotten(found, COLLECTION_INTERVAL) == [1]


def test_only_leader_collects_garbage() -> None:
    found = down_since(NODE_THRESHOLD)
    found.feed(LeadEnded())
    assert not forgotten(found, 10 * COLLECTION_INTERVAL)


def test_large_collection_is_split_into_bounded_entries() -> None:
    found = down_since(*[NODE_THRESHOLD] * (2 * BATCH_MAX + 1))
    assert forgotten(found, COLLECTION_INTERVAL + 1) == [BATCH_MAX, BATCH_MAX, 1]
    assert found.view.state.node_count == 0


@pytest.mark.parametrize(("text", "seconds"), [("", NODE_THRESHOLD), ("5s", 5.0), ("1h", 3600.0)])
def test_gc_threshold_is_configurable(text: str, seconds: float) -> None:
    config = AgentConfig(foreign={"server.node_gc_threshold": text})
    assert node_threshold(config) == seconds
    with pytest.raises(UsageError, match="'soon' is not a duration"):
        node_threshold(AgentConfig(foreign={"server.node_gc_threshold": "soon"}))


def test_leader_deletes_token_one_hour_after_expiry() -> None:
    found = down_since()
    expiring = token(1, expiration_time_ns=int(EPOCH + found.now) * 10**9)
    apply(found.view.state, upsert_tokens((expiring, token(2))))
    found.pass_time(TOKEN_THRESHOLD - COLLECTION_INTERVAL)
    assert len(list(found.view.state.tokens())) == 2
    found.pass_time(2 * COLLECTION_INTERVAL)
    assert [each.name for each in found.view.state.tokens()] == ["token 2"]

"""Refutation of messages about the local node."""

import pytest

from swimnomad.protocol.swim.config import VERSIONS_PLAIN
from swimnomad.protocol.swim.events import (
    HealthChanged,
    InputDropped,
    NameConflictSeen,
    SelfRefuted,
)
from swimnomad.protocol.swim.inputs import Leave, UpdateMeta
from swimnomad.protocol.wire.messages import Alive, Dead, NodeState, Suspect
from tests.protocol.swim.swim_support import OTHER, OWN, Rig, alive, record, rig_with

MAX = 0xFFFF_FFFF


def own_alive(incarnation: int, **fields: object) -> Alive:
    return alive("a", incarnation, host=OWN.host, **fields)  # type: ignore[arg-type]  # by name


@pytest.mark.parametrize(
    ("claim", "word", "accuser"),
    [
        (Suspect("a", 1, "b"), "suspect", "b"),
        (Dead("a", 1, "b"), "dead", "b"),
        (Dead("a", 1, "a"), "dead", "a"),
        (own_alive(1, meta=b"false"), "alive", "a"),
        (own_alive(1, versions=bytes((1, 5, 2, 1, 1, 1))), "alive", "a"),
    ],
)
def test_false_claim_about_self_is_refuted_once(
    claim: Alive | Suspect | Dead, word: str, accuser: str
) -> None:
    """gossip-33: a refutation queues one alive message and adds 1 to the health score.

    The node's state and metadata are unchanged.
    """
    rig = rig_with("b", meta=b"mine")
    rig.hear(claim)
    assert rig.own.state is NodeState.ALIVE
    assert rig.own.meta == b"mine"
    assert rig.own.incarnation == 2
    assert rig.queued() == [own_alive(2, meta=b"mine")]
    assert rig.events(SelfRefuted) == [SelfRefuted(2, word, accuser)]
    assert rig.events(HealthChanged) == [HealthChanged(1)]
    assert rig.node.health_score == 1


def test_refutation_exceeds_any_claimed_incarnation() -> None:
    rig = rig_with("b")
    rig.hear(Suspect("a", 41, "b"))
    assert rig.own.incarnation == 42
    assert rig.hear(Suspect("a", 41, "b")) == []
    rig.hear(own_alive(50))
    assert rig.own.incarnation == 51


def test_echoed_own_alive_is_ignored() -> None:
    rig = rig_with("b", meta=b"mine")
    assert rig.hear(own_alive(1, meta=b"mine")) == []
    rig.hear(Suspect("a", 1, "b"))
    assert rig.hear(own_alive(1, meta=b"old")) == []


def test_refutation_replaces_queued_broadcast_about_self() -> None:
    rig = Rig()
    rig.hear(Suspect("a", 1, "b"))
    # The local node's empty metadata is encoded as empty, not as nil.
    assert rig.queued() == [own_alive(2, meta=b"")]


def test_another_node_with_local_name_is_a_conflict() -> None:
    rig = rig_with("b")
    rig.hear(alive("a", 7, host=OTHER.host))
    (conflict,) = rig.events(NameConflictSeen)
    assert conflict.existing.name == "a"
    assert rig.own.incarnation == 1


def test_wrong_versions_for_local_node_are_refuted() -> None:
    rig = rig_with("b")
    rig.hear(own_alive(5, versions=b""))
    assert rig.own.incarnation == 6
    # Peers ignore an all-zero version vector, so it needs no refutation.
    rig.hear(own_alive(9, versions=bytes(6)))
    assert rig.own.incarnation == 6
    assert [event.kind for event in rig.events(InputDropped)] == ["alive"]


def test_maximum_incarnation_cannot_be_refuted() -> None:
    rig = rig_with("b")
    rig.hear(Suspect("a", MAX, "b"))
    assert rig.own.incarnation == 1
    assert [event.kind for event in rig.events(InputDropped)] == ["incarnation"]
    rig.hear(Suspect("a", MAX - 1, "b"))
    assert rig.own.incarnation == MAX


def test_incarnation_wraps_like_memberlist_if_configured() -> None:
    rig = rig_with("b", compat="upstream")
    rig.hear(Suspect("a", MAX, "b"))
    assert rig.own.incarnation == 0


def test_false_claims_in_push_pull_are_refuted() -> None:
    for state in (NodeState.SUSPECT, NodeState.DEAD, NodeState.LEFT):
        rig = rig_with("b")
        rig.merge(record("a", 7, state, host=OWN.host))
        assert rig.own.incarnation == 8
        assert rig.own.state is NodeState.ALIVE
    rig = rig_with("b")
    rig.merge(record("a", 7, host=OWN.host, versions=VERSIONS_PLAIN))
    assert rig.own.incarnation == 8


def test_node_does_not_refute_after_leaving() -> None:
    rig = rig_with("b")
    rig.feed(Leave(1))
    for claim in (own_alive(9), Suspect("a", 9, "b"), Dead("a", 9, "b")):
        assert rig.hear(claim) == []
    assert rig.own.state is NodeState.LEFT


@pytest.mark.parametrize(("compat", "incarnations"), [("safe", [4]), ("upstream", [2, 4])])
def test_refutation_replaces_a_queued_update_only_with_safe_rules(
    compat: str, incarnations: list[int]
) -> None:
    """With either set of rules, a refutation replaces the previous refutation."""
    rig = rig_with("b", compat=compat)
    rig.feed(UpdateMeta(1, b"new"))
    rig.hear(Suspect("a", 2, "b"))
    rig.hear(Suspect("a", 3, "b"))
    queued = sorted(rig.queued(), key=lambda message: message.incarnation)
    assert queued == [own_alive(incarnation, meta=b"new") for incarnation in incarnations]

"""Each run plants one bug in the core and checks that an invariant detects it.

`test_invariants.py` instead injects invalid state into correct cores.
"""

import random
from collections.abc import Callable
from functools import partial

import pytest

from swimnomad.base.names import Address
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.inputs import ForceLeave, SendUserEvent
from swimnomad.protocol.serf.intents import BufferedIntent, IntentBuffer, IntentKind
from swimnomad.protocol.serf.lamport import LamportClock
from swimnomad.protocol.serf.members import SerfMemberTable
from swimnomad.protocol.serf.membership import SerfMembership
from swimnomad.protocol.swim.config import SwimConfig, profile_settings
from swimnomad.protocol.swim.events import NodeView
from swimnomad.protocol.swim.inputs import Leave
from swimnomad.protocol.swim.membership import Membership as Claims
from swimnomad.protocol.swim.probe import Prober
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.cluster import GossipCore, NodeSpec, SimCluster
from swimnomad.sim.invariants import Invariants
from swimnomad.sim.world import World
from tests.sim.test_invariants import PlainCore

PROFILE = "local"
NODES = 4
PATIENCE = ScenarioCluster(profile=PROFILE).bound(NODES).total
Change = Callable[[pytest.MonkeyPatch], dict[str, object]]
Life = Callable[[World, SimCluster], None]


def live(change: dict[str, object], life: Life) -> list[str]:
    """Run a scenario on four nodes with the given settings; return the violated invariants."""

    def make(spec: NodeSpec, rng: random.Random) -> GossipCore:
        settings = {**profile_settings(PROFILE), "name": spec.member_name, **change}
        limit = settings.pop("intents_max", 65_536)
        swim = SwimConfig(**settings)  # type: ignore[arg-type]  # settings vary
        return PlainCore(SerfConfig(swim=swim, intents_max=limit), rng)  # type: ignore[arg-type]

    world = World(1)
    invariants = Invariants(world, lambda _: PATIENCE)
    cluster = SimCluster(world, make)
    cluster.build({"global": NODES}, PROFILE)
    world.run_for(5.0)
    life(world, cluster)
    return list(dict.fromkeys(one.invariant for one in invariants.violations))


# --- planted bugs ---------------------------------------------------------------------------------


def fails_every_probe(monkeypatch: pytest.MonkeyPatch) -> dict[str, object]:
    """Make every probe fail and disable refutation."""
    monkeypatch.setattr(Prober, "on_ack", lambda self, *_: None)
    monkeypatch.setattr(Claims, "_refute", lambda self, *_: None)
    return {"stream_pings": False}


def drops_join_event(monkeypatch: pytest.MonkeyPatch) -> dict[str, object]:
    """Hide one node's join from Serf."""
    right = SerfMembership.on_node_joined

    def wrong(self: SerfMembership, node: NodeView, now: float) -> list[object]:
        is_hidden = node.name == "node-3.global" and self._name == "node-1.global"
        return [] if is_hidden else list(right(self, node, now))

    monkeypatch.setattr(SerfMembership, "on_node_joined", wrong)
    return {}


def follows_every_clock(monkeypatch: pytest.MonkeyPatch) -> dict[str, object]:
    """Make Lamport clocks adopt every witnessed time, even an older one."""

    def wrong(self: LamportClock, ltime: int) -> None:
        self._time = ltime + 1

    monkeypatch.setattr(LamportClock, "witness", wrong)
    return {}


def never_refuses_an_intent(monkeypatch: pytest.MonkeyPatch) -> dict[str, object]:
    def wrong(self: IntentBuffer, name: str, kind: IntentKind, ltime: int, now: float) -> bool:
        is_news = name not in self._intents
        self._intents[name] = BufferedIntent(kind, ltime, now)
        return is_news

    monkeypatch.setattr(IntentBuffer, "upsert", wrong)
    return {"intents_max": 8}


def skips_side_lists(monkeypatch: pytest.MonkeyPatch) -> dict[str, object]:
    monkeypatch.setattr(SerfMemberTable, "_file", lambda self, member: None)
    return {}


def refutes_with_incarnation_zero(monkeypatch: pytest.MonkeyPatch) -> dict[str, object]:
    """Refute a second suspicion with incarnation 0."""
    right = Claims._refute

    def wrong(self: Claims, accused: int, claim: str, accuser: str, source: Address) -> None:
        own = self._context.own
        if own.incarnation == 1:
            right(self, accused, claim, accuser, source)
        else:
            own.incarnation = 0

    monkeypatch.setattr(Claims, "_refute", wrong)
    return {}


def as_upstream(monkeypatch: pytest.MonkeyPatch) -> dict[str, object]:
    """Accept an alive message from a new address for a left member, however stale."""
    return {"compat": "upstream"}


# --- scenarios that expose them -------------------------------------------------------------------


def no_faults(world: World, cluster: SimCluster) -> None:
    world.run_for(PATIENCE + 30.0)


def events(world: World, cluster: SimCluster) -> None:
    for number in range(8):
        for name in ("node-1", "node-2"):
            event = f"event-{name}-{number}"
            cluster.command(name, partial(SendUserEvent, name=event, payload=b""))
        world.run_for(0.02)
    world.run_for(5.0)


def unknown_leaves(world: World, cluster: SimCluster) -> None:
    for number in range(9):
        cluster.command("node-1", partial(ForceLeave, node=f"nobody-{number}.global"))
    world.run_for(5.0)


def death_scenario(world: World, cluster: SimCluster) -> None:
    cluster.kill("node-4")
    world.run_for(60.0)


def two_pauses(world: World, cluster: SimCluster) -> None:
    for _ in range(2):
        cluster.host("node-4").pause()
        world.run_for(5.0)
        cluster.host("node-4").resume()
        world.run_for(20.0)


def move_scenario(world: World, cluster: SimCluster) -> None:
    cluster.command("node-4", Leave)
    world.run_for(10.0)
    cluster.stop("node-4")
    cluster.restart("node-4", same_data=False, new_address=True, join=["node-1"])
    world.run_for(20.0)


@pytest.mark.parametrize(
    ("change", "life", "broken"),
    [
        (fails_every_probe, no_faults, "false-death"),
        (drops_join_event, no_faults, "agreement"),
        (follows_every_clock, events, "lamport"),
        (never_refuses_an_intent, unknown_leaves, "limits"),
        (skips_side_lists, death_scenario, "side-lists"),
        (refutes_with_incarnation_zero, two_pauses, "incarnation"),
        (as_upstream, move_scenario, "revival"),
    ],
)
def test_invariant_detects_planted_bug_and_passes_without_it(
    change: Change, life: Life, broken: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert live({}, life) == []
    with monkeypatch.context() as patch:
        settings = change(patch)
        assert broken in live(settings, life)
